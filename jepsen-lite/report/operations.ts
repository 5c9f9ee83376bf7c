/**
 * Turns a history into operations: joins invocations with their completions, and lists the events of consumers
 * separately. All statistics and charts of the report use the result.
 */
import { type Event, NEMESIS } from '../history.ts'

export type Outcome = 'ok' | 'fail' | 'info'

export interface Span {
  readonly f: string
  readonly process: number | string
  /**
   * Times of the invocation and the completion in nanoseconds. An operation that never completed ends with the history.
   */
  readonly from: number
  readonly to: number
  /** The operation's outcome. It is `info` (indeterminate) if the operation never completed. */
  readonly type: Outcome
  /** The history indexes of the operation's invocation and completion. */
  readonly invoked: number
  readonly completed: number | undefined
}

/** An event that a consumer reported by itself, such as a delivery: a completion without an invocation. */
export interface ConsumerEvent {
  readonly f: string
  readonly process: number | string
  readonly time: number
  readonly index: number
}

export interface Operations {
  /** The operations, in the order of their invocations. */
  readonly spans: readonly Span[]
  readonly emitted: readonly ConsumerEvent[]
  /** Names of operations, most frequent first, then the names of consumer events. */
  readonly names: readonly string[]
}

export function operationsOf(history: readonly Event[]): Operations {
  const end = history.at(-1)?.time ?? 0
  const open = new Map<number | string, number>()
  const spans: (Span | Event)[] = []
  const emitted: ConsumerEvent[] = []
  const frequency = new Map<string, number>()
  const emittedFrequency = new Map<string, number>()
  for (const event of history) {
    if (event.process === NEMESIS) continue
    if (event.type === 'invoke') {
      open.set(event.process, spans.length)
      spans.push(event)
      frequency.set(event.f, (frequency.get(event.f) ?? 0) + 1)
      continue
    }
    const place = open.get(event.process)
    if (place === undefined) {
      emitted.push({ f: event.f, process: event.process, time: event.time, index: event.index })
      emittedFrequency.set(event.f, (emittedFrequency.get(event.f) ?? 0) + 1)
      continue
    }
    open.delete(event.process)
    spans[place] = spanOf(spans[place] as Event, event.time, event.type, event.index)
  }
  for (const place of open.values()) spans[place] = spanOf(spans[place] as Event, end, 'info', undefined)
  // Because of a defect of the harness, a process may have got a second operation while its first was open. The first
  // operation then has no completion, and counts as indeterminate.
  const whole = spans.map((each) => ('invoked' in each ? each : spanOf(each, end, 'info', undefined)))
  const names = [...new Set([...byFrequency(frequency), ...byFrequency(emittedFrequency)])]
  return { spans: whole, emitted, names }
}

function byFrequency(frequency: ReadonlyMap<string, number>): string[] {
  return [...frequency].sort((a, b) => b[1] - a[1] || (a[0] < b[0] ? -1 : 1)).map(([name]) => name)
}

function spanOf(invocation: Event, to: number, type: Outcome, completed: number | undefined): Span {
  const { f, process, time, index } = invocation
  return { f, process, from: time, to: Math.max(time, to), type, invoked: index, completed }
}
