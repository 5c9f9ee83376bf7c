/** Kafka's producers and their transactions in a checkpoint. */

import {
  allOf,
  byId,
  computed,
  flag,
  integer,
  NEVER,
  oneOf,
  real,
  since,
  text,
  timer,
} from '../../checkpoint/columns.ts'
import { ensure, present } from '../../checkpoint/format/errors.ts'
import { concat, type Found, flatMap, map } from '../../checkpoint/snapshot-steps.ts'
import { rangeRows, readRanges } from '../../checkpoint/streams/ranges.ts'
import { type Sections, table } from '../../checkpoint/table.ts'
import type { State } from '../../state/state.ts'
import type { LoggedRange } from '../../stream/tail.ts'
import { countHeldRange, openTransaction } from '../rules/transactions.ts'
import { kafkaOf } from '../state/kafka.ts'
import { type KafkaTransaction, Producer, partitionKey, rowsOfOffsets } from '../state/producers.ts'

/** A checkpoint lists committed messages that still await routing under this placeholder producer id. */
const COMMITTED = -1

const producerById = byId('producer', (id, { state }) => kafkaOf(state).producers.get(id))

export const producerSections = {
  producerTimers: table({
    columns: { producerExpiry: timer, committedRelease: timer },
    rows: ({ state }) =>
      [kafkaOf(state)].filter((each) => each.producerExpiry.slot >= 0 || each.committedRelease.slot >= 0),
    restore({ producerExpiry, committedRelease }, { state }) {
      state.timers.setNoLater(kafkaOf(state).producerExpiry, producerExpiry)
      state.timers.setNoLater(kafkaOf(state).committedRelease, committedRelease)
    },
  }),
  producers: table({
    columns: {
      user: text,
      name: text,
      id: integer,
      epoch: integer,
      previousEpoch: real,
      timeoutMs: integer,
      usedMs: real,
      wasForgotten: flag,
      ended: oneOf(['none', 'committed', 'aborted'], 'outcome of a transaction'),
      timeoutAtMs: computed(real, ({ transaction }: Producer) => transaction?.timeout.atMs ?? NEVER),
      endedId: since(6, real, -1),
      endedEpoch: since(6, real, -1),
    },
    rows: ({ state }) => producersOf(state),
    restore({ user, name, id, timeoutAtMs, ...fields }, { state }) {
      const { producers } = kafkaOf(state)
      ensure(producers.get(id) === undefined && !producers.byName.has(name), 'a producer is there twice')
      const producer = Object.assign(new Producer(id, user, name), fields)
      producers.add(producer)
      if (Number.isFinite(timeoutAtMs)) openTransaction(state, producer, timeoutAtMs)
    },
  }),
  producerBatches: table({
    columns: {
      partitionKey: text,
      producer: producerById,
      ...allOf(['stream', 'epoch', 'sequence', 'count', 'offset'], integer),
      wallMs: real,
    },
    rows: ({ state }) =>
      flatMap(producersOf(state), (producer) =>
        flatMap(producer.partitions, ([partitionKey, { stream, epoch, batches }]) =>
          batches.map((batch) => ({ partitionKey, producer, stream, epoch, ...batch })),
        ),
      ),
    restore({ partitionKey, producer, stream, epoch, ...batch }, { state }) {
      const known = producer.partitions.get(partitionKey)
      if (known === undefined) kafkaOf(state).producers.countRows(producer, 1)
      producer.partitions.set(partitionKey, { stream, epoch, batches: [...(known?.batches ?? []), batch] })
    },
  }),
  transactionPartitions: table({
    columns: { partitionKey: text, producer: producerById },
    rows: ({ state }) =>
      inTransactions(state, ({ partitions }, producer) =>
        map(partitions, (partitionKey) => ({ partitionKey, producer })),
      ),
    restore: ({ partitionKey, producer }, { state }) => countRows(state, producer).partitions.add(partitionKey),
  }),
  transactionGroups: table({
    columns: { group: text, producer: producerById },
    rows: ({ state }) =>
      inTransactions(state, ({ offsets }, producer) => map(offsets.keys(), (group) => ({ group, producer }))),
    restore: ({ group, producer }, { state }) => countRows(state, producer).offsets.set(group, new Map()),
  }),
  transactionOffsets: table({
    columns: {
      ...allOf(['group', 'stream', 'metadata'], text),
      producer: producerById,
      streamId: integer,
      partition: integer,
      offset: real,
    },
    rows: ({ state }) =>
      inTransactions(state, ({ offsets }, producer) =>
        flatMap(offsets, ([group, ofGroup]) => map(ofGroup.values(), (offset) => ({ ...offset, group, producer }))),
      ),
    restore({ group, producer, ...row }, { state }) {
      const offsets = countRows(state, producer, rowsOfOffsets([row])).offsets.get(group)
      present(offsets, 'group of a transaction').set(partitionKey(row.stream, row.partition), row)
    },
  }),
  transactionRanges: {
    *snapshot({ state, references }) {
      const rowsOf = (id: number, ranges: readonly LoggedRange[]) =>
        rangeRows(
          [id],
          ranges.length,
          (row) => ranges[row]!,
          ({ reserved }) => (reserved === undefined ? [] : [reserved.bytes, reserved.messages]),
          references,
        )
      yield* inTransactions(state, ({ held }, { id }) => [rowsOf(id, [...held])])
      yield rowsOf(COMMITTED, [...kafkaOf(state).producers.committed])
    },
    restore(from, rows, into) {
      const [{ producers }, id] = [kafkaOf(into.state), from.number()]
      for (const read of readRanges(from, rows, into)) {
        const range =
          read.quotaOwner === undefined
            ? read
            : { ...read, reserved: { bytes: from.integer(), messages: from.integer() } }
        ensure(range.index !== 0, 'a transaction holds a marker')
        countHeldRange(into.state, range, 1)
        if (id === COMMITTED) producers.committed.push(range)
        else {
          const producer = present(producers.get(id), 'producer')
          present(producer.transaction, 'transaction').held.push(range)
          producers.countTransactionRows(producer, 1)
        }
      }
    },
  },
} satisfies Sections

function producersOf(state: State): Iterable<Producer> {
  const { producers } = kafkaOf(state)
  return concat(producers.plain.values(), producers.named.values())
}

function inTransactions<R>(
  state: State,
  rowsOf: (transaction: KafkaTransaction, producer: Producer) => Found<R>,
): Found<R> {
  return flatMap(producersOf(state), (producer) => producer.transaction && rowsOf(producer.transaction, producer))
}

/**
 * Counts a restored item (a partition, group or offset) of the producer's open transaction, and returns that
 * transaction. Items count toward the user's quota and `limits.transactionRowsMax`. An offset with long metadata counts
 * as several `rows`.
 */
function countRows(state: State, producer: Producer, rows = 1): KafkaTransaction {
  kafkaOf(state).producers.countTransactionRows(producer, rows)
  return present(producer.transaction, 'transaction')
}
