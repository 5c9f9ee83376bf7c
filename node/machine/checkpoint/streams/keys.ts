/** The keys of streams in a checkpoint: their limits, their last offsets, and the messages of compacted partitions. */

import { VALUE_STORE } from '../../../../wire/model/names.ts'
import type { Value } from '../../../redis-keyspace/values/value.ts'
import { keepKeys, setCompacted } from '../../state/state.ts'
import { ensureValueUsage } from '../../state/usage/streams.ts'
import { CleaningState } from '../../stream/cleaning.ts'
import { rowOf } from '../../stream/compacted.ts'
import { GapIndex } from '../../stream/gap-index.ts'
import type { OffsetList, OffsetRow } from '../../stream/offset-list.ts'
import type { Partition } from '../../stream/partition.ts'
import { allOf, flag, integer, real, since, streamByName, text } from '../columns.ts'
import type { ChunkReader } from '../format/chunk-reader.ts'
import type { ChunkWriter } from '../format/chunk-writer.ts'
import { ensure, present } from '../format/errors.ts'
import { ListRows, type Rows, TABLE_WORK } from '../rows.ts'
import { map } from '../snapshot-steps.ts'
import { type Sections, table } from '../table.ts'
import { ValueRows } from '../values.ts'
import { storedTimestamp, timestampOf } from './ranges.ts'
import { inPartitions, partitionAt } from './streams.ts'

/** The flags in a compacted message's row. The last three say which optional fields follow. */
const [TOMBSTONE, HAS_QUOTA_OWNER, HAS_WRITER, HAS_VERSION] = [1, 2, 4, 8]

