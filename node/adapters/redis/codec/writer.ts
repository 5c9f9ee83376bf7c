/** Encodes replies as RESP2 or RESP3, and buffers them until the next flush. */
import {
  Aggregate,
  ErrorReply,
  Latin1Reply,
  NO_ARRAY,
  Numeral,
  OK,
  type Reply,
  Status,
  Verbatim,
} from '../../../redis-keyspace/base/replies.ts'
import type { Statistics } from '../statistics.ts'

/** Buffers start small and double in size, so that a quiet connection needs little memory. */
const [BUFFER_BYTES_MIN, BUFFER_BYTES_MAX] = [1024, 16 * 1024]
/** A string above this size is passed to the socket without being copied into the buffer. */
const COPIED_BYTES_MAX = 4 * 1024
const MARKS = { map: '%', rows: '%', set: '~', push: '>' } as const

export class ReplyWriter {
  version: 2 | 3 = 2
  #parts: Uint8Array[] = []
  #partsSize = 0
  #buffer = Buffer.alloc(0)
  #start = 0
  #end = 0
  #encoding: 'utf8' | 'latin1' = 'utf8'
  #hasLoading = false
  readonly #statistics: Statistics

  constructor(statistics: Statistics) {
    this.#statistics = statistics
  }

  get size(): number {
    return this.#partsSize + this.#end - this.#start
  }

  take(): readonly Uint8Array[] {
    this.#finishPart()
    this.#statistics.outputBytes += this.#partsSize
    this.#partsSize = 0
    return this.#parts.splice(0)
  }

  /** Whether an error LOADING was written since the last call. */
  takeLoading(): boolean {
    const hasLoading = this.#hasLoading
    this.#hasLoading = false
    return hasLoading
  }

  /** Begins an array, whose items are written next. */
  array(length: number): void {
    this.#ascii(`*${length}\r\n`)
  }

  write(reply: Reply): void {
    if (typeof reply === 'string') this.#bulk(reply)
    else if (Array.isArray(reply)) this.#items(reply)
    else if (reply instanceof Uint8Array) this.#bulk(reply)
    else if (typeof reply === 'number' || typeof reply === 'bigint') this.#ascii(`:${reply}\r\n`)
    else if (reply === null) this.#ascii(this.version === 3 ? '_\r\n' : '$-1\r\n')
    else if (reply === NO_ARRAY) this.#ascii(this.version === 3 ? '_\r\n' : '*-1\r\n')
    else if (reply === OK) this.#ascii('+OK\r\n')
    else if (reply instanceof Status) this.#line('+', reply.text)
    else if (reply instanceof ErrorReply) this.#error(reply)
    else if (reply instanceof Aggregate) this.#aggregate(reply)
    else if (reply instanceof Verbatim) this.#bulk(...this.#verbatim(reply))
    else if (reply instanceof Latin1Reply) this.#latin1(reply)
    else if (reply instanceof Numeral) this.#numeral(reply)
    else if (typeof reply === 'boolean')
      this.#ascii(this.version === 3 ? `#${reply ? 't' : 'f'}\r\n` : `:${Number(reply)}\r\n`)
  }

  #items(items: readonly Reply[]): void {
    this.array(items.length)
    for (const item of items) this.write(item)
  }

  #error({ text }: ErrorReply): void {
    this.#statistics.countError(text)
    this.#hasLoading ||= text.startsWith('LOADING ')
    this.#line('-', text)
  }

  #latin1({ reply }: Latin1Reply): void {
    this.#encoding = 'latin1'
    this.write(reply)
    this.#encoding = 'utf8'
  }

  #numeral({ kind, text }: Numeral): void {
    if (this.version === 2) this.#bulk(text)
    else this.#line(kind === 'double' ? ',' : '(', text)
  }

  #verbatim({ text }: Verbatim): [text: string, mark: string] {
    return this.version === 3 ? [`txt:${text}`, '='] : [text, '$']
  }

  #aggregate({ kind, items }: Aggregate): void {
    const hasPairs = kind === 'map' || kind === 'rows'
    const isNested = kind === 'rows' && this.version === 2
    if (kind !== 'sequence' && this.version === 3) this.#ascii(`${MARKS[kind]}${items.length / (hasPairs ? 2 : 1)}\r\n`)
    else if (kind !== 'sequence') this.array(items.length / (isNested ? 2 : 1))
    for (let i = 0; i < items.length; i++) {
      if (isNested && i % 2 === 0) this.array(2)
      this.write(items[i]!)
    }
  }

  /** An error may quote a client's bytes, so line breaks are replaced by spaces. */
  #line(mark: string, text: string): void {
    this.#bytes(Buffer.from(`${mark}${text.replace(/[\r\n]/g, ' ')}\r\n`))
  }

  #bulk(value: string | Uint8Array, mark = '$'): void {
    const content = typeof value === 'string' && !this.#isShort(value) ? Buffer.from(value, this.#encoding) : value
    this.#ascii(`${mark}${content.length}\r\n`)
    if (typeof content === 'string') this.#ascii(content)
    else this.#bytes(content)
    this.#ascii('\r\n')
  }

  /** Whether the text has one byte for each character, and a loop copies it faster than a call into Node. */
  #isShort(text: string): boolean {
    return text.length <= 64 && (this.#encoding === 'latin1' || Buffer.byteLength(text) === text.length)
  }

  #ascii(text: string): void {
    const { length } = text
    this.#reserve(length)
    const buffer = this.#buffer
    const start = this.#end
    for (let i = 0; i < length; i++) buffer[start + i] = text.charCodeAt(i)
    this.#end = start + length
  }

  #bytes(bytes: Uint8Array): void {
    if (bytes.length > COPIED_BYTES_MAX) {
      this.#finishPart()
      this.#addPart(bytes)
      return
    }
    this.#reserve(bytes.length)
    this.#buffer.set(bytes, this.#end)
    this.#end += bytes.length
  }

  #reserve(bytes: number): void {
    if (this.#end + bytes <= this.#buffer.length) return
    this.#finishPart()
    const doubled = Math.min(2 * this.#buffer.length, BUFFER_BYTES_MAX)
    this.#buffer = Buffer.allocUnsafeSlow(Math.max(BUFFER_BYTES_MIN, doubled, bytes))
    this.#start = 0
    this.#end = 0
  }

  #finishPart(): void {
    if (this.#end > this.#start) this.#addPart(this.#buffer.subarray(this.#start, this.#end))
    this.#start = this.#end
  }

  #addPart(part: Uint8Array): void {
    this.#parts.push(part)
    this.#partsSize += part.length
  }
}
