/**
 * The share of a customer, which is a principal with claims: it may have half of what the others leave of each quota of
 * its user (ADR 88). All checks of quotas come here through ../quotas.ts.
 */
import { hasClaims, userNameOf } from '../../../../wire/model/permissions/principal.ts'
import { QUOTAS, type Quota } from '../../../../wire/model/quotas.ts'
import type { State } from '../state.ts'
import { customersOf, usedByCustomer, usedByUser } from './counters.ts'

/** `connections` has a quota for each identity instead. The groups of Redis's streams are counted only by user. */
const UNSHARED: readonly Quota[] = ['connections', 'redisGroups', 'redisConsumers', 'redisPendingEntries']

/** Whether the quota had shares before the rule `widensShares`. They applied only to the sender of a message. */
function isOfMessages(quota: Quota): quota is 'diskBytes' | 'queuedMessages' {
  return quota === 'diskBytes' || quota === 'queuedMessages'
}

export function hasShares({ rules }: State, quota: Quota): boolean {
  return rules.widensShares ? !UNSHARED.includes(quota) : isOfMessages(quota)
}

/** Returns the customer whose share limits what is added to the quota for `owner`, or undefined if no share does. */
export function customerOf(state: State, owner: string, quota: Quota): string | undefined {
  const principal = state.rules.widensShares ? owner : (state.usage.sender ?? '')
  const applies = hasClaims(principal) && hasShares(state, quota) && userNameOf(principal) === userNameOf(owner)
  return applies ? principal : undefined
}

/** Returns how much of the quota's `unused` part the customer may take. It is negative beyond its share. */
export function roomInShare(state: State, customer: string, quota: Quota, unused: number): number {
  // What the customer has received takes nothing from the others, so it is not yet subtracted from `unused`.
  const received = isOfMessages(quota) ? state.usage[quota].received.of(customer) : 0
  return halfOfRest(unused - received, usedByCustomer(state, customer, quota) - allowanceOf(state, customer, quota))
}

/**
 * Whether the customer may keep another dead letter of a message that others have sent. No refusal slows those down, so
 * they are limited apart, to as much again as `diskBytes`, or else `queuedMessages`. The customer must have one of these.
 */
export function mayReceiveDeadLetter({ users, usage }: State, customer: string): boolean {
  const { quotas } = users.get(customer)!
  const quota = quotas.diskBytes === undefined ? 'queuedMessages' : 'diskBytes'
  const { received, receivedByUser } = usage[quota]
  return halfOfRest(quotas[quota]! - receivedByUser.of(customer), received.of(customer)) > 0
}

/** Returns how much of `unused` a customer may add to `own`, so that it has at most half of what the others leave. */
export function halfOfRest(unused: number, own: number): number {
  return Math.min(unused, Math.ceil((unused - Math.max(0, own)) / 2))
}

/** Returns how much of a quota that is set does not count toward the customer's share (`grantAllowances`). */
export function allowanceOf({ usage, users }: State, customer: string, quota: Quota): number {
  const allowance = usage.allowances.get(customer)?.[quota]
  return allowance !== undefined && users.get(customer)!.quotas[quota]! >= allowance.limit ? allowance.amount : 0
}

/** Returns what the customer has of a quota that is set, and the most that it may have now. */
export function shareOf(state: State, customer: string, quota: Quota): { used: number; limit: number } {
  const unused = state.users.get(customer)!.quotas[quota]! - usedByUser(state, customer, quota)
  const used = usedByCustomer(state, customer, quota)
  return { used, limit: Math.max(0, used + roomInShare(state, customer, quota, unused)) }
}

/**
 * At the upgrade to the rule `widensShares`, a customer may already have more than its new share. So that it is not
 * stopped, that amount becomes its allowance, and does not count toward its share.
 */
export function grantAllowances(state: State): void {
  for (const quota of QUOTAS) {
    if (isOfMessages(quota) || UNSHARED.includes(quota)) continue
    for (const customer of customersOf(state, quota)) {
      const limit = state.users.stored(userNameOf(customer))?.quotas[quota]
      const amount = usedByCustomer(state, customer, quota)
      if (limit === undefined || amount < limit - usedByUser(state, customer, quota)) continue
      state.usage.allowances.getOrInsert(customer, {})[quota] = { amount, limit }
    }
  }
}
