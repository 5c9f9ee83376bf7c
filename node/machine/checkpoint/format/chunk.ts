/**
 * The bytes of a checkpoint. It consists of chunks, which hold sections. ../sections.ts lists their codecs.
 *
 *     chunk    u32 checksum of the rest | u32 number of the chunk | piece*
 *     piece    u8 section | u32 rows | the section's head, if it has one | rows
 *
 * The sections follow each other in the order of `Section`. A long section is split into pieces, and each piece can be
 * read without the others. A small number takes one byte. A string is its length in bytes, then its UTF-8. Every number
 * can be written in one way only, so equal states give equal bytes.
 *
 * The reader checks each length before it reads or allocates anything.
 */

import { viewOf } from '../../../../wire/frame.ts'

/** The version of the checkpoint format. Changes that come with a new machine version do not raise it. */
export const CHECKPOINT_VERSION = 2

export const HEADER_BYTES = 8

/**
 * A number below this value is encoded as a single byte. Any other number begins with a tag: this value plus the byte
 * length of an integer, `INFINITE` or `FLOAT`.
 */
export const LITERAL_END = 0xf0
export const INFINITE = 0xfd
export const FLOAT = 0xfe

/**
 * FNV-1a over four bytes at a time. It finds bytes that were damaged or cut off, but offers no protection against an
 * attacker.
 */
export function checksum(bytes: Uint8Array, start: number, end: number): number {
  const view = viewOf(bytes)
  let hash = 0x811c9dc5 ^ (end - start)
  let at = start
  for (; at + 4 <= end; at += 4) hash = mix(hash, view.getUint32(at, true))
  for (; at < end; at++) hash = mix(hash, bytes[at]!)
  return hash >>> 0
}

/**
 * Mixes a word into the checksum. A multiplication carries changes only toward the high bits, so the shift folds the
 * high bits back into the low ones.
 */
function mix(hash: number, word: number): number {
  const product = Math.imul(hash ^ word, 0x01000193)
  return product ^ (product >>> 15)
}
