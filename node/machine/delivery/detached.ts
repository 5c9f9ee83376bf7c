/**
 * Detached deliveries, which outlive the session that asked for them. SQS's ReceiveMessage (sqs/commands.ts) needs
 * them, so such a consumer is an *SQS receive*. While the receive waits, it belongs to its session. Once it has got its
 * messages, it moves to `State.detached`, a session that is never attached and never ends. So deadlines, retries, dead
 * letters, queries and checkpoints treat its deliveries like all others, and no connection affects them.
 */
import { defaults } from '../../../wire/limits.ts'
import type { ReceivedRow } from '../../../wire/model/detached.ts'
import { handleOf } from '../backlog/backlog.ts'
import { hasKey } from '../backlog/keyed-messages.ts'
import type { DeadLetterRecord, DeadLetterSource, MessageMetadata } from '../backlog/message-metadata.ts'
import { enqueuedAt, type MessageRange, numberOf } from '../backlog/order-key.ts'
import {
  INDEXED_DEAD_LETTERS_MAX,
  INDEXED_RECEIVE_MAX,
  MOVE_BACK_ATTEMPTS,
  UNORDERED_CONCURRENCY,
} from '../base/constants.ts'
import { sqsReceivesOf } from '../state/sqs-receives.ts'
import type { Consumer, Queue, State } from '../state/state.ts'

export function detach(state: State, consumer: Consumer): void {
  const { id, session, open } = consumer
  session.consumers.delete(id)
  session.open -= open.size
  consumer.session = state.detached
  state.detached.consumers.set(id, consumer)
  state.detached.open += open.size
  for (let row = open.startRow; row < open.endRow; row++) indexDelivery(consumer, open.rangeAt(row, row + 1))
  if (consumer.requestId === '') return
  const previous = state.receivesByRequest.get(requestKey(consumer.queue, consumer.requestId))
  if (previous !== undefined) forgetRequest(state, previous)
  rememberRequest(state, consumer)
}

/**
 * Returns an id that identifies a message in its queue. The position in the log would not do, since a queue may have
 * several copies of one message.
 */
export function copyId({ id }: Queue, range: MessageRange): string {
  return `${id} ${enqueuedAt(range)} ${numberOf(range)}`
}

/**
 * Records which SQS receive holds a message, so that a late receipt can find it. Call it for each message that an SQS
 * receive gets, and again with `isOpen` false when the delivery ends.
 */
export function indexDelivery(receive: Consumer, range: MessageRange, isOpen = true): void {
  const { queue, batchesKeys } = receive
  const { holders } = sqsReceivesOf(queue)
  const ids = indexedIds(receive, range)
  for (const id of ids) {
    if (isOpen) holders.set(id, receive)
    else holders.delete(id)
  }
  if (batchesKeys && ids.length > 0) queue.backlog.setBatched(range, isOpen)
}

/**
 * Returns the message ids under which the receive is indexed while it holds this message, so that a receipt of an
 * earlier delivery can find the message. Receives that ask for more than `INDEXED_RECEIVE_MAX` messages are not
 * indexed.
 */
export function indexedIds({ queue, prefetch }: Consumer, range: MessageRange): string[] {
  if (prefetch > INDEXED_RECEIVE_MAX) return []
  const source = range.metadata?.source?.id
  return source ? [copyId(queue, range), source] : [copyId(queue, range)]
}

/**
 * Whether SQS receives without `batchesKeys` may get many messages with one key at a time, in any order, as in a
 * standard queue of SQS. They may, unless a setting of the queue asks for an order or a limit, or the queue kept the
 * order of keys before the upgrade to machine version 6.
 */
export function hasUnorderedReceives({ rules }: State, { policy, predatesUnorderedReceives }: Queue): boolean {
  if (!rules.receivesIgnoreKeyOrder || policy?.singleActive === true) return false
  const perKey = policy?.perKey
  if (perKey === undefined) return !predatesUnorderedReceives
  return perKey.concurrency === UNORDERED_CONCURRENCY && perKey.rate === undefined
}

