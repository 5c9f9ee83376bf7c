/**
 * The name under which a message with a `dedupId` is remembered: the place that it went to, and the id. Names are kept as
 * UTF-8, since that is what publish frames have. So the id of a message becomes no string on its way.
 */

import type { PublishFrame } from '../../../wire/frames/publish.ts'
import { limits } from '../../../wire/limits.ts'

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
const HASH_START = 0x811c9dc5 | 0

export class DedupName {
  readonly bytes: Uint8Array
  /** Number of bytes that the name has now. */
  length: number
  /** Length of the name as a string. */
  characters = 0
  /** An integer of 32 bits, with a sign. V8 would allocate memory for larger ones. */
  hash = 0
  /** The id of the queue that the message was sent to by name. 0: it was sent to a topic or an exchange. */
  readonly queue: number
  /** Length, characters and hash of the first part alone. */
  readonly #startLength: number
  readonly #startCharacters: number
  readonly #startHash: number
  /** Before the last step, which is only for the end of a name. */
  #rawHash = HASH_START

  /** `start` is the whole name, or what all names have that `read` is going to find. */
  constructor(start: string) {
    this.queue = start.startsWith('#') ? Number.parseInt(start.slice(1), 10) : 0
    const encoded = encoder.encode(start)
    this.bytes = new Uint8Array(encoded.length + limits.nameBytesMax)
    this.bytes.set(encoded)
    this.length = encoded.length
    this.#measure(0)
    this.#startLength = this.length
    this.#startCharacters = this.characters
    this.#startHash = this.#rawHash
  }

  /** Puts the id of message `i`, which must have one, behind the first part. */
  read(frame: PublishFrame, i: number): void {
    this.length = frame.copyDedupId(i, this.bytes, this.#startLength)
    this.characters = this.#startCharacters
    this.#rawHash = this.#startHash
    this.#measure(this.#startLength)
  }

  #measure(from: number): void {
    const { bytes, length } = this
    let hash = this.#rawHash
    let characters = this.characters + length - from
    for (let at = from; at < length; at++) {
      const byte = bytes[at]!
      hash = Math.imul(hash ^ byte, 0x01000193)
      // The further bytes of a character do not count. A character of four bytes takes two places in a string.
      if (byte >= 0x80) characters += byte < 0xc0 ? -1 : byte >= 0xf0 ? 1 : 0
    }
    this.#rawHash = hash
    this.characters = characters
    this.hash = hash ^ (hash >>> 15)
  }
}

export function nameText(bytes: Uint8Array, length = bytes.length): string {
  return decoder.decode(bytes.subarray(0, length))
}
