/**
 * Reads a history for the checkers: each invocation with its completion, and the events of consumers. An operation
 * without a completion counts as :info, since it is indeterminate.
 *
 * Operations are ordered by real time alone: one that ended before another was invoked took effect first.
 */
import type { Event, Json } from '../history.ts'
import type { Anomaly, CheckResult } from '../workload.ts'

export interface OperationRecord {
  readonly f: string
  readonly process: number
  readonly invoke: Event
  /** The operation's completion event. Undefined if the history ends first. */
  readonly end: Event | undefined
  readonly type: 'ok' | 'fail' | 'info'
  /** The history index from which on the operation may have taken effect. */
  readonly from: number
  /** The history index by which the operation had taken effect; Infinity if unknown. */
  readonly to: number
}

/** All operations in the order of their invocations. */
export function operationsOf(history: readonly Event[]): OperationRecord[] {
  const ends = new Map<number | string, Event>()
  const done: OperationRecord[] = []
  // Scan the history backwards, so that each completion is seen before its invocation.
  for (let i = history.length - 1; i >= 0; i--) {
    const event = history[i]!
    const { process, type } = event
    if (typeof process !== 'number') continue
    if (type !== 'invoke') {
      ends.set(process, event)
      continue
    }
    const end = ends.get(process)
    ends.delete(process)
    const how = end === undefined ? 'info' : (end.type as OperationRecord['type'])
    const to = how === 'ok' ? end!.index : Number.POSITIVE_INFINITY
    done.push({ f: event.f, process, invoke: event, end, type: how, from: event.index, to })
  }
  return done.reverse()
}

/**
 * The time of an event that a worker reported by itself; for all others, the time of recording. The events of two
 * workers are recorded in the order in which they arrive, which may differ from the order in which they happened. So
 * rules that compare such events, or compare one with the end of an operation, use this time.
 */
export function timeOf({ at, time }: Event): number {
  return at ?? time
}

/** Returns the invocation and completion of an operation, which the report of an anomaly lists. */
export function eventsOf({ invoke, end }: OperationRecord): number[] {
  return end === undefined ? [invoke.index] : [invoke.index, end.index]
}

/** The fields of an object; an empty object for any other value. */
export function fields(value: Json): { readonly [key: string]: Json } {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
    ? (value as { readonly [key: string]: Json })
    : {}
}

/** Whether every slot has completed its drain. Otherwise no message can be reported as lost. */
export function isDrained(operations: readonly OperationRecord[], concurrency: number): boolean {
  return operations.filter(({ f, type }) => f === 'drain' && type === 'ok').length >= concurrency
}

/** Returns the history index at which the first drain began that found its queues empty. */
export function drainedFrom(operations: readonly OperationRecord[]): number {
  return operations.find(({ f, type }) => f === 'drain' && type === 'ok')?.from ?? Number.NEGATIVE_INFINITY
}

export function countOf(operations: readonly OperationRecord[], f: string): Record<string, number> {
  const counts = { ok: 0, fail: 0, info: 0 }
  for (const operation of operations) if (operation.f === f) counts[operation.type]++
  return { [`${f}Ok`]: counts.ok, [`${f}Fail`]: counts.fail, [`${f}Info`]: counts.info }
}

/**
 * An anomaly is certain even if the queues were not drained. Without a drain, the absence of anomalies proves nothing.
 */
export function resultOf(
  anomalies: readonly Anomaly[],
  counts: Readonly<Record<string, number>>,
  drained: boolean,
): CheckResult {
  if (anomalies.length > 0) return { valid: false, anomalies, counts }
  if (drained) return { valid: true, anomalies, counts }
  return {
    valid: 'unknown',
    anomalies,
    counts,
    reason: 'the queues were not drained, so no message can be called lost',
  }
}
