/**
 * The tail of a partition: its newest messages, which are not yet sealed into a segment file. The tail holds references
 * into the log.
 *
 * Streams store messages in *ranges*. A range is a sequence of consecutive messages from one publish frame that have
 * the same envelope. Each range is one row in the tail, and later one record in a segment file. A stored batch is one
 * range, and the positions of its messages are the numbers of its records.
 *
 * A range's message count and sizes are the differences between its row and the next row. Rows are never overwritten,
 * so checkpoints and seals can share the arrays.
 */
import { limits } from '../../../wire/limits.ts'
import { partitionPoint } from '../base/binary-search.ts'
import { MESSAGE_HEADER_BYTES } from '../base/segment.ts'
import { type Envelope, expansionOf, isSameEnvelope, recordBytesOf } from './envelope.ts'

/** The maximum total size of the messages in one range. A larger message or stored batch gets a range of its own. */
export const RANGE_BYTES_MAX = 64 * 1024

/** The columns of the tail, which has one row per range. The first three are running totals over all earlier ranges. */
const OFFSET = 0
const BYTES = 1
const RECORD_BYTES = 2
const INDEX = 3
const POSITION = 4
const TIME_MS = 5
const WALL_MS = 6
/** The column with the offset of the previous message that has the same key, or -1 if there is none. */
const PREVIOUS = 7
const TIMESTAMP_MS = 8
const WIDTH = 9
const ROWS_MIN = 4

/** A range's location in the log: the entry's index, and the position of the first message within the entry. */
export interface LoggedRange {
  readonly index: number
  readonly position: number
  readonly count: number
  readonly bytes: number
  readonly envelope: Envelope
  /** The user toward whose quotas the messages count, if any. The tail does not store this field. */
  readonly quotaOwner?: string
  /** For messages of a Kafka transaction: the quota reserved to copy them to bound queues and streams on commit. */
  readonly reserved?: { readonly bytes: number; readonly messages: number }
}

/** The marker that ends a Kafka transaction. A marker occupies one offset, and has no message. */
export const MARKER: LoggedRange = {
  index: 0,
  position: 0,
  count: 1,
  bytes: 0,
  envelope: { topic: '', exchange: undefined, key: undefined, priority: undefined },
}

export function isMarker({ index }: Pick<LoggedRange, 'index'>): boolean {
  return index === 0
}

export interface StreamRange extends LoggedRange {
  readonly offset: number
  /** The machine time at which the range was stored. */
  readonly timeMs: number
  /**
   * The wall-clock time at which the range was stored, raised if necessary so that it never decreases between ranges.
   */
  readonly wallMs: number
  /** The highest producer timestamp of all messages up to the end of this range. Defaults to `wallMs`. */
  readonly timestampMs: number
  /** In a stream with keys, the offset of the previous message with the same key. */
  readonly previous: number | undefined
}

/** The times by which a reader can seek: when a message was stored, or its producer's timestamp. */
export type TimeField = 'wallMs' | 'timestampMs'

export class Tail {
  /** Running totals over all appended messages: the next offset, their bytes, and their size in segment files. */
  #sums: [offset: number, bytes: number, recordBytes: number]
  #rows = new Float64Array(0)
  #envelopes: Envelope[] = []
  /** The tail's ranges are in the rows from `#start` (inclusive) to `#end` (exclusive). */
  #start = 0
  #end = 0
  /** The offset after the newest stored batch that was appended. */
  #storedBatchesEnd = 0

  constructor(next: number) {
    this.#sums = [next, 0, 0]
  }

  /** The offset of the first range, or `next` if the tail is empty. */
  get first(): number {
    return this.#sum(0, OFFSET)
  }

  get next(): number {
    return this.#sums[OFFSET]
  }

  get ranges(): number {
    return this.#end - this.#start
  }

  get bytes(): number {
    return this.#sums[BYTES] - this.#sum(0, BYTES)
  }

  /** The size that the tail's ranges will have as records in a segment file. */
  get recordBytes(): number {
    return this.#sums[RECORD_BYTES] - this.#sum(0, RECORD_BYTES)
  }

  /** The tail must not be empty. */
  get lastWallMs(): number {
    return this.#value(this.ranges - 1, WALL_MS)
  }

  /** The highest message timestamp up to and including the newest range. The tail must not be empty. */
  get lastTimestampMs(): number {
    return this.#value(this.ranges - 1, TIMESTAMP_MS)
  }

  /** How many of the oldest ranges must be sealed so that the tail has no stored batch left. */
  get rangesThroughStoredBatches(): number {
    return this.#storedBatchesEnd > this.first ? this.numberAt(this.#storedBatchesEnd) : 0
  }

