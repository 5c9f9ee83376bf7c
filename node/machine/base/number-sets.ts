/** Sorted sets of numbers, each under a numeric key. */
import { partitionPoint } from './binary-search.ts'

const NONE: readonly number[] = []

export class NumberSets {
  /** The values of each key, in ascending order. A key is deleted with its last value. */
  readonly #sets = new Map<number, number[]>()
  #size = 0

  get size(): number {
    return this.#size
  }

  has(key: number, value: number): boolean {
    const set = this.#sets.get(key) ?? NONE
    return set[rankOf(set, value)] === value
  }

  /** Adds the value to the set of this key. The set must not contain the value yet. */
  add(key: number, value: number): void {
    const set = this.#sets.get(key) ?? []
    set.splice(rankOf(set, value), 0, value)
    this.#sets.set(key, set)
    this.#size++
  }

  countFrom(key: number, first: number): number {
    const set = this.#sets.get(key)
    return set === undefined ? 0 : set.length - rankOf(set, first)
  }

  /** Returns the values from `first` on and below `end`, ascending. */
  between(key: number, first: number, end: number): readonly number[] {
    const set = this.#sets.get(key)
    return set === undefined ? NONE : set.slice(rankOf(set, first), rankOf(set, end))
  }

  /** Deletes and returns the values from `first` on and below `end`, ascending. */
  take(key: number, first: number, end: number): readonly number[] {
    const set = this.#sets.get(key)
    if (set === undefined) return NONE
    const start = rankOf(set, first)
    const taken = set.splice(start, rankOf(set, end) - start)
    this.#size -= taken.length
    if (set.length === 0) this.#sets.delete(key)
    return taken
  }

  clear(): void {
    this.#sets.clear()
    this.#size = 0
  }

  /** Returns each key with its values. Calling `add` in this order rebuilds the same sets in the same order. */
  entries(): Iterable<readonly [key: number, values: readonly number[]]> {
    return this.#sets
  }
}

function rankOf(set: readonly number[], value: number): number {
  return partitionPoint(set.length, (each) => set[each]! < value)
}
