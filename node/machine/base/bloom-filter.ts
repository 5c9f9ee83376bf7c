/**
 * A Bloom filter for integers. It takes two bytes for each value, and reports about 1 % of the absent values as
 * present. The bits of one value are in the same word, so a test reads memory once.
 */
export class BloomFilter {
  readonly #words: Int32Array

  constructor(values: number) {
    this.#words = new Int32Array(Math.ceil(values / 2))
  }

  add(value: number): void {
    const hash = hashOf(value)
    this.#words[(hash >>> 15) % this.#words.length]! |= bitsOf(hash)
  }

  mayHave(value: number): boolean {
    const hash = hashOf(value)
    return (bitsOf(hash) & ~this.#words[(hash >>> 15) % this.#words.length]!) === 0
  }
}

function hashOf(value: number): number {
  const mixed = Math.imul(value, 0x9e3779b1)
  const again = Math.imul(mixed ^ (mixed >>> 15), 0x85ebca6b)
  return again ^ (again >>> 13)
}

/** Returns a mask with the three bits that represent a value in the filter. */
function bitsOf(hash: number): number {
  return (1 << hash) | (1 << (hash >>> 5)) | (1 << (hash >>> 10))
}
