/**
 * Registers a connection with the streams that it appends to or reads without a group, so that the cluster refuses a
 * change after which Redis could not use them. Pooled connections live for days, so a registration ends when it is idle.
 */
import type { RawClient } from '../../../../client/raw/index.ts'
import type { NodeClock } from '../../../base/clock.ts'

/** A registration ends this long after the last use of its stream, or up to `CHECK_MS` later. */
export const REGISTRATION_IDLE_MS = 300_000
const CHECK_MS = 10_000

/** The registrations of one session. They also end with that session. */
export class StreamRegistrations {
  readonly raw: RawClient
  readonly #clock: NodeClock
  readonly #client: string
  /** The time of the last use, by the id of the stream. That id is also the number of the reader. */
  readonly #usedMs = new Map<number, number>()
  #cancelCheck: (() => void) | undefined
  /** The streams for which a command is blocked. */
  #awaited: readonly number[] = []

  /** `client` is the name that errors give the connection. */
  constructor(raw: RawClient, clock: NodeClock, client: string) {
    this.raw = raw
    this.#clock = clock
    this.#client = client
  }

  /** Undefined: the stream is registered already. Never rejects, since the command itself has succeeded. */
  use(stream: string, id: number): Promise<unknown> | undefined {
    const isKnown = this.#usedMs.has(id)
    this.#usedMs.set(id, this.#clock.now())
    this.#cancelCheck ??= this.#clock.setTimer(CHECK_MS, () => this.#removeIdle())
    if (isKnown) return undefined
    return this.raw.command({ type: 'addStreamReader', stream, reader: id, name: this.#client }).catch(() => {})
  }

  /** Waiting counts as use, so the registrations for these streams last until `reply` has settled. */
  async whileBlocked<T>(ids: readonly number[], reply: Promise<T>): Promise<T> {
    this.#awaited = ids
    try {
      return await reply
    } finally {
      this.#awaited = []
      for (const id of ids) if (this.#usedMs.has(id)) this.#usedMs.set(id, this.#clock.now())
    }
  }

  close(): void {
    this.#cancelCheck?.()
  }

  #removeIdle(): void {
    for (const [id, usedMs] of this.#usedMs) {
      if (this.#awaited.includes(id) || this.#clock.now() - usedMs < REGISTRATION_IDLE_MS) continue
      this.#usedMs.delete(id)
      this.raw.command({ type: 'removeStreamReader', reader: id }).catch(() => {})
    }
    this.#cancelCheck = this.#usedMs.size > 0 ? this.#clock.setTimer(CHECK_MS, () => this.#removeIdle()) : undefined
  }
}
