/**
 * The keyspace holds bytes as Latin-1 strings, with one character for each byte. Such strings compare bytewise, work as
 * the keys of maps, and need less memory than byte arrays.
 */
import { Buffer } from 'node:buffer'

/** Up to these lengths, a loop is faster than a call into Node. */
const [SHORT_READ_MAX, SHORT_WRITE_MAX] = [4, 32]

export function latin1Of(bytes: Uint8Array): string {
  if (bytes.length > SHORT_READ_MAX)
    return (Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)).toString(
      'latin1',
    )
  let text = ''
  for (let i = 0; i < bytes.length; i++) text += String.fromCharCode(bytes[i]!)
  return text
}

export function writeLatin1(bytes: Buffer, at: number, text: string): void {
  if (text.length > SHORT_WRITE_MAX) bytes.write(text, at, 'latin1')
  else for (let i = 0; i < text.length; i++) bytes[at + i] = text.charCodeAt(i)
}

export function bytesOfLatin1(text: string): Buffer {
  return Buffer.from(text, 'latin1')
}

/** Returns a function that writes a string into `bytes` at an offset, and returns the number of bytes written. */
export function latin1WriterOf(bytes: Uint8Array): (text: string, at: number) => number {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  return (text, at) => buffer.write(text, at, 'latin1')
}

/** For a few bytes, a loop is faster than `Buffer.equals`. */
export function isSame(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false
  return true
}
