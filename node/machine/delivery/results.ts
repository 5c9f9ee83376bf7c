/**
 * Stores job results for queues with the setting `results`. A consumer reports a job's progress, return value or error
 * while the delivery is in flight, at the latest when it settles the delivery. When the delivery ends for good, the
 * report becomes the result. Nothing here can reject a settlement.
 */
import { type JobReport, ReportKind } from '../../../wire/frames/job-reports.ts'
import { limits } from '../../../wire/limits.ts'
import type { FailedChild } from '../../../wire/model/flow.ts'
import { DEFAULT_RESULTS_MAX, type FinalState } from '../../../wire/model/job.ts'
import type { ResultRule } from '../../../wire/model/queue-settings.ts'
import type { ErrorLocation } from '../backlog/message-metadata.ts'
import type { MessageRange } from '../backlog/order-key.ts'
import { messagePosition, REPORTS_AT } from '../entry/entry.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { type JobId, type JobResult, QueueResults, type ReportedValue } from '../state/results.ts'
import { type Consumer, type Queue, type State, settingOf, timerFor } from '../state/state.ts'

/** Results expire at multiples of this time, so that expiry needs at most one log entry a second. */
const EXPIRY_STEP_MS = 1_000

/**
 * Records the progress, return value or error that a handler reports for an in-flight delivery. `item` is the report's
 * item number in the current settle frame, which locates the value in the log.
 */
export function noteReport(
  context: ApplyContext,
  consumer: Consumer,
  delivery: number,
  report: JobReport,
  item: number,
): void {
  const { kind, session, sequence } = report
  const isValid = isIdPart(session) && isIdPart(sequence) && kind >= ReportKind.started && kind <= ReportKind.error
  if (!isValid) return
  const isForParent = kind === ReportKind.value && consumer.queue.flowJobs !== undefined
  if (!isForParent && settingOf(context.state, consumer.queue, 'results') === undefined) return
  consumer.jobs ??= new Map()
  const previous = consumer.jobs.get(delivery)
  const reported = locate(context, report, item)
  consumer.jobs.set(delivery, {
    session,
    sequence,
    // If the new progress could not be stored, keep the previous one.
    progress: kind === ReportKind.progress && typeof reported !== 'string' ? reported : previous?.progress,
    value: kind === ReportKind.value ? reported : previous?.value,
    error: kind === ReportKind.error ? reported : previous?.error,
  })
  if (kind !== ReportKind.value && context.state.rules.announcesReports) {
    const queue = consumer.queue.name
    context.effects.push({ type: 'jobReported', queue, session, sequence, consumer: consumer.id, delivery })
  }
}

function isIdPart(value: number): boolean {
  return Number.isSafeInteger(value) && value > 0
}

function locate(
  { index, frame }: ApplyContext,
  { value, omitted }: JobReport,
  item: number,
): ReportedValue | undefined {
  if (omitted !== undefined || value.length === 0) return omitted
  if (value.length > limits.resultBytesMax) return 'too-large'
  return { index, position: messagePosition(frame, REPORTS_AT + item), bytes: value.length }
}

/**
 * Stores the job results of the deliveries in these rows of the consumer's unacked list, with the final `state`. Call
 * it before their messages become dead letters.
 */
export function endJobs(
  context: ApplyContext,
  { jobs, open, queue }: Consumer,
  firstRow: number,
  endRow: number,
  state: FinalState,
): void {
  const rule = jobs === undefined || queue.deleted ? undefined : settingOf(context.state, queue, 'results')
  if (rule === undefined) return
  const { timeMs, wallMs } = context.state
  for (let row = firstRow; row < endRow; row++) {
    const job = jobs!.get(open.deliveryAt(row))
    if (job === undefined) continue
    const { session, sequence } = job
    const { index, position, attempts: attempt } = open.rangeAt(row, row + 1)
    const value = state === 'completed' ? job.value : job.error
    const message = state === 'completed' ? undefined : { index, position }
    // Failed results are indexed by log position, so each position can have only one. An earlier one may exist if the
    // queue got the same message twice, as dead letters of two other queues.
    deleteResult(context.state, queue, queue.results?.failureOf({ index, position }))
    store(context, queue, rule, { session, sequence, state, attempt, timeMs, wallMs, value, message })
  }
}

/**
 * Stores the result of a job that fails while no consumer has it: a parent whose `child` has failed, or a superseded job
 * that waits for a retry.
 */
