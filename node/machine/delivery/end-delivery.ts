/**
 * Ends deliveries: their messages are requeued or removed. Every delivery ends through one of the two exported
 * functions, so the rules about failed and rejected messages are in one place.
 *
 * After it has ended deliveries, the caller updates the consumer's credit (`updateCredit` in lifecycle/consumers.ts).
 */

import { DEAD_LETTERS } from '../../../wire/model/names.ts'
import type { RetryRule } from '../../../wire/model/queue-settings.ts'
import { hasKey } from '../backlog/keyed-messages.ts'
import { type ErrorLocation, isPossiblePoison, withCrash, withFailure } from '../backlog/message-metadata.ts'
import { type MessageRange, partOf, withMetadata } from '../backlog/order-key.ts'
import type { UnackedDeliveries } from '../backlog/unacked.ts'
import { retryBackoffMs } from '../base/backoff.ts'
import { FAILURES_REPORTED } from '../base/constants.ts'
import { holdsRange, type Ranges } from '../base/ranges.ts'
import { hasParentOrCancelledJob, withholdFromRetry } from '../flows/returns.ts'
import { finishDeliveredJobs } from '../flows/tracking.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { countEndedUnderAlarm } from '../state/dispatch-policy.ts'
import type { DeliveryEnd } from '../state/objects/recorder.ts'
import { recordIfFilled } from '../state/record-creation.ts'
import { type Consumer, type Queue, type State, settingOf } from '../state/state.ts'
import { deadLetterQueue, expire, makeDeadLetters } from './dead-letters.ts'
import { indexDelivery, movesBack, sourceOf } from './detached.ts'
import { markDirty } from './dispatch.ts'
import { trackJobs } from './job-tracking.ts'
import { dropsOnlyByDefault, keepsForSdk } from './kept-dead-letters.ts'
import { endJobs } from './results.ts'
import { blocksSuccessor } from './superseded.ts'

export interface Return {
  /** Why the deliveries end: the consumer released them, their deadline passed, or the consumer has ended. */
  readonly why: 'released' | 'expired' | 'returned'
  /** The machine time at which the requeued messages become ready again, or 0 for at once. */
  readonly dueMs: number
  /**
   * `failure`: the handler failed. `crash`: the client crashed, perhaps because of one of the messages. `none`: the
   * messages are not at fault.
   */
  readonly fault: 'none' | 'failure' | 'crash'
  /** If true, the queue's retry backoff replaces `dueMs`. Without a retry rule, `dueMs` still applies. */
  readonly isByRule: boolean
  readonly error?: ErrorLocation | undefined
  /** If true, the messages were not handed to a handler, so the delivery does not count as an attempt. */
  readonly isUnhandled?: boolean
}

/** Why delivered messages leave their queue for good. `dropped` means that a command, such as a purge, deleted them. */
type Departure = 'acked' | 'rejected' | 'dropped'

/**
 * Ends the consumer's deliveries in these rows of its unacked list, and requeues their messages, or dead-letters those
 * that have failed too often. All the deliveries must be unacked.
 */
export function requeueDelivered(
  context: ApplyContext,
  consumer: Consumer,
  firstRow: number,
  endRow: number,
  how: Return,
): void {
  const { open, queue } = consumer
  const handedOver = how.why === 'returned' ? consumer.handedOver : undefined
  // Deliveries that may have reached a handler are requeued separately from the others. `sameEnd` is the row at which
  // the current run of one kind ends.
  let sameEnd = handedOver === undefined ? endRow : firstRow
  for (let row = firstRow; row < endRow && !queue.deleted;) {
    if (handedOver !== undefined && row === sameEnd) sameEnd = sameRangeEnd(open, handedOver, row, endRow)
    const isHandedOver = !how.isUnhandled && (handedOver === undefined || holdsRange(handedOver, open.deliveryAt(row)))
    const range = open.rangeAt(row, sameEnd)
    context.state.recorder?.attempted(consumer, row, row + range.count, deliveryEndOf(how, isHandedOver), how.error)
    if (!isHandedOver) requeue(context, queue, { ...range, attempts: range.attempts - 1 }, how.dueMs, true)
    else if (!context.state.rules.countsFailures) requeue(context, queue, range, how.dueMs)
    else applyFault(context, consumer, row, range, how, firstRow)
    row += range.count
  }
  end(context, consumer, firstRow, endRow, how.why)
}

