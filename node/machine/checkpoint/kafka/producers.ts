/** Producers and their transactions in a checkpoint, and the endpoints of adapters. */

import type { LiveEntrySet, LiveMessages } from '../../entry/live-messages.ts'
import { openTransaction } from '../../kafka/rules/transactions.ts'
import { type KafkaTransaction, Producer, partitionKey, rowsOfOffsets } from '../../kafka/state/producers.ts'
import type { Due, State } from '../../state/state.ts'
import { CheckpointFormatError, type ChunkReader, Section } from '../format.ts'
import { type Rows, TableRows } from '../rows.ts'
import { RunRows, readRuns } from '../streams/streams.ts'

const ENDINGS = ['none', 'committed', 'aborted'] as const
/** In place of a producer: the runs of committed transactions. */
const COMMITTED = -1

export function captureProducers(state: State, references: LiveMessages): Rows[] {
  const { producers, producerExpiry, committedRelease } = state
  const timers = new TableRows(Section.producerTimers, 2)
  const all = new TableRows(Section.producers, 8, 0, 2)
  const batches = new TableRows(Section.producerBatches, 7, 0, 1)
  const partitions = new TableRows(Section.transactionPartitions, 1, 0, 1)
  const groups = new TableRows(Section.transactionGroups, 1, 0, 1)
  const offsets = new TableRows(Section.transactionOffsets, 4, 0, 3)
  const runs: Rows[] = []
  const captureRuns = (id: number, held: KafkaTransaction<Due>['held']) =>
    runs.push(
      new RunRows(Section.transactionRuns, [id], held.length, (row) => ({ run: held[row]!, more: [] }), references),
    )
  if (producerExpiry.slot >= 0 || committedRelease.slot >= 0)
    timers.add([], [producerExpiry.atMs, committedRelease.atMs])
  for (const producer of [...producers.plain.values(), ...producers.named.values()]) {
    const { id, epoch, previousEpoch, timeoutMs, usedMs, transaction } = producer
    const timeoutAtMs = transaction?.timeout.atMs ?? Number.POSITIVE_INFINITY
    const flags = [Number(producer.wasForgotten), ENDINGS.indexOf(producer.ended)]
    all.add([producer.user, producer.name], [id, epoch, previousEpoch, timeoutMs, usedMs, ...flags, timeoutAtMs])
    for (const [key, partition] of producer.partitions) {
      for (const { sequence, count, offset, wallMs } of partition.batches) {
        batches.add([key], [id, partition.stream, partition.epoch, sequence, count, offset, wallMs])
      }
    }
    if (transaction === undefined) continue
    for (const key of transaction.partitions) partitions.add([key], [id])
    for (const [group, ofGroup] of transaction.offsets) {
      groups.add([group], [id])
      for (const { stream, streamId, partition, offset, metadata } of ofGroup.values()) {
        offsets.add([group, stream, metadata], [id, streamId, partition, offset])
      }
    }
    captureRuns(id, [...transaction.held])
  }
  captureRuns(COMMITTED, [...producers.committed])
  const endpoints = new TableRows(Section.endpoints, 2, 0, 3)
  for (const { protocol, node, address, bootId, number } of state.endpoints) {
    endpoints.add([protocol, node, address], [bootId, number])
  }
  return [timers, all, batches, partitions, groups, offsets, ...runs, endpoints]
}

type Restore = (state: State, from: ChunkReader) => void

/** The sections whose rows are read one by one. */
export const producerSections: Readonly<Record<number, Restore>> = {
  [Section.producerTimers]({ timers, producerExpiry, committedRelease }, from) {
    for (const timer of [producerExpiry, committedRelease]) timers.setNoLater(timer, from.number())
  },
  [Section.producers](state, from) {
    const [user, name] = [from.text(), from.text()]
    const producer = new Producer<Due>(from.integer(), user, name)
    if (state.producers.get(producer.id) !== undefined || state.producers.byName.has(name)) throw invalid()
    producer.epoch = from.integer()
    producer.previousEpoch = from.number()
    producer.timeoutMs = from.integer()
    producer.usedMs = from.number()
    producer.wasForgotten = from.integer() === 1
    producer.ended = ENDINGS[from.integer()] ?? 'none'
    state.producers.add(producer)
    const timeoutAtMs = from.number()
    if (Number.isFinite(timeoutAtMs)) openTransaction(state, producer, timeoutAtMs)
  },
  [Section.producerBatches]({ producers }, from) {
    const [key, producer, stream, epoch] = [from.text(), producers.get(from.integer()), from.integer(), from.integer()]
    const batch = { sequence: from.integer(), count: from.integer(), offset: from.integer(), wallMs: from.number() }
    if (producer === undefined) throw invalid()
    const known = producer.partitions.get(key)
    if (known === undefined) producers.rows++
    producer.partitions.set(key, { stream, epoch, batches: [...(known?.batches ?? []), batch] })
  },
  [Section.transactionPartitions](state, from) {
    const key = from.text()
    addRowTo(state, from.integer()).partitions.add(key)
  },
  [Section.transactionGroups](state, from) {
    const group = from.text()
    addRowTo(state, from.integer()).offsets.set(group, new Map())
  },
  [Section.transactionOffsets](state, from) {
    const [group, stream, metadata] = [from.text(), from.text(), from.text()]
    const [id, streamId, partition, offset] = [from.integer(), from.integer(), from.integer(), from.number()]
    const row = { stream, streamId, partition, offset, metadata }
    const offsets = addRowTo(state, id, rowsOfOffsets([row])).offsets.get(group)
    if (offsets === undefined) throw invalid()
    offsets.set(partitionKey(stream, partition), row)
  },
  [Section.endpoints]({ endpoints }, from) {
    const [protocol, node, address] = [from.text(), from.text(), from.text()]
    endpoints.put({ protocol, node, address, bootId: from.integer(), number: from.integer() })
  },
}

export function restoreTransactionRuns(state: State, references: LiveEntrySet, rows: number, from: ChunkReader): void {
  const id = from.number()
  for (const run of readRuns(state, references, rows, from)) {
    if (run.index === 0) throw invalid()
    state.producers.heldMessages += run.count
    if (id === COMMITTED) state.producers.committed.push(run)
    else addRowTo(state, id).held.push(run)
  }
}

/** Counts one more row of the producer's transaction, and returns that. */
function addRowTo({ producers }: State, id: number, rows = 1): KafkaTransaction<Due> {
  const transaction = producers.get(id)?.transaction
  if (transaction === undefined) throw invalid()
  producers.transactionRows += rows
  return transaction
}

function invalid(): CheckpointFormatError {
  return new CheckpointFormatError('a row does not fit its producer')
}