export function storeFailure(
  context: ApplyContext,
  queue: Queue,
  { session, sequence }: JobId,
  { index, position }: MessageRange,
  { attempt, child, error }: { attempt: number; child?: FailedChild; error: ErrorLocation | undefined },
): void {
  const rule = settingOf(context.state, queue, 'results')
  if (rule === undefined) return
  const { timeMs, wallMs } = context.state
  const message = { index, position }
  store(context, queue, rule, {
    session,
    sequence,
    state: 'failed',
    attempt,
    timeMs,
    wallMs,
    value: undefined,
    message,
    ...(child && { child }),
    ...(error && { error }),
  })
}

function store({ state, effects }: ApplyContext, queue: Queue, rule: ResultRule, result: JobResult): void {
  deleteResult(state, queue, queue.results?.get(result))
  addResult(state, queue, result)
  if (queue.results!.size > maxOf(rule)) deleteResult(state, queue, queue.results!.oldest)
  let evicted = 0
  for (; state.results.bytes > limits.resultsBytesMax; evicted++) {
    const largest = state.results.largest!
    deleteResult(state, largest.queue, largest.oldest)
  }
  if (queue.results !== undefined) state.timers.setNoLater(queue.results.timer, dueMsOf(state, queue, rule))
  const { session, sequence, attempt, wallMs, value, child, error } = result
  const announced = state.rules.announcesResults && {
    result: { state: result.state, attempt, wallMs, value, ...(child && { child }), ...(error && { error }) },
  }
  const omission = typeof value === 'string' && { omitted: value }
  effects.push({ type: 'resultStored', queue: queue.name, session, sequence, ...omission, evicted, ...announced })
}

/** Adds a job result to those of the queue. The caller must set the timer that expires them. */
export function addResult(state: State, queue: Queue, result: JobResult): void {
  queue.results ??= new QueueResults(queue, timerFor({ type: 'results', queue }, queue.id))
  state.results.add(queue.results, result)
}

function deleteResult(state: State, queue: Queue, result: JobResult | undefined): void {
  if (result === undefined) return
  state.results.delete(queue.results!, result)
  if (queue.results!.size === 0) dropResults(state, queue)
}

export function dropResults(state: State, queue: Queue): void {
  if (queue.results === undefined) return
  state.timers.stop(queue.results.timer)
  state.results.drop(queue.results)
  queue.results = undefined
}

/** Jobs that come back to the queue, as by a redrive, run again, so their failures are no longer final. */
export function forgetFailures(state: State, queue: Queue, { index, position, count }: MessageRange): void {
  for (let i = 0; i < count && queue.results?.hasFailures; i++) {
    deleteResult(state, queue, queue.results.failureOf({ index, position: position + i }))
  }
}

/** A backfill cannot use `forgetFailures`, because it gives the messages new positions in the log. */
export function forgetFailuresById(state: State, queue: Queue, { session, sequence }: JobId, count: number): void {
  for (let i = 0; i < count && queue.results?.hasFailures; i++) {
    const result = queue.results.get({ session, sequence: sequence + i })
    if (result?.message !== undefined) deleteResult(state, queue, result)
  }
}

/** Call it when the settings of the queue may have changed. */
export function applyResultRule(state: State, queue: Queue): void {
  if (queue.results === undefined) return
  const rule = settingOf(state, queue, 'results')
  if (rule === undefined) dropResults(state, queue)
  else state.timers.set(queue.results.timer, dueMsOf(state, queue, rule))
}

/** Deletes up to `most` results that are too old or too many. Returns their number. */
export function expireResults(state: State, queue: Queue, most: number): number {
  const rule = settingOf(state, queue, 'results')!
  let deleted = 0
  for (; deleted < most && queue.results !== undefined && dueMsOf(state, queue, rule) <= state.timeMs; deleted++) {
    deleteResult(state, queue, queue.results.oldest)
  }
  applyResultRule(state, queue)
  return deleted
}

/** The machine time at which the oldest result must be deleted. The queue must have results. */
export function dueMsOf({ timeMs }: State, { results }: Queue, rule: ResultRule): number {
  if (results!.size > maxOf(rule)) return timeMs
  return Math.max(timeMs, Math.ceil((results!.oldest!.timeMs + rule.ttlMs) / EXPIRY_STEP_MS) * EXPIRY_STEP_MS)
}

function maxOf({ max = DEFAULT_RESULTS_MAX }: ResultRule): number {
  return max
}
