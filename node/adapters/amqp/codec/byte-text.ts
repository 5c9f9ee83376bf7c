/**
 * AMQP short strings, such as routing keys, may hold any bytes, while the cluster has only Unicode strings. Each byte
 * that is not part of a UTF-8 character becomes the private-use character U+10FF00 plus the byte. These 256 characters
 * themselves are escaped byte by byte, so the mapping is reversible.
 */
import { isUtf8 } from 'node:buffer'

const FIRST_ESCAPE = 0x10ff00
/** The first UTF-16 unit of every character that escapes a byte. A string without it has no escapes. */
const HIGH_SURROGATE = '\udbff'
const escapes = /([\u{10ff00}-\u{10ffff}])/u

export function escapeByte(byte: number): string {
  return String.fromCodePoint(FIRST_ESCAPE + byte)
}

export function hasEscapes(text: string): boolean {
  return text.includes(HIGH_SURROGATE) && escapes.test(text)
}

export function textOfBytes(given: Uint8Array): string {
  const bytes = Buffer.from(given.buffer, given.byteOffset, given.length)
  let text = ''
  for (let at = 0; at < bytes.length;) {
    const first = bytes[at]!
    const sequence = bytes.subarray(at, at + (first < 0xc0 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4))
    const char = isUtf8(sequence) ? sequence.toString() : undefined
    const isKept = char !== undefined && !hasEscapes(char)
    text += isKept ? char : escapeByte(first)
    at += isKept ? sequence.length : 1
  }
  return text
}

export function bytesOfText(text: string): Buffer {
  // After the split, the parts alternate between ordinary text and one escaped byte.
  const parts = text.split(escapes)
  return Buffer.concat(
    parts.map((part, i) => (i % 2 === 0 ? Buffer.from(part) : Buffer.of(part.codePointAt(0)! - FIRST_ESCAPE))),
  )
}
