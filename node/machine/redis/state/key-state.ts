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
   * If true, Redis commands resolve this name to a string value, and not to this queue or stream. Set when both exist
   * under the same name. It stays set until a Redis command writes to the queue or stream.
   */
  sharesName = false
  readonly expiry: Timer<Due>
  /**
   * If true, the stream expires even if groups or bindings depend on it. True if the user who set the TTL had the
   * permission `manage` or `configure`.
   */
  expiresInUse = false
  /**
   * The side of the Redis list (left or right) from which the queue's front was last popped. When the empty list gets
   * its next push, this side remains the front of the queue.
   */
  poppedAt: ListEnd | undefined
  wasPopAMove = false
  /**
   * The number of messages that were ever pushed to the queue's front. Their order keys are derived from this count, so
   * that each sorts before the earlier ones.
   */
  frontPushes = 0
  activeUntilMs = 0
  /** True once a Redis group of the stream was destroyed, so that the stream still counts as used by Redis. */
  hadGroup = false
  /**
   * Saved by a trim: `count` Kafka transaction markers and aborted records lie below the offset `end`. The partition no
   * longer knows their offsets. With the saved count, a later trim by length can cut exactly at `end`
   * (rules/forgotten-gaps.ts).
   */
  forgottenAtTrim = NO_FORGOTTEN_GAPS

  constructor(expiry: Timer<Due>) {
    this.expiry = expiry
  }
}

export function existingKeyState(object: Queue | Stream | undefined): KeyState | undefined {
  return object?.asKey as KeyState | undefined
}
