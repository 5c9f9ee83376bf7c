/**
 * Splits rows into frames of about the protocol's target size. One event-loop turn may batch any amount, but a receiver
 * accepts only frames of limited size.
 */
import { limits } from '../limits.ts'

/** The maximum number of bytes that a row takes in addition to its message and its strings: numbers, and MessagePack's tokens. */
const ROW_BYTES = 64
/** One character of a string takes at most this many bytes in UTF-8. */
const CHARACTER_BYTES_MAX = 3

/** The maximum number of bytes that a whole row takes in a frame. They are counted without encoding the row. */
export function rowBytes(message: Uint8Array | null | undefined, text?: string, otherText?: string): number {
  const characters = (text?.length ?? 0) + (otherText?.length ?? 0)
  return ROW_BYTES + (message?.length ?? 0) + CHARACTER_BYTES_MAX * characters
}

/**
 * Returns all rows in order, in parts that are not much above the target size. A larger row is alone in its part.
 * `size` is in bytes.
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
