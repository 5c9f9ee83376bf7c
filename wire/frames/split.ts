/**
 * Splits a list of rows, such as requests or replies, into frames of about `limits.frameBytesTarget`. One event-loop
 * turn may batch any amount, but a receiver accepts only frames of limited size.
 */
import { limits } from '../limits.ts'

/** An upper bound of the bytes that the numbers and MessagePack headers of one request or reply take. */
const ROW_BYTES = 64
/** One character of a string takes at most this many bytes in UTF-8. */
const CHARACTER_BYTES_MAX = 3

/** An upper bound of the bytes that a request or reply takes in a frame, computed without encoding it. */
export function rowBytes(message: Uint8Array | null | undefined, text?: string, otherText?: string): number {
  const characters = (text?.length ?? 0) + (otherText?.length ?? 0)
  return ROW_BYTES + (message?.length ?? 0) + CHARACTER_BYTES_MAX * characters
}

/**
 * Splits requests or replies, in order, into one list for each frame, of at most `limits.frameBytesTarget` bytes as
 * measured by `size`. A larger item gets a frame of its own.
 */
export function splitIntoFrames<T>(rows: readonly T[], size: (row: T) => number): (readonly T[])[] {
  if (rows.length <= 1) return rows.length === 0 ? [] : [rows]
  const parts: (readonly T[])[] = []
  let first = 0
  let bytes = 0
  for (let i = 0; i < rows.length; i++) {
    const more = size(rows[i]!)
    if (i > first && bytes + more > limits.frameBytesTarget) {
      parts.push(rows.slice(first, i))
      first = i
      bytes = 0
    }
    bytes += more
  }
  parts.push(first === 0 ? rows : rows.slice(first))
  return parts
}
