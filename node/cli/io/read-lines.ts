/** Reads the lines of an input, one by one while it grows: `tail -f app.log | meshmq pub logs --lines`. */

import { limits } from '../../../wire/limits.ts'
import { invalidText, markedEncoding } from '../../base/text-file.ts'
import { type Input, tooLarge } from './body.ts'

const LINE_FEED = 0x0a

/**
 * Yields lines without their ends. A line ends with a line feed, a carriage return, or both, as in Node's `readline`;
 * the last line needs no end. A byte-order mark is not part of the first line, and lines in UTF-16 are turned into
 * UTF-8. Throws MeshError PayloadTooLarge for a line that no message can hold, and Validation for invalid UTF-16.
 */
export async function* readLines({ name, stream }: Input): AsyncGenerator<Buffer> {
  let open: Buffer[] = []
  let openBytes = 0
  let count = 0
  let isAfterReturn = false
  const take = (): Buffer => {
    const line = Buffer.concat(open)
    open = []
    openBytes = 0
    count += 1
    return line
  }
  for await (const chunk of withoutMark(stream, () => `${name}, line ${count + 1}`)) {
    if (chunk.length === 0) continue
    // In Latin-1, each byte is one character.
    const text = chunk.toString('latin1')
    let start = isAfterReturn && text.startsWith('\n') ? 1 : 0
    isAfterReturn = text.endsWith('\r')
    for (const { 0: end, index } of text.matchAll(/\r\n?|\n/g)) {
      if (index < start) continue
      open.push(chunk.subarray(start, index))
      yield take()
      start = index + end.length
    }
    if (start === chunk.length) continue
    open.push(chunk.subarray(start))
    openBytes += chunk.length - start
    if (openBytes > limits.messageBytesMax) throw tooLarge(`${name}, line ${count + 1},`)
  }
  if (openBytes > 0) yield take()
}

/**
 * Removes a byte-order mark, and turns UTF-16 into UTF-8. Without a mark the bytes stay as they are. `where` names the
 * current line for an error.
 */
async function* withoutMark(stream: AsyncIterable<Buffer>, where: () => string): AsyncGenerator<Buffer> {
  let head: Buffer | undefined = Buffer.alloc(0)
  let decoder: TextDecoder | undefined
  const decode = (bytes?: Buffer) => {
    try {
      return Buffer.from(decoder!.decode(bytes, { stream: bytes !== undefined }))
    } catch {
      throw invalidText(where(), decoder!.encoding)
    }
  }
  for await (const chunk of stream) {
    let bytes = chunk
    if (head !== undefined) {
      bytes = Buffer.concat([head, chunk])
      // The first bytes of the input may begin a byte-order mark. If so, wait until there are enough bytes to tell.
      head = bytes.length < 3 && [0xef, 0xfe, 0xff].includes(bytes[0]!) ? bytes : undefined
      if (head !== undefined) continue
      const encoding = markedEncoding(bytes)
      if (encoding === 'utf-8') bytes = bytes.subarray(3)
      else if (encoding !== undefined) decoder = new TextDecoder(encoding, { fatal: true })
    }
    if (decoder === undefined) yield bytes
    // Decode UTF-16 line by line, so that a decoding error reports the right line number.
    else
      for (let start = 0, end = 0; start < bytes.length; start = end) {
        end =
          bytes[start - 1] === LINE_FEED || start === 0
            ? start + 1
            : bytes.indexOf(LINE_FEED, start) + 1 || bytes.length
        yield decode(bytes.subarray(start, end))
      }
  }
  if (head !== undefined) yield head
  if (decoder !== undefined) yield decode()
}
