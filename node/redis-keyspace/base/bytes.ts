/**
 * The keyspace holds bytes as Latin-1 strings, with one character for each byte. Such strings compare bytewise, work as
 * the keys of maps, and need less memory than byte arrays.
 */
import { Buffer } from 'node:buffer'

export function latin1Of(bytes: Uint8Array): string {
  return (Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)).toString('latin1')
}

export function bytesOfLatin1(text: string): Buffer {
  return Buffer.from(text, 'latin1')
}

/** Returns a function that writes a string into `bytes` at an offset, and returns the number of bytes written. */
export function latin1WriterOf(bytes: Uint8Array): (text: string, at: number) => number {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  return (text, at) => buffer.write(text, at, 'latin1')
}
