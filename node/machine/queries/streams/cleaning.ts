/** A read-only view of one partition of a compacted stream, for the cleaner and for readers of current values. */
import { limits } from '../../../../wire/limits.ts'
import { decodedBytesOf, type StreamSegment } from '../../base/segment.ts'
import { fits } from '../../delivery/sealing.ts'
import { CHARGE_ENDS_MAX } from '../../entry/cleaner-command.ts'
import { roomInQuota } from '../../state/quotas.ts'
import type { State, Stream } from '../../state/state.ts'
import type { CleaningState } from '../../stream/cleaning.ts'
import type { Partition } from '../../stream/partition.ts'

/** A user is close to the quota `diskBytes` when less than this share of its usage is left. */
const QUOTA_ROOM_SHARE = 1 / 4

type Readable = 'first' | 'stable' | 'readableEnd' | 'segments' | 'tail' | 'unmigrated'

/** The view follows later changes of the partition, until a checkpoint replaces the state. */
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

  get partition(): Readonly<Pick<Partition, Readable | 'segmentAt' | 'offsetAfter' | 'isAborted'>> {
    return this.#stream.partitions[this.number]!
  }

  get cleaning(): Readonly<CleaningState> {
    return this.#stream.partitions[this.number]!.cleaning!
  }

  /** Whether a limit that cleaning may relieve is close: the quota of a payer, or the limit on aborted batches. */
  get isUrgent(): boolean {
    const state = this.#state
    const { abortedSpans, charges } = this.#stream.partitions[this.number]!
    if (abortedSpans > 0 && 2 * state.streamTotals.abortedSpans >= limits.abortedBatchesMax) return true
    return [...(charges?.payers ?? [])].some(
      ({ payer }) => roomInQuota(state, payer, 'diskBytes') < QUOTA_ROOM_SHARE * state.usage.diskBytes.of(payer),
    )
  }

  /** Returns the offsets up to `end` at which spans of charges end, in ascending order, or an even sample of them. */
  chargeEnds(end: number): number[] {
    const payers = [...(this.#stream.partitions[this.number]!.charges?.payers ?? [])]
    const all = payers.flatMap(({ ends }) => ends.filter((each) => each <= end)).sort((a, b) => a - b)
    const step = Math.ceil(all.length / CHARGE_ENDS_MAX)
    return all.filter((_, i) => (all.length - 1 - i) % step === 0)
  }

  /** Whether segments may be merged into this one. */
  fits(segment: StreamSegment): boolean {
    return fits(this.#state, this.#stream, segment) && decodedBytesOf(segment) <= limits.segmentBytesMax
  }
}
