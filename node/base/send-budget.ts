/**
 * The node's budget for bytes that its clients have not read yet, over all protocols.
 *
 * - Output that can wait, such as deliveries and fetches, asks `limit`. While the budget is full, it waits for a client
 *   that has unsent bytes, until that client's socket drains. Other clients are served as before, so nobody waits for
 *   another client, and each can exceed the budget by the message that is being sent.
 * - Output that cannot wait, such as broadcasts, calls `pushed`. While the budget is full and the listeners hold more
 *   than half of it, the one with the most is disconnected.
 */
import type { Clock } from '../../raft/index.ts'
import { MemoryBudget } from './memory-budget.ts'

/** The budget has room for this many full send buffers, and at least for the default size of these. */
const CLIENT_BUFFERS = 8
const BYTES_MIN = 128 * 1024 * 1024
/** Up to this many unsent bytes of a client do not count. Above them, its socket is certain to emit `drain`. */
const UNCOUNTED_BYTES_MAX = 64 * 1024
/**
 * A listener has this long to read a burst, milliseconds. It gets no time while the listeners hold more than
 * `BURST_FACTOR` times the budget.
 */
const BURST_MS = 1_000
const BURST_FACTOR = 2

/** Closes a listener's connection, and discards its unsent bytes. */
type Drop = (reason: string) => void

export class SendBudget extends MemoryBudget {
  /** The number of listeners that were disconnected. */
  dropped = 0
  readonly #clock: Clock
  /** The clients that have unsent bytes since a broadcast, and the time of that broadcast. */
  readonly #listeners = new Map<SendShare, { readonly drop: Drop; readonly sinceMs: number }>()
  #isCheckScheduled = false

  constructor(clock: Clock, clientBufferBytesMax = 0) {
    super(Math.max(BYTES_MIN, CLIENT_BUFFERS * clientBufferBytesMax))
    this.#clock = clock
  }

  /** The unsent bytes above which a client's output must wait, given the limit that usually applies to it. */
  limit(usualBytesMax = Number.POSITIVE_INFINITY): number {
    return this.isFull ? Math.min(usualBytesMax, UNCOUNTED_BYTES_MAX) : usualBytesMax
  }

  /** Call it after sending output that cannot wait, and after updating the share. */
  pushed(share: SendShare, drop: Drop): void {
    if (share.bytes === 0) return
    if (!this.#listeners.has(share)) this.#listeners.set(share, { drop, sinceMs: this.#clock.now() })
    if (!this.isFull || this.#isCheckScheduled) return
    this.#isCheckScheduled = true
    // Sockets are written in the next turn. After that, only the bytes that the kernel has not taken still count.
    this.#clock.defer(() => this.#clock.defer(() => this.#dropListeners()))
  }

  drained(share: SendShare): void {
    this.#listeners.delete(share)
  }

  #dropListeners(): void {
    this.#isCheckScheduled = false
    const listeners = [...this.#listeners]
    let held = listeners.reduce((sum, [{ bytes }]) => sum + bytes, 0)
    if (held <= this.bytesMax / 2) return
    for (const [share, { drop, sinceMs }] of listeners.sort(([a], [b]) => b.bytes - a.bytes)) {
      if (!this.isFull || held <= this.bytesMax / 2) return
      if (this.#clock.now() - sinceMs < BURST_MS && held <= BURST_FACTOR * this.bytesMax) return
      const { bytes } = share
      held -= bytes
      this.dropped++
      share.set(0)
      drop(`the node's send buffers are full, and this listener has left ${bytes} bytes unread`)
    }
  }
}

/** The unsent bytes of one connection, or of a response that is being built. */
export class SendShare {
  readonly budget: SendBudget
  #bytes = 0

  constructor(budget: SendBudget) {
    this.budget = budget
  }

  get bytes(): number {
    return this.#bytes
  }

  set(bytes: number): void {
    const counted = bytes > UNCOUNTED_BYTES_MAX ? bytes : 0
    if (counted === this.#bytes) return
    this.budget.add(counted - this.#bytes)
    this.#bytes = counted
    if (counted === 0) this.budget.drained(this)
  }
}
