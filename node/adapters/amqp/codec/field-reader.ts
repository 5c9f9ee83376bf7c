/**
 * Decodes fields and tables from untrusted input. Each length is checked before memory is allocated for it, and the
 * nesting of tables is limited.
 */
import { numberOr } from '../../../../wire/values/value-reader.ts'
import { hasEscapes, textOfBytes } from './byte-text.ts'
import { AmqpError } from './errors.ts'
import { Decimal, type Table, type Value } from './types.ts'

const DEPTH_MAX = 100
const TEXTS_CACHED = 1024
/** The latest time that a Date can hold, milliseconds. */
const DATE_MAX = 8.64e15

/**
 * A cache of recently decoded short strings, indexed by a hash of some of their bytes. It saves decoding, since most
 * AMQP methods repeat the same exchange names and routing keys.
 */
const texts: (string | undefined)[] = new Array(TEXTS_CACHED).fill(undefined)
const strictDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

export class FieldReader {
  #bytes: Buffer
  #at = 0
  #end: number
  readonly #onTypeL: ((position: number) => void) | undefined

  /**
   * `onTypeL` is called with the offset of each type tag `L`, so that the caller can rewrite it (`withPortableLongs`).
   */
  constructor(bytes: Uint8Array, onTypeL?: (position: number) => void) {
    this.#onTypeL = onTypeL
    this.#bytes = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
    this.#end = bytes.length
  }

  get position(): number {
    return this.#at
  }

  finish(): void {
    if (this.#at !== this.#end) throw new AmqpError(501, `${this.#end - this.#at} bytes follow the last field`)
  }

  octet(): number {
    return this.#bytes[this.#take(1)]!
  }

  short(): number {
    return this.#bytes.readUInt16BE(this.#take(2))
  }

  long(): number {
    return this.#bytes.readUInt32BE(this.#take(4))
  }

  longlong(): number {
    return this.long() * 0x1_0000_0000 + this.long()
  }

  longstr(): Uint8Array {
    const length = this.long()
    const first = this.#take(length)
    return this.#bytes.subarray(first, first + length)
  }

  /** Bytes that are not UTF-8 are escaped (byte-text.ts). */
  shortstr(): string {
    const length = this.octet()
    if (length === 0) return ''
    const first = this.#take(length)
    const slot = ((length << 5) ^ (this.#bytes[first]! << 2) ^ this.#bytes[this.#at - 1]!) & (TEXTS_CACHED - 1)
    const cached = texts[slot]
    if (cached !== undefined && cached.length === length && this.#isAt(cached, first)) return cached
    const text = this.#bytes.toString('utf8', first, this.#at)
    if (text.includes('\ufffd') || hasEscapes(text)) return textOfBytes(this.#bytes.subarray(first, this.#at))
    // Only ASCII strings are cached, since a lookup compares the cached characters directly with the input bytes.
    if (text.length === length) texts[slot] = text
    return text
  }

  table(depth = 0): Table {
    const end = this.#enter(depth)
    const table: Record<string, Value> = {}
    while (this.#at < end) {
      const name = this.shortstr()
      const value = this.#value(depth)
      // Assigning to the name `__proto__` would set the table's prototype instead of adding a field.
      if (name === '__proto__') Object.defineProperty(table, name, { value, enumerable: true, configurable: true })
      else table[name] = value
    }
    this.#leave(end)
    return table
  }

  visitTable(visit: (name: string, entry: Uint8Array) => void): void {
    const end = this.#enter(0)
    while (this.#at < end) {
      const first = this.#at
      const name = this.shortstr()
      this.#value(0)
      visit(name, this.#bytes.subarray(first, this.#at))
    }
    this.#leave(end)
  }

  /**
   * Reads one value of a table or array, with its type tag. The tags are those of RabbitMQ's errata to AMQP 0-9-1, plus
   * the specification's `L` (64-bit integer). As in RabbitMQ, the specification's `U` is not accepted.
   */
  #value(depth: number): Value {
    const type = String.fromCharCode(this.octet())
    switch (type) {
      case 't':
        return this.octet() !== 0
      case 'b':
        return this.#bytes.readInt8(this.#take(1))
      case 'B':
        return this.octet()
      case 's':
        return this.#bytes.readInt16BE(this.#take(2))
      case 'u':
        return this.short()
      case 'I':
        return this.#bytes.readInt32BE(this.#take(4))
      case 'i':
        return this.long()
      case 'L':
        this.#onTypeL?.(this.#at - 1)
        return numberOr(this.#bytes.readBigInt64BE(this.#take(8)))
      case 'l':
        return numberOr(this.#bytes.readBigInt64BE(this.#take(8)))
      case 'f':
        return this.#bytes.readFloatBE(this.#take(4))
      case 'd':
        return this.#bytes.readDoubleBE(this.#take(8))
      case 'D': {
        const places = this.octet()
        return new Decimal(this.long(), places)
      }
      case 'S':
        return this.#text()
      case 'x':
        return this.longstr()
      case 'T':
        return new Date(Math.min(this.longlong() * 1000, DATE_MAX))
      case 'F':
        return this.table(depth + 1)
      case 'A':
        return this.#array(depth + 1)
      case 'V':
        return null
      default:
        throw new AmqpError(502, `a table has a value of the unknown type ${JSON.stringify(type)}`)
    }
  }

  #array(depth: number): Value[] {
    const end = this.#enter(depth)
    const values: Value[] = []
    while (this.#at < end) values.push(this.#value(depth))
    this.#leave(end)
    return values
  }

  /** Reads the length of a table or an array, and returns its end offset. */
  #enter(depth: number): number {
    if (depth > DEPTH_MAX) throw new AmqpError(502, `tables are nested more than ${DEPTH_MAX} levels deep`)
    const length = this.long()
    const end = this.#at + length
    if (end > this.#end) throw cutShort()
    return end
  }

  #leave(end: number): void {
    if (this.#at !== end) throw new AmqpError(502, 'the last value of a table is longer than the table')
  }

  /** Reads a long string. Returns its bytes instead of a string if they are not valid UTF-8. */
  #text(): string | Uint8Array {
    const bytes = this.longstr()
    const text = (bytes as Buffer).toString()
    if (!text.includes('\ufffd')) return text
    try {
      return strictDecoder.decode(bytes)
    } catch {
      return bytes
    }
  }

  #isAt(text: string, first: number): boolean {
    const bytes = this.#bytes
    for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) !== bytes[first + i]) return false
    return true
  }

  #take(length: number): number {
    const first = this.#at
    if (first + length > this.#end) throw cutShort()
    this.#at = first + length
    return first
  }
}

function cutShort(): AmqpError {
  return new AmqpError(501, 'the fields are cut short')
}
