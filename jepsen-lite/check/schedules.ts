/**
 * The checker of workloads/schedules.ts. The id of a run's message is its *series* and the number of the run, from 1.
 * A schedule gets a new series only when it is created, so a late call that creates a removed schedule again begins
 * another one.
 *
 * The rules that compare a due time with a client's clock apply only if no clock was wrong during the run.
 */
import { type Event, NEMESIS } from '../history.ts'
import type { Anomaly, CheckContext, CheckResult } from '../workload.ts'
import { anomaliesOf, type Delivery, deliveriesOf, drops } from './deliveries.ts'
import {
  countOf,
  drainedFrom,
  eventsOf,
  fields,
  isDrained,
  type OperationRecord,
  operationsOf,
  resultOf,
} from './operations.ts'

/** The value of the operation `schedule`. */
export type Definition = {
  readonly id: number
  readonly periodMs: number
  readonly missed: 'all' | 'last' | 'none'
}

/** One run of a schedule, represented by the first delivery of its message. */
interface Run {
  readonly series: string
  readonly number: number
  readonly dueMs: number
  readonly delivery: Delivery
}

/** The most missed runs that a schedule makes up for. */
const BACKLOG_MAX = 1_000
/** How far the clocks of two processes on one machine may seem to differ, milliseconds. */
const TOLERANCE_MS = 50

export function checkSchedules(history: readonly Event[], { concurrency }: CheckContext): CheckResult {
  const operations = operationsOf(history)
  const deliveries = deliveriesOf(history)
  const runs = [...Map.groupBy(deliveries, ({ message }) => message).values()].map(([first]) => runOf(first!))
  const drained = isDrained(operations, concurrency)
  const areClocksRight = !history.some(({ process, f }) => process === NEMESIS && f === 'clock')
  // The shared checks need a unique id for each message, so identify each run by its schedule and due time.
  const byDueTime = deliveries.map((delivery) => {
    const { series, dueMs } = runOf(delivery)
    return { ...delivery, id: `run at ${dueMs} of schedule ${delivery.id} (${series})` }
  })
  const anomalies = anomaliesOf(byDueTime)
  const calls = Map.groupBy(operations, ({ invoke }) => fields(invoke.value).id)
  for (const [id, ofSchedule] of Map.groupBy(runs, ({ delivery }) => delivery.id)) {
    anomalies.push(...anomaliesOfSchedule(ofSchedule, calls.get(id) ?? [], areClocksRight))
  }
  if (drained) {
    anomalies.push(...lostRuns(history, runs))
    anomalies.push(...drops(deliveries, { from: drainedFrom(operations), isAcknowledged: () => false }))
  }
  const counts = { ...countOf(operations, 'schedule'), ...countOf(operations, 'unschedule'), runs: runs.length }
  return resultOf(anomalies, counts, drained)
}

function runOf(delivery: Delivery): Run {
  return { ...partsOf(delivery.message), dueMs: Number(fields(delivery.event.value).scheduledForMs), delivery }
}

function partsOf(messageId: string): { series: string; number: number } {
  const at = messageId.lastIndexOf('-')
  return { series: messageId.slice(0, at), number: Number(messageId.slice(at + 1)) }
}

function anomaly(type: string, what: string, runs: readonly Run[], more: readonly number[] = []): Anomaly {
  const events = [...more, ...runs.map(({ delivery }) => delivery.event.index)].sort((a, b) => a - b)
  return { type, message: `schedule ${runs[0]!.delivery.id}: ${what}`, events }
}

/**
 * `unexpected`: a schedule ran although it was never set. `restarted`: setting an existing schedule again recreated it.
 */
