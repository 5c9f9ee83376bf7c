/** Finds one message in the middle of a list, and takes it out of its run. */
import { afterFirst, type MessageRun, partOf } from './order-key.ts'

/** A message that was found in a list. This object is valid until the list changes. */
export interface Found {
  /** A run of this one message. */
  readonly run: MessageRun
  /** Takes the message out of the list. */
  readonly remove: () => void
}

/**
 * Returns the message of `run` that has the position in the log and the order key of `wanted`. The position alone does
 * not identify it, since the copies of one message in several queues may become dead letters in the same queue.
 */
export function messageIn(run: MessageRun, wanted: MessageRun): MessageRun | undefined {
  const from = wanted.position - run.position
  if (run.index !== wanted.index || from < 0 || from >= run.count || run.orderIndex !== wanted.orderIndex) {
    return undefined
  }
  return run.orderIndex === 0 || run.orderNumber + from === wanted.orderNumber ? partOf(run, from, 1) : undefined
}

/** Returns what is left of the run without the message: up to two runs, in their order. */
export function runsAround(run: MessageRun, { position }: MessageRun): MessageRun[] {
  const from = position - run.position
  return [partOf(run, 0, from), afterFirst(run, from + 1)].filter(({ count }) => count > 0)
}

/** Wraps `found`, so that its `remove` also calls `step`. */
export function afterRemoval(found: Found | undefined, step: (run: MessageRun) => void): Found | undefined {
  if (found === undefined) return undefined
  const remove = () => {
    found.remove()
    step(found.run)
  }
  return { run: found.run, remove }
}
