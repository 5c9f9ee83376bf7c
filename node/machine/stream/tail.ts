/**
 * The tail of a partition: its newest messages, which are not yet sealed into a segment file. The tail holds references
 * into the log.
 *
 * Streams store messages in *runs*. A run is a sequence of consecutive messages from one publish frame that have the
 * same envelope. Each run is one row in the tail, and later one record in a segment file.
 *
 * A run's message count and sizes are the differences between its row and the next row. Rows are never overwritten, so
 * checkpoints and seals can share the arrays.
 */
import { limits } from '../../../wire/limits.ts'
import { partitionPoint } from '../base/binary-search.ts'
import { MESSAGE_HEADER_BYTES } from '../base/segment.ts'
import { type Envelope, isSameEnvelope, recordBytesOf } from './envelope.ts'

/** A run ends before it would exceed this size. A larger message forms a run of its own. */
export const RUN_BYTES_MAX = 64 * 1024

/** The columns of a row. The first three are cumulative sums over all earlier runs. */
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

/** A run's location in the log: the entry's index, and the position of the first message within the entry. */
export interface LoggedRun {
  readonly index: number
  readonly position: number
  readonly count: number
  readonly bytes: number
  readonly envelope: Envelope
}

/** The marker that ends a Kafka transaction. A marker occupies one offset, and has no message. */
export const MARKER: LoggedRun = {
  index: 0,
  position: 0,
  count: 1,
  bytes: 0,
  envelope: { topic: '', exchange: undefined, key: undefined, priority: undefined },
}

export function isMarker({ index }: Pick<LoggedRun, 'index'>): boolean {
  return index === 0
}

export interface StreamRun extends LoggedRun {
  readonly offset: number
  /** The machine time at which the run was stored. */
  readonly timeMs: number
  /** The wall-clock time at which the run was stored, raised if necessary so that it never decreases between runs. */
  readonly wallMs: number
  /** The highest timestamp that a producer has given a message in this run or an earlier one. Defaults to `wallMs`. */
  readonly timestampMs: number
  /** In a stream with keys, the offset of the previous message with the same key. */
  readonly previous: number | undefined
}

/** The fields by which runs can be searched for a time. */
export type TimeField = 'wallMs' | 'timestampMs'

export class Tail {
  /** The cumulative sums over all runs, including the last one. */
  #sums: [offset: number, bytes: number, recordBytes: number]
  #rows = new Float64Array(0)
  #envelopes: Envelope[] = []
  /** The rows from `#start` (inclusive) to `#end` (exclusive) are in use. */
  #start = 0
  #end = 0

  constructor(next: number) {
    this.#sums = [next, 0, 0]
  }

  /** The offset of the first run, or `next` if the tail is empty. */
  get first(): number {
    return this.#sum(0, OFFSET)
  }

  get next(): number {
    return this.#sums[OFFSET]
  }

  get runs(): number {
    return this.#end - this.#start
  }

  /** The total size of the tail's messages. */
  get bytes(): number {
    return this.#sums[BYTES] - this.#sum(0, BYTES)
  }

  /** The size that the tail's runs will have as records in a segment file. */
  get recordBytes(): number {
    return this.#sums[RECORD_BYTES] - this.#sum(0, RECORD_BYTES)
  }

  /** The wall-clock time at which the newest run was stored. The tail must not be empty. */
  get lastWallMs(): number {
    return this.#value(this.runs - 1, WALL_MS)
  }

  /** The highest message timestamp up to and including the newest run. The tail must not be empty. */
  get lastTimestampMs(): number {
    return this.#value(this.runs - 1, TIMESTAMP_MS)
  }

