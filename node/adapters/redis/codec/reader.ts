/** Splits the bytes of a connection into requests: arrays of bulk strings, or inline commands. */
import { Deque } from '../../../../wire/collections/deque.ts'

/** The input is not a valid request, or exceeds the limits. The connection must be closed. */
export class ProtocolError extends Error {
  override readonly name = 'ProtocolError'
}

/** The request exceeds a limit that Redis does not have. */
export class RequestTooLarge extends ProtocolError {}

export interface RequestLimits {
  /** The size limit for the current request. It is lower until the client has logged in. */
  bytesMax(): number
  /** Whether the current request may grow to this size. If not, the caller resumes the reader later. */
  admits(bytes: number): boolean
  /** Whether the next request must not be read yet. If so, the caller resumes the reader later. */
  mustWait(): boolean
}

/** The arguments after the command's name, of a request that has too many to create an object for each at once. */
export interface DeferredArguments {
  readonly count: number
  parse(): Buffer[]
}

type OnRequest = (args: Buffer[], bytes: number, deferred: DeferredArguments | undefined) => boolean

/**
 * The arguments of a request that has more than this are deferred. Parsed arguments take about 100 bytes of heap each,
 * and the request may yet have to wait for its remaining bytes, or for room in the node's budget.
 */
const EAGER_ARGUMENTS_MAX = 384
/** The overhead that each argument adds to the size of a request. */
const ARGUMENT_BYTES = 16
/** The estimated memory of a buffered socket chunk beyond its bytes. */
const CHUNK_BYTES = 256
const ARGUMENTS_MAX = 2 ** 17
const LINE_BYTES_MAX = 64 * 1024
/** The maximum size of a line that announces a length, such as `*3` or `$5`. */
const LENGTH_BYTES_MAX = 24
const [STAR, DOLLAR, CR, LF, MINUS, ZERO] = [0x2a, 0x24, 0x0d, 0x0a, 0x2d, 0x30]
const NO_ARGUMENTS: Buffer[] = []

export class RequestReader {
  readonly #limits: RequestLimits
  readonly #onRequest: OnRequest
  #buffer: Buffer = Buffer.alloc(0)
  #at = 0
  /** Chunks that arrived after `#buffer`. They are joined to it only when the next argument is complete. */
  readonly #chunks = new Deque<Buffer>()
  #chunkBytes = 0
  #args = NO_ARGUMENTS
  #argumentsRead = 0
  #deferred: ArgumentSpans | undefined
  #bytes = 0
  /**
   * The number of arguments of the current request that have not been read yet. `#length` is the size of the next one,
   * if known.
   */
  #missingArguments = 0
  #length: number | undefined
  #hasStarted = false
  #isHeld = false

  /**
   * `onRequest` gets each parsed request. If it returns false, it gets the request again after `resume`. A blank line
   * is a request without arguments.
   */
  constructor(limits: RequestLimits, onRequest: OnRequest) {
    this.#limits = limits
    this.#onRequest = onRequest
  }

  get isHeld(): boolean {
    return this.#isHeld
  }

  /** Whether a part of another request has arrived. */
  get hasMore(): boolean {
    return this.#hasStarted || this.unparsedBytes > 0
  }

  /** The memory that the unparsed input occupies. */
  get unparsedBytes(): number {
    return this.#buffer.length - this.#at + this.#chunkBytes + CHUNK_BYTES * this.#chunks.size
  }

