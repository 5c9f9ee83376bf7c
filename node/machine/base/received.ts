/**
 * A customer has a second quota owner, for the dead letters of what others have sent to it. They count
 * toward its share, but not toward its user's quotas (ADR 88). Checkpoints store the name like any other quota owner's.
 */

/** No user's name begins with it. */
const RECEIVED = '>'

export function receivedBy(customer: string): string {
  return RECEIVED + customer
}

export function isReceived(quotaOwner: string): boolean {
  return quotaOwner[0] === RECEIVED
}

export function principalOf(quotaOwner: string): string {
  return isReceived(quotaOwner) ? quotaOwner.slice(1) : quotaOwner
}
