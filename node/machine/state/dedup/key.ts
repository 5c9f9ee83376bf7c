/**
 * The key under which a message with a `dedupId` is remembered: its destination, then the id. Keys are stored as UTF-8,
 * as in publish frames, so the id of a message is never decoded to a string.
 */

import type { PublishFrame } from '../../../../wire/frames/publish.ts'
import { limits } from '../../../../wire/limits.ts'

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { ignoreBOM: true })
const HASH_START = 0x811c9dc5 | 0

export class DedupKey {
  readonly bytes: Uint8Array
  /** The length of the current key in the reusable buffer `bytes`. */
  length: number
  /** Length of the key as a string. */
  characters = 0
  /** The key's hash. It is a signed 32-bit integer, because V8 would allocate memory for larger numbers. */
  hash = 0
  /** The id of the queue or stream that the message was sent to by name. 0 if it was sent to a topic or an exchange. */
  readonly queue: number
  /**
   * The length in bytes, the length in characters, and the hash of the key's destination prefix. They are saved so that
   * only the dedup id has to be measured and hashed for each message.
   */
  readonly #startLength: number
  readonly #startCharacters: number
  readonly #startHash: number
  /** The hash before its final mixing step. */
  #rawHash = HASH_START

  /** `start` is a complete dedup key, or a destination prefix to which `read` appends each message's dedup id. */
  constructor(start: string) {
    this.queue = queueIdOf(start)
    const encoded = encoder.encode(start)
    this.bytes = new Uint8Array(encoded.length + limits.nameBytesMax)
    this.bytes.set(encoded)
    this.length = encoded.length
    this.#measure(0)
    this.#startLength = this.length
    this.#startCharacters = this.characters
    this.#startHash = this.#rawHash
  }

  /**
   * Makes this the dedup key of message `i` of the frame: keeps the destination prefix, and replaces the id after it.
   * The message must have a dedup id.
   */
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
      // Count UTF-16 code units: a UTF-8 continuation byte adds none, and a character of four bytes takes two.
      if (byte >= 0x80) characters += byte < 0xc0 ? -1 : byte >= 0xf0 ? 1 : 0
    }
    this.#rawHash = hash
    this.characters = characters
    this.hash = hash ^ (hash >>> 15)
  }
}

/** Returns the id of the queue or stream that a dedup key begins with, or 0 if it names a topic or an exchange. */
export function queueIdOf(key: string): number {
  return key.startsWith('#') ? Number.parseInt(key.slice(1), 10) : 0
}

export function nameText(bytes: Uint8Array, length = bytes.length): string {
  return decoder.decode(bytes.subarray(0, length))
}

const SPACE = 0x20
const EXCHANGE_MARK = 0x2a

/** Returns the destination part of the key in `bytes` from `start` to `end`. The key must end with `id`. */
export function destinationOf(bytes: Uint8Array, start: number, end: number, id: Uint8Array): string {
  return nameText(bytes.subarray(start, end - id.length - (bytes[start] === EXCHANGE_MARK ? 2 : 1)))
}

/**
 * Hashes a dedup id. If `isKey` is true, the bytes are a dedup key (destination, then id), and the destination does not
 * affect the hash. To achieve this, the hash restarts after each byte sequence that could be the end of a destination.
 */
export function hashOfId(bytes: Uint8Array, start: number, end: number, isKey: boolean): number {
  let hash = 0
  for (let at = isKey ? bytes.indexOf(SPACE, start) + 1 : start; at < end; at++) {
    hash = bytes[at] === SPACE && at > start && bytes[at - 1] === 0 ? 0 : Math.imul(hash ^ bytes[at]!, 0x01000193)
  }
  return hash
}

/** Whether the key in `bytes` from `start` to `end` consists of a destination (`dedupPrefix`) and this id. */
export function hasId(bytes: Uint8Array, start: number, end: number, id: Uint8Array): boolean {
  const idAt = end - id.length
  if (idAt < start + 2 || bytes[idAt - 1] !== SPACE) return false
  for (let i = id.length - 1; i >= 0; i--) if (bytes[idAt + i] !== id[i]) return false
  return bytes[start] === EXCHANGE_MARK ? bytes[idAt - 2] === 0 : bytes.indexOf(SPACE, start) === idAt - 1
}
