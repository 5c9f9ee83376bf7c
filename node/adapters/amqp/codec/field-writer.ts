/** Encodes AMQP fields and tables into a growing buffer. Consecutive results of `take` are views of the same buffer. */
import { bytesOfText, hasEscapes } from './byte-text.ts'
import { AmqpError } from './errors.ts'
import { Decimal, type Table, type Value } from './types.ts'

const BUFFER_BYTES = 64 * 1024
/** A new buffer is sized at this multiple of the last output of `take`, so a quiet connection uses little memory. */
const RESULTS_PER_BUFFER = 32
/** `take` starts a new buffer if fewer bytes than this are free. */
const FREE_BYTES_MIN = 1024
const SHORTSTR_BYTES_MAX = 255
/** From this length on, Node encodes a string faster than a loop does. */
const LONG_STRING = 32
const INT32_MIN = -(2 ** 31)
const INT32_MAX = 2 ** 31 - 1
const INT64_MAX = 2n ** 63n - 1n

export class FieldWriter {
  readonly #bufferBytesMin: number
  #bytes: Buffer
  /** The start of the bytes that `take` returns next. */
  #start = 0
  #at = 0

  constructor(bufferBytesMin = BUFFER_BYTES) {
    this.#bufferBytesMin = bufferBytesMin
    this.#bytes = Buffer.allocUnsafeSlow(bufferBytesMin)
  }

  /** The bytes written since the last `take`. */
  get size(): number {
    return this.#at - this.#start
  }

  /** Returns the bytes written since the last call. Later writes never overwrite the returned bytes. */
  take(): Buffer {
    const taken = this.#bytes.subarray(this.#start, this.#at)
    if (this.#bytes.length - this.#at < FREE_BYTES_MIN || this.#bytes.length > BUFFER_BYTES) {
      this.#bytes = Buffer.allocUnsafeSlow(this.#bufferBytesFor(taken.length))
      this.#at = 0
    }
    this.#start = this.#at
    return taken
  }

  /** Discards all but the first `size` bytes that were written since the last `take`. */
  undo(size: number): void {
    this.#at = this.#start + size
  }

  octet(value: number): void {
    this.#reserve(1)
    this.#bytes[this.#at++] = value
  }

  short(value: number): void {
    this.#reserve(2)
    this.#at = this.#bytes.writeUInt16BE(value, this.#at)
  }

  long(value: number): void {
    this.#reserve(4)
    this.#at = this.#bytes.writeUInt32BE(value, this.#at)
  }

  longlong(value: number): void {
    this.long(Math.floor(value / 0x1_0000_0000))
    this.long(value % 0x1_0000_0000)
  }

  /** Writes the number of bytes that follow the offset `from` into the four bytes before `from`. */
  patchLong(from: number): void {
    this.#bytes.writeUInt32BE(this.size - from, this.#start + from - 4)
  }

  bytes(value: Uint8Array): void {
    this.#reserve(value.length)
    this.#bytes.set(value, this.#at)
    this.#at += value.length
  }

  longstr(value: Uint8Array): void {
    this.long(value.length)
    this.bytes(value)
  }

  /** Converts escapes back to their bytes (byte-text.ts). Throws if the string takes more than 255 bytes. */
  shortstr(text: string): void {
    this.#reserve(1 + 3 * text.length)
    let length = this.#text(text, this.#at + 1)
    if (length !== text.length && hasEscapes(text)) length = bytesOfText(text).copy(this.#bytes, this.#at + 1)
    if (length > SHORTSTR_BYTES_MAX) throw new AmqpError(502, `a short string has ${length} bytes, and 255 is the most`)
    this.#bytes[this.#at] = length
    this.#at += 1 + length
  }

  table(table: Table): void {
    this.long(0)
    const from = this.size
    this.entries(table)
    this.patchLong(from)
  }

  /** Writes the entries of a table, without its length. */
  entries(table: Readonly<Record<string, Value | undefined>>): void {
    for (const name of Object.keys(table)) {
      const value = table[name]
      if (value === undefined) continue
      this.shortstr(name)
      this.value(value)
    }
  }

  /** Writes one value of a table or array, preceded by its type tag. */
  value(value: Value): void {
    switch (typeof value) {
      case 'string':
        return this.#string(value)
      case 'number':
        return this.#number(value)
      case 'boolean':
        this.#type('t')
        return this.octet(value ? 1 : 0)
      case 'bigint':
        return this.#bigint(value)
      default:
        this.#object(value)
    }
  }

  #object(value: Exclude<Value, string | number | boolean | bigint>): void {
    if (value === null) return this.#type('V')
    if (value instanceof Uint8Array) {
      this.#type('x')
      return this.longstr(value)
    }
    if (value instanceof Date) {
      this.#type('T')
      // An AMQP timestamp is unsigned, so a time before 1970 is written as 0.
      return this.longlong(Math.max(0, Math.floor(value.getTime() / 1000) || 0))
    }
    if (value instanceof Decimal) {
      this.#type('D')
      this.octet(value.places)
      return this.long(value.digits)
    }
    if (isArray(value)) {
      this.#type('A')
      this.long(0)
      const from = this.size
      for (const each of value) this.value(each)
      return this.patchLong(from)
    }
    this.#type('F')
    this.table(value)
  }

  #number(value: number): void {
    if (!Number.isSafeInteger(value) || Object.is(value, -0)) {
      this.#type('d')
      this.#reserve(8)
      this.#at = this.#bytes.writeDoubleBE(value, this.#at)
    } else if (value >= INT32_MIN && value <= INT32_MAX) {
      this.#type('I')
      this.#reserve(4)
      this.#at = this.#bytes.writeInt32BE(value, this.#at)
    } else this.#bigint(BigInt(value))
  }

  #bigint(value: bigint): void {
    if (value > INT64_MAX || value < -INT64_MAX - 1n) return this.#string(String(value))
    this.#type('l')
    this.#reserve(8)
    this.#at = this.#bytes.writeBigInt64BE(value, this.#at)
  }

  #string(text: string): void {
    this.#type('S')
    this.#reserve(4 + 3 * text.length)
    const length = this.#text(text, this.#at + 4)
    this.#bytes.writeUInt32BE(length, this.#at)
    this.#at += 4 + length
  }

  #type(letter: string): void {
    this.octet(letter.charCodeAt(0))
  }

  /** Writes UTF-8 at this offset, and returns its length in bytes. */
  #text(text: string, first: number): number {
    const bytes = this.#bytes
    const { length } = text
    if (length >= LONG_STRING) return bytes.write(text, first)
    for (let i = 0; i < length; i++) {
      const unit = text.charCodeAt(i)
      if (unit >= 0x80) return bytes.write(text, first)
      bytes[first + i] = unit
    }
    return length
  }

  #bufferBytesFor(resultBytes: number): number {
    return Math.max(this.#bufferBytesMin, Math.min(BUFFER_BYTES, RESULTS_PER_BUFFER * resultBytes))
  }

  #reserve(count: number): void {
    if (this.#at + count <= this.#bytes.length) return
    const waiting = this.#bytes.subarray(this.#start, this.#at)
    const needed = waiting.length + count
    this.#bytes = Buffer.allocUnsafeSlow(Math.max(this.#bufferBytesFor(needed), 2 * needed))
    this.#bytes.set(waiting)
    this.#start = 0
    this.#at = waiting.length
  }
}

export function isArray(value: readonly Value[] | Table): value is readonly Value[] {
  return Array.isArray(value)
}
