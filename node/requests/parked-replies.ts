/**
 * Parks replies and requests that cannot be forwarded yet: the requester is moving between nodes or unreachable, or
 * this node has not applied the responder's attachment yet. Each item waits until the session is attached again, at any
 * node, or until it expires.
 *
 * Memory is bounded. When the limit is reached, an item expires at once. This class treats replies and requests alike.
 */
import type { Clock } from '../../raft/index.ts'
import { every } from '../base/clock.ts'
import type { Attachment } from '../machine/index.ts'

/** Most memory that all parked items of a node may take, bytes. */
export const STRAYS_BYTES_MAX = 32 * 1024 * 1024
/** Memory overhead of a parked item, bytes. */
const STRAY_BYTES = 256
/** Poll interval for expired items, while any are parked. Milliseconds. */
const LOOK_MS = 50

export interface Stray {
  /** Length of its message. */
  readonly bytes: number
  readonly expiresMs: number
  arrive(to: Attachment): void
  expire(): void
}

export class Strays {
  readonly #clock: Clock
  readonly #bySession = new Map<number, Stray[]>()
  #bytes = 0
  #endLooks: (() => void) | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get bytes(): number {
    return this.#bytes
  }

  hold(session: number, stray: Stray): void {
    const bytes = STRAY_BYTES + stray.bytes
    if (this.#bytes + bytes > STRAYS_BYTES_MAX) return stray.expire()
    this.#bytes += bytes
    const held = this.#bySession.get(session)
    if (held === undefined) this.#bySession.set(session, [stray])
    else held.push(stray)
    this.#endLooks ??= every(this.#clock, LOOK_MS, () => this.#look())
  }

  /** Sessions that have parked items. */
  sessions(): Iterable<number> {
    return this.#bySession.keys()
  }

  /** Releases the items of a session that has been attached or reattached. */
  attached(to: Attachment): void {
    const strays = this.#bySession.get(to.session)
    if (strays === undefined) return
    this.#bySession.delete(to.session)
    for (const stray of strays) this.#bytes -= STRAY_BYTES + stray.bytes
    this.#rest()
    for (const stray of strays) stray.arrive(to)
  }

  stop(): void {
    this.#endLooks?.()
    this.#endLooks = undefined
    this.#bySession.clear()
    this.#bytes = 0
  }

  #look(): void {
    const nowMs = this.#clock.now()
    const over: Stray[] = []
    for (const [session, strays] of this.#bySession) {
      const left = strays.filter((stray) => stray.expiresMs > nowMs)
      if (left.length === strays.length) continue
      for (const stray of strays) if (stray.expiresMs <= nowMs) over.push(stray)
      if (left.length > 0) this.#bySession.set(session, left)
      else this.#bySession.delete(session)
    }
    for (const stray of over) this.#bytes -= STRAY_BYTES + stray.bytes
    this.#rest()
    for (const stray of over) stray.expire()
  }

  #rest(): void {
    if (this.#bySession.size > 0) return
    this.#endLooks?.()
    this.#endLooks = undefined
  }
}
