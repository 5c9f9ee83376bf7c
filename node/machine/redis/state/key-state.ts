/**
 * The state that a queue or stream has as a Redis key. Most queues and streams are never used by Redis, and have no
 * such state.
 */
import type { ListEnd } from '../../../../wire/redis/operations.ts'
import type { Timer } from '../../base/timers.ts'
import type { Due, Queue, RedisKey, Stream } from '../../state/state.ts'

export const NO_FORGOTTEN_GAPS: { readonly count: number; readonly end: number } = { count: 0, end: 0 }

export class KeyState implements RedisKey {
  /**
   * A value has or had the same name, and no Redis command has written to the queue or stream since. So the key means
   * the value.
   */
  sharesName = false
  readonly expiry: Timer<Due>
  /**
   * The user who set the TTL had the permission `manage`, so the stream expires even if groups or bindings depend on
   * it.
   */
  expiresInUse = false
  /** The end of the list at which the last pop from the queue's front took place. */
  poppedAt: ListEnd | undefined
  wasPopAMove = false
  /** The number of messages that were pushed to the front of the list, for their order keys. */
  frontPushes = 0
  activeUntilMs = 0
  /**
   * How many offsets of Kafka markers and aborted records lie below a certain offset, as an earlier trim has saved it.
   * Later trims by length can cut exactly there (rules/forgotten-gaps.ts).
   */
  forgottenAtTrim = NO_FORGOTTEN_GAPS

  constructor(expiry: Timer<Due>) {
    this.expiry = expiry
  }
}

export function existingKeyState(object: Queue | Stream | undefined): KeyState | undefined {
  return object?.asKey as KeyState | undefined
}
