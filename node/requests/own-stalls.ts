/**
 * Notices that this node's process or machine was frozen. The requests that wait then time out or lose their
 * connections, and those that have piled up in the sockets arrive all at once. Their responders are not to blame.
 */
import type { NodeClock } from '../base/clock.ts'

/** The node was stalled if `observe`, which the sweep calls each second, has not run for this long. */
const GAP_MS_MAX = 1_600
/** For this long after a stall, the node reads old requests, and may not know yet which connections were closed. */
const AFTERMATH_MS = 2_000

export class OwnStalls {
  readonly #gapMsMax: number
  #aliveMs: number
  #wokeMs = Number.NEGATIVE_INFINITY

  constructor(clock: NodeClock) {
    // A virtual clock skips the sweeps of an idle node.
    this.#gapMsMax = clock.isVirtual ? Number.POSITIVE_INFINITY : GAP_MS_MAX
    this.#aliveMs = clock.now()
  }

  observe(nowMs: number): void {
    if (nowMs - this.#aliveMs > this.#gapMsMax) this.#wokeMs = nowMs
    this.#aliveMs = nowMs
  }

  /** Whether a stall has ended after this time. */
  hasStalledSince(sinceMs: number, nowMs: number): boolean {
    // The sockets of a process that wakes up may be read before its timers run.
    this.observe(nowMs)
    return sinceMs < this.#wokeMs
  }

  /** Whether a stall or its aftermath may have made a request of that time fail. */
  mayHaveHarmed(sentMs: number, nowMs: number): boolean {
    return this.hasStalledSince(sentMs - AFTERMATH_MS, nowMs)
  }
}
