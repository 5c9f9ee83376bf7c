/**
 * The only file that imports msgpackr. It writes plain maps: no records, which are stateful and have had decoding bugs
 * of their own, and no extension types. So any MessagePack library can implement the protocol (trap 49). Bodies have a
 * codec of their own, see value-writer.ts.
 *
 * msgpackr is not used for decoding: its extension types cannot be turned off, and without its native addon it drops
 * the byte-order mark of a long string.
 *
 * `decode` copies nothing: byte strings in its result are views of the input.
 */
import { Packr } from 'msgpackr'
import { type ByteParts, lengthOfParts } from '../collections/byte-parts.ts'
import { readPlainValue } from './value-reader.ts'

const EMPTY_BIN_BYTES = 2
const BIN_32_HEADER_BYTES = 5
const BIN_32 = 0xc6

const packr = new Packr({ useRecords: false, mapsAsObjects: true, moreTypes: false })

export function encode(value: unknown): Uint8Array {
  return packr.pack(value)
}

/** Decodes the MessagePack of a frame. Throws if the bytes are not exactly one value. */
export function decode(bytes: Uint8Array): unknown {
  return readPlainValue(bytes)
}

/**
 * Encodes a value whose last field is a byte string, without copying these bytes. Pass the bytes as `parts`, and put an
 * empty byte string into that field of `value`.
 */
export function encodeEndingWith(value: unknown, parts: ByteParts): ByteParts {
  const encoded = encode(value)
  const at = encoded.length - EMPTY_BIN_BYTES
  const head = new Uint8Array(at + BIN_32_HEADER_BYTES)
  head.set(encoded.subarray(0, at))
  head[at] = BIN_32
  new DataView(head.buffer).setUint32(at + 1, lengthOfParts(parts))
  return [head, ...parts]
}
