/**
 * The order in which SQS receives get a queue's ready messages. Unlike other consumers, a receive may get several
 * messages of one key, or ignore keys. A message that was *moved back* has failed repeatedly in SQS receives, which now
 * get other messages first (delivery/detached.ts).
 */

import { hasKey } from './keyed-messages.ts'
import { byOrder, enqueuedAt, levelOf, type MessageRange } from './order-key.ts'
import type { ReadyMessages } from './ready-messages.ts'

/** Whether a message with a key is available to an SQS receive that does not keep each key's messages in order. */
export function hasUnordered({ keyed }: ReadyMessages): boolean {
  return (keyed?.nextUnordered ?? keyed?.firstMovedBack) !== undefined
}

/**
 * Whether a requeued message can be redelivered to an SQS receive that allows this (`retriesKeys`) while later
 * messages with the same key are still in flight.
 */
export function hasRetry({ keyed }: ReadyMessages): boolean {
  return keyed?.nextRetry !== undefined
}

/**
 * Whether the round robin of keys would next serve a requeued message whose key has later messages in flight. Only an
 * SQS receive with `retriesKeys` may get such a message.
 */
export function isRetryNext(ready: ReadyMessages): boolean {
  const { keyed } = ready
  const [retry, free] = [keyed?.nextRetry, keyed?.next]
  if (retry === undefined || (free !== undefined && !keyed!.isBefore(retry, free))) return false
  return ready.precedes(retry, ready.firstLevel)
}

/**
 * Marks or unmarks the message as held by an SQS receive with `batchesKeys`. Such a receive takes several messages of
 * a key at once.
 */
export function setBatched({ keyed }: ReadyMessages, range: MessageRange, isBatched: boolean): void {
  if (hasKey(range.metadata)) keyed!.setBatched(range, isBatched)
}

/**
 * Removes and returns the next messages for an SQS receive. Moved-back messages come after the others. With
 * `ignoresKeyOrder`, a message is returned even if other messages of its key are in flight. Call it only if `hasNext`
 * is true, or if `ignoresKeyOrder` and `hasUnordered` both are.
 */
export function takeForSqsReceive(
  ready: ReadyMessages,
  most: number,
  nowMs: number,
  ignoresKeyOrder: boolean,
): MessageRange {
  const { keyed, firstLevel: level } = ready
  const keyQueue = ignoresKeyOrder ? keyed?.nextUnordered : keyed?.next
  const unmoved = level?.firstUnmoved
  const isKeyNext = keyQueue !== undefined && (unmoved === undefined || ready.precedes(keyQueue, level, unmoved))
  const moved = earlierMovedBack(level?.firstMovedBack, ignoresKeyOrder ? keyed?.firstMovedBack : undefined)
  const isMovedNext = moved !== undefined && goesBefore(moved, isKeyNext ? keyed!.headOf(keyQueue) : unmoved)
  const turn = ready.isOneList ? 0 : ready.nextTurn()
  if (isMovedNext && hasKey(moved.metadata)) return ready.countTaken(keyed!.takeMovedBack(turn, nowMs))
  if (!isMovedNext && isKeyNext) return ready.countTaken(keyed!.take(keyQueue, turn, nowMs))
  level!.turn = turn
  const count = ready.hasPriorityOf(keyQueue, level!) ? 1 : most
  return ready.countTaken(isMovedNext ? level!.takeMovedBack() : level!.takeUnmoved(count), level)
}

/**
 * Takes a requeued message for redelivery to an SQS receive, although later messages with its key are in flight.
 * `hasRetry` must be true.
 */
export function takeRetry(ready: ReadyMessages, nowMs: number): MessageRange {
  const keyed = ready.keyed!
  return ready.countTaken(keyed.take(keyed.nextRetry!, ready.nextTurn(), nowMs))
}

/**
 * Takes the next ready message with the same key as `first`, the message that was just taken. This serves SQS
 * receives that get several messages of a key at once. Returns undefined if the key has no ready message or has
 * reached its rate limit. With `isRetry`, also returns undefined if the message would overtake an in-flight message
 * of the key.
 */
export function takeFollowing(
  ready: ReadyMessages,
  first: MessageRange,
  nowMs: number,
  isRetry: boolean,
): MessageRange | undefined {
  const { keyed } = ready
  const keyQueue = hasKey(first.metadata) ? keyed!.readyKeyQueue(first.metadata!.key!) : undefined
  if (keyQueue === undefined || (isRetry && keyed!.hasBatchedAfter(keyQueue, first))) return undefined
  return ready.countTaken(keyed!.take(keyQueue, ready.nextTurn(), nowMs))
}

/** Of two messages that were moved to the back of the queue, returns the one that an SQS receive gets first. */
function earlierMovedBack(a: MessageRange | undefined, b: MessageRange | undefined): MessageRange | undefined {
  if (a === undefined || b === undefined) return a ?? b
  const lead = levelOf(a.metadata) - levelOf(b.metadata)
  return (-lead || a.metadata!.movedBackAt - b.metadata!.movedBackAt || byOrder(a, b)) < 0 ? a : b
}

/**
 * Whether an SQS receive gets the moved-back message before the ordinary message `next`. The higher priority comes
 * first. At equal priority, the moved-back message comes first if it was moved before `next` was enqueued.
 */
function goesBefore(moved: MessageRange, next: MessageRange | undefined): boolean {
  if (next === undefined) return true
  const lead = levelOf(moved.metadata) - levelOf(next.metadata)
  return lead === 0 ? enqueuedAt(next) > moved.metadata!.movedBackAt : lead > 0
}
