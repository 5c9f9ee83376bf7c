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
   * True if a Redis string value has or had the same name as this queue or stream, and no Redis command has written to
   * the queue or stream since. Redis commands then take the name to mean the string value.
   */
  sharesName = false
  readonly expiry: Timer<Due>
  /**
   * The user who set the TTL had the permission `manage` or `configure`, so the stream expires even if groups or
   * bindings depend on it.
   */
  expiresInUse = false
  /**
   * The end of the Redis list (left or right) that the last pop from the queue's front used. The next push to the empty
   * list uses it to keep that end as the front of the queue.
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
   * The number (`count`) of Kafka transaction markers and aborted records below the offset `end`, as saved by an
   * earlier trim. The partition forgets their exact offsets, and this count lets a later trim by length cut exactly at
   * `end` (rules/forgotten-gaps.ts).
   */
  forgottenAtTrim = NO_FORGOTTEN_GAPS

  constructor(expiry: Timer<Due>) {
    this.expiry = expiry
  }
}

export function existingKeyState(object: Queue | Stream | undefined): KeyState | undefined {
  return object?.asKey as KeyState | undefined
}
