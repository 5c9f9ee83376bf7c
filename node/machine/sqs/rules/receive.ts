/**
 * A take is a receive whose deliveries are detached. While it waits, it belongs to its session. When it has got its
 * messages, it passes to `State.detached`, a session that is never attached and never ends. So deadlines, retries, dead
 * letters, queries and checkpoints treat its deliveries like all others, and no connection affects them.
 */
import { defaults, limits } from '../../../../wire/limits.ts'
import type { ReceivedRow } from '../../../../wire/model/detached.ts'
import { handleOf } from '../../backlog/backlog.ts'
import { hasKey } from '../../backlog/keyed-messages.ts'
import type { DeadLetterRecord, DeadLetterSource, MessageMetadata } from '../../backlog/message-metadata.ts'
import { enqueuedAt, type MessageRun, numberOf } from '../../backlog/order-key.ts'
import {
  INDEXED_DEAD_LETTERS_MAX,
  INDEXED_RECEIVE_MAX,
  MOVE_BACK_ATTEMPTS,
  UNORDERED_CONCURRENCY,
} from '../../base/constants.ts'
import type { Consumer, Queue, State } from '../../state/state.ts'
import { sqsReceivesOf } from '../state/receives.ts'

export function detach(state: State, consumer: Consumer): void {
  const { id, session, open } = consumer
  session.consumers.delete(id)
  session.open -= open.size
  consumer.session = state.detached
  state.detached.consumers.set(id, consumer)
  state.detached.open += open.size
  for (let row = open.startRow; row < open.endRow; row++) indexDelivery(consumer, open.runAt(row, row + 1))
  if (consumer.requestId === '') return
  const former = state.receivesByRequest.get(requestKey(consumer.queue, consumer.requestId))
  if (former !== undefined) forgetRequest(state, former)
  rememberRequest(state, consumer)
}

/** Identifies a message in its queue. Its position in the log does not, since a queue may have several copies of it. */
export function copyId({ id }: Queue, run: MessageRun): string {
  return `${id} ${enqueuedAt(run)} ${numberOf(run)}`
}

/** Call it for each message that a take gets, and with `isOpen` false when the delivery ends. */
export function indexDelivery(take: Consumer, run: MessageRun, isOpen = true): void {
  const { queue, batchesKeys } = take
  const { holders } = sqsReceivesOf(queue)
  const ids = indexedIds(take, run)
  for (const id of ids) {
    if (isOpen) holders.set(id, take)
    else holders.delete(id)
  }
  if (batchesKeys && ids.length > 0) queue.backlog.setBatched(run, isOpen)
}

/** The ids by which the take is found while it holds the message. */
export function indexedIds({ queue, prefetch }: Consumer, run: MessageRun): string[] {
  if (prefetch > INDEXED_RECEIVE_MAX) return []
  const source = run.metadata?.source?.id
  return source ? [copyId(queue, run), source] : [copyId(queue, run)]
}

/**
 * Whether the queue's takes without `batchesKeys` get the messages of a key in any order, and many at a time, as in a
 * standard queue of SQS. They do unless a setting asks for an order or a limit, or the queue kept that order before the
 * upgrade.
 */
export function hasUnorderedTakes({ rules }: State, { policy, predatesUnorderedReceives }: Queue): boolean {
  if (!rules.takesIgnoreKeyOrder || policy?.singleActive === true) return false
  const perKey = policy?.perKey
  if (perKey === undefined) return !predatesUnorderedReceives
  return perKey.concurrency === UNORDERED_CONCURRENCY && perKey.rate === undefined
}

/** Whether messages that have failed go to the back of their queue. Those that a key orders or limits never do. */
export function movesBack(state: State, { isSqsReceive, batchesKeys, queue }: Consumer, run: MessageRun): boolean {
  if (!state.rules.movesFailingMessagesBack || !isSqsReceive || batchesKeys || run.attempts < MOVE_BACK_ATTEMPTS)
    return false
  return !hasKey(run.metadata) || hasUnorderedTakes(state, queue)
}

/** The `source` of a message that has failed in the take for the last time, and goes to the dead-letter queue `to`. */
export function sourceOf(
  { rules, streamDeadLetters }: State,
  { queue, batchesKeys }: Consumer,
  run: MessageRun,
  to: Queue,
  isNamed: boolean,
): DeadLetterSource {
  // A dead letter for a stream has the default dead-letter queue as `to`.
  const isIndexed = hasIndexCapacity(to) && (isNamed || streamDeadLetters.count < INDEXED_DEAD_LETTERS_MAX)
  // Dead letters have no priorities, but the lists of keys would apply them.
  const keepsKey = rules.ordersDeadLettersByKey && batchesKeys && isNamed && !hasPriority(run.metadata!)
  return { id: isIndexed ? copyId(queue, run) : '', keepsKey }
}

/** Whether another message of the queue may be indexed by the id of its `source`. */
export function hasIndexCapacity({ backlog }: Queue): boolean {
  return (backlog.sqsDeadLetters?.bySourceId.size ?? 0) < INDEXED_DEAD_LETTERS_MAX
}

function hasPriority({ priority, given }: MessageMetadata): boolean {
  return priority !== defaults.priority || given !== undefined
}

export function receivedRows({ id, queue, open }: Consumer): ReceivedRow[] {
  const rows: ReceivedRow[] = []
  for (let row = open.startRow; row < open.endRow; row++) {
    const run = open.runAt(row, row + 1)
    rows.push({
      queue: queue.id,
      consumer: id,
      delivery: open.deliveryAt(row),
      attempt: run.attempts,
      message: handleOf(run),
      firstTakenMs: run.metadata!.firstTakenMs,
      failures: run.metadata!.failures,
      ...(run.metadata!.isDead && { sourceAttempts: sourceAttemptsOf(run.metadata!.deaths) }),
    })
  }
  return rows
}

/** The records are newest first. Each one names the queue in which the message had failed before, if any. */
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

/** The take that a new one with this id repeats. Undefined: there is none, or its deliveries have changed. */
export function repeatedReceive(
  { receivesByRequest, timeMs }: State,
  queue: Queue,
  requestId: string,
): Consumer | undefined {
  const take = receivesByRequest.get(requestKey(queue, requestId))
  if (take === undefined || take.open.size !== take.nextDelivery - 1) return undefined
  return timeMs < take.open.startAt(take.open.startRow) + limits.takeRepeatMs ? take : undefined
}

export function rememberRequest({ receivesByRequest }: State, take: Consumer): void {
  receivesByRequest.set(requestKey(take.queue, take.requestId), take)
}

export function forgetRequest({ receivesByRequest, detached }: State, take: Consumer): void {
  if (take.session === detached && take.requestId !== '')
    receivesByRequest.delete(requestKey(take.queue, take.requestId))
  take.requestId = ''
}

export function requestKey({ id }: Queue, requestId: string): string {
  return `${id} ${requestId}`
}
