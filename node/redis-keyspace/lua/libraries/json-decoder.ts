/** `cjson.decode`. Unlike `JSON.parse`, it reads bytes, accepts C's numbers, and has the same errors on every node. */
import { Buffer } from 'node:buffer'
import { latin1Of } from '../../base/bytes.ts'
import { Cost, checkNesting } from '../limits.ts'
import { parseDouble } from '../numbers.ts'
import type { JsonSettings } from '../run.ts'
import { LuaError, type Stack } from '../stack.ts'

const punctuation = new Map(
  Object.entries({
    ...{ '{': 'T_OBJ_BEGIN', '}': 'T_OBJ_END', '[': 'T_ARR_BEGIN', ']': 'T_ARR_END' },
    ...{ ':': 'T_COLON', ',': 'T_COMMA', '\0': 'T_END', '': 'T_END' },
  }),
)
const escapes = new Map(Object.entries({ '"': '"', '\\': '\\', '/': '/', b: '\b', t: '\t', n: '\n', f: '\f', r: '\r' }))
const SPACE = /[ \t\r\n]*/y
const UNESCAPED = /[^"\\\0]*/y
const UNICODE_ESCAPE = /\\ud[89ab][\da-f]{2}\\ud[c-f][\da-f]{2}|\\u(?!d[89a-f])[\da-f]{4}/iy
const LITERAL = /true|false|null/y
const NUMBER = /[+-]?(?:0x[\da-f]+|inf(?:inity)?|nan|(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?)/iy
const NONSTANDARD_NUMBER = /^(?:\+|-?(?:0[x\d]|[in]))/i

export class JsonDecoder {
  readonly #lua: Stack
  readonly #text: string
  readonly #settings: JsonSettings
  #at = 0
  /** The name of the current token, or the reason why it is invalid. */
  #token = ''
  #tokenAt = 0
  /** The value of the current token, if it is a scalar. */
  #value: string | number | boolean | null | undefined

  constructor(lua: Stack, text: string, settings: JsonSettings) {
    this.#lua = lua
    this.#text = text
    this.#settings = settings
  }

  /** Decodes the JSON text, and pushes the result onto the Lua stack. */
  decode(): void {
    if (this.#text.length >= 2 && (this.#text[0] === '\0' || this.#text[1] === '\0'))
      throw new LuaError('JSON parser does not support UTF-16 or UTF-32')
    this.#advance()
    this.#pushValue(1)
    this.#skip('T_END', 'the end')
  }

  #pushValue(depth: number): void {
    if (this.#value !== undefined) this.#lua.push(this.#value)
    else {
      const isObject = this.#token === 'T_OBJ_BEGIN'
      this.#openTable(depth)
      for (let position = 1; this.#token !== (isObject ? 'T_OBJ_END' : 'T_ARR_END'); position++) {
        if (position > 1) this.#skip('T_COMMA', isObject ? 'comma or object end' : 'comma or array end')
        if (isObject) {
          this.#lua.push(this.#value)
          this.#skip('T_STRING', 'object key string')
          this.#skip('T_COLON', 'colon')
        }
        this.#pushValue(depth + 1)
        if (isObject) this.#lua.setPair()
        else this.#lua.setItem(position)
      }
    }
    this.#advance()
  }

  #openTable(depth: number): void {
    const at = this.#at
    this.#skip(this.#token === 'T_OBJ_BEGIN' ? 'T_OBJ_BEGIN' : 'T_ARR_BEGIN', 'value')
    if (depth > this.#settings.decodeDepthMax)
      throw new LuaError(`Found too many nested data structures (${depth}) at character ${at}`)
    checkNesting(depth)
    this.#lua.reserve(3)
    this.#lua.pushTable()
  }

  #skip(token: string, expected: string): void {
    if (this.#token !== token)
      throw new LuaError(`Expected ${expected} but found ${this.#token} at character ${this.#tokenAt + 1}`)
    this.#advance()
  }

  #advance(): void {
    this.#lua.charge(Cost.value >> 1)
    if (this.#text.charCodeAt(this.#at) <= 32) this.#take(SPACE)
    this.#tokenAt = this.#at
    this.#value = undefined
    const first = this.#text.charAt(this.#at)
    const token = punctuation.get(first)
    if (token !== undefined) this.#at++
    this.#token = token ?? (first === '"' ? this.#readString() : this.#readWord(first))
  }

  /** Consumes and returns the match at the current position, or an empty string. */
  #take(pattern: RegExp): string {
    const start = this.#at
    pattern.lastIndex = start
    if (pattern.test(this.#text)) this.#at = pattern.lastIndex
    return this.#text.slice(start, this.#at)
  }

  #readWord(first: string): string {
    const literal = this.#take(LITERAL)
    if (literal !== '') {
      this.#value = literal === 'null' ? null : literal === 'true'
      return literal === 'null' ? 'T_NULL' : 'T_BOOLEAN'
    }
    const isLenient = this.#settings.decodesInvalidNumbers
    const text = first === '.' ? '' : this.#take(NUMBER)
    this.#lua.charge(Cost.value + 2 * text.length)
    if (text === '' || (!isLenient && NONSTANDARD_NUMBER.test(text)))
      return /[-\d]/.test(first) || (isLenient && first === '+') ? 'invalid number' : 'invalid token'
    this.#value = parseDouble(text)
    return 'T_NUMBER'
  }

  #readString(): string {
    this.#at++
    let value = this.#take(UNESCAPED)
    while (this.#text[this.#at] === '\\') {
      this.#lua.charge(Cost.value)
      const letter = this.#text.charAt(this.#at + 1)
      const bytes = letter === 'u' ? this.#readUnicode() : escapes.get(letter)
      if (bytes === undefined) return this.#invalid(`invalid ${letter === 'u' ? 'unicode ' : ''}escape code`)
      if (letter !== 'u') this.#at += 2
      value += bytes + this.#take(UNESCAPED)
    }
    if (this.#text[this.#at] !== '"') return this.#invalid('unexpected end of string')
    this.#at++
    this.#value = value
    return 'T_STRING'
  }

  #readUnicode(): string | undefined {
    this.#lua.charge(Cost.number >> 1)
    const text = this.#take(UNICODE_ESCAPE)
    return text === '' ? undefined : latin1Of(Buffer.from(JSON.parse(`"${text.toLowerCase()}"`) as string))
  }

  #invalid(reason: string): string {
    this.#tokenAt = this.#at
    return reason
  }
}
