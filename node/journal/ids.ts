/** Finds the correlation id of an encoded message in place, and hashes ids. Both run for each message, and decode nothing. */
import { viewOf } from '../../wire/frame.ts'
import { containers } from '../../wire/message/header-reader.ts'
import { HAS_PROPERTIES, PROPERTIES_AT } from '../../wire/message/layout.ts'
import { argumentAt, headerEnd, stringTag, Token, tokenEnd, typeAt } from '../../wire/values/tokens.ts'

const encoder = new TextEncoder()
const NAME = encoder.encode('correlationId')
/** The property's name as MessagePack, which is compared a word at a time. The last word overlaps the third. */
const name = viewOf(Uint8Array.of(stringTag(NAME.length), ...NAME))
const NAME_BYTES = name.byteLength
const NAME_0 = name.getInt32(0, true)
const NAME_1 = name.getInt32(4, true)
const NAME_2 = name.getInt32(8, true)
const NAME_3 = name.getInt32(NAME_BYTES - 4, true)
/** The most tokens that are skipped in the properties of one message. */
const TOKENS_MAX = 1024

export const NO_ID = 0
/** The properties before the correlation id, if there is one, are too many or malformed. */
export const UNREAD = -1

/** Returns the offset of the token with the correlation id of the message from `start` to `end`, `NO_ID` or `UNREAD`. */
export function correlationIdAt(bytes: Uint8Array, view: DataView, start: number, end: number): number {
  const map = start + PROPERTIES_AT
  if (end - map <= NAME_BYTES || (bytes[start]! & HAS_PROPERTIES) === 0 || typeAt(bytes, map) !== Token.map)
    return NO_ID
  let at = headerEnd(bytes, map)
  let tokens = 0
  for (let fields = argumentAt(bytes, map); fields > 0 && at + NAME_BYTES < end; fields--) {
    const isName =
      view.getInt32(at, true) === NAME_0 &&
      view.getInt32(at + 4, true) === NAME_1 &&
      view.getInt32(at + 8, true) === NAME_2 &&
      view.getInt32(at + NAME_BYTES - 4, true) === NAME_3
    if (isName) return typeAt(bytes, at + NAME_BYTES) === Token.string ? at + NAME_BYTES : NO_ID
    if (fields === 1) return NO_ID
    for (let left = 2; left > 0; left--) {
      if (++tokens > TOKENS_MAX || at >= end) return UNREAD
      const type = typeAt(bytes, at)
      if (type === Token.map) left += 2 * argumentAt(bytes, at)
      else if (type === Token.array) left += argumentAt(bytes, at)
      else if (type === Token.extension && containers.includes(bytes[headerEnd(bytes, at)]!)) left++
      try {
        at = tokenEnd(bytes, at)
      } catch {
        return UNREAD
      }
    }
  }
  return NO_ID
}

/** The two words of a hash, or of the key of hashes. */
export type Hash = Int32Array

/** Writes a keyed hash of 64 bits into `to`. It is not cryptographic: a publisher can choose any id anyway. */
export function hashInto(to: Int32Array, at: number, key: Hash, view: DataView, start: number, end: number): void {
  let a = key[0]! ^ Math.imul(end - start, 0x9e3779b1 | 0)
  let b = key[1]!
  let i = start
  for (; i + 4 < end; i += 4) {
    const word = view.getInt32(i, true)
    a = Math.imul(a ^ word, 0x85ebca6b | 0)
    a ^= a >>> 15
    b = Math.imul((b + word) | 0, 0xc2b2ae35 | 0)
    b = (b << 13) | (b >>> 19)
  }
  let last = 0
  if (end - start >= 4) last = view.getInt32(end - 4, true)
  else for (; i < end; i++) last = (last << 8) | view.getUint8(i)
  a = Math.imul(a ^ last, 0x85ebca6b | 0)
  b = Math.imul((b + last) | 0, 0xc2b2ae35 | 0)
  // Mixing the halves keeps the last bytes of an id from being read off the file.
  a = Math.imul(a ^ (a >>> 15) ^ (b >>> 7), 0x27d4eb2f)
  to[at] = a
  to[at + 1] = b ^ (a >>> 13)
}

export function hashOf(text: string, key: Hash = new Int32Array(2)): Hash {
  const [bytes, hash] = [encoder.encode(text), new Int32Array(2)]
  hashInto(hash, 0, key, viewOf(bytes), 0, bytes.length)
  return hash
}
