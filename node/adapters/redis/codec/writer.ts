/** Encodes replies as RESP2 or RESP3, and buffers them until the next flush. */
import type { Args } from '../../../redis-keyspace/base/arguments.ts'
import { writeLatin1 } from '../../../redis-keyspace/base/bytes.ts'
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
import { Statistics } from '../statistics.ts'

/** Buffers start small and double in size, so that a quiet connection needs little memory. */
const [BUFFER_BYTES_MIN, BUFFER_BYTES_MAX] = [1024, 16 * 1024]
/** A string above this size is passed to the socket without being copied into the buffer. */
export const COPIED_BYTES_MAX = 4 * 1024
const [CR, LF, ZERO] = [0x0d, 0x0a, 0x30]
const LENGTH_BYTES_MAX = 16
const MARKS = { map: '%', rows: '%', set: '~', push: '>' } as const
/**
 * The socket gets replies in slices, so that the node sees whether a client is reading. They are small after a pop,
 * since the socket of a disconnected client then keeps its last slice.
 */
const [SLICE_BYTES, POP_SLICE_BYTES] = [1024 * 1024, 64 * 1024]

export interface Pop {
  readonly args: Args
  readonly reply: Reply
}

/** Replies that many connections send. They are encoded once for each version of RESP. */
export class SharedReplies extends Aggregate {
  readonly #encodings: { 2?: Uint8Array; 3?: Uint8Array } = {}

  constructor(replies: readonly Reply[]) {
    super('sequence', replies)
  }

  bytesFor(version: 2 | 3): Uint8Array {
    this.#encodings[version] ??= this.#encode(version)
    return this.#encodings[version]
  }

  #encode(version: 2 | 3): Uint8Array {
    sharedWriter.version = version
    for (const reply of this.items) sharedWriter.write(reply)
    const parts = sharedWriter.take(Number.POSITIVE_INFINITY)
    return parts.length === 1 ? parts[0]! : Buffer.concat(parts)
  }
}

export class ReplyWriter {
  version: 2 | 3 = 2
  hasPopped = false
  /** The pops whose replies were discarded before the socket had their last byte. So the client cannot have them. */
  readonly discardedPops: Pop[] = []
  /** The pops whose replies are in the buffer. Each is gone when `end` bytes have been taken. */
  readonly #pops: (Pop & { readonly end: number })[] = []
  #takenBytes = 0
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

  get sliceBytes(): number {
    return this.hasPopped ? POP_SLICE_BYTES : SLICE_BYTES
  }

