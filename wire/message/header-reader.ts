/**
 * Reads the headers of an encoded message (message.ts) as the string that headers exchanges compare (header-text.ts).
 *
 * All replicas must get the same result on any platform. So only strings, bytes, numbers, booleans and dates are
 * compared. Lists, tables and other objects are treated like values that are too long to compare.
 */

import { readValue } from '../values/value-reader.ts'
import { Extension } from '../values/value-types.ts'
import { fieldsText, INCOMPARABLE, NO_HEADERS, valueText } from './header-text.ts'
import { HAS_PROPERTIES, PROPERTIES_AT } from './layout.ts'

/** A value with more bytes than this is not compared. */
const VALUE_BYTES_MAX = 4096
/** More values than this are not read, since the machine reads headers while it applies an entry. */
const VALUES_MAX = 10_000

/** The extension types that are followed by a value. */
const containers: readonly number[] = [Extension.error, Extension.map, Extension.set, Extension.regExp]
const comparable: readonly number[] = [Extension.undefined, Extension.bigint, Extension.date]

/**
 * Returns the headers of an encoded message in their canonical form, for headers exchanges. Returns undefined if the
 * bytes are not a message, or if its properties have too many values.
 */
export function headersTextIn(message: Uint8Array): string | undefined {
  if (message.length === 0) return undefined
  if ((message[0]! & HAS_PROPERTIES) === 0) return NO_HEADERS
  try {
    return new Scanner(message, PROPERTIES_AT).headersText()
  } catch {
    return undefined
  }
}

/** Scans MessagePack values without recursion, so that nested values cannot overflow the stack. */
class Scanner {
  readonly #bytes: Uint8Array
  #at: number
  #values = 0

  constructor(bytes: Uint8Array, at: number) {
    this.#bytes = bytes
    this.#at = at
  }

  headersText(): string {
    for (let left = this.#enterMap() ?? 0; left > 0; left--) {
      if (this.#name() === 'headers') return this.#fields()
      this.#next()
    }
    return NO_HEADERS
  }

  #fields(): string {
    const texts = new Map<string, string>()
    for (let left = this.#enterMap() ?? 0; left > 0; left--) {
      const name = this.#name()
      const value = this.#next()
      texts.set(name, isComparable(value) ? valueText(readValue(value)) : INCOMPARABLE)
    }
    return fieldsText(texts)
  }

  #name(): string {
    const name = this.#next()
    if (!isComparable(name)) throw new RangeError('a name is not a string')
    return String(readValue(name))
  }

  /** Returns the number of entries, and advances to the first one. Undefined if the next value is not a map. */
  #enterMap(): number | undefined {
    const token = this.#number(1)
    if (token >= 0x80 && token < 0x90) return token & 0x0f
    if (token === 0xde) return this.#number(2)
    return token === 0xdf ? this.#number(4) : undefined
  }

  /** Returns the bytes of the next value, nested values included, and advances past it. */
  #next(): Uint8Array {
    const start = this.#at
    for (let left = 1; left > 0; left--) left += this.#step()
    return this.#bytes.subarray(start, this.#at)
  }

  /** Advances past the next token and its payload. Returns the number of nested values that follow. */
  #step(): number {
    if (++this.#values > VALUES_MAX) throw new RangeError('there are too many values')
    const token = this.#number(1)
    if (token < 0x80 || token >= 0xe0) return 0
    if (token < 0x90) return 2 * (token & 0x0f)
    if (token < 0xa0) return token & 0x0f
    if (token < 0xc0) return this.#skip(token & 0x1f)
    // Nil, false and true.
    if (token < 0xc4) return 0
    if (token < 0xc7) return this.#skip(this.#number(2 ** (token - 0xc4)))
    if (token < 0xca) return this.#extension(this.#number(2 ** (token - 0xc7)))
    // Floats, and then unsigned and signed integers.
    if (token < 0xcc) return this.#skip(token === 0xca ? 4 : 8)
    if (token < 0xd4) return this.#skip(2 ** (token % 4))
    if (token < 0xd9) return this.#extension(2 ** (token - 0xd4))
    if (token < 0xdc) return this.#skip(this.#number(2 ** (token - 0xd9)))
    if (token < 0xde) return this.#number(token === 0xdc ? 2 : 4)
    return 2 * this.#number(token === 0xde ? 2 : 4)
  }

  #extension(length: number): number {
    const type = this.#number(1)
    this.#skip(length)
    return containers.includes(type) ? 1 : 0
  }

  #skip(length: number): 0 {
    this.#at += length
    if (this.#at > this.#bytes.length) throw new RangeError('the value is cut short')
    return 0
  }

  #number(size: number): number {
    const first = this.#at
    this.#skip(size)
    let number = 0
    for (let i = first; i < this.#at; i++) number = number * 0x100 + this.#bytes[i]!
    return number
  }
}

function isComparable(value: Uint8Array): boolean {
  const token = value[0]!
  if (value.length > VALUE_BYTES_MAX || (token >= 0x80 && token < 0xa0) || (token >= 0xdc && token < 0xe0)) return false
  if (token >= 0xd4 && token < 0xd9) return comparable.includes(value[1]!)
  // Longer extensions that can be compared have one byte for their length.
  return token < 0xc7 || token > 0xc9 || (token === 0xc7 && comparable.includes(value[2]!))
}
