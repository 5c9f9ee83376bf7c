/** The streams in a checkpoint: their settings, bindings and partitions, and the places of their messages in the log. */
import type { IndexSet } from '../base/index-set.ts'
import { delay, timersOf } from '../delivery/streams.ts'
import type { LiveMessages } from '../entry/live-messages.ts'
import { type State, Stream } from '../state/state.ts'
import { type LoggedRun, Partition } from '../stream/partition.ts'
import { CheckpointFormatError, type ChunkReader, type ChunkWriter, Section } from './format.ts'
import { type Rows, TABLE_WORK, TableRows } from './rows.ts'

const CLOCKS = ['machine', 'wall'] as const

export function captureStreams({ streams }: State, references: LiveMessages): Rows[] {
  const settings = new TableRows(Section.streams, 8, streams.size, 2)
  const bindings = new TableRows(Section.streamBindings, 1, 0, 1)
  const partitions = new TableRows(Section.partitions, 3)
  const runs: Rows[] = []
  for (const stream of streams.values()) {
    const { id, retention, delays } = stream
    settings.row()
    settings.text(stream.name)
    settings.text(stream.creator)
    for (const value of [id, stream.epoch, retention.ageMs, retention.bytes, retention.count]) settings.put(value)
    for (const { atMs } of [stream.ageCheck, delays.machine.timer, delays.wall.timer]) settings.put(atMs)
    for (const pattern of [...stream.bindings].sort()) {
      bindings.row()
      bindings.text(pattern)
      bindings.put(id)
    }
    for (const [number, live] of stream.partitions.entries()) {
      const partition = live.capture()
      partitions.row()
      partitions.put(id)
      partitions.put(partition.runs === 0 ? partition.next : partition.run(0).offset)
      partitions.put(partition.first)
      const rowAt = (row: number) => {
        const run = partition.run(row)
        return { run, more: [run.timeMs, run.wallMs] }
      }
      runs.push(new RunRows(Section.streamRuns, [id, number], partition.runs, rowAt, references))
    }
    for (const [number, clock] of CLOCKS.entries()) {
      const delayed = delays[clock].runs.toArray()
      const rowAt = (row: number) => {
        const run = delayed[row]!
        return { run, more: [run.dueMs, run.partition] }
      }
      runs.push(new RunRows(Section.delayedStreamRuns, [id, number], delayed.length, rowAt, references))
    }
  }
  return [settings, bindings, partitions, ...runs]
}

/** A run, and the further numbers of its row. */
type RunRow = { readonly run: LoggedRun; readonly more: readonly number[] }

class RunRows implements Rows {
  readonly section: Section
  readonly #head: readonly number[]
  readonly #length: number
  readonly #rowAt: (row: number) => RunRow
  readonly #references: LiveMessages
  #row = 0
  #index = 0

  constructor(
    section: Section,
    head: readonly number[],
    length: number,
    rowAt: (row: number) => RunRow,
    references: LiveMessages,
  ) {
    this.section = section
    this.#head = head
    this.#length = length
    this.#rowAt = rowAt
    this.#references = references
  }

  get isDone(): boolean {
    return this.#row === this.#length
  }

  begin(out: ChunkWriter): void {
    for (const value of this.#head) out.number(value)
    this.#index = 0
  }

  write(out: ChunkWriter): void {
    const { run, more } = this.#rowAt(this.#row++)
    out.signed(run.index - this.#index)
    this.#index = run.index
    for (const value of [run.position, run.count, run.bytes, ...more]) out.number(value)
    out.count(TABLE_WORK)
    this.#references.add(run.index, run.position, run.count)
  }
}

export class StreamRestoration {
  readonly #state: State
  readonly #references: IndexSet
  readonly #streams = new Map<number, Stream>()
  /** `first` can be set only when the runs are there. */
  readonly #firsts = new Map<Partition, number>()
  /** A timer is later than its first run if it had more work than one entry allows. */
  readonly #dueTimes = new Map<Stream, readonly number[]>()

  constructor(state: State, references: IndexSet) {
    this.#state = state
    this.#references = references
  }

  stream(from: ChunkReader): void {
    const state = this.#state
    const [name, creator, id, epoch] = [from.text(), from.text(), from.integer(), from.integer()]
    if (state.streams.has(name) || state.queues.has(name) || this.#streams.has(id)) {
      throw new CheckpointFormatError(`the stream '${name}' is there twice`)
    }
    const stream = new Stream(id, name, creator, { ageMs: from.number(), bytes: from.number(), count: from.number() })
    stream.epoch = epoch
    state.timers.setNoLater(stream.ageCheck, from.number())
    this.#dueTimes.set(stream, [from.number(), from.number()])
    this.#streams.set(id, stream)
    state.streams.set(name, stream)
    state.users.queues.add(creator, 1)
  }

  binding(from: ChunkReader): void {
    const pattern = from.text()
    const stream = this.#streamAt(from)
    stream.bindings.add(pattern)
    this.#state.streamBindings.add(pattern, stream)
  }

  partition(from: ChunkReader): void {
    const { partitions } = this.#streamAt(from)
    const partition = new Partition(from.integer())
    partitions.push(partition)
    this.#firsts.set(partition, from.integer())
  }

  runs(rows: number, from: ChunkReader): void {
    const stream = this.#streamAt(from)
    const partition = known(stream.partitions, from.integer())
    for (const run of this.#runsOf(rows, from)) partition.append(run, from.number(), from.number())
  }

  delayedRuns(rows: number, from: ChunkReader): void {
    const stream = this.#streamAt(from)
    const clock = known(CLOCKS, from.integer())
    for (const run of this.#runsOf(rows, from)) {
      const [dueMs, partition] = [from.number(), from.integer()]
      known(stream.partitions, partition)
      delay(this.#state, stream, clock, { ...run, dueMs, partition, slot: -1 })
    }
  }

  /** Call it after all rows are read. */
  finish(): void {
    const state = this.#state
    for (const [partition, first] of this.#firsts) {
      if (first < partition.first || first > partition.next) throw new CheckpointFormatError('a partition lacks runs')
      partition.trim(first)
      state.streamRuns += partition.runs
    }
    for (const [stream, dueTimes] of this.#dueTimes) {
      if (stream.partitions.length === 0)
        throw new CheckpointFormatError(`the stream '${stream.name}' has no partition`)
      for (const [number, clock] of CLOCKS.entries()) {
        const { runs, timer } = stream.delays[clock]
        if (runs.size > 0) timersOf(state, clock).set(timer, dueTimes[number]!)
      }
    }
  }

  *#runsOf(rows: number, from: ChunkReader): IterableIterator<LoggedRun> {
    for (let row = 0, index = 0; row < rows; row++) {
      index += from.signed()
      const run = { index, position: from.integer(), count: from.integer(), bytes: from.integer() }
      if (index < 1 || index > this.#state.appliedIndex || run.count === 0) {
        throw new CheckpointFormatError('a run of a stream is not in the log')
      }
      this.#references.add(index)
      yield run
    }
  }

  #streamAt(from: ChunkReader): Stream {
    const stream = this.#streams.get(from.integer())
    if (stream === undefined) throw new CheckpointFormatError('a row refers to a stream that is not there')
    return stream
  }
}

function known<T>(items: readonly T[], number: number): T {
  const item = items[number]
  if (item === undefined) throw new CheckpointFormatError('a row refers to a part of a stream that is not there')
  return item
}
