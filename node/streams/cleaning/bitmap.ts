/**
 * A set of small integers, stored as one bit each, lowest bit first. For the log, the bits are compressed with deflate
 * and encoded as base64.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib'

export class Bitmap {
  #bytes: Uint8Array = new Uint8Array(0)

  static decode(text: string): Bitmap {
    const bitmap = new Bitmap()
    bitmap.#bytes = inflateRawSync(Buffer.from(text, 'base64'))
    return bitmap
  }

  /** The memory size of the bitmap; 0 if the set is empty. */
  get bytes(): number {
    return this.#bytes.length
  }

  has(number: number): boolean {
    return number < 8 * this.#bytes.length && (this.#bytes[number >> 3]! & (1 << (number & 7))) !== 0
  }

  add(number: number): void {
    if (number >= 8 * this.#bytes.length) {
      const larger = new Uint8Array(2 * (number >> 3) + 1)
      larger.set(this.#bytes)
      this.#bytes = larger
    }
    this.#bytes[number >> 3]! |= 1 << (number & 7)
  }

  encode(): string {
    return deflateRawSync(this.#bytes, { level: 1 }).toString('base64')
  }
}
