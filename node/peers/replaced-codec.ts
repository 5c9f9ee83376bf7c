/**
 * Encodes the leader's notice to a node that returns with a data directory that another one has replaced. As
 * MessagePack: [index, by].
 *
 * node/members/member-replacer.ts decides when to send it, and node/core/core.ts handles the result.
 */
import { decode, encode } from '../../wire/values/msgpack.ts'

export interface Replacement {
  /** The log index of a committed membership that lists the receiver's node id with another data directory. */
  readonly index: number
  /** The incarnation of the data directory that has replaced the receiver's. */
  readonly by: string
}

export function encodeReplacement({ index, by }: Replacement): Uint8Array {
  return encode([index, by])
}

/** Throws an Error if the payload is malformed. */
export function decodeReplacement(payload: Uint8Array): Replacement {
  const decoded = decode(payload)
  const [index, by] = Array.isArray(decoded) ? decoded : []
  if (!Number.isSafeInteger(index) || typeof by !== 'string') throw new Error('not a notice of a replacement')
  return { index, by }
}
