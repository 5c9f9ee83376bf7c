/** Finds one message in the middle of a list, and takes it out of its range. */
import { afterFirst, type MessageRange, partOf } from './order-key.ts'

/** A message that was found in a list. This object is valid until the list changes. */
export interface Found {
  /** The message that was found, as a range with a count of 1. */
  readonly range: MessageRange
  readonly remove: () => void
}

/**
 * Returns the message `wanted` if `range` contains it. Both the position in the log and the order key must match. The
 * position alone is ambiguous: copies of one message in several queues may become dead letters in the same queue.
 */
export function messageIn(range: MessageRange, wanted: MessageRange): MessageRange | undefined {
  const from = wanted.position - range.position
  if (range.index !== wanted.index || from < 0 || from >= range.count || range.orderIndex !== wanted.orderIndex) {
    return undefined
  }
  return range.orderIndex === 0 || range.orderNumber + from === wanted.orderNumber ? partOf(range, from, 1) : undefined
}

/** Returns what is left of the range without the message: up to two ranges, in their order. */
export function rangesAround(range: MessageRange, { position }: MessageRange): MessageRange[] {
  const from = position - range.position
  return [partOf(range, 0, from), afterFirst(range, from + 1)].filter(({ count }) => count > 0)
}

/** Wraps a found message so that its `remove` also calls `step`. */
export function afterRemoval(found: Found | undefined, step: (range: MessageRange) => void): Found | undefined {
  if (found === undefined) return undefined
  const remove = () => {
    found.remove()
    step(found.range)
  }
  return { range: found.range, remove }
}
