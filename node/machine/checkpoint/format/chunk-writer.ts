/** Writes the chunks of a checkpoint, in the format that chunk.ts describes. */

import { viewOf } from '../../../../wire/frame.ts'
import { latin1WriterOf } from '../../../redis-keyspace/base/bytes.ts'
import { checksum, FLOAT, HEADER_BYTES, INFINITE, LITERAL_END } from './chunk.ts'
import type { Section } from './section.ts'

const PIECE_BYTES = 5
/** The size at which a chunk ends. The last row may take the chunk beyond this size, by less than `ROW_BYTES_MAX`. */
const CHUNK_BYTES = 128 * 1024
const ROW_BYTES_MAX = 128 * 1024
/**
 * A chunk also ends when its rows reach this estimated encoding cost, which bounds the time that one chunk takes. The
 * cheapest kind of row costs 1.
 */
const CHUNK_WORK = 32 * 1024

const encoder = new TextEncoder()

/** Encodes the sections of a checkpoint into checksummed chunks of bounded size, one chunk after the other. */
export class ChunkWriter {
  #bytes = new Uint8Array(CHUNK_BYTES + ROW_BYTES_MAX)
  #view = viewOf(this.#bytes)
  #writeLatin1 = latin1WriterOf(this.#bytes)
  #at = HEADER_BYTES
  #piece = 0
  #work = 0
  #chunks = 0
  #rows = 0

  get chunks(): number {
    return this.#chunks
  }

  get rows(): number {
    return this.#rows
  }

  /** Whether the current chunk has reached its limit, so that `take` must be called before more is written. */
  get isFull(): boolean {
    return this.#at >= CHUNK_BYTES || this.#work >= CHUNK_WORK
  }

  begin(section: Section): void {
    this.#piece = this.#at
    this.#view.setUint8(this.#at, section)
    this.#at += PIECE_BYTES
    this.#work += PIECE_BYTES
  }

  end(rows: number): void {
    this.#view.setUint32(this.#piece + 1, rows, true)
    this.#rows += rows
  }

  count(work: number): void {
    this.#work += work
  }

  /** Finishes the current chunk with its number and checksum, returns it, and begins an empty one. */
  take(): Uint8Array {
    this.#view.setUint32(4, this.#chunks++, true)
    this.#view.setUint32(0, checksum(this.#bytes, 4, this.#at), true)
    const chunk = this.#bytes.slice(0, this.#at)
    this.#at = HEADER_BYTES
    this.#work = 0
    return chunk
  }

  /** Writes any number except NaN. Integers from 0 to 2^53 are short, and the smallest are the shortest. */
  number(value: number): void {
    const at = this.#at
    if (value >>> 0 === value) {
      if (value < LITERAL_END) {
        this.#bytes[at] = value
        this.#at = at + 1
      } else this.#integer(value)
    } else if (Number.isSafeInteger(value) && value > 0) {
      this.#integer(value)
    } else if (value === Number.POSITIVE_INFINITY) {
      this.#bytes[at] = INFINITE
      this.#at = at + 1
    } else {
      this.#bytes[at] = FLOAT
      this.#view.setFloat64(at + 1, value, true)
      this.#at = at + 9
    }
  }

  /** Writes an integer, which may be negative. Integers near 0 take the fewest bytes. */
  signed(value: number): void {
    this.number(value < 0 ? -2 * value - 1 : 2 * value)
  }

  text(text: string): void {
    const start = this.#at
    this.number(text.length)
    const bytes = this.#bytes
    let at = this.#at
    for (let i = 0; i < text.length; i++) {
      const code = text.charCodeAt(i)
      if (code >= 0x80) {
        this.#at = start
        return this.#wideText(text)
      }
      bytes[at++] = code
    }
    this.#at = at
  }

  /** Writes a string with non-ASCII characters. This is the slow path, since most names are ASCII. */
  #wideText(text: string): void {
    this.encodedText(encoder.encode(text))
  }

  encodedText(text: Uint8Array): void {
    this.number(text.length)
    this.#bytes.set(text, this.#at)
    this.#at += text.length
  }

  /** Writes a string that has one character for each byte. */
  latin1(text: string): void {
    this.number(text.length)
    this.#at += this.#writeLatin1(text, this.#at)
  }

  /** Writes the number of bytes that the integer needs, then these bytes, the lowest first. */
  #integer(value: number): void {
    const start = this.#at
    let at = start + 1
    for (let rest = value; rest > 0; rest = Math.floor(rest / 256)) this.#bytes[at++] = rest & 0xff
    this.#bytes[start] = LITERAL_END + (at - start - 1)
    this.#at = at
  }
}