function anomaliesOfSchedule(runs: readonly Run[], calls: readonly OperationRecord[], areClocksRight: boolean) {
  const sets = calls.filter(({ f, type }) => f === 'schedule' && type !== 'fail')
  if (sets.length === 0) return [anomaly('unexpected', 'it has run, though it was never set', runs.slice(0, 1))]
  const definition = sets[0]!.invoke.value as Definition
  const allSeries = [...Map.groupBy(runs, ({ series }) => series).values()]
  const anomalies = allSeries.flatMap((series) => wrongSteps(series, definition, areClocksRight))
  // A call that set the schedule and has an unknown outcome may take effect after the schedule's removal.
  const lateSets = sets.filter(({ type }) => type === 'info').length
  if (allSeries.length > 1 + lateSets) {
    const firsts = allSeries.map(([first]) => first!)
    anomalies.push(anomaly('restarted', `it was created ${allSeries.length} times`, firsts))
  }
  if (!areClocksRight) return anomalies
  const removal = calls.find(({ f, type }) => f === 'unschedule' && type === 'ok')
  return [...anomalies, ...prematureRuns(runs), ...(removal && lateSets === 0 ? revivedRuns(runs, removal) : [])]
}

/**
 * Compares the due times of consecutive runs. `untimely`: they are not a whole number of periods apart. `reordered`:
 * the later run has the earlier time. `skipped`: a time between them has no run, though all missed runs are wanted.
 * Equal times are `duplicated`, by the common rules.
 */
function wrongSteps(series: readonly Run[], { periodMs, missed }: Definition, areClocksRight: boolean): Anomaly[] {
  const sorted = [...series].sort((a, b) => a.number - b.number)
  return sorted.slice(1).flatMap((run, i) => {
    const before = sorted[i]!
    const periods = (run.dueMs - before.dueMs) / periodMs
    const what = `run ${run.number} is due ${periods} periods after run ${before.number}`
    if (!Number.isInteger(periods)) return [anomaly('untimely', what, [before, run])]
    if (periods < 0) return [anomaly('reordered', what, [before, run])]
    if (missed !== 'all' || periods <= run.number - before.number) return []
    // Runs are left out if more than the backlog's limit were missed. Only a clock that jumps is that far ahead.
    const lateMs = Number(fields(run.delivery.event.value).wallMs) - before.dueMs
    return areClocksRight && lateMs < BACKLOG_MAX * periodMs ? [anomaly('skipped', what, [before, run])] : []
  })
}

/** `premature`: a run was delivered before its due time. */
function prematureRuns(runs: readonly Run[]): Anomaly[] {
  return runs.flatMap((run) => {
    const earlyMs = run.dueMs - Number(fields(run.delivery.event.value).wallMs)
    return earlyMs > TOLERANCE_MS ? [anomaly('premature', `run ${run.number} came ${earlyMs} ms early`, [run])] : []
  })
}

/** `revived`: a run was due after the removal of its schedule was confirmed. */
function revivedRuns(runs: readonly Run[], removal: OperationRecord): Anomaly[] {
  const removedMs = Number(fields(removal.end!.value).wallMs)
  const late = runs.filter(({ dueMs }) => dueMs > removedMs + TOLERANCE_MS)
  if (late.length === 0) return []
  return [anomaly('revived', `${late.length} runs were due after its removal`, late.slice(0, 1), eventsOf(removal))]
}

/** `lost`: a schedule's run was never delivered, although the cluster reported that run or delivered a later one. */
function lostRuns(history: readonly Event[], runs: readonly Run[]): Anomaly[] {
  const delivered = Map.groupBy(runs, ({ series }) => series)
  const known = [...history.filter(({ f }) => f === 'ran'), ...runs.map(({ delivery }) => delivery.event)].map(
    (event) => ({ ...partsOf(String(fields(event.value).message)), event }),
  )
  return [...Map.groupBy(known, ({ series }) => series)].flatMap(([series, group]) => {
    const { number: count, event } = group.reduce((last, each) => (each.number > last.number ? each : last))
    const missing = count - (delivered.get(series)?.length ?? 0)
    if (missing <= 0) return []
    const message = `schedule ${fields(event.value).id}: ${missing} of its ${count} runs were never delivered`
    return [{ type: 'lost', message, events: [event.index] }]
  })
}
