/** A read-only view of one partition of a compacted stream, for the cleaner and for readers of current values. */
import { limits } from '../../../../wire/limits.ts'
import { decodedBytesOf, type StreamSegment } from '../../base/segment.ts'
import { fits } from '../../delivery/sealing.ts'
import { roomInQuota } from '../../state/quotas.ts'
import type { State, Stream } from '../../state/state.ts'
import type { CleaningState } from '../../stream/cleaning.ts'
import type { Partition } from '../../stream/partition.ts'
import type { QuotaOwnerSpans } from '../../stream/usage.ts'
import { identityOf } from './streams.ts'

/** A user counts as close to the quota `diskBytes` if the free quota is below this fraction of the used quota. */
const QUOTA_ROOM_SHARE = 1 / 4

type Readable = 'first' | 'bytes' | 'stable' | 'readableEnd' | 'segments' | 'tail' | 'unmigrated' | 'unindexed'

/** The cleaner's view of a partition. It follows later changes, until a checkpoint replaces the state. */
export class CleaningView {
  readonly number: number
  readonly #state: State
  readonly #stream: Stream

  constructor(state: State, stream: Stream, number: number) {
    this.#state = state
    this.#stream = stream
    this.number = number
  }

  get stream(): Readonly<Pick<Stream, 'name' | 'id' | 'config'>> {
    return this.#stream
  }

  get identity(): string {
    return identityOf(this.#stream)
  }

  get partition(): Readonly<Pick<Partition, Readable | 'segmentAt' | 'offsetAfter' | 'isAborted'>> {
    return this.#stream.partitions[this.number]!
  }

  get cleaning(): Readonly<CleaningState> {
    return this.#stream.partitions[this.number]!.cleaning!
  }

  /** Whether the cluster has used half of its limit on aborted batches, and this partition has a notable share. */
  get hasManyAborted(): boolean {
    const { abortedSpans } = this.#stream.partitions[this.number]!
    const all = this.#state.streamTotals
    return 2 * all.abortedSpans >= limits.abortedBatchesMax && abortedSpans * all.partitions >= all.abortedSpans / 2
  }

  get allGapBlocks(): number {
    let count = 0
    for (const { partitions } of this.#state.streams.values())
      for (const { gapIndex } of partitions) count += gapIndex?.blocks.length ?? 0
    return count
  }

  /**
   * The smallest remaining `diskBytes` quota among the users who have messages in this partition. Only users who are
   * close to their quota count. Undefined if no user is.
   */
  get quotaRoom(): number | undefined {
    let least: number | undefined
    for (const { quotaOwner } of this.usage) {
      const room = roomInQuota(this.#state, quotaOwner, 'diskBytes')
      if (room < QUOTA_ROOM_SHARE * this.#state.usage.diskBytes.of(quotaOwner)) least = Math.min(least ?? room, room)
    }
    return least
  }

  /** What the partition's messages count toward the quota `diskBytes`. */
  get usage(): Iterable<Readonly<QuotaOwnerSpans>> {
    return this.#stream.partitions[this.number]!.usage?.quotaOwners ?? []
  }

  /** Whether a merge may produce this segment: it is within the stream's limits on a segment's size and time span. */
  fits(segment: StreamSegment): boolean {
    return fits(this.#state, this.#stream, segment) && decodedBytesOf(segment) <= limits.segmentBytesMax
  }
}
