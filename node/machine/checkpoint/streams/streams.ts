/** The streams in a checkpoint: their settings, bindings, partitions and segments, and their runs in the log. */

import { isSegmentName, type StreamSegment } from '../../base/segment.ts'
import { delay, timersOf } from '../../delivery/streams.ts'
import type { LiveEntrySet, LiveMessages } from '../../entry/live-messages.ts'
import { type State, Stream } from '../../state/state.ts'
import { type Envelope, isSameEnvelope } from '../../stream/envelope.ts'
import { Partition } from '../../stream/partition.ts'
import { isMarker, type LoggedRun, type StreamRun, type TimeField } from '../../stream/tail.ts'
import { CheckpointFormatError, type ChunkReader, type ChunkWriter, Section } from '../format.ts'
import { type Rows, TABLE_WORK, TableRows } from '../rows.ts'

const CLOCKS = ['machine', 'wall'] as const
const SEGMENT_INTEGERS = ['epoch', 'index', 'first', 'next', 'pages', 'bytes'] as const
const SEGMENT_TIMES = ['firstMs', 'lastMs', 'firstWallMs', 'lastWallMs', 'timestampMs'] as const
/** In place of a producer: the span is aborted, or is one of the gaps that lag does not count. */
const ABORTED = -1
const GAP = -2
/** The span has the number of the forgotten gaps as its length, and ends where they do. */
const FORGOTTEN = -3
/** The messages were deleted one by one. */
const ERASED = -4

/** The bits of the number that precedes an envelope. 0: it is that of the row before. */
const HAS_TOPIC = 1
const HAS_EXCHANGE = 2
const HAS_KEY = 4
const HAS_PRIORITY = 8
const HAS_ID = 16

