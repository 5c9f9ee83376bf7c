/** A transactional producer that counts its sequences, and writes to partition 0. */
import { expect } from 'vitest'
import type { BatchOptions, TestRecord, WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { newName } from './cluster.ts'

export async function producerOf(client: WireClient, transactionalId = newName(), transactionTimeoutMs = 600_000) {
  const { producerId, producerEpoch } = await client.call('InitProducerId', { transactionalId, transactionTimeoutMs })
  const producer = { transactionalId, producerId, producerEpoch }
  const sequences = new Map<string, number>()
  const add = async (name: string) => {
    const { resultsByTopicV3AndBelow } = await client.call('AddPartitionsToTxn', {
      v3AndBelowTransactionalId: transactionalId,
      v3AndBelowProducerId: producerId,
      v3AndBelowProducerEpoch: producerEpoch,
      v3AndBelowTopics: [{ name, partitions: [0] }],
    })
    return resultsByTopicV3AndBelow[0]!.resultsByPartition[0]!.partitionErrorCode
  }
  const produce = async (topic: string, records: TestRecord[], options: BatchOptions = {}) => {
    const sequence = sequences.get(topic) ?? 0
    const { errorCode } = await client.produce(topic, records, { ...options, producer, sequence })
    if (errorCode === 0) sequences.set(topic, sequence + records.length)
    return errorCode
  }
  return {
    ...producer,
    add,
    produce,
    async send(topic: string, ...records: TestRecord[]) {
      expect([await add(topic), await produce(topic, records)]).toEqual([0, 0])
    },
    end: async (committed: boolean) => (await client.call('EndTxn', { ...producer, committed })).errorCode,
  }
}
