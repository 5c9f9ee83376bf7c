/** Chooses the partition of a message. For a key, the result is that of Apache Kafka's Java client. */
import { limits } from '../../../wire/limits.ts'

const encoder = new TextEncoder()
const scratch = new Uint8Array(limits.nameBytesMax)
const view = new DataView(scratch.buffer)

const SEED = 0x9747b28c
const MULTIPLIER = 0x5bd1e995

/**
 * Returns a message's partition number, from the hash of its key. Without a key it hashes the sender's id, which keeps
 * the messages of one sender in order.
 */
export function partitionOf(key: string | undefined, sender: number, partitions: number): number {
  return partitions === 1 ? 0 : (murmur2(key ?? String(sender)) & 0x7fffffff) % partitions
}

/** Austin Appleby's MurmurHash2 of a string in UTF-8, with Kafka's seed. The string must fit `nameBytesMax`. */
export function murmur2(text: string): number {
  const { written: length } = encoder.encodeInto(text, scratch)
  const tail = length & ~3
  let hash = SEED ^ length
  for (let at = 0; at < tail; at += 4) {
    const word = Math.imul(view.getInt32(at, true), MULTIPLIER)
    hash = Math.imul(hash, MULTIPLIER) ^ Math.imul(word ^ (word >>> 24), MULTIPLIER)
  }
  for (let at = tail; at < length; at++) hash ^= scratch[at]! << (8 * (at - tail))
  if (tail < length) hash = Math.imul(hash, MULTIPLIER)
  hash = Math.imul(hash ^ (hash >>> 13), MULTIPLIER)
  return hash ^ (hash >>> 15)
}
