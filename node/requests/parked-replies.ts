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

/** The most memory that a node uses for replies and requests that it cannot forward yet, bytes. */
export const PARKED_BYTES_MAX = 32 * 1024 * 1024
/** The bytes that a parked reply or request counts towards the memory limit, in addition to its message. */
const ITEM_BYTES = 256
/** How often parked replies and requests are checked for expiry, milliseconds. */
const POLL_MS = 50

export interface ParkedItem {
  /** The length of the message in the reply or request, which counts towards the memory limit. */
  readonly bytes: number
  readonly expiresMs: number
  arrive(to: Attachment): void
  expire(): void
}

export class ParkedReplies {
  readonly #clock: Clock
  readonly #bySession = new Map<number, ParkedItem[]>()
  #bytes = 0
  #stopPolling: (() => void) | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Parts and feedback may be lost without harm. They are parked only while this holds, and leave room for replies. */
  get isHalfFree(): boolean {
    return this.#bytes < PARKED_BYTES_MAX / 2
  }

  hold(session: number, item: ParkedItem): void {
    const bytes = ITEM_BYTES + item.bytes
    if (this.#bytes + bytes > PARKED_BYTES_MAX) return item.expire()
    this.#bytes += bytes
    const held = this.#bySession.get(session)
    if (held === undefined) this.#bySession.set(session, [item])
    else held.push(item)
    this.#stopPolling ??= every(this.#clock, POLL_MS, () => this.#poll())
  }

  sessions(): Iterable<number> {
    return this.#bySession.keys()
  }

  attached(to: Attachment): void {
    const items = this.#bySession.get(to.session)
    if (items === undefined) return
    this.#bySession.delete(to.session)
    for (const item of items) this.#bytes -= ITEM_BYTES + item.bytes
    this.#stopIfIdle()
    for (const item of items) item.arrive(to)
  }

  stop(): void {
    this.#stopPolling?.()
    this.#stopPolling = undefined
    this.#bySession.clear()
    this.#bytes = 0
  }

  #poll(): void {
    const nowMs = this.#clock.now()
    const over: ParkedItem[] = []
    for (const [session, items] of this.#bySession) {
      const left = items.filter((item) => item.expiresMs > nowMs)
      if (left.length === items.length) continue
      for (const item of items) if (item.expiresMs <= nowMs) over.push(item)
      if (left.length > 0) this.#bySession.set(session, left)
      else this.#bySession.delete(session)
    }
    for (const item of over) this.#bytes -= ITEM_BYTES + item.bytes
    this.#stopIfIdle()
    for (const item of over) item.expire()
  }

  #stopIfIdle(): void {
    if (this.#bySession.size > 0) return
    this.#stopPolling?.()
    this.#stopPolling = undefined
  }
}
