/** Redis's access to the back and the middle of a queue. It needs all ready messages to be in one list. */

import type { Backlog } from './backlog.ts'
import type { MessageRange } from './order-key.ts'

/**
 * Whether all ready messages are in one simple list, so that a Redis pop can take the last one. False if any ready
 * message has a key, a priority or a TTL, was moved back, or is a dead letter or a possible poison message.
 */
export function isPlainList(backlog: Backlog): boolean {
  return backlog.defaultLevel.plainLength === backlog.ready + backlog.possiblePoison
}

/** Takes the last ready message. There must be one, and `isPlainList` must be true. */
export function takeLast(backlog: Backlog): MessageRange {
  return backlog.countTaken(backlog.defaultLevel.takeLast(), backlog.defaultLevel)
}

/** Iterates over the ranges in the order in which `takeLast` would take their messages. */
export function rangesFromBack(backlog: Backlog): Iterable<MessageRange> {
  return backlog.defaultLevel.fromBack()
}

/** Iterates over the ready messages from the front, without the first `skipped`. `isPlainList` must be true. */
export function rangesFromFront(backlog: Backlog, skipped: number): Iterable<MessageRange> {
  return backlog.defaultLevel.after(skipped)
}