function deliveryEndOf({ why, fault }: Return, isHandedOver: boolean): DeliveryEnd {
  if (!isHandedOver) return 'unhandled'
  return why === 'released' && fault === 'failure' ? 'failed' : why
}

/**
 * Ends the consumer's deliveries in these rows of its unacked list, and removes their messages from the queue. Rejected
 * messages become dead letters. All the deliveries must be unacked.
 */
export function removeDelivered(
  context: ApplyContext,
  consumer: Consumer,
  firstRow: number,
  endRow: number,
  why: Departure,
  error?: ErrorLocation,
): void {
  const { open, queue } = consumer
  context.state.recorder?.attempted(consumer, firstRow, endRow, why, error)
  const isRejected = why === 'rejected' && context.state.rules.countsFailures
  if (consumer.jobs !== undefined && why !== 'dropped') {
    endJobs(context, consumer, firstRow, endRow, why === 'acked' ? 'completed' : 'rejected')
  }
  if (queue.flowJobs !== undefined && !isRejected) {
    finishDeliveredJobs(context.state, consumer, firstRow, endRow, why === 'acked' ? 'completed' : 'removed')
  }
  if (queue.jobIds !== undefined) {
    for (let row = firstRow; row < endRow; row++) queue.jobIds?.free(open.rangeAt(row, row + 1))
  }
  if (isRejected) {
    for (let row = firstRow; row < endRow;) {
      const range = open.rangeAt(row, endRow)
      queue.backlog.release(range.metadata, range.count)
      makeDeadLetters(context, queue, range, 'rejected', error, consumer.session)
      row += range.count
    }
  } else if (queue.backlog.hasKeys) {
    for (let row = firstRow; row < endRow; row++) queue.backlog.release(open.metadataAt(row), 1)
  }
  if (why !== 'dropped') queue.settled += endRow - firstRow
  end(context, consumer, firstRow, endRow, why)
}

/**
 * Returns the first row at which the deliveries switch between being in `handedOver` and not, or `endRow`. `handedOver`
 * lists the deliveries that may have reached a handler. Only these deliveries count as attempts.
 */
function sameRangeEnd(open: UnackedDeliveries, handedOver: Ranges, firstRow: number, endRow: number): number {
  const isFirst = holdsRange(handedOver, open.deliveryAt(firstRow))
  let row = firstRow + 1
  while (row < endRow && holdsRange(handedOver, open.deliveryAt(row)) === isFirst) row++
  return row
}

/**
 * Counts a handler's failure or a client's crash against delivered messages, then requeues or dead-letters them. `row`
 * is where `range` starts in the consumer's unacked list. `firstRow` is the first of all the rows that are being ended
 * together.
 */
function applyFault(
  context: ApplyContext,
  consumer: Consumer,
  row: number,
  range: MessageRange,
  how: Return,
  firstRow: number,
): void {
  const { queue } = consumer
  const { fault, dueMs } = how
  // Crashes are not counted against a dead letter, so it never becomes a possible poison message. That would take it
  // out of the dead-letter lists, which redrives and statistics use.
  if (fault === 'none' || (fault === 'crash' && range.metadata?.isDead)) requeue(context, queue, range, dueMs, true)
  else if (fault === 'failure')
    fail(context, consumer, row, range, how, firstRow, how.isByRule ? ruleOf(context.state, queue, range) : undefined)
  // A possible poison message is delivered alone. So this message caused the crash, which counts as a failure.
  else if (isPossiblePoison(range.metadata))
    fail(context, consumer, row, range, how, firstRow, ruleOf(context.state, queue, range) ?? {})
  else requeue(context, queue, withMetadata(range, withCrash(range.metadata)), dueMs, true)
}

