/**
 * Decides toward whose quotas a message counts, and with how many bytes (ADR 49). A message gets a quota owner only if
 * its publisher has a quota on messages or values. So the messages of other users have no tracking overhead.
 */

import type { PublishFrame } from '../../../../wire/frames/publish.ts'
import { userNameOf } from '../../../../wire/model/permissions/principal.ts'
import { roundedSize, withUsage } from '../../backlog/message-metadata.ts'
import { type MessageRange, partOf, withMetadata } from '../../backlog/order-key.ts'
import { MESSAGE_OVERHEAD_BYTES, type MessageUsage } from '../../base/message-usage.ts'
import type { LoggedRange } from '../../stream/tail.ts'
import type { State } from '../state.ts'

/**
 * Returns the user's name if the user has a quota on messages or Redis values. Otherwise returns undefined, so that no
 * usage is tracked.
 */
export function quotaOwnerOf({ users }: State, user: string | undefined): string | undefined {
  const quotas = user ? users.get(user)?.quotas : undefined
  if (quotas === undefined) return undefined
  const { diskBytes, redisKeys, redisBytes, queuedMessages, delayedMessages } = quotas
  return (diskBytes ?? redisKeys ?? redisBytes ?? queuedMessages ?? delayedMessages) === undefined
    ? undefined
    : userNameOf(user!)
}

/**
 * Whether the user has the quota `diskBytes` or `queuedMessages`. The usage of other users is not tracked in queues and
 * uncompacted streams.
 */
export function hasDiskQuota({ users }: State, user: string | undefined): user is string {
  const quotas = user ? users.get(user)?.quotas : undefined
  return quotas !== undefined && (quotas.diskBytes ?? quotas.queuedMessages) !== undefined
}

export function withQuotaOwner({ usage: { quotaOwner } }: State, range: LoggedRange): LoggedRange {
  return quotaOwner === undefined ? range : { ...range, quotaOwner }
}

/**
 * Returns a queued message's size for the quota `diskBytes`. The size is rounded up, so that messages of similar sizes
 * can share one range.
 */
function bytesInQueue(size: number): number {
  return roundedSize(size + MESSAGE_OVERHEAD_BYTES)
}

/** The total size, for the quota `diskBytes`, of a message's copies in this many queues and uncompacted streams. */
export function bytesOfCopies(size: number, queues: number, streams: number): number {
  return queues * bytesInQueue(size) + streams * (size + MESSAGE_OVERHEAD_BYTES)
}

/** Returns what a queued message counts toward its owner's quotas, or undefined if no such quota applies. */
export function usageInQueue(state: State, quotaOwner: string | undefined, size: number): MessageUsage | undefined {
  return hasDiskQuota(state, quotaOwner) ? state.usage.ofMessage(quotaOwner, bytesInQueue(size)) : undefined
}

/**
 * Records in the messages' metadata how many bytes each message counts toward its publisher's quota. All messages of a
 * range share their metadata, so the range is split wherever that amount changes. `first` is the number of the range's
 * first message in the frame.
 */
export function* rangesByUsage(
  state: State,
  frame: PublishFrame,
  first: number,
  range: MessageRange,
): IterableIterator<MessageRange> {
  for (let i = 0; i < range.count;) {
    const usage = usageInQueue(state, state.usage.sender, frame.size(first + i))!
    let end = i + 1
    while (end < range.count && bytesInQueue(frame.size(first + end)) === usage.bytes) end++
    yield withMetadata(partOf(range, i, end - i), withUsage(range.metadata, usage))
    i = end
  }
}