/**
 * Whether messages that have just failed in this consumer are *moved back*: SQS receives then get them only after the
 * messages that are in the queue now. This never applies to messages whose key orders or limits their delivery.
 */
export function movesBack(state: State, { isSqsReceive, batchesKeys, queue }: Consumer, range: MessageRange): boolean {
  if (!state.rules.movesFailingMessagesBack || !isSqsReceive || batchesKeys || range.attempts < MOVE_BACK_ATTEMPTS)
    return false
  return !hasKey(range.metadata) || hasUnorderedReceives(state, queue)
}

/**
 * Returns what a dead letter must remember of its source queue, so that an SQS receipt can still delete it and its key
 * can still order it. The message has used up its attempts in an SQS receive, and goes to the dead-letter queue `to`.
 * `isNamed` is true if the setting `deadLetter` names that queue.
 */
export function sourceOf(
  { rules, streamDeadLetters }: State,
  { queue, batchesKeys }: Consumer,
  range: MessageRange,
  to: Queue,
  isNamed: boolean,
): DeadLetterSource {
  // Unless `isNamed`, the real target may be a stream, so also limit the dead letters that wait for streams.
  const isIndexed = hasIndexCapacity(to) && (isNamed || streamDeadLetters.count < INDEXED_DEAD_LETTERS_MAX)
  // A dead letter with a priority loses its per-key ordering. Delivery by key honors priorities, which dead letters
  // must ignore.
  const keepsKey = rules.ordersDeadLettersByKey && batchesKeys && isNamed && !hasPriority(range.metadata!)
  return { id: isIndexed ? copyId(queue, range) : '', keepsKey }
}

/**
 * Whether the queue can index one more dead letter by the id that it had in its source queue. Only indexed dead letters
 * can be deleted with an SQS receipt from that queue.
 */
export function hasIndexCapacity({ backlog }: Queue): boolean {
  return (backlog.sqsDeadLetters?.bySourceId.size ?? 0) < INDEXED_DEAD_LETTERS_MAX
}

function hasPriority({ priority, given }: MessageMetadata): boolean {
  return priority !== defaults.priority || given !== undefined
}

export function receivedRows({ id, queue, open }: Consumer): ReceivedRow[] {
  const rows: ReceivedRow[] = []
  for (let row = open.startRow; row < open.endRow; row++) {
    const range = open.rangeAt(row, row + 1)
    rows.push({
      queue: queue.id,
      consumer: id,
      delivery: open.deliveryAt(row),
      attempt: range.attempts,
      message: handleOf(range),
      firstTakenMs: range.metadata!.firstTakenMs,
      failures: range.metadata!.failures,
      ...(range.metadata!.isDead && { sourceAttempts: sourceAttemptsOf(range.metadata!.deaths) }),
      ...(range.metadata!.movedFrom !== undefined && { movedFrom: range.metadata!.movedFrom }),
    })
  }
  return rows
}

/**
 * Sums the delivery attempts in the chain of queues that the dead letter has left. The records are newest first, and
 * the `origin` of each names the queue in which the message had failed before, if any.
 */
function sourceAttemptsOf(deaths: readonly DeadLetterRecord[]): number {
  let attempts = 0
  let source = deaths[0]?.queue
  for (const record of deaths) {
    if (record.queue !== source) continue
    attempts += record.attempts
    source = record.origin
  }
  return attempts
}

export function rememberRequest({ receivesByRequest }: State, receive: Consumer): void {
  receivesByRequest.set(requestKey(receive.queue, receive.requestId), receive)
}

export function forgetRequest({ receivesByRequest, detached }: State, receive: Consumer): void {
  if (receive.session === detached && receive.requestId !== '')
    receivesByRequest.delete(requestKey(receive.queue, receive.requestId))
  receive.requestId = ''
}

export function requestKey({ id }: Queue, requestId: string): string {
  return `${id} ${requestId}`
}