function fail(
  context: ApplyContext,
  consumer: Consumer,
  row: number,
  range: MessageRange,
  how: Return,
  firstRow: number,
  rule: RetryRule | undefined,
): void {
  const { queue } = consumer
  const { state } = context
  if (
    range.count > 1 &&
    state.rules.deadLettersSupersededJobs &&
    queue.jobIds !== undefined &&
    hasKey(range.metadata)
  ) {
    // Any of these messages may be a superseded job.
    for (let i = 0; i < range.count; i++) fail(context, consumer, row + i, partOf(range, i, 1), how, firstRow, rule)
    return
  }
  let metadata = withFailure(range.metadata, state.rules.keepsLastErrors ? how.error : undefined)
  const { failures } = metadata
  state.totals.failed += range.count
  const maxAttempts = maxAttemptsOf(state, queue, range, consumer.isSqsReceive)
  // `maxAttempts` does not apply in the default dead-letter queue, where dead-lettering would delete the message.
  const isLast = maxAttempts !== undefined && failures >= maxAttempts && queue.name !== DEAD_LETTERS
  if (isLast || blocksSuccessor(context, queue, range)) {
    if (wouldOvertake(consumer, firstRow, range)) {
      requeue(context, queue, withMetadata(range, metadata), 0)
      return
    }
    queue.settled += range.count
    state.totals.died += range.count
    queue.backlog.release(range.metadata, range.count)
    endJobs(context, consumer, row, row + range.count, 'failed')
    deadLetterFailed(context, consumer, range, how.error)
    return
  }
  const isUnlimited = maxAttempts === undefined && queue.name !== DEAD_LETTERS
  if (failures === FAILURES_REPORTED && isUnlimited) {
    state.totals.failedOften += range.count
    context.effects.push({ type: 'failsOften', queue: queue.name, failures })
  }
  if (movesBack(state, consumer, range)) metadata = { ...metadata, movedBackAt: context.index }
  if (rule === undefined) {
    requeue(context, queue, withMetadata(range, metadata), how.dueMs)
    return
  }
  for (let i = 0; i < range.count; i++) {
    const one = withMetadata(partOf(range, i, 1), metadata)
    const delayMs = retryBackoffMs(rule, failures, one.index, one.position)
    requeue(context, queue, one, delayMs === 0 ? 0 : state.timeMs + delayMs)
  }
}

/**
 * Dead-letters messages whose last attempt has failed. If a message goes from an SQS receive straight to a
 * dead-letter queue, it records its origin (`source`). A client can then still settle it with an old receipt handle.
 */
function deadLetterFailed(
  context: ApplyContext,
  consumer: Consumer,
  range: MessageRange,
  error: ErrorLocation | undefined,
): void {
  const { state } = context
  const { queue, isSqsReceive, session } = consumer
  const to = isSqsReceive && state.rules.settlesLate ? deadLetterQueue(state, queue, 'failed') : undefined
  if (to === undefined) return makeDeadLetters(context, queue, range, 'failed', error, session)
  for (let i = 0; i < range.count; i++) {
    const one = partOf(range, i, 1)
    const source = sourceOf(state, consumer, one, to, to.name !== DEAD_LETTERS)
    makeDeadLetters(context, queue, one, 'failed', error, session, source)
  }
}

/**
 * Whether dead-lettering these messages of an SQS receive with `batchesKeys` would let them overtake an earlier message
 * with their key, which is ready or which the receive still holds. A receive's messages with one key are in adjacent
 * rows.
 */
function wouldOvertake({ batchesKeys, open, queue }: Consumer, firstRow: number, range: MessageRange): boolean {
  if (!batchesKeys || !hasKey(range.metadata)) return false
  let row = firstRow - 1
  while (row >= open.startRow && !open.isOpen(row)) row--
  const before = row < open.startRow ? undefined : open.metadataAt(row)
  return (hasKey(before) && before!.key === range.metadata!.key) || queue.backlog.hasReadyBefore(range)
}

/**
 * Returns the queue's retry backoff. A queue with `maxAttempts` but no retry rule gets the default backoff, so that a
 * short outage does not use up all attempts.
 */
function ruleOf(state: State, queue: Queue, range: MessageRange): RetryRule | undefined {
  return settingOf(state, queue, 'retry') ?? (maxAttemptsOf(state, queue, range) === undefined ? undefined : {})
}

