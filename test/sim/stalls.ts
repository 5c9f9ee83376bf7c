/** How long the members of a run block while they apply a long entry (raft/stalls.ts). */
import type { Random } from '../support/random.ts'

/** The slowest member takes up to this many times as long as the fastest one. Raft tolerates three. */
const slownessMax = 2.7

export class Stalls {
  /** The bound that the state machine reports to Raft. */
  readonly msMax: number
  count = 0
  /** From then on, long entries take no time. */
  isOver = false
  readonly #random: Random
  readonly #msMin: number

  constructor(random: Random) {
    this.#random = random
    this.#msMin = random.pick([700, 1500, 3000])
    this.msMax = 3 * this.#msMin
  }

  draw(): number {
    if (this.isOver) return 0
    this.count++
    return this.#msMin * this.#random.pick([1, this.#random.between(1, slownessMax), slownessMax])
  }
}