  take(bytesMax: number): readonly Uint8Array[] {
    this.#finishPart()
    const bytes = Math.min(bytesMax, this.#partsSize)
    const parts = bytes === this.#partsSize ? this.#parts.splice(0) : this.#split(bytes)
    this.#statistics.outputBytes += bytes
    this.#partsSize -= bytes
    this.#takenBytes += bytes
    if (this.#pops.length > 0) {
      const unsent = this.#pops.findIndex(({ end }) => end > this.#takenBytes)
      this.#pops.splice(0, unsent < 0 ? this.#pops.length : unsent)
    }
    // A view would keep its whole message in memory.
    return this.hasPopped
      ? parts.map((part) => (part.length < part.buffer.byteLength - BUFFER_BYTES_MAX ? Buffer.from(part) : part))
      : parts
  }

  /** Removes the first bytes of the parts. */
  #split(bytes: number): Uint8Array[] {
    let [count, left] = [0, bytes]
    while (this.#parts[count]!.length <= left) left -= this.#parts[count++]!.length
    const parts = this.#parts.splice(0, count)
    if (left > 0) parts.push(this.#parts[0]!.subarray(0, left))
    this.#parts[0] = this.#parts[0]!.subarray(left)
    return parts
  }

  /** Says that the last reply is that of a pop. */
  popped(args: Args, reply: Reply): void {
    this.hasPopped = true
    this.#pops.push({ args, reply, end: this.#takenBytes + this.size })
  }

  discard(): void {
    for (const pop of this.#pops.splice(0)) this.discardedPops.push(pop)
    this.#start = this.#end
    this.#parts = []
    this.#partsSize = 0
  }

  /** Whether an error LOADING was written since the last call. */
  takeLoading(): boolean {
    const hasLoading = this.#hasLoading
    this.#hasLoading = false
    return hasLoading
  }

  /** Begins an array, whose items are written next. */
  array(length: number): void {
    this.#length('*', length)
  }

  write(reply: Reply): void {
    if (typeof reply === 'string') this.#bulk(reply)
    else if (reply instanceof Latin1Reply) this.#latin1(reply)
    else if (Array.isArray(reply)) this.#items(reply)
    else if (reply instanceof Uint8Array) this.#bulk(reply)
    else if (typeof reply === 'number' || typeof reply === 'bigint') this.#ascii(`:${reply}\r\n`)
    else if (reply === null) this.#ascii(this.version === 3 ? '_\r\n' : '$-1\r\n')
    else if (reply === NO_ARRAY) this.#ascii(this.version === 3 ? '_\r\n' : '*-1\r\n')
    else if (reply === OK) this.#ascii('+OK\r\n')
    else if (reply instanceof Status) this.#line('+', reply.text)
    else if (reply instanceof ErrorReply) this.#error(reply)
    else if (reply instanceof SharedReplies) this.#bytes(reply.bytesFor(this.version))
    else if (reply instanceof Aggregate) this.#aggregate(reply)
    else if (reply instanceof Verbatim) this.#bulk(...this.#verbatim(reply))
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
      const item = items[i]!
      if (isNested && i % 2 === 0) this.array(2)
      if (typeof item === 'string') this.#bulk(item)
      else this.write(item)
    }
  }

  /** An error may quote a client's bytes, so line breaks are replaced by spaces. */
  #line(mark: string, text: string): void {
    this.#bytes(Buffer.from(`${mark}${text.replace(/[\r\n]/g, ' ')}\r\n`))
  }

  #bulk(value: string | Uint8Array, mark = '$'): void {
    if (typeof value === 'string' && this.#isCopied(value)) {
      this.#reserve(LENGTH_BYTES_MAX + value.length + 2)
      const buffer = this.#buffer
      const at = writeLength(buffer, this.#end, mark, value.length)
      writeLatin1(buffer, at, value)
      this.#end = writeLineEnd(buffer, at + value.length)
      return
    }
    const content = typeof value === 'string' ? Buffer.from(value, this.#encoding) : value
    this.#length(mark, content.length)
    this.#bytes(content)
    this.#ascii('\r\n')
  }

  /** Whether the text is short, and has one byte for each character. */
  #isCopied(text: string): boolean {
    return text.length <= COPIED_BYTES_MAX && (this.#encoding === 'latin1' || Buffer.byteLength(text) === text.length)
  }

  #length(mark: string, length: number): void {
    this.#reserve(LENGTH_BYTES_MAX)
    this.#end = writeLength(this.#buffer, this.#end, mark, length)
  }

  #ascii(text: string): void {
    this.#reserve(text.length)
    writeLatin1(this.#buffer, this.#end, text)
    this.#end += text.length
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

/** Its bytes count in the statistics of the connections that send them. */
const sharedWriter = new ReplyWriter(new Statistics())

/** Writes the line that begins a string or an array, and returns the offset after it. */
function writeLength(buffer: Buffer, start: number, mark: string, length: number): number {
  let last = start + 1
  for (let limit = 10; length >= limit; limit *= 10) last++
  buffer[start] = mark.charCodeAt(0)
  for (let at = last, rest = length; at > start; at--, rest = (rest / 10) | 0) buffer[at] = ZERO + (rest % 10)
  return writeLineEnd(buffer, last + 1)
}

function writeLineEnd(buffer: Buffer, at: number): number {
  buffer[at] = CR
  buffer[at + 1] = LF
  return at + 2
}
