/** The keys of streams in a checkpoint: their limits, their last offsets, and the rows of the retention 'latest'. */

import type { LiveEntrySet, LiveMessages } from '../../entry/live-messages.ts'
import { keepKeys, type State, type Stream, setCompacted } from '../../state/state.ts'
import type { OffsetList, OffsetRow } from '../../stream/offset-list.ts'
import { CheckpointFormatError, type ChunkReader, type ChunkWriter, Section } from '../format.ts'
import { type Rows, TABLE_WORK, TableRows } from '../rows.ts'
import { storedTimestamp, timestampOf } from './streams.ts'

export function captureStreamKeys({ streams }: State, references: LiveMessages): Rows[] {
  const settings = new TableRows(Section.streamKeys, 3, 0, 1)
  const configs = new TableRows(Section.streamConfigs, 1, 0, 2)
  const compacted = new TableRows(Section.compactedPartitions, 3, 0, 1)
  const lists: Rows[] = []
  for (const stream of streams.values()) {
    const { name, maxKeys, maxBytes, keys, isCompacted, config, partitions } = stream
    if (isCompacted || config !== '') configs.add([name, config], [Number(isCompacted)])
    if (maxKeys > 0) settings.add([name], [maxKeys, maxBytes, stream.latest?.completeFrom ?? 0])
    if (keys !== undefined) lists.push(new KeyRows(Section.keyOffsets, name, [], keys.rows, () => {}))
    for (const [number, { latest, next }] of partitions.entries()) {
      if (latest === undefined) break
      if (isCompacted) compacted.add([name], [number, latest.first, latest.completeFrom])
      const head = [number, latest.oldestPending?.offset ?? next]
      const rows = new KeyRows(Section.latestMessages, name, head, latest.rows, (out, row) => {
        for (const value of [row.index, row.position, row.bytes, Number(row.isTombstone)]) out.number(value)
        for (const value of [row.timeMs, row.wallMs, row.expiresMs]) out.number(value)
        out.number(storedTimestamp(row))
        if (row.index > 0) references.add(row.index, row.position)
        if (row.index > 0) references.ofStreams.add(row.index)
      })
      lists.push(rows)
    }
  }
  return [settings, configs, compacted, ...lists]
}

/** Each row begins with its key and its offset. */
class KeyRows<Row extends OffsetRow & { readonly key: string }> implements Rows {
  readonly section: Section
  readonly #stream: string
  readonly #head: readonly number[]
  readonly #rows: Iterator<Row, undefined>
  readonly #writeRest: (out: ChunkWriter, row: Row) => void
  #left: number

  constructor(
    section: Section,
    stream: string,
    head: readonly number[],
    list: OffsetList<Row>,
    writeRest: (out: ChunkWriter, row: Row) => void,
  ) {
    this.section = section
    this.#stream = stream
    this.#head = head
    this.#rows = list.from(0)
    this.#left = list.size
    this.#writeRest = writeRest
  }

  get isDone(): boolean {
    return this.#left === 0
  }

  begin(out: ChunkWriter): void {
    out.text(this.#stream)
    for (const value of this.#head) out.number(value)
  }

  write(out: ChunkWriter): void {
    const row = this.#rows.next().value!
    this.#left--
    out.text(row.key)
    out.number(row.offset)
    this.#writeRest(out, row)
    out.count(TABLE_WORK)
  }
}

export function restoreStreamKeys(state: State, from: ChunkReader): void {
  const stream = state.streams.get(from.text())
  const [maxKeys, maxBytes, completeFrom] = [from.integer(), from.integer(), from.integer()]
  if (stream?.partitions.length !== 1 || stream.maxKeys > 0 || maxKeys === 0) throw invalidKeys()
  keepKeys(stream, maxKeys, maxBytes)
  if (stream.latest !== undefined) stream.latest.completeFrom = completeFrom
}

export function restoreStreamConfig({ streams }: State, from: ChunkReader): void {
  const stream = streams.get(from.text())
  if (stream === undefined) throw invalidKeys()
  stream.config = from.text()
  setCompacted(stream, from.integer() === 1)
}

export function restoreCompactedPartition({ streams }: State, from: ChunkReader): void {
  const latest = streams.get(from.text())?.partitions[from.integer()]?.latest
  if (latest === undefined) throw invalidKeys()
  latest.first = from.integer()
  latest.completeFrom = from.integer()
}

export function restoreKeyOffsets({ streams }: State, rows: number, from: ChunkReader): void {
  const stream = streams.get(from.text())
  if (stream?.keys === undefined) throw invalidKeys()
  for (let row = 0; row < rows; row++) stream.keys.set(from.text(), offsetIn(stream.partitions[0]!, from))
}

export function restoreCompacted(state: State, references: LiveEntrySet, rows: number, from: ChunkReader): void {
  const partition = state.streams.get(from.text())?.partitions[from.integer()]
  if (partition?.latest === undefined) throw invalidKeys()
  const pendingFrom = from.integer()
  for (let row = 0; row < rows; row++) {
    const [key, offset] = [from.text(), offsetIn(partition, from)]
    const [index, position, bytes, isTombstone] = [from.integer(), from.uint32(), from.integer(), from.integer() === 1]
    const [timeMs, wallMs, expiresMs, own] = [from.number(), from.number(), from.number(), from.number()]
    if (index > state.appliedIndex) throw invalidKeys()
    if (index > 0) for (const set of [references, references.ofStreams]) set.add(index)
    const timestampMs = timestampOf(own, wallMs)
    partition.latest.add({ offset, key, index, position, bytes, isTombstone, timeMs, wallMs, timestampMs, expiresMs })
    if (offset < pendingFrom) partition.latest.settle()
  }
}

function offsetIn({ next }: Stream['partitions'][number], from: ChunkReader): number {
  const offset = from.integer()
  if (offset >= next) throw invalidKeys()
  return offset
}

function invalidKeys(): CheckpointFormatError {
  return new CheckpointFormatError('the keys of a stream do not fit the stream')
}