  push(chunk: Uint8Array): void {
    this.#chunks.push(chunk as Buffer)
    this.#chunkBytes += chunk.length
    if (!this.#isHeld) this.resume()
  }

  resume(): void {
    this.#isHeld = false
    for (let goesOn = true; goesOn && !this.#isHeld;) {
      if (this.#missingArguments > 0)
        goesOn = this.#length === undefined ? this.#readLength() : this.#readArgument(this.#length)
      else if (!this.#hasStarted) goesOn = this.#readStart()
      else if (this.#onRequest(this.#args, this.#bytes, this.#deferred)) {
        this.#args = NO_ARGUMENTS
        this.#deferred = undefined
        this.#hasStarted = false
      } else this.#isHeld = true
    }
  }

  #readStart(): boolean {
    if (!this.#has(1)) return false
    this.#isHeld = this.#limits.mustWait()
    if (this.#isHeld) return false
    const isInline = this.#buffer[this.#at] !== STAR
    const end = this.#lineEnd(isInline ? Math.min(LINE_BYTES_MAX, this.#limits.bytesMax()) : LENGTH_BYTES_MAX)
    if (end < 0) return false
    if (isInline) this.#args = splitInline(this.#buffer.toString('latin1', this.#at, end))
    else this.#missingArguments = Math.max(0, this.#number(end, 'multibulk'))
    if (this.#missingArguments > ARGUMENTS_MAX)
      throw new RequestTooLarge(`a request may have ${ARGUMENTS_MAX} arguments`)
    if (this.#missingArguments > EAGER_ARGUMENTS_MAX) this.#deferred = new ArgumentSpans()
    // An array that grows by `push` would be several times as large.
    if (!isInline) this.#args = new Array<Buffer>(this.#deferred === undefined ? this.#missingArguments : 1)
    this.#argumentsRead = 0
    this.#hasStarted = true
    this.#bytes = end - this.#at
    this.#at = end + 1
    return true
  }

  #readLength(): boolean {
    if (!this.#has(1)) return false
    const mark = this.#buffer[this.#at]!
    if (mark !== DOLLAR) throw new ProtocolError(`expected '$', got '${String.fromCharCode(mark)}'`)
    const end = this.#lineEnd(LENGTH_BYTES_MAX)
    if (end < 0) return false
    const length = this.#number(end, 'bulk')
    if (length < 0) throw new ProtocolError('invalid bulk length')
    const [bytes, most] = [this.#bytes + ARGUMENT_BYTES + length, this.#limits.bytesMax()]
    if (bytes > most) throw new RequestTooLarge(`invalid bulk length: a request may have ${most} bytes`)
    this.#isHeld = !this.#limits.admits(bytes)
    if (this.#isHeld) return false
    this.#bytes = bytes
    this.#length = length
    this.#at = end + 1
    return true
  }

  #readArgument(length: number): boolean {
    if (!this.#has(length + 2)) return false
    const end = this.#at + length
    if (this.#buffer[end] !== CR || this.#buffer[end + 1] !== LF) {
      throw new ProtocolError('a bulk string is longer than its length')
    }
    if (this.#deferred !== undefined && this.#argumentsRead > 0) this.#deferred.add(this.#buffer, this.#at, end)
    else this.#args[this.#argumentsRead++] = this.#buffer.subarray(this.#at, end)
    this.#at = end + 2
    this.#length = undefined
    this.#missingArguments--
    return true
  }

  /** Parses the number that follows the `*` or `$` on the line that ends at `end`. */
  #number(end: number, kind: string): number {
    const buffer = this.#buffer
    const isNegative = buffer[this.#at + 1] === MINUS
    const first = this.#at + 1 + Number(isNegative)
    let number = buffer[end - 1] === CR && first < end - 1 ? 0 : Number.NaN
    for (let at = first; at < end - 1; at++) {
      const digit = buffer[at]! - ZERO
      number = digit >= 0 && digit <= 9 ? 10 * number + digit : Number.NaN
    }
    if (Number.isNaN(number)) throw new ProtocolError(`invalid ${kind} length`)
    return isNegative ? -number : number
  }

  /** The offset of the next line feed, or -1 if it has not arrived. */
  #lineEnd(bytesMax: number): number {
    for (let at = this.#at; at - this.#at <= bytesMax; at++) {
      if (at === this.#buffer.length) {
        const scanned = at - this.#at
        if (!this.#has(scanned + 1)) return -1
        at = this.#at + scanned
      }
      if (this.#buffer[at] === LF) return at
    }
    throw new ProtocolError('a line of the request is too long')
  }

  /** Whether at least `bytes` unparsed bytes have arrived. If so, this moves them into `#buffer`. */
  #has(bytes: number): boolean {
    const left = this.#buffer.length - this.#at
    if (left >= bytes) return true
    if (left + this.#chunkBytes < bytes) return false
    const parts = left === 0 ? [] : [this.#buffer.subarray(this.#at)]
    // Join only as many chunks as are needed now, but at least 64 KiB if available. So a long backlog of input is not
    // copied all at once.
    for (let size = left; size < Math.max(bytes, LINE_BYTES_MAX) && this.#chunks.size > 0;) {
      const chunk = this.#chunks.shift()!
      parts.push(chunk)
      size += chunk.length
      this.#chunkBytes -= chunk.length
    }
    this.#buffer = parts.length === 1 ? parts[0]! : Buffer.concat(parts)
    this.#at = 0
    return true
  }
}

/** Records where arguments lie in the input, outside the heap. */
class ArgumentSpans implements DeferredArguments {
  count = 0
  readonly #buffers: Buffer[] = []
  /** Three numbers for each argument: the index of its buffer, its start and its end. */
  #spans = new Uint32Array(3 * EAGER_ARGUMENTS_MAX)

  add(buffer: Buffer, start: number, end: number): void {
    if (this.#buffers.at(-1) !== buffer) this.#buffers.push(buffer)
    const at = 3 * this.count++
    if (at === this.#spans.length) {
      const full = this.#spans
      this.#spans = new Uint32Array(2 * at)
      this.#spans.set(full)
    }
    this.#spans[at] = this.#buffers.length - 1
    this.#spans[at + 1] = start
    this.#spans[at + 2] = end
  }

  parse(): Buffer[] {
    const [spans, args] = [this.#spans, [] as Buffer[]]
    for (let at = 0; at < 3 * this.count; at += 3)
      args.push(this.#buffers[spans[at]!]!.subarray(spans[at + 1], spans[at + 2]))
    return args
  }
}

const ESCAPES: Readonly<Record<string, string>> = { n: '\n', r: '\r', t: '\t', b: '\b', a: '\x07' }

/** The arguments of an inline command are separated by spaces and may be quoted. Double quotes allow escapes. */
function splitInline(line: string): Buffer[] {
  const word = /[ \t\r]*(?:$|(?:"((?:[^"\\]|\\.)*)"|'((?:\\'|[^'])*)'|([^ \t\r"']+))(?=[ \t\r]|$))/sy
  const args: Buffer[] = []
  for (;;) {
    const match = word.exec(line)
    if (match === null) throw new ProtocolError('unbalanced quotes in request')
    const [, double, single, bare] = match
    const unescaped = double?.replace(/\\(?:x([\da-f]{2})|(.))/gis, (_, hex: string | undefined, char: string) =>
      hex === undefined ? (ESCAPES[char] ?? char) : String.fromCharCode(Number.parseInt(hex, 16)),
    )
    const text = bare ?? unescaped ?? single?.replaceAll("\\'", "'")
    if (text === undefined) return args
    args.push(Buffer.from(text, 'latin1'))
  }
}
