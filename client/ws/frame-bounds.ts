/** Tracks the message boundaries in the byte stream of a WebSocket. It validates nothing. */
import { CONTROL, FINAL, KEY_BYTES, LENGTH_OF_2_BYTES, LENGTH_OF_8_BYTES, MASKED } from './frame-header.ts'

export class FrameBounds {
  /** The bytes of an incomplete header, without its masking key. */
  #header: number[] = []
  /** The number of bytes of the current frame's masking key and payload that have not arrived yet. */
  #missingBytes = 0
  /** True from the first frame of a fragmented message until its last frame begins. */
  #isFragmented = false

  get isBetweenMessages(): boolean {
    return this.#missingBytes === 0 && this.#header.length === 0 && !this.#isFragmented
  }

  follow(bytes: Uint8Array): void {
    const { length } = bytes
    let at = 0
    while (at + this.#missingBytes < length) {
      at += this.#missingBytes
      this.#missingBytes = 0
      this.#addToHeader(bytes[at++]!)
    }
    this.#missingBytes -= length - at
  }

  #addToHeader(byte: number): void {
    const header = this.#header
    if (header.push(byte) < 2) return
    const short = header[1]! & ~MASKED
    const lengthBytes = short === LENGTH_OF_8_BYTES ? 8 : short === LENGTH_OF_2_BYTES ? 2 : 0
    if (header.length < 2 + lengthBytes) return
    let length = lengthBytes === 0 ? short : 0
    for (let i = 2; i < header.length; i++) length = 256 * length + header[i]!
    this.#missingBytes = header[1]! & MASKED ? KEY_BYTES + length : length
    if ((header[0]! & CONTROL) === 0) this.#isFragmented = (header[0]! & FINAL) === 0
    this.#header = []
  }
}
