/**
 * Maps keys to offsets in a bounded amount of memory outside the heap. It compares whole keys, so that a collision of
 * hashes cannot make one key replace another.
 */
import { randomInt } from 'node:crypto'

/**
 * The bytes that the map reserves for the text of each key. If keys are longer on average, the map holds fewer keys.
 */
const TEXT_BYTES_PER_KEY = 32
/** Extra bytes for key text in a small map, so that long keys do not fill it and end each cleaning pass early. */
const TEXT_BYTES_EXTRA = 4 * 1024 * 1024
const KEY_BYTES_MAX = 1024
/** A random hash seed, which keeps producers from choosing keys that collide. No result depends on it. */
const SEED = randomInt(2 ** 31)

export class OffsetMap {
  /** A hash table with open addressing. Each slot holds the number of a key, counted from 1, or 0 if it is empty. */
  readonly #slots: Uint32Array
  /** Indexed by the number of a key: the end of its bytes in `#text`, and the offset that the key maps to. */
  readonly #ends: Uint32Array
  readonly #offsets: Float64Array
  readonly #text: Uint8Array
  #size = 0
  /**
   * To look up a key, `#slotOf` encodes it into `#text`, after the stored keys. This is where that encoded key ends.
   */
  #soughtEnd = 0

  constructor(keysMax: number) {
    this.#slots = new Uint32Array(2 ** Math.ceil(Math.log2(2 * keysMax + 1)))
    this.#ends = new Uint32Array(keysMax + 1)
    this.#offsets = new Float64Array(keysMax + 1)
    this.#text = new Uint8Array(
      keysMax * TEXT_BYTES_PER_KEY + Math.min(TEXT_BYTES_EXTRA, (keysMax + 2) * KEY_BYTES_MAX),
    )
  }

  get(key: string): number | undefined {
    const number = this.#slots[this.#slotOf(key)]!
    return number === 0 ? undefined : this.#offsets[number]
  }

  /** Maps the key to the offset. Returns false, and changes nothing, if the key is new and the map is full. */
  set(key: string, offset: number): boolean {
    const slot = this.#slotOf(key)
    if (this.#slots[slot] === 0) {
      if (this.#size + 1 === this.#ends.length || this.#soughtEnd + KEY_BYTES_MAX > this.#text.length) return false
      this.#slots[slot] = ++this.#size
      this.#ends[this.#size] = this.#soughtEnd
    }
    this.#offsets[this.#slots[slot]!] = offset
    return true
  }

  /** Returns the slot that has the key, or the empty slot where it belongs. */
  #slotOf(key: string): number {
    const text = this.#text
    const start = this.#ends[this.#size]!
    let end = start
    let hash = SEED
    for (let i = 0; i < key.length; i++) {
      const unit = key.charCodeAt(i)
      if (unit >= 0xff) {
        text[end++] = 0xff
        text[end++] = unit >> 8
      }
      text[end++] = unit
      hash = Math.imul(hash ^ unit, 0x9e3779b1)
      hash ^= hash >>> 15
    }
    this.#soughtEnd = end
    const mask = this.#slots.length - 1
    for (let slot = hash & mask; ; slot = (slot + 1) & mask) {
      const number = this.#slots[slot]!
      if (number === 0) return slot
      const from = this.#ends[number - 1]!
      let left = end - start
      if (this.#ends[number]! - from !== left) continue
      while (left > 0 && text[from + left - 1] === text[start + left - 1]) left--
      if (left === 0) return slot
    }
  }
}
