/**
 * Unguessable 53-bit numbers. They are generated in batches, since one call to the system's generator would cost more
 * than a request.
 */
import { randomFillSync } from 'node:crypto'

const DRAWN_AT_A_TIME = 1_024

export class Nonces {
  readonly #words = new Uint32Array(2 * DRAWN_AT_A_TIME)
  #used = this.#words.length

  /** Returns a random non-negative safe integer. */
  next(): number {
    if (this.#used === this.#words.length) {
      randomFillSync(this.#words)
      this.#used = 0
    }
    const high = this.#words[this.#used++]! >>> 11
    return high * 2 ** 32 + this.#words[this.#used++]!
  }
}
