/**
 * Estimates the sizes of messages for the queue limit `maxBytes`. A message's size is stored only if some queue had
 * `maxBytes` when the message was published. A message without a size may still reach such a queue later, by a move or
 * as a dead letter. So each queue tracks the average size of these messages, and assigns that average to a message that
 * leaves.
 */
import type { PublishFrame } from '../../../wire/frames/publish.ts'
import { type MessageMetadata, roundedSize, withSize } from '../backlog/message-metadata.ts'
import type { Queue, State } from './state.ts'

/**
 * Adds published messages without stored sizes to the totals from which each queue estimates their average size. If a
 * queue was empty, its totals restart from 0.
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
 * Returns the metadata for a message that moves to another queue. If the message has no stored size, the result has the
 * average size of such messages in the source queue.
 */
export function withEstimatedSize(
  { unsizedBytes, unsizedCount }: Queue,
  metadata: MessageMetadata | undefined,
): MessageMetadata | undefined {
  if (unsizedCount === 0 || (metadata !== undefined && metadata.bytes > 0)) return metadata
  return withSize(metadata, roundedSize(unsizedBytes / unsizedCount))
}
