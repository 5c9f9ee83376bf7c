/**
 * Decides toward whose quotas a message counts, and with how many bytes (ADR 49). A message gets a quota owner only if
 * its publisher has a quota on messages or values. So the messages of other users have no tracking overhead.
 */

import type { PublishFrame } from '../../../../wire/frames/publish.ts'
import { hasClaims, userNameOf } from '../../../../wire/model/permissions/principal.ts'
import { type MessageMetadata, roundedSize, withUsage } from '../../backlog/message-metadata.ts'
import { type MessageRange, partOf, withMetadata } from '../../backlog/order-key.ts'
import { MESSAGE_OVERHEAD_BYTES, type MessageUsage } from '../../base/message-usage.ts'
import { principalOf } from '../../base/received.ts'
import type { LoggedRange } from '../../stream/tail.ts'
import type { State } from '../state.ts'

/** Returns the name under which the things that this principal causes are counted. */
export function accountOf({ rules }: State, principal: string): string {
  return rules.widensShares ? principal : userNameOf(principal)
}

/** Whether both quota owners are of the same user. Overwriting a value of that user adds only the difference. */
export function isSameUser(owner: string | undefined, other: string): boolean {
  return owner === other || (owner !== undefined && userNameOf(owner) === userNameOf(other))
}

/** Returns the principal's account if its user has a quota on messages or Redis values. Otherwise no usage is tracked. */
export function quotaOwnerOf(state: State, user: string | undefined): string | undefined {
  const quotas = user ? state.users.get(principalOf(user))?.quotas : undefined
  if (quotas === undefined) return undefined
  const { diskBytes, redisKeys, redisBytes, queuedMessages, delayedMessages } = quotas
  return (diskBytes ?? redisKeys ?? redisBytes ?? queuedMessages ?? delayedMessages) === undefined
    ? undefined
    : accountOf(state, user!)
}

/**
 * Whether the user has the quota `diskBytes` or `queuedMessages`. The usage of other users is not tracked in queues and
 * uncompacted streams.
 */
export function hasDiskQuota({ users }: State, user: string | undefined): user is string {
  const quotas = user ? users.get(principalOf(user))?.quotas : undefined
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
  if (!hasDiskQuota(state, quotaOwner)) return undefined
  const customer = state.rules.widensShares && hasClaims(quotaOwner) ? quotaOwner : undefined
  return state.usage.ofMessage(quotaOwner, bytesInQueue(size), customer)
}

/** Records the customer who publishes a message with a key, also without a quota, since its keys share one turn. */
export function withCustomer(state: State, metadata: MessageMetadata | undefined): MessageMetadata | undefined {
  const { sender } = state.usage
  if (metadata?.key === undefined || sender === undefined || !hasClaims(sender) || !state.rules.widensShares)
    return metadata
  return withUsage(metadata, state.usage.ofMessage(sender, 0, sender))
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
