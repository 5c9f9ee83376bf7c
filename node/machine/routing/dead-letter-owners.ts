/** Decides toward whose quotas a dead letter counts (ADR 49 and ADR 88). */

import { isAllowed } from '../../../wire/model/permissions/decisions.ts'
import { forAnyValue, mapPatterns } from '../../../wire/model/permissions/placeholders.ts'
import { hasClaims, userNameOf } from '../../../wire/model/permissions/principal.ts'
import { type MessageMetadata, withUsage } from '../backlog/message-metadata.ts'
import { isReceived, principalOf, receivedBy } from '../base/received.ts'
import type { Queue, State } from '../state/state.ts'
import { accountOf, hasDiskQuota, usageInQueue } from '../state/usage/quota-owners.ts'
import { mayHaveDeadLettersOf } from './authorize.ts'

/**
 * Returns the customer with a quota that has received this message from someone else, if any. That is the one in whose
 * consumer the message has failed, or else the queue's creator. A message is received only once.
 */
export function receiverOf(
  state: State,
  queue: Queue,
  metadata: MessageMetadata | undefined,
  consumer: string | undefined,
): string | undefined {
  if (!state.rules.widensShares) return undefined
  const customer = isLimitedCustomer(state, consumer) ? consumer : queue.creator
  if (!isLimitedCustomer(state, customer)) return undefined
  const owner = metadata?.usage?.bytes ? metadata.usage.quotaOwner : ''
  // A group's messages count for its creator, whoever has sent them. Those from before the upgrade name only the user.
  const isOwn = queue.group === undefined && (owner === customer || owner === userNameOf(customer))
  return isOwn || isReceived(owner) ? undefined : customer
}

function isLimitedCustomer(state: State, principal: string | undefined): principal is string {
  return principal !== undefined && hasClaims(principal) && hasDiskQuota(state, principal)
}

/**
 * Charges a dead letter to the creator of the queue in which the message failed. If the creator has no quota, the
 * previous quota owner stays charged, provided that this owner may read the queue. Without that rule, a user could fill
 * the disks by publishing messages and then rejecting them.
 *
 * A customer stays charged, since it can send what a worker rejects. But the charge passes to a `receiver`
 * (`receiverOf`), and then counts only toward its share, so that it cannot stop the sender or the other customers.
 */
export function countedAsDeadLetter(
  state: State,
  queue: Queue,
  metadata: MessageMetadata,
  receiver: string | undefined,
): MessageMetadata {
  if (!state.rules.countsDeadLettersForCreator) return metadata
  const creator = accountOf(state, queue.creator)
  const usage = metadata.usage?.bytes === 0 ? undefined : metadata.usage
  const customer = metadata.usage?.customer
  const owner = usage?.quotaOwner ?? ''
  const user = userNameOf(principalOf(owner))
  const isOfCustomer = state.rules.widensShares && hasClaims(owner)
  const chargedTo = (quotaOwner: string, isQueued: boolean) => {
    const { bytes } = usage ?? usageInQueue(state, principalOf(quotaOwner), metadata.bytes)!
    return withUsage(metadata, state.usage.ofMessage(quotaOwner, bytes, customer, isQueued))!
  }
  if (receiver !== undefined) return chargedTo(receivedBy(receiver), true)
  if (isReceived(owner)) return metadata
  const isOfSameUser = user === userNameOf(creator)
  if (hasDiskQuota(state, creator) && !isOfSameUser && !isOfCustomer) return chargedTo(creator, true)
  if (usage === undefined) return metadata
  const mayFree = isOfSameUser || mayAnyPrincipalRead(state, user, queue.name)
  if (isOfCustomer) return chargedTo(owner, mayFree)
  return mayFree
    ? metadata
    : { ...metadata, usage: customer === undefined ? undefined : state.usage.ofMessage(customer, 0, customer) }
}

function mayAnyPrincipalRead(state: State, name: string, queue: string): boolean {
  const user = state.users.stored(name)
  if (!user?.claims.length) return mayHaveDeadLettersOf(state, name, queue)
  return isAllowed({ rights: mapPatterns(user.rights, forAnyValue) }, 'read', queue)
}
