/**
 * Messages have no stored size unless some queue had `maxBytes` when they were published. They may still come to such a queue
 * later, by a move or as dead letters. So each queue sums up their sizes, and a message that leaves takes the average along.
 */
import type { PublishFrame } from '../../../wire/frames/publish.ts'
import { type History, roundedSize, withSize } from '../backlog/message-metadata.ts'
import type { Queue, State } from './state.ts'

/** The messages have been put into the queues without their sizes. The sums of a queue that was empty begin anew. */
export function countSizes(
  state: State,
  queues: readonly Queue[],
  frame: PublishFrame,
  first: number,
  count: number,
): void {
  if (!state.rules.estimatesSizes) return
  const bytes = frame.size(first, count)
  for (const queue of queues) {
    const wasEmpty = queue.length === count
    queue.unsizedBytes = (wasEmpty ? 0 : queue.unsizedBytes) + bytes
    queue.unsizedCount = (wasEmpty ? 0 : queue.unsizedCount) + count
  }
}

/** The history of a message that leaves the queue for another one. */
export function withEstimatedSize(
  { unsizedBytes, unsizedCount }: Queue,
  history: History | undefined,
): History | undefined {
  if (unsizedCount === 0 || (history !== undefined && history.bytes > 0)) return history
  return withSize(history, roundedSize(unsizedBytes / unsizedCount))
}
