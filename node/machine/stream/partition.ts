/**
 * One partition of a stream: the offsets from `first` to `next`, and where their messages are in the log.
 *
 * A row is a run of neighbouring messages of one frame. Its number of messages and its size follow from the next row.
 * Rows are never overwritten, so a checkpoint shares the array. A run stays whole until `first` has passed its end.
 */
import { partitionPoint } from '../base/binary-search.ts'

/** A run ends before it would exceed this size. A larger message is a run by itself. */
export const RUN_BYTES_MAX = 64 * 1024

const OFFSET = 0
/** The bytes of all earlier runs. Only differences have a meaning. */
const BYTES_BEFORE = 1
const INDEX = 2
const POSITION = 3
const TIME_MS = 4
const WALL_MS = 5
const WIDTH = 6
const ROWS_MIN = 4

/** Neighbouring messages of one frame in the log. */
export interface LoggedRun {
  readonly index: number
  readonly position: number
  readonly count: number
  readonly bytes: number
}

export interface StreamRun extends LoggedRun {
  readonly offset: number
  /** The machine time at which the run was stored. */
  readonly timeMs: number
  /** The same by the wall clock, but never less than that of the run before. */
  readonly wallMs: number
}

export class Partition {
  #first: number
  #next: number
  #bytesEnd = 0
  #rows = new Float64Array(0)
  /** The rows in use, `#end` exclusive. */
  #start = 0
  #end = 0

  constructor(next = 0) {
    this.#first = next
    this.#next = next
  }

  get first(): number {
    return this.#first
  }

  get next(): number {
    return this.#next
  }

  get runs(): number {
    return this.#end - this.#start
  }

  get bytes(): number {
    return this.#bytesFrom(0)
  }

  /** Returns the run with this number, counted from the oldest. */
  run(number: number): StreamRun {
    const offset = this.#value(number, OFFSET)
    return {
      offset,
      index: this.#value(number, INDEX),
      position: this.#value(number, POSITION),
      count: this.#offsetOf(number + 1) - offset,
      bytes: this.#bytesFrom(number) - this.#bytesFrom(number + 1),
      timeMs: this.#value(number, TIME_MS),
      wallMs: this.#value(number, WALL_MS),
    }
  }

  /** Returns the run that has this offset, which must be from `first` on and below `next`. */
  runAt(offset: number): StreamRun {
    return this.run(this.#numberAt(offset))
  }

  /** The first offset that was stored at this time of the wall clock or later, or `next`. */
  offsetAtTime(wallMs: number): number {
    const number = partitionPoint(this.runs, (each) => this.#value(each, WALL_MS) < wallMs)
    return Math.max(this.#first, this.#offsetOf(number))
  }

  /** The first offset that is left if every run up to this machine time is removed. */
  offsetAfter(timeMs: number): number {
    return this.#offsetOf(partitionPoint(this.runs, (each) => this.#value(each, TIME_MS) <= timeMs))
  }

  /** The start of the fewest newest runs that have this many bytes, or of all runs. */
  offsetKeeping(bytes: number): number {
    return this.#offsetOf(Math.max(0, partitionPoint(this.runs, (each) => this.#bytesFrom(each) >= bytes) - 1))
  }

  /** Gives the messages the next offsets. They extend the last run if they continue it and fit. */
  append(run: LoggedRun, timeMs: number, wallMs: number): void {
    const last = this.runs - 1
    if (last < 0 || !this.#extends(last, run, timeMs)) {
      const latestMs = last < 0 ? wallMs : Math.max(wallMs, this.#value(last, WALL_MS))
      if (WIDTH * this.#end === this.#rows.length) this.#reallocate()
      const at = WIDTH * this.#end++
      const rows = this.#rows
      rows[at + OFFSET] = this.#next
      rows[at + BYTES_BEFORE] = this.#bytesEnd
      rows[at + INDEX] = run.index
      rows[at + POSITION] = run.position
      rows[at + TIME_MS] = timeMs
      rows[at + WALL_MS] = latestMs
    }
    this.#next += run.count
    this.#bytesEnd += run.bytes
  }

  /** Removes the messages below this offset, which must not be above `next`. */
  trim(first: number): void {
    if (first <= this.#first) return
    this.#start += first === this.#next ? this.runs : this.#numberAt(first)
    this.#first = first
    if (4 * WIDTH * Math.max(ROWS_MIN, this.runs) < this.#rows.length) this.#reallocate()
  }

  /** Returns a copy in constant time, which later changes do not affect. Nothing may be appended to it. */
  capture(): Partition {
    const copy = new Partition(this.#next)
    copy.#first = this.#first
    copy.#bytesEnd = this.#bytesEnd
    copy.#rows = this.#rows
    copy.#start = this.#start
    copy.#end = this.#end
    return copy
  }

  #extends(last: number, { index, position, bytes }: LoggedRun, timeMs: number): boolean {
    if (index !== this.#value(last, INDEX) || timeMs !== this.#value(last, TIME_MS)) return false
    const count = this.#next - this.#value(last, OFFSET)
    return position === this.#value(last, POSITION) + count && this.#bytesFrom(last) + bytes <= RUN_BYTES_MAX
  }

  #reallocate(): void {
    const { runs } = this
    const rows = new Float64Array(WIDTH * Math.max(ROWS_MIN, 2 * runs))
    rows.set(this.#rows.subarray(WIDTH * this.#start, WIDTH * this.#end))
    this.#rows = rows
    this.#start = 0
    this.#end = runs
  }

  #numberAt(offset: number): number {
    return partitionPoint(this.runs, (each) => this.#value(each, OFFSET) <= offset) - 1
  }

  #offsetOf(number: number): number {
    return number < this.runs ? this.#value(number, OFFSET) : this.#next
  }

  #bytesFrom(number: number): number {
    return number < this.runs ? this.#bytesEnd - this.#value(number, BYTES_BEFORE) : 0
  }

  #value(number: number, column: number): number {
    return this.#rows[WIDTH * (this.#start + number) + column]!
  }
}
