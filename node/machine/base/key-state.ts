/** What a queue or a stream has as a key of the keyspace. Most are never used as one, and have none of this. */
import type { ListEnd } from '../../../wire/keyspace/operations.ts'
import type { Timer } from './timers.ts'

export class KeyState<Due> {
  /** A value has or had the same name, and no operation has changed the queue or stream since. The key is that value. */
  sharesName = false
  /** Runs at the end of the key's TTL. */
  readonly expiry: Timer<Due>
  /** The user who set the TTL may also delete a stream that others depend on. */
  expiresInUse = false
  /** The end at which a pop has last taken the first message of the list. */
  poppedAt: ListEnd | undefined
  /** The number of messages that were pushed to the front of the list, for their order keys. */
  frontPushes = 0

  constructor(expiry: Timer<Due>) {
    this.expiry = expiry
  }
}
