/** The work, the memory and the time that one request can take from a node. */
import { gzipSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { batchOf, encodeRequest, openBatches } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { HEADERS_MAX } from '../../../node/adapters/kafka/records/batch-reader.ts'
import { limits } from '../../../wire/limits.ts'
import { newName, useCluster, wireClientOf } from './cluster.ts'
import { TestMember } from './group-member.ts'

const MIB = 2 ** 20
const warnings: string[] = []
const quiet = () => {}
const logger = { debug: quiet, info: quiet, error: quiet, warn: (message: string) => void warnings.push(message) }
const mesh = useCluster(1, { logger })

async function newTopic(partitions = 1, configs: Record<string, string> = {}) {
  const [client, topic] = [await wireClientOf(mesh()), newName()]
  expect((await client.createTopic(topic, partitions, configs)).errorCode).toBe(0)
  return { client, topic }
}

function padded(request: Buffer, bytes: number): Buffer {
  const frame = Buffer.concat([request], 4 + bytes)
  frame.writeInt32BE(bytes)
  return frame
}

describe('what a request names several times', () => {
  it('is fetched, described and deleted once', async () => {
    const { client, topic } = await newTopic()
    await client.produce(topic, ['a', 'b'])
    const often = <T>(item: T) => Array<T>(50).fill(item)
    const fetched = await client.call('Fetch', {
      topics: often({ topic, partitions: often({ partitionMaxBytes: 1 }) }),
    })
    const resources = often({ resourceType: 2, resourceName: topic, configurationKeys: null })
    const described = await client.call('DescribeConfigs', { resources })
    const deleted = await client.call('DeleteRecords', {
      topics: often({ name: topic, partitions: often({ offset: 1 }) }),
    })
    expect(fetched.responses).toMatchObject([{ partitions: [{ errorCode: 0, highWatermark: 2 }] }])
    expect(described.results).toMatchObject([{ errorCode: 0 }])
    expect(deleted.topics).toMatchObject([{ partitions: [{ errorCode: 0, lowWatermark: 1 }] }])
  })

  it.each(['AlterConfigs', 'IncrementalAlterConfigs'] as const)('is not changed by %s', async (api) => {
    const [{ client, topic }, other] = [await newTopic(), await newTopic()]
    const configs = [{ name: 'retention.ms', value: '1' }]
    const resources = [topic, other.topic, topic].map((resourceName) => ({ resourceType: 2, resourceName, configs }))
    const { responses } = await client.call(api, { resources })
    expect(responses.map(({ errorCode }) => errorCode)).toEqual([Code.invalidRequest, 0, Code.invalidRequest])
  })
})

describe('a request', () => {
  it('has a limited number of elements, and more if they are offsets to fetch', async () => {
    const client = await wireClientOf(mesh())
    const partitionIndexes = Array.from({ length: 1_000 }, (_, i) => i)
    const topics = Array.from({ length: 21 }, (_, i) => ({
      name: `t${i}`,
      partitionIndexes,
      partitions: partitionIndexes,
    }))
    expect((await client.call('OffsetFetch', { groupId: 'g', topics }, 7)).topics).toHaveLength(21)
    await expect(client.call('AddPartitionsToTxn', { v3AndBelowTopics: topics })).rejects.toThrow('closed')
    const resources = Array(10_001).fill({})
    await expect((await wireClientOf(mesh())).call('DescribeConfigs', { resources })).rejects.toThrow('closed')
  })

  it('creates a limited number of topics', async () => {
    const client = await wireClientOf(mesh())
    const topics = Array.from({ length: limits.partitionsMax + 1 }, (_, i) => {
      return { name: `many${i}`, numPartitions: 1, replicationFactor: -1 }
    })
    const created = await client.call('CreateTopics', { topics, validateOnly: true })
    expect(created.topics.filter(({ errorCode }) => errorCode !== 0)).toMatchObject([
      { errorCode: Code.policyViolation },
    ])
  })

  it('causes few log lines for topics that cannot be created', async () => {
    const [client, sdk] = [await wireClientOf(mesh()), await mesh().client('n1')]
    const topics = Array.from({ length: 30 }, () => ({ name: newName() }))
    await Promise.all(topics.map(({ name }) => sdk.queue(name).declare()))
    const answered = await client.call('Metadata', { topics, allowAutoTopicCreation: true })
    expect(new Set(answered.topics.map(({ errorCode }) => errorCode))).toEqual(new Set([Code.invalidTopic]))
    expect(warnings.filter((message) => message.startsWith('cannot create')).length).toBeLessThan(topics.length / 2)
  })
})

describe('Produce', () => {
  const withHeaders = (count: number) =>
    batchOf([{ headers: Array(count).fill(['', '']) }], { codec: 1, compress: gzipSync })

  it('rejects a batch with too many headers, and stores the others in order over several time slices', async () => {
    const { client, topic: name } = await newTopic()
    const batches = [withHeaders(40_000), withHeaders(HEADERS_MAX + 1), batchOf(['a'])]
    const topicData = [{ name, partitionData: batches.map((records) => ({ records })) }]
    const { responses } = await client.call('Produce', { acks: -1, topicData })
    expect(responses[0]!.partitionResponses).toMatchObject([
      { errorCode: 0, baseOffset: 0 },
      { errorCode: Code.messageTooLarge },
      { errorCode: 0, baseOffset: 1 },
    ])
  })
})

describe('Fetch', () => {
  it('stops reading after many records that do not fit', async () => {
    const { client, topic } = await newTopic(12)
    const large = batchOf(['x'.repeat(MIB - 1_000)])
    for (let partition = 0; partition < 12; partition++)
      await client.produce(topic, partition < 11 ? large : ['a'], { partition })
    const fetch = async (from: number) => {
      const partitions = Array.from({ length: 12 - from }, (_, i) => ({
        partition: from + i,
        partitionMaxBytes: 1_000,
      }))
      const { responses } = await client.call('Fetch', { maxBytes: 8 * MIB, topics: [{ topic, partitions }] })
      return responses[0]!.partitions.flatMap((each) =>
        openBatches(each.records!).records.map(() => each.partitionIndex),
      )
    }
    expect([await fetch(0), await fetch(8)]).toEqual([[0], [8, 11]])
  })
})

describe('a large request', () => {
  const waiting = (topic: string) => {
    const topics = [{ topic, partitions: [{ partitionMaxBytes: 100 }] }]
    return encodeRequest('Fetch', { maxWaitMs: 2 ** 31 - 1, minBytes: 1, topics }, 11)
  }

  it('closes the connection if it is a Fetch, and gets an error if it is a join or a commit', async () => {
    const { client, topic } = await newTopic()
    const member = new TestMember(client, newName())
    const join = { groupId: 'g', sessionTimeoutMs: 60_000, protocolType: 'consumer', protocols: [{ name: 'range' }] }
    const joined = await client.exchange(padded(encodeRequest('JoinGroup', join, 0), 3 * MIB))
    expect(joined.readInt16BE(4)).toBe(Code.messageTooLarge)
    const codes = await member.commit(topic, Array(600).fill([0, 'm'.repeat(4_000)]))
    expect(codes[0]).toBe(Code.invalidCommitOffsetSize)
    await expect(client.exchange(padded(waiting(topic), 3 * MIB))).rejects.toThrow('closed')
  })

  it("takes none of the node's budget while a Fetch before it waits", async () => {
    const [idle, { client, topic }] = [await newTopic(), await newTopic(1, { 'max.message.bytes': `${4 * MIB}` })]
    const size = Buffer.of(2, 0, 0, 0)
    const answered: number[] = []
    for (let i = 0; i < 8; i++) {
      const other = await wireClientOf(mesh())
      await other.call('Metadata', { topics: [] })
      other.exchange(Buffer.concat([waiting(idle.topic), size])).then(() => answered.push(i), quiet)
    }
    await client.call('Metadata', { topics: [] })
    expect([(await client.produce(topic, ['x'.repeat(3 * MIB)])).errorCode, answered]).toEqual([0, []])
  })
})
