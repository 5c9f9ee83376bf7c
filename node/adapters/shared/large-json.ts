/**
 * Converts a large MessagePack body to JSON without decoding it. Decoding millions of small objects would take seconds
 * and hundreds of megabytes at each delivery through an adapter.
 */
import { decodeBody } from '../../../wire/message/message.ts'
import { argumentAt, headerEnd, Token, tokenEnd, typeAt } from '../../../wire/values/tokens.ts'
import { jsonOf } from './json.ts'

/** A body up to this size is decoded and then encoded as JSON, which is usually faster than direct conversion. */
const DECODED_BYTES_MAX = 256 * 1024
const QUOTE = 0x22
const BACKSLASH = 0x5c

/**
 * Returns the same JSON as `jsonOf` for the decoded body. Returns undefined if the body must be decoded instead: it is
 * short, is neither an array nor a map, is malformed, or has an extension type or a non-string key.
 */
export function largeJsonOf(body: Uint8Array): Uint8Array | undefined {
  const type = typeAt(body, 0)
  if (body.length <= DECODED_BYTES_MAX || (type !== Token.map && type !== Token.array)) return undefined
  try {
    return new Converter(body).json()
  } catch {
    return undefined
  }
}

class Converter {
  readonly #body: Uint8Array
  #at = 0
  #json: Buffer
  #length = 0

  constructor(body: Uint8Array) {
    this.#body = body
    this.#json = Buffer.allocUnsafe(body.length)
  }

  json(): Uint8Array {
    this.#value(false)
    if (this.#at !== this.#body.length) throw new RangeError('there is more than one value')
    return this.#json.subarray(0, this.#length)
  }

  #value(isKey: boolean): void {
    const body = this.#body
    const start = this.#at
    this.#at = tokenEnd(body, start)
    const type = typeAt(body, start)
    if (type === Token.string) return this.#string(start)
    if (isKey) throw new RangeError('a key is no string')
    if (type === Token.extension) throw new RangeError('an extension type')
    if (type === Token.map || type === Token.array) return this.#container(type === Token.map, argumentAt(body, start))
    if (type === Token.nil) return this.#ascii('null')
    if (type === Token.boolean) return this.#ascii(String(argumentAt(body, start) === 1))
    if (type === Token.integer) return this.#ascii(String(argumentAt(body, start)))
    this.#decoded(start)
  }

  #container(isMap: boolean, size: number): void {
    this.#ascii(isMap ? '{' : '[')
    for (let i = 0; i < size; i++) {
      if (i > 0) this.#ascii(',')
      if (isMap) {
        this.#value(true)
        this.#ascii(':')
      }
      this.#value(false)
    }
    this.#ascii(isMap ? '}' : ']')
  }

  /** Appends the MessagePack string between the offset `start` and the read position to the JSON output. */
  #string(start: number): void {
    const first = headerEnd(this.#body, start)
    this.#reserve(this.#at - first + 2)
    let to = this.#length
    this.#json[to++] = QUOTE
    for (let at = first; at < this.#at; at++) {
      const byte = this.#body[at]!
      if (byte < 0x20 || byte >= 0x80 || byte === QUOTE || byte === BACKSLASH) return this.#decoded(start)
      this.#json[to++] = byte
    }
    this.#json[to++] = QUOTE
    this.#length = to
  }

  #decoded(start: number): void {
    const value = decodeBody(this.#body.subarray(start, this.#at))
    const text = typeof value === 'number' || typeof value === 'string' ? JSON.stringify(value) : jsonOf(value)
    if (typeof value !== 'string') return this.#ascii(text)
    this.#reserve(Buffer.byteLength(text))
    this.#length += this.#json.write(text, this.#length)
  }

  #ascii(text: string): void {
    this.#reserve(text.length)
    for (let i = 0; i < text.length; i++) this.#json[this.#length++] = text.charCodeAt(i)
  }

  #reserve(bytes: number): void {
    if (this.#length + bytes <= this.#json.length) return
    const larger = Buffer.allocUnsafe(2 * this.#length + bytes)
    this.#json.copy(larger, 0, 0, this.#length)
    this.#json = larger
  }
}
