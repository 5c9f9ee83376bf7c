/**
 * Tells the cluster which streams a connection reads without a group. The cluster then refuses changes that would make
 * these streams unreadable for Redis. Reads have no log entries, so the cluster would not know of these readers
 * otherwise. Pooled connections live for days, so a registration ends when its stream has not been read for a while.
 */
import type { RawClient } from '../../../../client/raw/index.ts'
import { READERS_PER_SESSION_MAX, REDIS_CLIENT_ACTIVE_MS } from '../../../../wire/redis/operations.ts'
import type { NodeClock } from '../../../base/clock.ts'

/** How often a connection unregisters from the streams that it has stopped reading. */
const CHECK_MS = 10_000

interface Registration {
  readonly stream: string
  usedMs: number
}

/** Records in the cluster which streams one Redis session reads. The registrations also end with that session. */
export class StreamRegistrations {
  readonly raw: RawClient
  readonly #clock: NodeClock
  readonly #client: string
  readonly #idOf: (stream: string) => number | undefined
  /** The registrations by stream id. That id also identifies the registration within the session. */
  readonly #all = new Map<number, Registration>()
  #cancelCheck: (() => void) | undefined
  /** The streams on which a blocked command of this connection is waiting. */
  #awaited: readonly string[] = []

  /**
   * `client` names the connection in error messages. `idOf` returns a stream's id, or undefined if Redis cannot read
   * the stream.
   */
  constructor(raw: RawClient, clock: NodeClock, client: string, idOf: (stream: string) => number | undefined) {
    this.raw = raw
    this.#clock = clock
    this.#client = client
    this.#idOf = idOf
  }

  /**
   * Registers the connection as a reader of these streams, or renews its registrations. Returns undefined if no new
   * registration is needed. The promise never rejects, since the client's read has succeeded anyway. A failed
   * registration is retried at the next read.
   */
  use(streams: readonly string[]): Promise<unknown> | undefined {
    const missing = new Map<number, string>()
    for (const stream of streams) {
      const id = this.#idOf(stream)
      if (id === undefined) continue
      const known = this.#all.get(id)
      if (known === undefined) missing.set(id, stream)
      else known.usedMs = this.#clock.now()
    }
    if (missing.size === 0) return undefined
    if (this.#all.size + missing.size > READERS_PER_SESSION_MAX) this.#removeUnused()
    const fitting = [...missing].slice(0, READERS_PER_SESSION_MAX - this.#all.size)
    return Promise.all(fitting.map(([id, stream]) => this.#add(id, stream)))
  }

  /** Awaits the `reply` of a blocked read. Meanwhile the registrations for its streams do not expire. */
  async whileBlocked<T>(streams: readonly string[], reply: Promise<T>): Promise<T> {
    this.#awaited = streams
    try {
      return await reply
    } finally {
      this.#awaited = []
      for (const stream of streams) {
        const known = this.#all.get(this.#idOf(stream) ?? 0)
        if (known !== undefined) known.usedMs = this.#clock.now()
      }
    }
  }

  close(): void {
    this.#cancelCheck?.()
  }

  #add(id: number, stream: string): Promise<unknown> {
    this.#all.set(id, { stream, usedMs: this.#clock.now() })
    this.#checkLater()
    const adding = this.raw.command({ type: 'addStreamReader', stream, reader: id, name: this.#client })
    return adding.catch(() => this.#all.delete(id))
  }

  #checkLater(): void {
    this.#cancelCheck ??= this.#clock.setTimer(CHECK_MS, () => {
      this.#cancelCheck = undefined
      this.#removeUnused()
      if (this.#all.size > 0) this.#checkLater()
    })
  }

  #removeUnused(): void {
    for (const [id, { stream, usedMs }] of this.#all) {
      const isActive = this.#clock.now() - usedMs < REDIS_CLIENT_ACTIVE_MS || this.#awaited.includes(stream)
      if (isActive && this.#idOf(stream) === id) continue
      this.#all.delete(id)
      this.raw.command({ type: 'removeStreamReader', reader: id }).catch(() => {})
    }
  }
}
