/**
 * Reads the headers of an encoded message (message.ts) as the string that headers exchanges compare (header-text.ts).
 *
 * All replicas must get the same result on any platform. So only strings, bytes, numbers, booleans and dates are
 * compared. Lists, tables and other objects are treated like values that are too long to compare.
 */

import { argumentAt, headerEnd, Token, tokenEnd, typeAt } from '../values/tokens.ts'
import { readValue } from '../values/value-reader.ts'
import { Extension } from '../values/value-types.ts'
import { fieldsText, INCOMPARABLE, NO_HEADERS, valueText } from './header-text.ts'
import { HAS_PROPERTIES, PROPERTIES_AT } from './layout.ts'

/** A header value with more bytes than this is not decoded, and headers exchanges do not compare it. */
const VALUE_BYTES_MAX = 4096
/**
 * The most MessagePack values that are scanned in one message's properties. This bounds the work of the state machine,
 * which reads headers while it applies an entry.
 */
const VALUES_MAX = 10_000

/** These extension types are followed by a separate MessagePack value with their content, which must be skipped too. */
export const containers: readonly number[] = [Extension.error, Extension.map, Extension.set, Extension.regExp]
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
    for (let left = this.#enterMap(); left > 0; left--) {
      if (this.#name() === 'headers') return this.#fields()
      this.#next()
    }
    return NO_HEADERS
  }

  #fields(): string {
    const texts = new Map<string, string>()
    for (let left = this.#enterMap(); left > 0; left--) {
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

  /** Reads the header of a MessagePack map and returns its number of entries, or 0 if the next value is not a map. */
  #enterMap(): number {
    const start = this.#at
    if (start < this.#bytes.length && typeAt(this.#bytes, start) !== Token.map) return 0
    this.#at = tokenEnd(this.#bytes, start)
    return argumentAt(this.#bytes, start)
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
    const bytes = this.#bytes
    const start = this.#at
    this.#at = tokenEnd(bytes, start)
    const type = typeAt(bytes, start)
    if (type === Token.extension) return containers.includes(bytes[headerEnd(bytes, start)]!) ? 1 : 0
    return type === Token.map ? 2 * argumentAt(bytes, start) : type === Token.array ? argumentAt(bytes, start) : 0
  }
}

function isComparable(value: Uint8Array): boolean {
  const type = typeAt(value, 0)
  if (value.length > VALUE_BYTES_MAX || type === Token.map || type === Token.array) return false
  // Of the extension types, only undefined, BigInt and Date are compared, and only with a header of at most two bytes.
  return type !== Token.extension || (headerEnd(value, 0) <= 2 && comparable.includes(value[headerEnd(value, 0)]!))
}
