/** Encodes requests and parses replies in RESP2 (ADR 68). */

/** Bytes as a Latin-1 string, with one character for each byte. Small strings are far cheaper than small buffers. */
export type Bytes = string
export type Argument = Bytes | number

const LARGE_BYTES = 64 * 1024

export function bytesOfText(text: string): Bytes {
  return Buffer.from(text).toString('latin1')
}

export function textOfBytes(bytes: Bytes): string {
  return Buffer.from(bytes, 'latin1').toString()
}

/** Appends a request to `parts`. A large argument becomes a part of its own, since joining would copy it into V8's heap. */
export function appendRequest(parts: Bytes[], command: string, args: readonly Argument[]): void {
  let last = `${parts.pop() ?? ''}*${args.length + 1}\r\n$${command.length}\r\n${command}\r\n`
  for (const argument of args) {
    const bytes = String(argument)
    last += `$${bytes.length}\r\n`
    if (bytes.length < LARGE_BYTES) last += `${bytes}\r\n`
    else {
      parts.push(last, bytes)
      last = '\r\n'
    }
  }
  parts.push(last)
}

export class ErrorReply {
  readonly text: string

  constructor(line: Bytes) {
    this.text = textOfBytes(line)
  }
}

export class ReplyParser {
  readonly #onReply: (reply: unknown) => void
  /** The input that is not parsed yet. As strings, the chunks of a large value would fill V8's heap with garbage. */
  #chunks: Buffer[] = []
  /** How many bytes the first value in `#chunks` still lacks, if that is known. */
  #missingBytes = 0
  /** The arrays that still lack items, with the innermost last. */
  readonly #arrays: { readonly items: unknown[]; readonly length: number }[] = []

  constructor(onReply: (reply: unknown) => void) {
    this.#onReply = onReply
  }

  /** Returns false if the input is not RESP. */
  push(chunk: Buffer): boolean {
    this.#chunks.push(chunk)
    this.#missingBytes -= chunk.length
    if (this.#missingBytes > 0) return true
    const input = Buffer.concat(this.#chunks).toString('latin1')
    let at = 0
    while (at < input.length) {
      const mark = input[at]!
      if (!'$*:+-'.includes(mark)) return false
      const lineEnd = input.indexOf('\r\n', at)
      if (lineEnd < 0) break
      const [line, start] = [input.slice(at + 1, lineEnd), lineEnd + 2]
      const number = mark === '+' || mark === '-' ? 0 : Number(line)
      if (!Number.isInteger(number)) return false
      const end = mark === '$' && number >= 0 ? start + number + 2 : start
      this.#missingBytes = end - input.length
      if (this.#missingBytes > 0) break
      at = end
      if (mark === '+') this.#add(line)
      else if (mark === '-') this.#add(new ErrorReply(line))
      else if (mark === ':') this.#add(number)
      else if (number < 0) this.#add(null)
      else if (mark === '$') this.#add(input.slice(start, end - 2))
      else if (number === 0) this.#add([])
      else this.#arrays.push({ items: [], length: number })
    }
    this.#chunks = [Buffer.from(input.slice(at), 'latin1')]
    return true
  }

  #add(value: unknown): void {
    const array = this.#arrays.at(-1)
    if (array === undefined) this.#onReply(value)
    else if (array.items.push(value) === array.length) this.#add(this.#arrays.pop()!.items)
  }
}
