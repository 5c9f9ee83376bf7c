/**
 * The keys of one partition that have a value, with the offset of that value. It is a hash table with linear probing
 * outside the heap, which keeps only a 64-bit hash of each key. So its size does not depend on the length of the keys.
 */
import { randomInt } from 'node:crypto'

const SLOTS_MIN = 16
const LOAD_MAX = 3 / 4
const SLOTS_PER_STEP = 65_536
/** Random hash seeds, which keep producers from choosing keys that collide. */
const [LOW_SEED, HIGH_SEED] = [randomInt(2 ** 31), randomInt(2 ** 31)]

export class LiveKeys {
  /**
   * The hash table, as parallel arrays. A slot has the low and high halves of a key's hash, and the stream offset of
   * the key's value plus 1. An offset of 0 marks an empty slot.
   */
  #lows = new Int32Array(SLOTS_MIN)
  #highs = new Int32Array(SLOTS_MIN)
  #ends = new Float64Array(SLOTS_MIN)
  #size = 0

  get size(): number {
    return this.#size
  }

  get bytes(): number {
    return 2 * this.#ends.byteLength
  }

  /** Records the key's newest message. */
  update(key: string, offset: number, isTombstone: boolean): void {
    let [low, high] = [LOW_SEED, HIGH_SEED]
    for (let i = 0; i < key.length; i++) {
      low = Math.imul(low ^ key.charCodeAt(i), 0x9e3779b1)
      high = Math.imul(high ^ (high >>> 13) ^ low, 0x85ebca6b)
      low ^= high >>> 11
    }
    const slot = this.#slotOf(low, high)
    if (isTombstone) return this.#remove(slot)
    if (this.#ends[slot] === 0) this.#size++
    this.#put(slot, low, high, offset + 1)
    if (this.#size > LOAD_MAX * this.#ends.length) this.#grow()
  }

  /** Forgets the keys whose values lie below the offset `first`. */
  *trim(first: number): Generator<undefined> {
    for (let slot = 0; slot < this.#ends.length; slot++) {
      while (this.#ends[slot] !== 0 && this.#ends[slot]! <= first) this.#remove(slot)
      if (slot % SLOTS_PER_STEP === 0) yield
    }
  }

  #slotOf(low: number, high: number): number {
    const mask = this.#ends.length - 1
    let slot = low & mask
    while (this.#ends[slot] !== 0 && (this.#lows[slot] !== low || this.#highs[slot] !== high)) slot = (slot + 1) & mask
    return slot
  }

  #put(slot: number, low: number, high: number, end: number): void {
    this.#lows[slot] = low
    this.#highs[slot] = high
    this.#ends[slot] = end
  }

  /** Deletes the hash table's entry in this slot, and shifts later entries back so that probing still finds them. */
  #remove(slot: number): void {
    if (this.#ends[slot] === 0) return
    const mask = this.#ends.length - 1
    let empty = slot
    for (let next = (slot + 1) & mask; this.#ends[next] !== 0; next = (next + 1) & mask) {
      if (((next - this.#lows[next]!) & mask) < ((next - empty) & mask)) continue
      this.#put(empty, this.#lows[next]!, this.#highs[next]!, this.#ends[next]!)
      empty = next
    }
    this.#ends[empty] = 0
    this.#size--
  }

  #grow(): void {
    const [lows, highs, ends] = [this.#lows, this.#highs, this.#ends]
    this.#lows = new Int32Array(2 * ends.length)
    this.#highs = new Int32Array(2 * ends.length)
    this.#ends = new Float64Array(2 * ends.length)
    for (let i = 0; i < ends.length; i++) {
      if (ends[i] !== 0) this.#put(this.#slotOf(lows[i]!, highs[i]!), lows[i]!, highs[i]!, ends[i]!)
    }
  }
}
