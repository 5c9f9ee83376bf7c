/**
 * Decides when each slot starts its next operation, like Jepsen's `stagger`. The gaps are random and independent, with
 * the mean that the rate requires, so that operations of different slots overlap in every way. If an operation took
 * longer than its gap, the slot continues at once but does not catch up. Otherwise a burst would follow each outage and
 * hide how the cluster recovered.
 */
import type { Random } from '../random.ts'

export class Pacing {
  readonly #meanMs: number
  readonly #rngs: readonly Random[]
  readonly #nextMs: number[]

  /** `rate` is in operations per second of all slots together. 0 means no pauses. */
  constructor(rate: number, concurrency: number, random: Random) {
    this.#meanMs = rate === 0 ? 0 : (1000 * concurrency) / rate
    this.#rngs = Array.from({ length: concurrency }, (_, slot) => random.fork(`pace/${slot}`))
    // Each client slot starts at a random time within the first interval, so that the slots do not run in lockstep.
    this.#nextMs = this.#rngs.map((rng) => rng.next() * this.#meanMs)
  }

  /**
   * Milliseconds until the slot's next operation. `nowMs` counts from the first operation. Call it once per operation.
   */
  waitMs(slot: number, nowMs: number): number {
    const rng = this.#rngs[slot]
    if (rng === undefined) throw new RangeError(`no slot ${slot}`)
    const startMs = Math.max(nowMs, this.#nextMs[slot] as number)
    this.#nextMs[slot] = startMs + this.#meanMs * 2 * rng.next()
    return startMs - nowMs
  }
}