export function captureStreams({ streams }: State, references: LiveMessages): Rows[] {
  const settings = new TableRows(Section.streams, 9, streams.size, 2)
  const bindings = new TableRows(Section.streamBindings, 1, 0, 1)
  const partitions = new TableRows(Section.partitions, 3)
  const segments = new TableRows(Section.segments, 2 + SEGMENT_INTEGERS.length + SEGMENT_TIMES.length, 0, 1)
  const spans = new TableRows(Section.transactionSpans, 5)
  const runs: Rows[] = []
  for (const stream of streams.values()) {
    const { id, retention, delays } = stream
    settings.row()
    settings.text(stream.name)
    settings.text(stream.creator)
    for (const value of [id, stream.epoch, retention.ageMs, retention.bytes, retention.count]) settings.put(value)
    settings.put(stream.segmentBytes)
    for (const { atMs } of [stream.ageCheck, delays.machine.timer, delays.wall.timer]) settings.put(atMs)
    for (const pattern of [...stream.bindings].sort()) {
      bindings.row()
      bindings.text(pattern)
      bindings.put(id)
    }
    for (const [number, partition] of stream.partitions.entries()) {
      const tail = partition.tail.oldest()
      partitions.row()
      for (const value of [id, tail.first, partition.first]) partitions.put(value)
      for (const segment of partition.segments) {
        segments.row()
        segments.text(segment.name)
        for (const value of [id, number]) segments.put(value)
        for (const field of [...SEGMENT_INTEGERS, ...SEGMENT_TIMES]) segments.put(segment[field])
        references.segments.push(segment)
      }
      if (partition.openSpans + partition.abortedSpans + partition.gapSpans > 0) {
        const { open, aborted, gaps, forgotten } = partition.transactions
        for (const [producer, all] of [...open, [ABORTED, aborted] as const, [GAP, gaps.spans] as const]) {
          for (const [first, end] of all) spans.add([], [id, number, producer, first, end])
        }
        if (forgotten.count > 0) spans.add([], [id, number, FORGOTTEN, forgotten.end - forgotten.count, forgotten.end])
      }
      for (const [first, end] of partition.erased?.spans ?? []) spans.add([], [id, number, ERASED, first, end])
      const rowAt = (row: number) => {
        const run = tail.run(row)
        const back = run.previous === undefined ? 0 : run.offset - run.previous
        return { run, more: [run.timeMs, run.wallMs, back, storedTimestamp(run)] }
      }
      runs.push(new RunRows(Section.streamRuns, [id, number], tail.runs, rowAt, references))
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
  return [settings, bindings, partitions, segments, spans, ...runs]
}

/** Most timestamps equal the wall time. Infinity stands for that, since it takes one byte. */
export function storedTimestamp({ timestampMs, wallMs }: Pick<StreamRun, TimeField>): number {
  return timestampMs === wallMs ? Number.POSITIVE_INFINITY : timestampMs
}

export function timestampOf(stored: number, wallMs: number): number {
  return Number.isFinite(stored) ? stored : wallMs
}

/** A run, and the further numbers of its row. */
type RunRow = { readonly run: LoggedRun; readonly more: readonly number[] }

export class RunRows implements Rows {
  readonly section: Section
  readonly #head: readonly number[]
  readonly #length: number
  readonly #rowAt: (row: number) => RunRow
  readonly #references: LiveMessages
  #row = 0
  #index = 0
  #envelope: Envelope | undefined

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
    this.#envelope = undefined
  }

  write(out: ChunkWriter): void {
    const { run, more } = this.#rowAt(this.#row++)
    out.signed(run.index - this.#index)
    this.#index = run.index
    writeEnvelope(out, run.envelope, this.#envelope)
    this.#envelope = run.envelope
    for (const value of [run.position, run.count, run.bytes, ...more]) out.number(value)
    out.count(TABLE_WORK)
    if (isMarker(run)) return
    this.#references.add(run.index, run.position, run.count)
    this.#references.ofStreams.add(run.index)
  }
}

function writeEnvelope(out: ChunkWriter, envelope: Envelope, before: Envelope | undefined): void {
  if (before !== undefined && isSameEnvelope(envelope, before)) return out.number(0)
  const { topic, exchange, key, priority, idBase } = envelope
  const bit = (value: unknown, has: number) => (value === undefined ? 0 : has)
  out.number(
    HAS_TOPIC + bit(exchange, HAS_EXCHANGE) + bit(key, HAS_KEY) + bit(priority, HAS_PRIORITY) + bit(idBase, HAS_ID),
  )
  for (const text of [topic, exchange, key]) if (text !== undefined) out.text(text)
  if (priority !== undefined) out.number(priority)
  if (idBase !== undefined) out.text(String(idBase))
}

function readEnvelope(from: ChunkReader, before: Envelope | undefined): Envelope {
  const bits = from.integer()
  if (bits === 0 && before !== undefined) return before
  if ((bits & HAS_TOPIC) === 0) throw new CheckpointFormatError('a run of a stream has no topic')
  const topic = from.text()
  return {
    // Runs that differ in their keys mostly have the same topic, and share its string.
    topic: topic === before?.topic ? before.topic : topic,
    exchange: bits & HAS_EXCHANGE ? from.text() : undefined,
    key: bits & HAS_KEY ? from.text() : undefined,
    priority: bits & HAS_PRIORITY ? from.integer() : undefined,
    ...(bits & HAS_ID && { idBase: readIdBase(from.text()) }),
  }
}

function readIdBase(text: string): bigint {
  if (!/^-?\d{1,39}$/.test(text)) throw new CheckpointFormatError('a run of a stream has an invalid id')
  return BigInt(text)
}

export class StreamRestoration {
  readonly #state: State
  readonly #references: LiveEntrySet
  readonly #streams = new Map<number, Stream>()
  /** A timer is later than its first run if it had more work than one entry allows. */
  readonly #dueTimes = new Map<Stream, readonly number[]>()

  constructor(state: State, references: LiveEntrySet) {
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
    stream.segmentBytes = from.integer()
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
    this.#streamAt(from).partitions.push(new Partition(from.integer(), from.integer()))
  }

  segment(from: ChunkReader): void {
    const name = from.text()
    const partition = known(this.#streamAt(from).partitions, from.integer())
    const integers = SEGMENT_INTEGERS.map((field) => [field, from.integer()])
    const times = SEGMENT_TIMES.map((field) => [field, from.number()])
    const segment: StreamSegment = { name, ...Object.fromEntries([...integers, ...times]) }
    const { first, next } = segment
    const isInPlace = first === (partition.segments.at(-1)?.next ?? first) && first < next && next <= partition.next
    if (!isSegmentName(name) || !isInPlace) throw new CheckpointFormatError('a segment of a stream is invalid')
    partition.putSegment(segment)
    this.#references.segments.push(segment)
  }

  runs(rows: number, from: ChunkReader): void {
    const stream = this.#streamAt(from)
    const partition = known(stream.partitions, from.integer())
    for (const run of readRuns(this.#state, this.#references, rows, from)) {
      const [timeMs, wallMs, back, own] = [from.number(), from.number(), from.integer(), from.number()]
      partition.append(run, timeMs, wallMs, back === 0 ? undefined : partition.next - back, timestampOf(own, wallMs))
    }
  }

  span(from: ChunkReader): void {
    const partition = known(this.#streamAt(from).partitions, from.integer())
    const [producer, first, end] = [from.number(), from.integer(), from.integer()]
    if (first >= end || end > partition.next) throw new CheckpointFormatError('a transaction is not in its partition')
    if (producer === ERASED) return partition.recordErased(first, end)
    const { transactions } = partition
    if (producer === ABORTED) transactions.aborted.push([first, end])
    else if (producer === GAP) transactions.gaps.add(first, end)
    else if (producer === FORGOTTEN) transactions.forgotten = { count: end - first, end }
    else transactions.add(producer, first, end)
  }

  delayedRuns(rows: number, from: ChunkReader): void {
    const stream = this.#streamAt(from)
    const clock = known(CLOCKS, from.integer())
    for (const run of readRuns(this.#state, this.#references, rows, from)) {
      const [dueMs, partition] = [from.number(), from.integer()]
      known(stream.partitions, partition)
      delay(this.#state, stream, clock, { ...run, dueMs, partition, slot: -1 })
    }
  }

  /** Call it after all rows are read. */
  finish(): void {
    const state = this.#state
    for (const [stream, dueTimes] of this.#dueTimes) {
      if (stream.partitions.length === 0)
        throw new CheckpointFormatError(`the stream '${stream.name}' has no partition`)
      for (const partition of stream.partitions) {
        const { first, next, segments, tail } = partition
        const isWhole = (segments.at(-1)?.next ?? tail.first) === tail.first
        if (!isWhole || first < (segments[0] ?? tail).first || first > next) {
          throw new CheckpointFormatError('a partition lacks messages')
        }
        state.streamTotals.count(partition, 1)
        state.streamTotals.countCompacted(stream, partition.latest, 1)
      }
      for (const [number, clock] of CLOCKS.entries()) {
        const { runs, timer } = stream.delays[clock]
        if (runs.size > 0) timersOf(state, clock).set(timer, dueTimes[number]!)
      }
    }
  }

  #streamAt(from: ChunkReader): Stream {
    const stream = this.#streams.get(from.integer())
    if (stream === undefined) throw new CheckpointFormatError('a row refers to a stream that is not there')
    return stream
  }
}

/** Reads the runs of `RunRows`. The caller reads the further numbers of each. */
export function* readRuns(
  { appliedIndex }: State,
  references: LiveEntrySet,
  rows: number,
  from: ChunkReader,
): IterableIterator<LoggedRun> {
  let envelope: Envelope | undefined
  for (let row = 0, index = 0; row < rows; row++) {
    index += from.signed()
    envelope = readEnvelope(from, envelope)
    const run = { index, position: from.integer(), count: from.integer(), bytes: from.integer(), envelope }
    if (index < 0 || index > appliedIndex || run.count === 0 || (isMarker(run) && run.bytes > 0)) {
      throw new CheckpointFormatError('a run of a stream is not in the log')
    }
    if (!isMarker(run)) for (const set of [references, references.ofStreams]) set.add(index)
    yield run
  }
}

function known<T>(items: readonly T[], number: number): T {
  const item = items[number]
  if (item === undefined) throw new CheckpointFormatError('a row refers to a part of a stream that is not there')
  return item
}
