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
import { readPlainValue } from './value-reader.ts'

const packr = new Packr({ useRecords: false, mapsAsObjects: true, moreTypes: false })

export function encode(value: unknown): Uint8Array {
  return packr.pack(value)
}

/** Decodes the MessagePack of a frame. Throws if the bytes are not exactly one value. */
export function decode(bytes: Uint8Array): unknown {
  return readPlainValue(bytes)
}