  /** Returns how many bytes the tail's stored batches gain when they are decoded. It visits each range. */
  sumExpansion(): number {
    let sum = 0
    for (let number = 0; number < this.ranges; number++) {
      if (this.#envelopes[this.#start + number]!.decodedBytes !== undefined) sum += expansionOf(this.range(number))
    }
    return sum
  }

  /** Returns the range with this number, counted from the oldest. */
  range(number: number): StreamRange {
    const offset = this.#value(number, OFFSET)
    const previous = this.#value(number, PREVIOUS)
    return {
      offset,
      index: this.#value(number, INDEX),
      position: this.#value(number, POSITION),
      count: this.#sum(number + 1, OFFSET) - offset,
      bytes: this.#sum(number + 1, BYTES) - this.#value(number, BYTES),
      envelope: this.#envelopes[this.#start + number]!,
      timeMs: this.#value(number, TIME_MS),
      wallMs: this.#value(number, WALL_MS),
      timestampMs: this.#value(number, TIMESTAMP_MS),
      previous: previous < 0 ? undefined : previous,
    }
  }

  /**
   * Returns the number of the range that contains `offset`, which must not be below `first`. For an offset beyond the
   * tail, returns the count of ranges.
   */
  numberAt(offset: number): number {
    return offset >= this.next ? this.ranges : this.#rangesWhile(OFFSET, (each) => each <= offset) - 1
  }

  /** Returns the offset of the first range whose time is at or after `atMs`, or `next` if there is no such range. */
  offsetAtTime(atMs: number, field: TimeField = 'wallMs'): number {
    const older = this.#rangesWhile(field === 'wallMs' ? WALL_MS : TIMESTAMP_MS, (each) => each < atMs)
    return this.#sum(older, OFFSET)
  }

  /** Returns the offset of the first range that was stored after the machine time `timeMs`, or `next`. */
  offsetAfter(timeMs: number): number {
    const older = this.#rangesWhile(TIME_MS, (each) => each <= timeMs)
    return this.#sum(older, OFFSET)
  }

  /**
   * Returns the highest offset at which the tail can be cut, between two ranges, and still keep `bytes` of messages.
   * Returns `first` if the tail has fewer bytes. Used for retention by size.
   */
  offsetKeeping(bytes: number): number {
    const enough = this.#rangesWhile(BYTES, (each) => this.#sums[BYTES] - each >= bytes)
    return this.#sum(Math.max(0, enough - 1), OFFSET)
  }

  /**
   * Assigns the next offsets to the messages. If they continue the last range and fit, they are merged into that range.
   */
  append(range: LoggedRange, timeMs: number, wallMs: number, previous?: number, timestampMs = wallMs): void {
    const { count, bytes, envelope } = range
    const sums = this.#sums
    const last = this.ranges > 0 ? this.#envelopes[this.#end - 1]! : undefined
    const isAlike = last !== undefined && isSameEnvelope(last, envelope)
    if (isAlike && wallMs === this.lastWallMs && timestampMs === this.lastTimestampMs && this.#continues(range, timeMs))
      sums[RECORD_BYTES] += MESSAGE_HEADER_BYTES * count + bytes
    else {
      if (WIDTH * this.#end === this.#rows.length) this.#reallocate()
      const at = WIDTH * this.#end++
      const rows = this.#rows
      rows[at + OFFSET] = sums[OFFSET]
      rows[at + BYTES] = sums[BYTES]
      rows[at + RECORD_BYTES] = sums[RECORD_BYTES]
      rows[at + INDEX] = range.index
      rows[at + POSITION] = range.position
      rows[at + TIME_MS] = timeMs
      rows[at + WALL_MS] = wallMs
      rows[at + TIMESTAMP_MS] = timestampMs
      rows[at + PREVIOUS] = previous ?? -1
      this.#envelopes.push(isAlike ? last : envelope)
      sums[RECORD_BYTES] += recordBytesOf(envelope, count, bytes, previous)
    }
    sums[OFFSET] += count
    sums[BYTES] += bytes
    if (envelope.decodedBytes !== undefined) this.#storedBatchesEnd = sums[OFFSET]
  }

  /**
   * Uses up the next offset without storing a message, for a compacted partition, which stores its messages elsewhere.
   * The tail must be empty.
   */
  skip(): void {
    this.#sums[OFFSET]++
  }

  drop(ranges: number): void {
    this.#start += ranges
    if (4 * WIDTH * Math.max(ROWS_MIN, this.ranges) < this.#rows.length) this.#reallocate()
  }

  /**
   * Returns a read-only snapshot of the oldest ranges, in constant time. The snapshot shares this tail's arrays, so
   * nothing may be appended to it. Later changes to this tail do not affect it.
   */
  oldest(ranges = this.ranges): Tail {
    const copy = new Tail(0)
    copy.#sums = [this.#sum(ranges, OFFSET), this.#sum(ranges, BYTES), this.#sum(ranges, RECORD_BYTES)]
    copy.#rows = this.#rows
    copy.#envelopes = this.#envelopes
    copy.#start = this.#start
    copy.#end = this.#start + ranges
    return copy
  }

  /**
   * Whether new messages can be merged into the tail's last range. They must directly follow that range in the log. The
   * merged range must also fit into one backfill frame, which holds fewer messages than a Kafka batch may have.
   */
  #continues({ index, position, bytes, count: more }: LoggedRange, timeMs: number): boolean {
    const last = this.ranges - 1
    if (index !== this.#value(last, INDEX) || timeMs !== this.#value(last, TIME_MS)) return false
    const count = this.next - this.#value(last, OFFSET)
    const together = this.#sums[BYTES] - this.#value(last, BYTES) + bytes
    const fits = together <= RANGE_BYTES_MAX && count + more <= limits.frameMessagesMax
    return position === this.#value(last, POSITION) + count && fits
  }

  #reallocate(): void {
    const { ranges } = this
    const rows = new Float64Array(WIDTH * Math.max(ROWS_MIN, 2 * ranges))
    rows.set(this.#rows.subarray(WIDTH * this.#start, WIDTH * this.#end))
    this.#rows = rows
    this.#envelopes = this.#envelopes.slice(this.#start, this.#end)
    this.#start = 0
    this.#end = ranges
  }

  #rangesWhile(column: number, holds: (value: number) => boolean): number {
    return partitionPoint(this.ranges, (each) => holds(this.#value(each, column)))
  }

  #sum(number: number, column: typeof OFFSET | typeof BYTES | typeof RECORD_BYTES): number {
    return number < this.ranges ? this.#value(number, column) : this.#sums[column]
  }

  #value(number: number, column: number): number {
    return this.#rows[WIDTH * (this.#start + number) + column]!
  }
}
