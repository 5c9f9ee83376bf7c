/**
 * Converts a large MessagePack body to JSON without decoding it. Decoding millions of small objects would take seconds
 * and hundreds of megabytes at each delivery through an adapter.
 */
import { decodeBody } from '../../../wire/message/message.ts'
import { jsonOf } from './json.ts'

/** Shorter bodies are decoded, which is faster for most of them. */
const DECODED_BYTES_MAX = 256 * 1024
const QUOTE = 0x22
const BACKSLASH = 0x5c

/**
 * Returns the same JSON as `jsonOf` for the decoded body. Returns undefined if the body must be decoded instead: it is
 * short, is neither an array nor a map, is malformed, or has an extension type or a non-string key.
 */
export function largeJsonOf(body: Uint8Array): Uint8Array | undefined {
  const token = body[0]!
  const isContainer = (token >= 0x80 && token < 0xa0) || (token >= 0xdc && token < 0xe0)
  if (body.length <= DECODED_BYTES_MAX || !isContainer) return undefined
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
    const start = this.#at
    const token = this.#number(1)
    if (token >= 0xa0 && token < 0xc0) return this.#string(start, token & 0x1f)
    if (token >= 0xd9 && token < 0xdc) return this.#string(start, this.#number(1 << (token - 0xd9)))
    if (isKey) throw new RangeError('a key is no string')
    if (token < 0x80 || token >= 0xe0) return this.#ascii(String((token << 24) >> 24))
    if (token < 0xa0) return this.#container(token < 0x90, token & 0x0f)
    if (token >= 0xdc) return this.#container(token >= 0xde, this.#number(token % 2 === 0 ? 2 : 4))
    if (token === 0xc0) return this.#ascii('null')
    if (token === 0xc2 || token === 0xc3) return this.#ascii(String(token === 0xc3))
    if (token >= 0xc4 && token < 0xc7) this.#skip(this.#number(1 << (token - 0xc4)))
    else if (token === 0xca || token === 0xcb) this.#skip(token === 0xca ? 4 : 8)
    else if (token >= 0xcc && token < 0xd4) this.#skip(1 << (token % 4))
    else throw new RangeError('an extension type')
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

  /** `start` is the offset of the string's header. */
  #string(start: number, length: number): void {
    const first = this.#skip(length)
    this.#reserve(length + 2)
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

  /** Converts the value that was just skipped. */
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

  /** Returns the offset of the skipped bytes. */
  #skip(length: number): number {
    this.#at += length
    if (this.#at > this.#body.length) throw new RangeError('the value is cut short')
    return this.#at - length
  }

  #number(size: number): number {
    let number = 0
    for (let at = this.#skip(size); at < this.#at; at++) number = number * 0x100 + this.#body[at]!
    return number
  }
}
