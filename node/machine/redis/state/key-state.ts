/** What a queue or a stream has as a key of the keyspace. Most are never used as one, and have none of this. */
import type { ListEnd } from '../../../../wire/redis/operations.ts'
import { IDLE_LIST_KEPT_MS, MOVED_LIST_KEPT_MS } from '../../base/constants.ts'
import type { Timer } from '../../base/timers.ts'

export const NO_FORGOTTEN_GAPS: { readonly count: number; readonly end: number } = { count: 0, end: 0 }

export class KeyState<Due> {
  /** A value has or had the same name, and no operation has changed the queue or stream since. The key is that value. */
  sharesName = false
  /** Runs at the end of the key's TTL. */
  readonly expiry: Timer<Due>
  /** The user who set the TTL may also delete a stream that others depend on. */
  expiresInUse = false
  /** The end at which a pop has last taken the first message of the list. */
  poppedAt: ListEnd | undefined
  /** That pop has moved the message to another list, from which a worker may give it back. */
  wasPopAMove = false
  /** The number of messages that were pushed to the front of the list, for their order keys. */
  frontPushes = 0
  /** The machine time until which the last XADD protects the stream from changes that would lock out Redis. */
  activeUntilMs = 0
  /** The stream's forgotten gaps, as an earlier trim has saved them (rules/forgotten-gaps.ts). */
  forgottenAtTrim = NO_FORGOTTEN_GAPS

  constructor(expiry: Timer<Due>) {
    this.expiry = expiry
  }
}

/** How long a list that a push has created stays while it is empty and unused. */
export function idleListKeptMs(key: KeyState<unknown> | undefined): number {
  return key?.wasPopAMove ? MOVED_LIST_KEPT_MS : IDLE_LIST_KEPT_MS
}
