/** A counter for each name, such as that of a user. The empty name is not counted, and a count of 0 takes no memory. */
export class Tally {
  readonly #counts = new Map<string, number>()

  of(name: string): number {
    return this.#counts.get(name) ?? 0
  }

  add(name: string, change: number): void {
    if (name === '') return
    const count = this.of(name) + change
    if (count === 0) this.#counts.delete(name)
    else this.#counts.set(name, count)
  }

  /** The number of names whose count is not 0. */
  get size(): number {
    return this.#counts.size
  }

  [Symbol.iterator](): IterableIterator<[name: string, count: number]> {
    return this.#counts.entries()
  }
}

/**
 * One queue's or partition's share of a `Tally`, which keeps a sum for each name. When the queue or partition is
 * emptied, its whole share can be subtracted without visiting each message.
 */
export class Subtotal {
  readonly #total: Tally
  #own = new Tally()

  constructor(total: Tally) {
    this.#total = total
  }

  get size(): number {
    return this.#own.size
  }

  of(name: string): number {
    return this.#own.of(name)
  }

  add(name: string, change: number): void {
    this.#own.add(name, change)
    this.#total.add(name, change)
  }

  /** Subtracts all counts of this subtotal from the total. Returns the number of names that it had counts for. */
  clear(): number {
    const own = this.#own
    for (const [name, count] of own) this.#total.add(name, -count)
    this.#own = new Tally()
    return own.size
  }
}
