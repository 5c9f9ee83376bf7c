/**
 * Remembers when Redis keys were created, so that WATCH notices a key that was created and deleted again. The key
 * itself may leave no trace. All numbers belong to the machine version.
 *
 * The table has a fixed size: a name's hash selects a bucket, which keeps the last few hashes that were created in it.
 * So no creation is missed, and a false conflict needs that many other names in one bucket during the WATCH.
 */
import { hashOfName } from '../stream/name-index.ts'

const BUCKETS = 32_768
const NAMES_PER_BUCKET = 4

const bucketOf = (hash: number): number => (hash ^ (hash >>> 15)) & (BUCKETS - 1)

export class KeyCreations {
  /** A bucket has pairs of a hash and the log index of its last creation, with the oldest pair first. */
  readonly #buckets = new Map<number, number[]>()

  add(hash: number, index: number): void {
    const pairs = this.#buckets.get(bucketOf(hash))
    if (pairs === undefined) return void this.#buckets.set(bucketOf(hash), [hash, index])
    const known = positionOf(pairs, hash)
    if (known < 0 && pairs.length < 2 * NAMES_PER_BUCKET) {
      // `push` would reserve room for many more pairs.
      this.#buckets.set(bucketOf(hash), pairs.concat(hash, index))
      return
    }
    for (let i = Math.max(0, known) + 2; i < pairs.length; i++) pairs[i - 2] = pairs[i]!
    pairs[pairs.length - 2] = hash
    pairs[pairs.length - 1] = index
  }

  /** Whether an entry after the one at `index` may have created the key. */
  mayHaveCreated(name: string, index: number): boolean {
    const hash = hashOfName(name)
    const pairs = this.#buckets.get(bucketOf(hash)) ?? []
    const known = positionOf(pairs, hash)
    // A full bucket may have dropped the name, but only for a creation that is no later than its oldest one.
    return known >= 0 ? pairs[known + 1]! > index : pairs.length === 2 * NAMES_PER_BUCKET && pairs[1]! > index
  }

  /** Adding these rows in their order gives an equal table. */
  *rows(): Generator<{ hash: number; index: number }> {
    for (const pairs of this.#buckets.values())
      for (let i = 0; i < pairs.length; i += 2) yield { hash: pairs[i]!, index: pairs[i + 1]! }
  }
}

function positionOf(pairs: readonly number[], hash: number): number {
  for (let i = 0; i < pairs.length; i += 2) if (pairs[i] === hash) return i
  return -1
}