/**
 * Returns the effective `maxAttempts` of a message. The message's own value takes precedence over the queue's, except
 * for a dead letter. An operator's override or policy caps the value.
 *
 * In an SQS receive, the queue's value is the cap. The adapter never delivers a message beyond `maxReceiveCount`, and
 * would only keep releasing it until it becomes a dead letter.
 */
function maxAttemptsOf(
  state: State,
  queue: Queue,
  { metadata }: MessageRange,
  isSqsReceive = false,
): number | undefined {
  const ofQueue = settingOf(state, queue, 'maxAttempts')
  if (!metadata?.maxAttempts || metadata.isDead) return ofQueue
  const most = isSqsReceive ? ofQueue : (state.overrides.of(queue).maxAttempts ?? queue.policies?.operatorAttemptsMax)
  return Math.min(metadata.maxAttempts, most ?? metadata.maxAttempts)
}

/**
 * Returns messages to the queue, ready at `dueMs`, or expires them if their TTL has ended. `isUndone` means that the
 * delivery ended through no fault of the messages, so they are delivered next.
 */
function requeue(context: ApplyContext, queue: Queue, range: MessageRange, dueMs: number, isUndone = false): void {
  const { timers, timeMs } = context.state
  if (queue.flowJobs !== undefined && hasParentOrCancelledJob(context.state, queue, range)) {
    if (range.count > 1) {
      for (let i = 0; i < range.count; i++) requeue(context, queue, partOf(range, i, 1), dueMs, isUndone)
      return
    }
    if (withholdFromRetry(context.state, queue, range)) return
  }
  const expiresMs = queue.backlog.expiresMsOf(range.metadata)
  if (expiresMs <= timeMs) {
    queue.backlog.release(range.metadata, range.count)
    expire(context, queue, range)
    return
  }
  // A retry delay is cut short at the message's expiry, so that the message expires on time.
  const untilMs = dueMs === 0 ? 0 : Math.min(dueMs, expiresMs)
  queue.backlog.requeue(range, untilMs, isUndone)
  if (untilMs === 0) recordIfFilled(context.state, queue, range.count)
  trackJobs(context.state, queue, range, untilMs > 0 ? 'delayed' : 'waiting', untilMs)
  if (untilMs > 0) timers.setNoLater(queue.release, untilMs)
  else timers.setNoLater(queue.expiry, queue.backlog.expiresMs)
}

function end(
  { state }: ApplyContext,
  consumer: Consumer,
  firstRow: number,
  endRow: number,
  why: Return['why'] | Departure,
): void {
  const { open, queue, session, kept, started, jobs } = consumer
  const count = endRow - firstRow
  for (let row = firstRow; kept.size > 0 && row < endRow; row++) kept.delete(open.deliveryAt(row))
  for (let row = firstRow; started.size > 0 && row < endRow; row++) started.delete(open.deliveryAt(row))
  for (let row = firstRow; jobs !== undefined && row < endRow; row++) jobs.delete(open.deliveryAt(row))
  for (let row = firstRow; consumer.isSqsReceive && !queue.deleted && row < endRow; row++) {
    indexDelivery(consumer, open.rangeAt(row, row + 1), false)
  }
  open.remove(firstRow, endRow)
  session.open -= count
  if (consumer.channel !== undefined) consumer.channel.open -= count
  // The counters need no update for a deleted queue, since its deletion has already counted its messages as dropped.
  if (queue.deleted) return
  queue.unsettled -= count
  if (why !== 'acked') queue.failedDeliveries += count
  state.totals[why] += count
  if (!state.memory.isRaised || why === 'returned' || why === 'dropped') return
  const isGone = why === 'acked' || (why === 'rejected' && dropsRejected(state, consumer))
  if (countEndedUnderAlarm(state, queue, count, isGone)) markDirty(state, queue)
}

function dropsRejected(state: State, { queue, session }: Consumer): boolean {
  if (keepsForSdk(state, session.protocol) && dropsOnlyByDefault(state, queue)) return false
  const setting = settingOf(state, queue, 'deadLetter')
  return queue.name === DEAD_LETTERS || (typeof setting === 'object' && 'drop' in setting)
}