  /** Returns the run with this number, counted from the oldest. */
  run(number: number): StreamRun {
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
   * Returns the number of the run that contains `offset` (at least `first`), or `runs` if `offset` is `next` or more.
   */
  numberAt(offset: number): number {
    return offset >= this.next ? this.runs : this.#runsWhile(OFFSET, (each) => each <= offset) - 1
  }

  /** Returns the offset of the first run whose time is at or after `atMs`, or `next` if there is no such run. */
  offsetAtTime(atMs: number, field: TimeField = 'wallMs'): number {
    const older = this.#runsWhile(field === 'wallMs' ? WALL_MS : TIMESTAMP_MS, (each) => each < atMs)
    return this.#sum(older, OFFSET)
  }

  /** Returns the offset of the first run that was stored after the machine time `timeMs`, or `next`. */
  offsetAfter(timeMs: number): number {
    const older = this.#runsWhile(TIME_MS, (each) => each <= timeMs)
    return this.#sum(older, OFFSET)
  }

  /** Returns the highest run offset from which at least `bytes` remain, or `first` if the tail is smaller than that. */
  offsetKeeping(bytes: number): number {
    const enough = this.#runsWhile(BYTES, (each) => this.#sums[BYTES] - each >= bytes)
    return this.#sum(Math.max(0, enough - 1), OFFSET)
  }

  /** Assigns the next offsets to the messages. If they continue the last run and fit, they are merged into that run. */
  append(run: LoggedRun, timeMs: number, wallMs: number, previous?: number, timestampMs = wallMs): void {
    const { count, bytes, envelope } = run
    const sums = this.#sums
    const last = this.runs > 0 ? this.#envelopes[this.#end - 1]! : undefined
    const isAlike = last !== undefined && isSameEnvelope(last, envelope)
    if (isAlike && wallMs === this.lastWallMs && timestampMs === this.lastTimestampMs && this.#continues(run, timeMs))
      sums[RECORD_BYTES] += MESSAGE_HEADER_BYTES * count + bytes
    else {
      if (WIDTH * this.#end === this.#rows.length) this.#reallocate()
      const at = WIDTH * this.#end++
      const rows = this.#rows
      rows[at + OFFSET] = sums[OFFSET]
      rows[at + BYTES] = sums[BYTES]
      rows[at + RECORD_BYTES] = sums[RECORD_BYTES]
      rows[at + INDEX] = run.index
      rows[at + POSITION] = run.position
      rows[at + TIME_MS] = timeMs
      rows[at + WALL_MS] = wallMs
      rows[at + TIMESTAMP_MS] = timestampMs
      rows[at + PREVIOUS] = previous ?? -1
      this.#envelopes.push(isAlike ? last : envelope)
      sums[RECORD_BYTES] += recordBytesOf(envelope, count, bytes, previous)
    }
    sums[OFFSET] += count
    sums[BYTES] += bytes
  }

  /** Advances `next` by one offset without storing a message. The tail must be empty. */
  skip(): void {
    this.#sums[OFFSET]++
  }

  /** Removes this many of the oldest runs. */
  drop(runs: number): void {
    this.#start += runs
    if (4 * WIDTH * Math.max(ROWS_MIN, this.runs) < this.#rows.length) this.#reallocate()
  }

  /**
   * Returns a read-only snapshot of the oldest runs, in constant time. The snapshot shares this tail's arrays, so
   * nothing may be appended to it. Later changes to this tail do not affect it.
   */
  oldest(runs = this.runs): Tail {
    const copy = new Tail(0)
    copy.#sums = [this.#sum(runs, OFFSET), this.#sum(runs, BYTES), this.#sum(runs, RECORD_BYTES)]
    copy.#rows = this.#rows
    copy.#envelopes = this.#envelopes
    copy.#start = this.#start
    copy.#end = this.#start + runs
    return copy
  }

  /**
   * Whether the messages can be merged into the last run. A run must fit into one feed frame, which holds fewer
   * messages than a Kafka batch may have.
   */
  #continues({ index, position, bytes, count: more }: LoggedRun, timeMs: number): boolean {
    const last = this.runs - 1
    if (index !== this.#value(last, INDEX) || timeMs !== this.#value(last, TIME_MS)) return false
    const count = this.next - this.#value(last, OFFSET)
    const together = this.#sums[BYTES] - this.#value(last, BYTES) + bytes
    const fits = together <= RUN_BYTES_MAX && count + more <= limits.frameMessagesMax
    return position === this.#value(last, POSITION) + count && fits
  }

  #reallocate(): void {
    const { runs } = this
    const rows = new Float64Array(WIDTH * Math.max(ROWS_MIN, 2 * runs))
    rows.set(this.#rows.subarray(WIDTH * this.#start, WIDTH * this.#end))
    this.#rows = rows
    this.#envelopes = this.#envelopes.slice(this.#start, this.#end)
    this.#start = 0
    this.#end = runs
  }

  #runsWhile(column: number, holds: (value: number) => boolean): number {
    return partitionPoint(this.runs, (each) => holds(this.#value(each, column)))
  }

  #sum(number: number, column: typeof OFFSET | typeof BYTES | typeof RECORD_BYTES): number {
    return number < this.runs ? this.#value(number, column) : this.#sums[column]
  }

  #value(number: number, column: number): number {
    return this.#rows[WIDTH * (this.#start + number) + column]!
  }
}
