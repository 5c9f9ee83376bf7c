/**
 * Redis's keyspace notifications for expired and deleted keys. Every node applies the whole log, so each node tells only
 * its own subscribers. The state machine reports the keys only while the node has such a subscriber.
 */
import { Deque } from '../../../../wire/collections/deque.ts'
import type { KeyEvent } from '../../../../wire/redis/results.ts'
import { systemClock } from '../../../base/clock.ts'
import { nextTurn, TimeSlice } from '../../../base/time-slice.ts'
import { bytesOfName, DATABASES, databaseOf, withoutDatabase } from '../../../redis-keyspace/base/names.ts'
import type { RedisServices } from '../../shared/redis.ts'

/** If more events than this wait for delivery, the subscribers are disconnected. */
const WAITING_MAX = 1_000_000

function channelOfEvent(database: number, event: KeyEvent): string {
  return `__keyevent@${database}__:${event}`
}

export const KEY_EVENT_CHANNELS: readonly string[] = Array.from({ length: DATABASES }, (_, database) => [
  channelOfEvent(database, 'expired'),
  channelOfEvent(database, 'del'),
]).flat()

export interface KeyListener {
  readonly channels: ReadonlySet<string>
  /** `name` is the key's name in the cluster. */
  deliver(channel: string, key: Buffer, name: string): void
  missed(): void
}

export class KeyEvents {
  readonly #redis: Pick<RedisServices, 'watchKeys'>
  readonly #listeners = new Set<KeyListener>()
  /** The names of the keys whose events are not delivered yet, and these events. */
  readonly #names = new Deque<string>()
  readonly #events = new Deque<KeyEvent>()
  #hasMissed = false
  #isDelivering = false

  constructor(redis: Pick<RedisServices, 'watchKeys'>) {
    this.#redis = redis
  }

  /** Returns the function that removes the listener. */
  listen(listener: KeyListener): () => void {
    if (this.#listeners.size === 0) {
      this.#redis.watchKeys({ removed: (name, event) => this.#note(name, event), missed: () => this.#noteGap() })
    }
    this.#listeners.add(listener)
    return () => {
      this.#listeners.delete(listener)
      if (this.#listeners.size === 0) this.#redis.watchKeys(undefined)
    }
  }

  #note(name: string, event: KeyEvent): void {
    if (this.#names.size === WAITING_MAX) return this.#noteGap()
    this.#names.push(name)
    this.#events.push(event)
    if (!this.#isDelivering) void this.#deliver()
  }

  #noteGap(): void {
    this.#hasMissed = true
    if (!this.#isDelivering) void this.#deliver()
  }

  /** Begins in the next turn of the event loop, since the state machine is still applying its entry. */
  async #deliver(): Promise<void> {
    this.#isDelivering = true
    const slice = new TimeSlice(systemClock)
    do {
      await nextTurn(systemClock)
      if (this.#hasMissed) for (const listener of this.#listeners) listener.missed()
      this.#hasMissed = false
      for (slice.begin(); this.#names.size > 0 && !slice.isOver;) {
        const name = this.#names.shift()!
        const channel = channelOfEvent(databaseOf(name), this.#events.shift()!)
        const key = bytesOfName(withoutDatabase(name))
        for (const listener of this.#listeners) if (listener.channels.has(channel)) listener.deliver(channel, key, name)
      }
    } while (this.#names.size > 0)
    this.#isDelivering = false
  }
}
