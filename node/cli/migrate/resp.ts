/** Encodes requests and parses replies in RESP2 (ADR 68). */

/** Bytes as a Latin-1 string, with one character for each byte. Small strings are far cheaper than small buffers. */
export type Bytes = string
export type Argument = Bytes | number

export function bytesOfText(text: string): Bytes {
  return Buffer.from(text).toString('latin1')
}

export function textOfBytes(bytes: Bytes): string {
  return Buffer.from(bytes, 'latin1').toString()
}

export function encodeRequest(command: string, args: readonly Argument[]): Bytes {
  let request = `*${args.length + 1}\r\n$${command.length}\r\n${command}\r\n`
  for (const argument of args) {
    const bytes = String(argument)
    request += `$${bytes.length}\r\n${bytes}\r\n`
  }
  return request
}

export class ErrorReply {
  readonly text: string

  constructor(line: Bytes) {
    this.text = textOfBytes(line)
  }
}

export class ReplyParser {
  readonly #onReply: (reply: unknown) => void
  /** The input that is not parsed yet, and the length that it needs for its first value. */
  #rest: Bytes = ''
  #neededLength = 0
  /** The arrays that still lack items, with the innermost last. */
  readonly #arrays: { readonly items: unknown[]; readonly length: number }[] = []

  constructor(onReply: (reply: unknown) => void) {
    this.#onReply = onReply
  }

  /** Returns false if the input is not RESP. */
  push(chunk: Bytes): boolean {
    const input = this.#rest + chunk
    let at = 0
    while (at < input.length && input.length >= this.#neededLength) {
      const mark = input[at]!
      if (!'$*:+-'.includes(mark)) return false
      const lineEnd = input.indexOf('\r\n', at)
      if (lineEnd < 0) break
      const [line, start] = [input.slice(at + 1, lineEnd), lineEnd + 2]
      const number = mark === '+' || mark === '-' ? 0 : Number(line)
      if (!Number.isInteger(number)) return false
      const end = mark === '$' && number >= 0 ? start + number + 2 : start
      this.#neededLength = end > input.length ? end - at : 0
      if (end > input.length) break
      at = end
      if (mark === '+') this.#add(line)
      else if (mark === '-') this.#add(new ErrorReply(line))
      else if (mark === ':') this.#add(number)
      else if (number < 0) this.#add(null)
      else if (mark === '$') this.#add(input.slice(start, end - 2))
      else if (number === 0) this.#add([])
      else this.#arrays.push({ items: [], length: number })
    }
    this.#rest = input.slice(at)
    return true
  }

  #add(value: unknown): void {
    const array = this.#arrays.at(-1)
    if (array === undefined) this.#onReply(value)
    else if (array.items.push(value) === array.length) this.#add(this.#arrays.pop()!.items)
  }
}
