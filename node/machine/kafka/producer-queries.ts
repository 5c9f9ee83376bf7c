/** Read-only queries about Kafka's producers and transactions. The state may change between the items of a list. */
import { SEQUENCE_END } from '../../../wire/frames/batch.ts'
import type { PartitionProducer, TransactionDetails, TransactionInfo } from '../../../wire/model/kafka/producer.ts'
import type { State } from '../state/state.ts'
import { kafkaOf } from './state/kafka.ts'
import { type Producer, partitionKey, splitPartitionKey } from './state/producers.ts'

export function* transactionsOf(state: State): Iterable<TransactionInfo> {
  for (const producer of [...kafkaOf(state).producers.named.values()]) yield infoOf(state, producer)
}

export function describeTransaction(state: State, id: string | number): TransactionDetails | undefined {
  const { byName, named } = kafkaOf(state).producers
  const producer = typeof id === 'string' ? byName.get(id) : named.get(id)
  const partitions = Array.from(producer?.transaction?.partitions ?? [], splitPartitionKey)
  return producer && { ...infoOf(state, producer), partitions }
}

export function hasWritten(state: State, stream: string, partition: number, id: number): boolean {
  const written = kafkaOf(state).producers.get(id)?.partitions.get(partitionKey(stream, partition))
  return written !== undefined && written.stream === state.streams.get(stream)?.id
}

export function* partitionProducers(state: State): Iterable<PartitionProducer> {
  const { plain, named } = kafkaOf(state).producers
  // The lists are copied, since each use of a producer moves it to the end of its list.
  for (const producer of [...plain.values(), ...named.values()]) {
    for (const [key, written] of producer.partitions) {
      const [name, partition] = splitPartitionKey(key)
      const stream = state.streams.get(name)
      if (stream?.id !== written.stream) continue
      const { sequence, count, wallMs } = written.batches.at(-1)!
      const epoch = Math.max(written.epoch, producer.epoch)
      yield {
        stream: name,
        partition,
        producer: producer.id,
        epoch,
        lastSequence: epoch === written.epoch ? (sequence + count - 1) % SEQUENCE_END : -1,
        lastWallMs: wallMs,
        openOffset: stream.partitions[partition]!.transactions.open.get(producer.id)?.[0]?.[0],
      }
    }
  }
}

function infoOf({ timeMs, wallMs }: State, producer: Producer): TransactionInfo {
  const { name, user, id, epoch, timeoutMs, transaction, ended, endedEpoch } = producer
  const state = transaction ? 'open' : ended === 'none' && endedEpoch >= 0 ? 'aborted' : ended
  const startedMs = transaction && Math.floor(wallMs - timeMs + transaction.timeout.atMs - timeoutMs)
  return { name, user, producer: id, epoch, timeoutMs, state, startedMs }
}
