/**
 * The order of messages in their queue. Each message has an order key of two parts: the index of the entry that
 * enqueued it, and a number. The number is unique in that entry, and increases while the entry is applied. A queue
 * delivers its messages in the order of their keys, and a requeued message regains its position by its key.
 *
 * Most messages are published directly into their queue. They are in log order, so their key follows from their
 * position in the log and is not stored. A message that is enqueued later or from another queue has an explicit key,
 * and its body stays where it was published. An `orderIndex` of 0 means that the key follows from the position in the
 * log.
 */
import { defaults } from '../../../wire/limits.ts'
import { POSITIONS_PER_FRAME, positionFrame, positionMessage } from '../entry/entry.ts'
import type { MessageMetadata } from './message-metadata.ts'

/** A run of messages that are consecutive both in one log entry and in a queue. */
export interface MessageRange {
  /** Index of the entry that holds the bodies. */
  readonly index: number
  readonly position: number
  readonly count: number
  /** How often each of these messages was delivered so far. */
  readonly attempts: number
  /**
   * `orderIndex` and `orderNumber` form the order key of the range's first message. Each further message has the next
   * order number. `orderIndex` is 0 if the order in the queue follows from the position in the log.
   */
  readonly orderIndex: number
  readonly orderNumber: number
  /** The metadata that all messages of the range have, such as key, priority and TTL. Undefined if they have none. */
  readonly metadata: MessageMetadata | undefined
}

/**
 * An order key consists of a log index and an order number. This many order numbers are reserved for each frame of an
 * entry. That exceeds the number of messages that all queues together can hold.
 */
const NUMBERS_PER_FRAME = 2 ** 32

/**
 * Returns the second part of the order key (the order number) of a message that was published directly into its queue,
 * from its position in the log entry.
 */
export function publishedNumber(position: number): number {
  return (positionFrame(position) + 1) * NUMBERS_PER_FRAME + positionMessage(position)
}

/**
 * Returns the order number (the second part of the order key) for a message that is enqueued without a publish, such as
 * a dead letter. The number sorts after all messages that `frame` publishes, and before the messages of the next frame.
 * `frame` is -1 for work before the entry's first frame. `enqueued` counts the messages that the whole entry has
 * enqueued in this way.
 */
export function enqueuedNumber(frame: number, enqueued: number): number {
  return (frame + 1) * NUMBERS_PER_FRAME + POSITIONS_PER_FRAME + enqueued
}

export type OrderKey = Pick<MessageRange, 'orderIndex' | 'orderNumber'>

/**
 * A message that is pushed to the front of its queue gets this log index in its order key. It is the index of the log's
 * first entry, which holds the membership and no messages. So these order keys sort before all others.
 */
export const FRONT_INDEX = 1
const FRONT_NUMBER_MAX = 2 ** 52

/**
 * Returns the order key for a message that is pushed to the front of its queue. `earlier` counts the messages that were
 * pushed to the front before, and the new key sorts before all of theirs.
 */
export function frontKey(earlier: number): OrderKey {
  return { orderIndex: FRONT_INDEX, orderNumber: FRONT_NUMBER_MAX - earlier }
}

export function isAtFront({ orderIndex, orderNumber }: OrderKey): boolean {
  return orderIndex === FRONT_INDEX && orderNumber > FRONT_NUMBER_MAX / 2
}

/** Copies field by field, since a spread takes several times as long. */
export function partOf(range: MessageRange, from: number, count: number): MessageRange {
  const { index, position, attempts, orderIndex, metadata } = range
  const orderNumber = orderIndex === 0 ? 0 : range.orderNumber + from
  return { index, position: position + from, count, attempts, orderIndex, orderNumber, metadata }
}

/** Copies field by field, since a spread is much slower. */
export function withMetadata(range: MessageRange, metadata: MessageMetadata | undefined): MessageRange {
  const { index, position, count, attempts, orderIndex, orderNumber } = range
  return { index, position, count, attempts, orderIndex, orderNumber, metadata }
}

export function afterFirst(range: MessageRange, count: number): MessageRange {
  return partOf(range, count, range.count - count)
}

/** Returns the priority at which a ready message is delivered. Dead letters always have the default priority. */
export function levelOf(metadata: MessageMetadata | undefined): number {
  return metadata === undefined || metadata.isDead ? defaults.priority : metadata.priority
}

export function byOrder(a: MessageRange, b: MessageRange): number {
  return enqueuedAt(a) - enqueuedAt(b) || numberOf(a) - numberOf(b)
}

/**
 * Compares two ranges by when they arrived in the queue. This is the queue order, except that a message that was pushed
 * to the front sorts by its position in the log.
 */
export function byArrival(a: MessageRange, b: MessageRange): number {
  if (isAtFront(a) && isAtFront(b)) return b.orderNumber - a.orderNumber
  const arrived = (range: MessageRange) => (isAtFront(range) ? range.index : enqueuedAt(range))
  return arrived(a) - arrived(b) || a.position - b.position
}

/** Whether the range sorts after every message of the range `before`. */
export function isBehind(range: MessageRange, before: MessageRange): boolean {
  const isSameEntry = enqueuedAt(range) === enqueuedAt(before)
  return isSameEntry ? numberOf(range) >= numberOf(before) + before.count : enqueuedAt(range) > enqueuedAt(before)
}

export function isBefore(range: MessageRange, key: { readonly endIndex: number; readonly endNumber: number }): boolean {
  return enqueuedAt(range) < key.endIndex || (enqueuedAt(range) === key.endIndex && numberOf(range) < key.endNumber)
}

/** Returns the first part of the range's order key: the index of the log entry that enqueued the range. */
export function enqueuedAt({ index, orderIndex }: MessageRange): number {
  return orderIndex === 0 ? index : orderIndex
}

/**
 * Returns the second part of the order key of the range's first message, which orders the messages that one log entry
 * enqueued.
 */
export function numberOf({ position, orderIndex, orderNumber }: MessageRange): number {
  return orderIndex === 0 ? publishedNumber(position) : orderNumber
}
