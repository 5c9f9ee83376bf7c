/**
 * Decides toward whose quotas a message counts, and with how many bytes (ADR 49). A message has a quota owner only if
 * its publisher has a quota that needs one, so all other messages cost nothing here.
 */
import type { PublishFrame } from '../../../../wire/frames/publish.ts'
import { roundedSize, withUsage } from '../../backlog/message-metadata.ts'
import { type MessageRange, partOf, withMetadata } from '../../backlog/order-key.ts'
import { MESSAGE_OVERHEAD_BYTES, type MessageUsage } from '../../base/message-usage.ts'
import type { LoggedRange } from '../../stream/tail.ts'
import type { State } from '../state.ts'

/** Returns the user's name if the user has a quota for messages or values. */
export function quotaOwnerOf({ users }: State, user: string | undefined): string | undefined {
  const quotas = user ? users.get(user)?.quotas : undefined
  if (quotas === undefined) return undefined
  const { diskBytes, redisKeys, redisBytes, queuedMessages, delayedMessages } = quotas
  return (diskBytes ?? redisKeys ?? redisBytes ?? queuedMessages ?? delayedMessages) === undefined ? undefined : user
}

/** Whether the user has `diskBytes` or `queuedMessages`. Only then do queues and uncompacted streams count its messages. */
export function hasDiskQuota({ users }: State, user: string | undefined): user is string {
  const quotas = user ? users.get(user)?.quotas : undefined
  return quotas !== undefined && (quotas.diskBytes ?? quotas.queuedMessages) !== undefined
}

export function withQuotaOwner({ usage: { quotaOwner } }: State, range: LoggedRange): LoggedRange {
  return quotaOwner === undefined ? range : { ...range, quotaOwner }
}

/** A queued message's size for the quota `diskBytes`. Rounded up, so that similar messages are stored as a batch. */
function bytesInQueue(size: number): number {
  return roundedSize(size + MESSAGE_OVERHEAD_BYTES)
}

/** The total size, for the quota `diskBytes`, of a message's copies in this many queues and uncompacted streams. */
export function bytesOfCopies(size: number, queues: number, streams: number): number {
  return queues * bytesInQueue(size) + streams * (size + MESSAGE_OVERHEAD_BYTES)
}

/** Returns the usage of a message in a queue, or undefined if the message does not count. */
export function usageInQueue(state: State, quotaOwner: string | undefined, size: number): MessageUsage | undefined {
  return hasDiskQuota(state, quotaOwner) ? state.usage.ofMessage(quotaOwner, bytesInQueue(size)) : undefined
}

/**
 * Splits a range of the current frame's messages into ranges whose messages each count the same bytes toward the quota,
 * and stores that usage in their metadata. `first` is the number of the range's first message in the frame.
 */
export function* rangesByUsage(
  state: State,
  frame: PublishFrame,
  first: number,
  range: MessageRange,
): IterableIterator<MessageRange> {
  for (let i = 0; i < range.count; ) {
    const usage = usageInQueue(state, state.usage.quotaOwner, frame.size(first + i))!
    let end = i + 1
    while (end < range.count && bytesInQueue(frame.size(first + end)) === usage.bytes) end++
    yield withMetadata(partOf(range, i, end - i), withUsage(range.metadata, usage))
    i = end
  }
}
