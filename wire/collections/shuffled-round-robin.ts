/**
 * Shares work among several takers in rounds. In each round every taker gets one piece, in a new random order.
 *
 * With a fixed order, one taker would get all heavy pieces whenever heavy and light ones alternate. And callers that
 * share the same takers would all move from one taker to the next at the same time.
 */
export class Rounds<T> {
  readonly #takers: readonly T[]
  /** All takers. The first `#left` of them have had nothing in this round. */
  readonly #order: T[]
  #left: number

  /** Needs at least one taker. */
  constructor(takers: readonly T[]) {
    this.#takers = takers
    this.#order = [...takers]
    this.#left = takers.length
  }

  /** Returns the next taker. `drawn` is a random whole number from 0 on. */
  next(drawn: number): T {
    if (this.#takers.length === 1) return this.#takers[0]!
    if (this.#left === 0) this.#left = this.#order.length
    const at = drawn % this.#left--
    const taker = this.#order[at]!
    this.#order[at] = this.#order[this.#left]!
    this.#order[this.#left] = taker
    return taker
  }
}
