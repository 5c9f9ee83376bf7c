/**
 * Round robin in a new random order for each round. In each round every target is chosen once.
 *
 * With a fixed order, one target would get all heavy items whenever heavy and light ones alternate. And callers that
 * share the same targets would all move from one target to the next at the same time.
 */
export class ShuffledRoundRobin<T> {
  readonly #targets: readonly T[]
  /** All targets. The first `#left` of them were not chosen yet in this round. */
  readonly #order: T[]
  #left: number

  /** `targets` must not be empty. */
  constructor(targets: readonly T[]) {
    this.#targets = targets
    this.#order = [...targets]
    this.#left = targets.length
  }

  /** `drawn` is a random non-negative integer. */
  next(drawn: number): T {
    if (this.#targets.length === 1) return this.#targets[0]!
    if (this.#left === 0) this.#left = this.#order.length
    const at = drawn % this.#left--
    const target = this.#order[at]!
    this.#order[at] = this.#order[this.#left]!
    this.#order[this.#left] = target
    return target
  }
}
