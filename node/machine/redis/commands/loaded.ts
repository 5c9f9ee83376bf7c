/**
 * Tracks which pending entries of Redis streams the node that sent a transaction has loaded. The node can return those
 * entries to its client without a download from the bucket.
 */

import type { LoadedOffsets } from '../../../../wire/redis/operations.ts'
import { isLossAccepted } from '../../base/segment.ts'
import type { Entries } from './entries.ts'

export class Loaded {
  readonly isFull: boolean
  readonly #entries: ReadonlySet<string>
  readonly #lost: ReadonlySet<string>

  constructor({ entries, lost, isFull = false }: LoadedOffsets) {
    this.isFull = isFull
    this.#entries = new Set(entries.map(([streamId, offset]) => keyOf(streamId, offset)))
    this.#lost = new Set(lost.map(([streamId, offset]) => keyOf(streamId, offset)))
  }

  /** Whether the stream entry exists, but the sending node might have to download it from the bucket. */
  lacks(entries: Entries, offset: number): boolean {
    if (!entries.mayBeEvicted(offset) || this.#entries.has(keyOf(entries.stream.id, offset))) return false
    return !entries.hasIdAt(offset) && !this.isLost(entries, offset)
  }

  isLost({ stream, partition }: Entries, offset: number): boolean {
    return this.#lost.has(keyOf(stream.id, offset)) && isLossAccepted(partition.segmentAt(offset))
  }
}

function keyOf(streamId: number, offset: number): string {
  return `${streamId} ${offset}`
}