export const streamKeySections = {
  streamKeys: table({
    columns: {
      stream: streamByName,
      maxKeys: integer,
      maxBytes: integer,
      completeFrom: integer,
      reservesKeys: since(6, flag, true),
      reservesBytes: since(6, flag, true),
    },
    rows: ({ state }) =>
      map(state.streams.values(), (stream) => {
        const { maxKeys, maxBytes, compacted } = stream
        const { reservesKeys, reservesBytes } = stream.usage
        const completeFrom = compacted?.completeFrom ?? 0
        return maxKeys > 0 ? { stream, maxKeys, maxBytes, completeFrom, reservesKeys, reservesBytes } : undefined
      }),
    restore({ stream, maxKeys, maxBytes, completeFrom, ...reserves }) {
      ensure(
        stream.partitions.length === 1 && stream.maxKeys === 0 && maxKeys > 0,
        'the keys of a stream do not fit the stream',
      )
      keepKeys(stream, maxKeys, maxBytes)
      Object.assign(stream.usage, reserves)
      if (stream.compacted !== undefined) stream.compacted.completeFrom = completeFrom
    },
  }),
  keyOffsets: {
    snapshot: ({ state }) =>
      map(state.streams.values(), ({ name, keys }) => keys && keyRows([name], keys.rows, () => {})),
    restore(from, rows, into) {
      const stream = streamByName.read(from, into)
      const keys = present(stream.keys, 'stream with keys')
      for (let row = 0; row < rows; row++) keys.set(from.text(), readOffset(from, stream.partitions[0]!))
    },
  },
  streamConfigs: table({
    columns: { stream: streamByName, config: text, isCompacted: flag },
    rows: ({ state }) =>
      map(state.streams.values(), (stream) => {
        const { config } = stream
        const isCompacted = stream.kind === 'compacted'
        return isCompacted || config !== '' ? { stream, config, isCompacted } : undefined
      }),
    restore({ stream, config, isCompacted }, { state }) {
      stream.config = config
      setCompacted(state, stream, isCompacted)
    },
  }),
  compactedPartitions: table({
    columns: { stream: streamByName, partition: integer, first: integer, completeFrom: integer },
    rows: ({ state }) =>
      inPartitions(state, ({ compacted }, at) =>
        compacted && at.stream.kind === 'compacted'
          ? [{ ...at, first: compacted.first, completeFrom: compacted.completeFrom }]
          : undefined,
      ),
    restore({ first, completeFrom, ...at }) {
      Object.assign(present(partitionAt(at).compacted, 'compacted partition'), { first, completeFrom })
    },
  }),
  residentValues: {
    *snapshot({ state, steps }) {
      const compacted = state.streams.get(VALUE_STORE)?.compacted
      if (!compacted?.directory?.residents) return
      // Collect the Redis values now: if a key is overwritten before they are encoded, the store drops its old value.
      const values: Value[] = []
      for (const { value } of compacted.rows.from(0)) {
        if (value !== undefined) values.push(value)
        if (steps.count()) yield undefined
      }
      yield new ValueRows(values)
    },
    restore: (from, rows, { values }) => values.read(from, rows),
  },
  compactedMessages: {
    snapshot: ({ state, references }) =>
      inPartitions(state, ({ compacted, unmigrated, next }, at) => {
        const list = compacted?.rows ?? unmigrated
        if (list === undefined) return undefined
        const head = [at.stream.name, at.partition, compacted?.oldestPending?.offset ?? next]
        const rows = keyRows(head, list, (out, row) => {
          const flags =
            (row.isTombstone ? TOMBSTONE : 0) +
            (row.quotaOwner === undefined ? 0 : HAS_QUOTA_OWNER) +
            (row.writer === undefined ? 0 : HAS_WRITER) +
            (row.version === undefined ? 0 : HAS_VERSION)
          for (const value of [row.index, row.position, row.bytes, flags]) out.number(value)
          if (row.quotaOwner !== undefined) out.text(row.quotaOwner)
          if (row.writer !== undefined) out.text(row.writer)
          if (row.version !== undefined) out.number(row.version)
          for (const value of [row.timeMs, row.wallMs, row.expiresMs]) out.number(value)
          out.number(storedTimestamp(row))
          if (row.index > 0) references.add(row.index, row.position)
          if (row.index > 0) references.ofStreams.add(row.index)
        })
        return [rows]
      }),
    restore(from, rows, into) {
      const { state, references } = into
      const stream = streamByName.read(from, into)
      const partition = partitionAt({ stream, partition: from.integer() })
      const [{ compacted, unmigrated }, pendingFrom] = [partition, from.integer()]
      const readUser = userReader(from)
      for (let row = 0; row < rows; row++) {
        const key = compacted?.directory === undefined ? from.text() : from.unsharedText()
        const offset = readOffset(from, partition)
        const [index, position, bytes, flags] = [from.integer(), from.uint32(), from.integer(), from.integer()]
        ensure(flags < 2 * HAS_VERSION, 'a compacted message has unknown flags')
        const [isTombstone, quotaOwner] = [(flags & TOMBSTONE) !== 0, flags & HAS_QUOTA_OWNER ? readUser() : undefined]
        const writer = flags & HAS_WRITER ? readUser() : undefined
        const version = flags & HAS_VERSION ? from.integer() : undefined
        if (quotaOwner !== undefined) ensureValueUsage(state, stream, present(compacted, 'store'))
        const [timeMs, wallMs, expiresMs, own] = [from.number(), from.number(), from.number(), from.number()]
        ensure(index <= state.appliedIndex, 'a compacted message is not in the log')
        if (index > 0) for (const set of [references, references.ofStreams]) set.add(index)
        const timestampMs = timestampOf(own, wallMs)
        const message = {
          offset,
          key,
          index,
          position,
          bytes,
          isTombstone,
          timeMs,
          wallMs,
          timestampMs,
          expiresMs,
          quotaOwner,
          writer,
          version,
          value: index === 0 && !isTombstone ? into.values.take() : undefined,
        }
        if (compacted === undefined) present(unmigrated, 'compacted partition').push(rowOf(message, key))
        else compacted.add(message)
        if (offset < pendingFrom) compacted?.settle()
      }
    },
  },
  cleaning: table({
    columns: {
      stream: streamByName,
      revision: real,
      ...allOf(['partition', 'closedTo', 'cleanedTo', 'expiredTo', 'completeFrom', 'compactedFrom'], integer),
      ...allOf(['rewrittenTo', 'unattributedTo'], integer),
    },
    rows: ({ state }) => inPartitions(state, ({ cleaning }, at) => cleaning && [{ ...cleaning, ...at }]),
    restore({ stream, partition: number, ...fields }) {
      const partition = partitionAt({ stream, partition: number })
      ensure(
        fields.cleanedTo <= fields.closedTo && fields.closedTo <= partition.tail.first,
        'a cleaned offset is not sealed',
      )
      partition.cleaning = Object.assign(new CleaningState(), fields, { isActive: stream.kind === 'compacted' })
    },
  }),
  deleteHorizons: table({
    columns: { stream: streamByName, partition: integer, end: integer, sinceMs: real },
    rows: ({ state }) =>
      inPartitions(state, ({ cleaning }, at) => cleaning?.horizons.map((each) => ({ ...each, ...at }))),
    restore({ end, sinceMs, ...at }) {
      present(partitionAt(at).cleaning, 'compacted partition').horizons.push({ end, sinceMs })
    },
  }),
  partitionWriters: table({
    columns: { stream: streamByName, partition: integer, session: integer, quotaOwner: text, end: integer },
    rows: ({ state }) =>
      inPartitions(
        state,
        ({ cleaning }, at) =>
          cleaning && Array.from(cleaning.writers, ([session, each]) => ({ ...each, ...at, session })),
      ),
    restore({ session, quotaOwner, end, ...at }) {
      present(partitionAt(at).cleaning, 'compacted partition').writers.set(session, { quotaOwner, end })
    },
  }),
  gapBlocks: table({
    columns: { stream: streamByName, ...allOf(['partition', 'first', 'end', 'countBefore'], integer), lengths: text },
    rows: ({ state }) =>
      inPartitions(state, ({ gapIndex }, at) => gapIndex && map(gapIndex.blocks, (each) => ({ ...each, ...at }))),
    restore({ first, end, countBefore, lengths, ...at }) {
      const partition = partitionAt(at)
      const isInOrder = partition.indexedEnd <= first && first <= end && end <= partition.tail.first
      ensure(
        isInOrder && (partition.gapIndex !== undefined || first <= partition.first),
        'gaps do not fit their partition',
      )
      partition.gapIndex ??= new GapIndex()
      partition.gapIndex.blocks.push({ first, end, countBefore, lengths })
    },
  }),
} satisfies Sections

/**
 * Builds checkpoint rows from a list of keys with their offsets. `writeRest` encodes any further columns. The list's
 * iterator is unaffected by later changes, so no row has to be copied.
 */
function keyRows<Row extends OffsetRow & { readonly key: string }>(
  head: readonly (string | number)[],
  list: OffsetList<Row>,
  writeRest: (out: ChunkWriter, row: Row) => void,
): Rows {
  const rows: Iterator<Row, undefined> = list.from(0)
  const write = (out: ChunkWriter, row: Row) => {
    out.text(row.key)
    out.number(row.offset)
    writeRest(out, row)
    out.count(TABLE_WORK)
  }
  return new ListRows(head, list.size, () => rows.next().value!, write)
}

/** Returns a function that reads the name of a user. The rows of one user in a chunk share one string. */
function userReader(from: ChunkReader): () => string {
  const users = new Map<string, string>()
  return () => {
    const user = from.unsharedText()
    return users.getOrInsert(user, user)
  }
}

function readOffset(from: ChunkReader, { next }: Partition): number {
  const offset = from.integer()
  ensure(offset < next, 'the offset of a key is not in its partition')
  return offset
}
