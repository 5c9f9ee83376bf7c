/** A read-only view of one partition, for adapters whose clients read partitions one by one. */
import type { PartitionOffsets } from '../../../wire/model/stream.ts'
import type { StreamSegment } from '../base/segment.ts'
import { findRoute } from '../routing/route.ts'
import { acceptsStoredBatches } from '../routing/stored-batches.ts'
import type { State, Stream } from '../state/state.ts'
import type { Partition } from '../stream/partition.ts'
import { ROWS_PER_SLICE } from './queued-messages.ts'
import { planAllRows } from './streams/rows.ts'
import { planRanges, type ReadPlan } from './streams/streams.ts'

export class PartitionView {
  readonly #state: State
  readonly #stream: Stream
  readonly #number: number
  readonly #partition: Partition

  constructor(state: State, stream: Stream, number: number) {
    this.#state = state
    this.#stream = stream
    this.#number = number
    this.#partition = stream.partitions[number]!
  }

  get streamId(): number {
    return this.#stream.id
  }

  get bytes(): number {
    return (this.#partition.compacted ?? this.#partition).bytes
  }

  get acceptsStoredBatches(): boolean {
    const routed = findRoute(this.#state, this.#stream.name)
    return !('code' in routed) && acceptsStoredBatches(this.#state, this.#stream, routed)
  }

  /**
   * The partition's first, stable and next offsets. In a compacted partition, not every offset between has a message.
   */
  get offsets(): PartitionOffsets {
    const { compacted, cleaning, stable, next } = this.#partition
    const endsWithDeletion = this.#stream.maxBytes > 0 || ((compacted ?? cleaning)?.completeFrom ?? -1) >= stable
    return { first: (compacted ?? this.#partition).first, stable, next, endsWithDeletion }
  }

  /** Counts the confirmed messages from `first` up to `end`, without transaction markers and aborted or deleted ones. */
  countBetween(first: number, end: number): number {
    return Math.max(0, this.#partition.lengthFrom(first) - this.#partition.lengthFrom(end))
  }

  /** The offset of the newest current value in a key-value store. Undefined if there is none. */
  get newestValueOffset(): number | undefined {
    return this.#partition.compacted?.newestValue?.offset
  }

  /**
   * Returns a timestamp that no message of the partition exceeds. For a compacted partition it scans, and yields after
   * each time slice.
   */
  *latestTimestamp(): Generator<undefined, number> {
    let latestMs = this.#partition.timestampMs ?? 0
    let scanned = 0
    for (const row of this.#partition.compacted?.rows.from(0) ?? []) {
      latestMs = Math.max(latestMs, row.timestampMs)
      if (++scanned % ROWS_PER_SLICE === 0) yield
    }
    return latestMs
  }

  /**
   * Finds where to start reading to get the messages from `timestampMs` on. It returns either an offset with only older
   * messages before it, or a segment file that the caller must search. A compacted partition is scanned in time slices.
   */
  *findTimestamp(timestampMs: number): Generator<undefined, number | StreamSegment> {
    const { compacted, next } = this.#partition
    if (compacted === undefined) return this.#partition.findTimestamp(timestampMs)
    let scanned = 0
    for (const row of compacted.rows.from(compacted.first)) {
      if (row.timestampMs >= timestampMs) return row.offset
      if (++scanned % ROWS_PER_SLICE === 0) yield
    }
    return next
  }

  /**
   * Plans a read of the messages from `offset` up to but not including `end`: returns where they are in the log, or the
   * segment that has them. Both offsets must be in the partition.
   */
  plan(
    offset: number,
    end: number,
    bytesMax: number,
    countMax: number,
    withAborted: boolean,
  ): Pick<ReadPlan, 'ranges' | 'sealed'> {
    const partition = this.#number
    const wanted = { partition, offset, end }
    if (this.#partition.compacted === undefined)
      return planRanges(this.#stream, [wanted], bytesMax, countMax, withAborted)
    return { ranges: planAllRows(this.#partition, wanted, bytesMax, countMax, withAborted) }
  }
}
