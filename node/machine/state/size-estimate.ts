/**
 * Messages have no stored size unless some queue had `maxBytes` when they were published. They may still reach such a
 * queue later, by a move or as dead letters. So each queue sums the sizes of these messages, and a message that leaves
 * the queue is assigned the average.
 */
import type { PublishFrame } from '../../../wire/frames/publish.ts'
import { type MessageMetadata, roundedSize, withSize } from '../backlog/message-metadata.ts'
import type { Queue, State } from './state.ts'

/**
 * Adds published messages whose sizes are not stored to each queue's total size and count of such messages, from which
 * their average size is estimated. The totals of a queue that was empty start again from 0.
 */
export function countSizes(
  state: State,
  queues: readonly Queue[],
  frame: PublishFrame,
  first: number,
  count: number,
): void {
  if (!state.rules.estimatesSizes) return
  const bytes = frame.size(first, count)
  for (const queue of queues) addSizes(queue, count, bytes)
}

/**
 * Adds messages without stored sizes to the totals from which the queue estimates their average size. Call it after
 * they were enqueued.
 */
export function addSizes(queue: Queue, count: number, bytes: number): void {
  const wasEmpty = queue.length === count
  queue.unsizedBytes = (wasEmpty ? 0 : queue.unsizedBytes) + bytes
  queue.unsizedCount = (wasEmpty ? 0 : queue.unsizedCount) + count
}

/**
 * Returns the metadata for a message that leaves the queue for another one. A message without a size gets the queue's
 * average.
 */
export function withEstimatedSize(
  { unsizedBytes, unsizedCount }: Queue,
  metadata: MessageMetadata | undefined,
): MessageMetadata | undefined {
  if (unsizedCount === 0 || (metadata !== undefined && metadata.bytes > 0)) return metadata
  return withSize(metadata, roundedSize(unsizedBytes / unsizedCount))
}
