/**
 * Encodes and decodes batches of small tuples ("rows") in MessagePack, such as the requests of one event-loop turn.
 * There may be thousands per second, so they use the codec of bodies, which is faster than msgpackr for small values.
 */
import { encode } from '../values/msgpack.ts'
import { TokenWriter } from '../values/token-writer.ts'
import { readPlainValue } from '../values/value-reader.ts'
import { encodeSessionFrame, type SessionFrames } from './session.ts'

type Rows = readonly (readonly unknown[])[]

export type RowFrameKind = {
  [K in keyof SessionFrames]: SessionFrames[K] extends Rows ? K : never
}[keyof SessionFrames]

const SMALL_BYTES_MAX = 1024

const writer = new TokenWriter()

/**
 * Encodes a frame whose value is a list of arrays, such as requests. It is faster than `encodeSessionFrame`, and the
 * result differs only in the widths of the encoded numbers.
 */
export function encodeRowFrame<K extends RowFrameKind>(kind: K, rows: SessionFrames[K]): Uint8Array {
  writer.begin(0, Number.POSITIVE_INFINITY)
  writer.byte(kind)
  return writeRows(rows) ? writer.end() : encodeSessionFrame(kind, rows)
}

export function encodeRows(rows: Rows): Uint8Array {
  writer.begin(0, Number.POSITIVE_INFINITY)
  return writeRows(rows) ? writer.end() : encode(rows)
}

/** Decodes a batch, such as of requests or replies, without validating it. Throws if the bytes are not MessagePack. */
export function decodeRowFrame(frame: Uint8Array): unknown {
  return readPlainValue(frame, 1)
}

/** The outer array must not have holes. */
export function isRows(value: unknown): value is unknown[][] {
  if (!Array.isArray(value)) return false
  for (const row of value) if (!Array.isArray(row)) return false
  return true
}

/**
 * The fast path for writing rows as a MessagePack array of arrays. If a field is an object or undefined, this function
 * discards its output and returns false, and the caller uses the general encoder. Objects occur only in some rows that
 * report errors.
 */
function writeRows(rows: Rows): boolean {
  // Growing the buffer would copy what is written. One row is measured only if it has a large field.
  const isSingle = rows.length === 1
  if (!isSingle) writer.expect(likelyBytes(rows))
  writer.arrayHeader(rows.length)
  for (const row of rows) {
    writer.arrayHeader(row.length)
    for (const field of row) {
      if (typeof field === 'string') writer.string(field)
      else if (typeof field === 'number') writer.number(field)
      else if (field instanceof Uint8Array) {
        if (isSingle && field.length > SMALL_BYTES_MAX) writer.expect(likelyBytes([row.slice(row.indexOf(field))]))
        writer.binary(field)
      } else if (field === null || typeof field === 'boolean') writer.literal(field)
      else {
        writer.undo()
        return false
      }
    }
  }
  return true
}

/** About the encoded size of the rows, if their strings are ASCII. */
function likelyBytes(rows: Rows): number {
  let bytes = 0
  for (const row of rows) {
    for (const field of row) bytes += typeof field === 'string' || field instanceof Uint8Array ? field.length + 5 : 9
  }
  return bytes
}
