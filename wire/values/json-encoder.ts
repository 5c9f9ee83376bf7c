/**
 * Converts JSON to the MessagePack that value-writer.ts writes for the result of JSON.parse. It builds no object tree
 * and works in steps, because JSON.parse takes seconds and hundreds of megabytes for a message full of `{}`.
 */
import { MeshError } from '../errors.ts'
import { TokenWriter, TooManyBytes } from './token-writer.ts'
import { DEPTH_MAX, EncodedValue } from './value-writer.ts'

/** One call of `step` converts about this many characters of JSON, so that the caller can yield in between. */
const STEP_CHARS = 16 * 1024
const QUOTE = 0x22
const BACKSLASH = 0x5c
const NUMBER = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/y
const literals: Readonly<Record<string, boolean | null>> = { n: null, f: false, t: true }

/** An object or an array whose end has not been read yet. */
interface Container {
  readonly end: '}' | ']'
  /** The container's position in the output, which `closeMap` and `closeArray` need. */
  readonly opened: number
  readonly start: number
  size: number
}

export class JsonEncoder {
  readonly #text: string
  readonly #bytesMax: number
  readonly #tokens = new TokenWriter()
  readonly #open: Container[] = []
  #at = 0
  /** True if the parser expects a JSON value next. False if it expects a comma, a closing bracket or the end. */
  #expectsValue = true

  constructor(text: string, bytesMax: number) {
    this.#text = text
    this.#bytesMax = bytesMax
    this.#tokens.begin(0, bytesMax)
  }

  /**
   * Converts the next part of the JSON. Returns the encoded value if the text is finished, and else undefined. Throws
   * SyntaxError if the text is not JSON, and MeshError Validation or PayloadTooLarge for a value that value-writer.ts
   * rejects too.
   */
  step(): EncodedValue | undefined {
    try {
      return this.#step()
    } catch (error) {
      if (!(error instanceof TooManyBytes)) throw error
      throw new MeshError('PayloadTooLarge', `the message has ${error.message}, above the limit of ${this.#bytesMax}`)
    }
  }

  #step(): EncodedValue | undefined {
    for (const end = this.#at + STEP_CHARS; this.#at < end;) {
      if (this.#expectsValue) {
        this.#value()
        continue
      }
      const container = this.#open.at(-1)
      const next = this.#peek()
      if (container === undefined && next === undefined) return new EncodedValue(this.#tokens.end())
      if (container === undefined || (next !== ',' && next !== container.end)) throw this.#unexpected()
      this.#at++
      if (next === ',') this.#beginMember(container)
      else if (this.#close(container) > STEP_CHARS) break
    }
    return undefined
  }

  #value(): void {
    const next = this.#peek()
    this.#expectsValue = false
    if (next === '{' || next === '[') return this.#begin(next === '{' ? '}' : ']')
    if (next === '"') return this.#tokens.string(this.#string())
    const literal = literals[next ?? '']
    if (literal !== undefined && this.#text.startsWith(String(literal), this.#at)) {
      this.#at += String(literal).length
      return this.#tokens.literal(literal)
    }
    NUMBER.lastIndex = this.#at
    if (!NUMBER.test(this.#text)) throw this.#unexpected()
    this.#tokens.number(Number(this.#text.slice(this.#at, NUMBER.lastIndex)))
    this.#at = NUMBER.lastIndex
  }

  #begin(end: Container['end']): void {
    if (this.#open.length === DEPTH_MAX) throw new MeshError('Validation', `the body has more than ${DEPTH_MAX} levels`)
    const opened = end === '}' ? this.#tokens.openMap() : this.#tokens.openArray()
    const container = { end, opened, start: this.#at++, size: 0 }
    this.#open.push(container)
    if (this.#peek() !== end) this.#beginMember(container)
  }

  #beginMember(container: Container): void {
    container.size++
    this.#expectsValue = true
    if (container.end === ']') return
    if (this.#peek() !== '"') throw this.#unexpected()
    const name = this.#string()
    if (name === '__proto__') throw new MeshError('Validation', 'a field of the body cannot have the name __proto__')
    this.#tokens.string(name)
    if (this.#peek() !== ':') throw this.#unexpected()
    this.#at++
  }

  /**
   * Ends an object or array, and returns the length of its JSON text. Closing a container may move all its encoded
   * bytes, so the caller uses this length to yield after a large container.
   */
  #close({ end, opened, size, start }: Container): number {
    this.#open.pop()
    if (end === '}') this.#tokens.closeMap(opened, size)
    else this.#tokens.closeArray(opened, size)
    return this.#at - start
  }

  #string(): string {
    const text = this.#text
    const start = this.#at
    let isPlain = true
    let at = start + 1
    for (; at < text.length; at++) {
      const code = text.charCodeAt(at)
      if (code === QUOTE) break
      if (code === BACKSLASH) at++
      if (code === BACKSLASH || code < 0x20) isPlain = false
    }
    this.#at = at + 1
    if (at >= text.length) throw this.#unexpected()
    try {
      return isPlain ? text.slice(start + 1, at) : JSON.parse(text.slice(start, at + 1))
    } catch {
      throw new SyntaxError(`the string at position ${start} has a bad escape or a control character`)
    }
  }

  #peek(): string | undefined {
    let next = this.#text[this.#at]
    while (next === ' ' || next === '\n' || next === '\r' || next === '\t') next = this.#text[++this.#at]
    return next
  }

  #unexpected(): SyntaxError {
    const next = this.#text[this.#at]
    if (next === undefined) return new SyntaxError('the text is cut short')
    return new SyntaxError(`unexpected ${JSON.stringify(next)} at position ${this.#at}`)
  }
}
