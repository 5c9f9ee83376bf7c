/** Reads one chunk of a checkpoint, in the format that chunk.ts describes. */

import { viewOf } from '../../../../wire/frame.ts'
import { latin1Of } from '../../../redis-keyspace/base/bytes.ts'
import { detached } from '../../../redis-keyspace/values/collection.ts'
import { checksum, FLOAT, HEADER_BYTES, INFINITE, LITERAL_END } from './chunk.ts'
import { CheckpointFormatError } from './errors.ts'

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** Decodes the numbers and strings in one chunk of a checkpoint. A read beyond its end throws CheckpointFormatError. */
export class ChunkReader {
  readonly #bytes: Uint8Array
  readonly #view: DataView
  #latin1: string | undefined
  #at = HEADER_BYTES

  constructor(chunk: Uint8Array, number: number) {
    this.#bytes = chunk
    this.#view = viewOf(chunk)
    if (chunk.length < HEADER_BYTES) throw new CheckpointFormatError('a chunk is cut short')
    if (this.#view.getUint32(0, true) !== checksum(chunk, 4, chunk.length)) {
      throw new CheckpointFormatError('a chunk has changed since it was written')
    }
    const found = this.#view.getUint32(4, true)
    if (found !== number) throw new CheckpointFormatError(`chunk ${found} came in place of chunk ${number}`)
  }

  get isAtEnd(): boolean {
    return this.#at === this.#bytes.length
  }

  byte(): number {
    this.#need(1)
    return this.#bytes[this.#at++]!
  }

  /** Each row takes at least one byte, so a count above the remaining bytes is rejected. */
  rows(): number {
    this.#need(4)
    const rows = this.#view.getUint32(this.#at, true)
    this.#at += 4
    this.#need(rows)
    return rows
  }

  number(): number {
    const first = this.byte()
    if (first < LITERAL_END) return first
    if (first === INFINITE) return Number.POSITIVE_INFINITY
    if (first === FLOAT) {
      this.#need(8)
      const value = this.#view.getFloat64(this.#at, true)
      this.#at += 8
      if (Number.isNaN(value)) throw new CheckpointFormatError('a number is NaN')
      return value
    }
    return this.#integer(first - LITERAL_END)
  }

  signed(): number {
    const value = this.integer()
    return value % 2 === 0 ? value / 2 : -(value + 1) / 2
  }

  integer(): number {
    const value = this.number()
    if (!Number.isSafeInteger(value) || value < 0)
      throw new CheckpointFormatError(`${value} is not a non-negative integer`)
    return value
  }

  uint32(): number {
    const value = this.integer()
    if (value >>> 0 !== value) throw new CheckpointFormatError(`${value} has more than 32 bits`)
    return value
  }

  flag(): boolean {
    const value = this.byte()
    if (value > 1) throw new CheckpointFormatError(`${value} is not a boolean`)
    return value === 1
  }

  text(): string {
    const length = this.integer()
    // A fast path, since empty strings are common. Calling the text decoder costs as much as decoding a small row.
    if (length === 0) return ''
    this.#need(length)
    const start = this.#at
    this.#at += length
    try {
      return intern(decoder.decode(this.#bytes.subarray(start, this.#at)))
    } catch {
      throw new CheckpointFormatError('a string is not UTF-8')
    }
  }

  /** Reads bytes as a Latin-1 string. It may keep the whole chunk in memory, so copy it before it is stored. */
  latin1(): string {
    const length = this.integer()
    this.#need(length)
    this.#at += length
    this.#latin1 ??= latin1Of(this.#bytes)
    return this.#latin1.slice(this.#at - length, this.#at)
  }

  /** Reads a string without interning it. For ASCII, this is several times faster than `text`. */
  unsharedText(): string {
    const start = this.#at
    const text = this.latin1()
    if (!/[\x80-\xff]/.test(text)) return detached(text)
    this.#at = start
    return this.text()
  }

  #integer(size: number): number {
    this.#need(size)
    let value = 0
    for (let i = size - 1; i >= 0; i--) value = value * 256 + this.#bytes[this.#at + i]!
    this.#at += size
    return value
  }

  #need(bytes: number): void {
    if (bytes > this.#bytes.length - this.#at) throw new CheckpointFormatError('a chunk ends inside a row')
  }
}

/**
 * Interns a string by using it as a property name, of which V8 keeps only one copy. In a running machine, all queues
 * that got a message share its key string. Without interning, a restored state could be many times as large. Interning
 * with a Map would need a third more heap during the restore.
 */
function intern(text: string): string {
  // V8 stores a property name like '42' as a number. Use `JSON.parse` for these, which interns short strings.
  if (text.length <= 10 && /^\d+$/.test(text)) return JSON.parse(`"${text}"`) as string
  return Object.keys({ __proto__: null, [text]: true })[0]!
}
