/**
 * A map for short-lived entries with sequential numbers as keys, such as requests that wait for their replies.
 *
 * A Map is slow for them. Each rehash leaves the old backing store behind, with a pointer to the new one. So the
 * garbage collector copies thousands of long-deleted entries, until its next full collection.
 */

/** The initial capacity. Most maps, such as those of idle connections, never hold more than a few entries. */
const SLOTS_AT_FIRST = 4
/** When a map outgrows its initial capacity, it grows to at least this many slots. */
const SLOTS_MIN = 256
/** A map with a larger capacity than this shrinks when it becomes empty. */
const SLOTS_KEPT_MAX = 4_096

export class SequenceMap<T extends object> {
  /** The keys of `#values`. Both arrays are indexed by the key's low bits, so a lookup must compare the full key. */
  #numbers: number[] = []
  #values: (T | undefined)[] = []
  /** Overflow storage for entries whose array slot was already taken by another key. */
  readonly #collisions = new Map<number, T>()
  #size = 0
  #newest = 0

  constructor() {
    this.#clear(SLOTS_AT_FIRST)
  }

  get size(): number {
    return this.#size
  }

  get(number: number): T | undefined {
    const at = number & (this.#values.length - 1)
    const value = this.#values[at]
    if (value !== undefined && this.#numbers[at] === number) return value
    return this.#collisions.size === 0 ? undefined : this.#collisions.get(number)
  }

  /** The key `number` must be a safe integer. */
  set(number: number, value: T): void {
    this.delete(number)
    if (this.#size >= this.#values.length / 2) this.#grow()
    this.#put(number, value)
  }

  replace(number: number, value: T): void {
    const at = number & (this.#values.length - 1)
    if (this.#numbers[at] === number && this.#values[at] !== undefined) this.#values[at] = value
    else this.#collisions.set(number, value)
  }

  delete(number: number): T | undefined {
    const value = this.get(number)
    if (value === undefined) return undefined
    const at = number & (this.#values.length - 1)
    if (this.#numbers[at] === number && this.#values[at] !== undefined) this.#values[at] = undefined
    else this.#collisions.delete(number)
    // Shrink the map once it is empty, so that a burst of entries does not keep its memory forever.
    if (--this.#size === 0 && this.#values.length > SLOTS_KEPT_MAX) this.#clear(SLOTS_MIN)
    return value
  }

  /** A copy of all entries, in the order of their numbers. */
  entries(): [number: number, value: T][] {
    const all = [...this.#collisions]
    let isSorted = all.length === 0
    const slots = this.#values.length
    for (let i = 1; i <= slots; i++) {
      const at = (this.#newest + i) & (slots - 1)
      const value = this.#values[at]
      if (value === undefined) continue
      const number = this.#numbers[at]!
      isSorted &&= all.length === 0 || all.at(-1)![0] < number
      all.push([number, value])
    }
    return isSorted ? all : all.sort(([a], [b]) => a - b)
  }

  values(): T[] {
    return this.entries().map(([, value]) => value)
  }

  /** Whether any entry matches. The newest entries are tested first, since the oldest are the first to be deleted. */
  some(matches: (number: number, value: T) => boolean): boolean {
    for (const [number, value] of this.#collisions) if (matches(number, value)) return true
    const slots = this.#values.length
    for (let i = slots; i > 0; i--) {
      const at = (this.#newest + i) & (slots - 1)
      const value = this.#values[at]
      if (value !== undefined && matches(this.#numbers[at]!, value)) return true
    }
    return false
  }

  #put(number: number, value: T): void {
    const at = number & (this.#values.length - 1)
    if (this.#values[at] === undefined) {
      this.#numbers[at] = number
      this.#values[at] = value
    } else this.#collisions.set(number, value)
    this.#size++
    this.#newest = number
  }

  #grow(): void {
    const all = this.entries()
    this.#clear(Math.max(SLOTS_MIN, 2 * this.#values.length))
    for (const [number, value] of all) this.#put(number, value)
  }

  #clear(slots: number): void {
    this.#numbers = new Array<number>(slots).fill(0)
    this.#values = new Array<T | undefined>(slots).fill(undefined)
    this.#collisions.clear()
    this.#size = 0
  }
}
