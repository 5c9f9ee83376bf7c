/** The requests of Kafka's tools, topic ids in Fetch, and the versions of KIP-890. */
import { expect, it } from 'vitest'
import { openBatches } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { newName, useCluster, wireClientOf } from './cluster.ts'
import { producerOf } from './producer.ts'

const mesh = useCluster(3)

async function scene() {
  const [client, topic] = [await wireClientOf(mesh()), newName()]
  const { topicId } = await client.createTopic(topic, 2)
  return { client, topic, topicId }
}

function unsupported(reason: string) {
  return { errorCode: Code.unsupportedVersion, errorMessage: expect.stringContaining(reason) }
}

it('An open transaction is listed once and described, and an abort ends it in all its partitions', async () => {
  const [{ client, topic }, other] = [await scene(), await scene()]
  const producer = await producerOf(client, newName(), 3_600_000)
  const { transactionalId, producerId, producerEpoch } = producer
  await client.produce(topic, ['plain'])
  for (const each of [topic, other.topic]) await producer.send(each, 'a', 'b')
  await expect
    .poll(async () => (await client.call('Metadata', { topics: null })).brokers.length, { timeout: 60_000 })
    .toBe(3)
  const brokers = await Promise.all(mesh().ids.map((id) => wireClientOf(mesh(), id)))
  const list = async (filters: object) => {
    const all = brokers.map((each) => each.call('ListTransactions', { producerIdFilters: [producerId], ...filters }))
    return (await Promise.all(all)).flatMap(({ transactionStates }) => transactionStates)
  }
  const listed = { transactionalId, producerId, transactionState: 'Ongoing' }
  expect(await list({ stateFilters: ['Ongoing'], transactionalIdPattern: '(?i)TEST.*' })).toEqual([listed])
  for (const filters of [
    { stateFilters: ['Empty'] },
    { transactionalIdPattern: 'test' },
    { durationFilter: 3_600_000 },
  ])
    expect(await list(filters)).toEqual([])
  expect(
    (await client.call('DescribeTransactions', { transactionalIds: [transactionalId, 'none'] })).transactionStates,
  ).toMatchObject([
    {
      ...listed,
      transactionTimeoutMs: 3_600_000,
      transactionStartTimeMs: expect.closeTo(Date.now(), -6),
      topics: [{ topic, partitions: [0] }, { topic: other.topic }],
    },
    { errorCode: Code.transactionalIdNotFound },
  ])
  const topics = [{ name: topic, partitionIndexes: [0, 1, 2] }]
  expect((await client.call('DescribeProducers', { topics })).topics[0]!.partitions).toMatchObject([
    { activeProducers: [{ producerId, producerEpoch, lastSequence: 1, currentTxnStartOffset: 1 }] },
    { errorCode: 0, activeProducers: [] },
    { errorCode: Code.unknownTopicOrPartition },
  ])
  const mark = async (fields: object) => {
    const { markers } = await client.call('WriteTxnMarkers', {
      markers: [{ producerId, producerEpoch, topics, ...fields }],
    })
    return markers[0]!.topics[0]!.partitions[0]!.errorCode
  }
  expect([await mark({ transactionResult: true }), await mark({ producerEpoch: 9 }), await mark({})]).toEqual([
    Code.invalidRequest,
    Code.invalidProducerEpoch,
    0,
  ])
  expect(await client.fetch(other.topic, 0, { isolationLevel: 1 })).toMatchObject({ lastStableOffset: 3, records: [] })
  expect([await producer.end(true), await list({})]).toMatchObject([
    Code.producerFenced,
    [{ transactionState: 'CompleteAbort' }],
  ])
})

it('With the versions of KIP-890, partitions and groups join a transaction by themselves', async () => {
  const { client, topic } = await scene()
  const producer = await producerOf(client)
  const produce = async (version: number) => (await client.produce(topic, ['a'], { producer, version })).errorCode
  expect([await produce(11), await produce(12)]).toEqual([Code.transactionAbortable, 0])
  await client.call(
    'TxnOffsetCommit',
    { ...producer, groupId: topic, topics: [{ name: topic, partitions: [{ committedOffset: 7 }] }] },
    5,
  )
  expect(await client.call('EndTxn', { ...producer, committed: true }, 5)).toMatchObject({
    errorCode: 0,
    producerId: producer.producerId,
    producerEpoch: 1,
  })
  const { topics } = await client.call('OffsetFetch', { groupId: topic, topics: null }, 7)
  expect([topics[0]!.partitions[0]!.committedOffset, await produce(12)]).toEqual([7, Code.invalidProducerEpoch])
})

it('ApiVersions has the feature levels, which cannot be changed', async () => {
  const { client } = await scene()
  expect((await client.call('ApiVersions', {})).finalizedFeatures).toMatchObject([
    { name: 'group.version', maxVersionLevel: 1 },
    { name: 'transaction.version', maxVersionLevel: 2 },
  ])
  const update = async (maxVersionLevel: number) =>
    (await client.call('UpdateFeatures', { featureUpdates: [{ feature: 'transaction.version', maxVersionLevel }] }))
      .errorCode
  expect([await update(2), await update(1)]).toEqual([0, Code.invalidUpdateVersion])
})

it('DescribeLogDirs has the size of each partition', async () => {
  const { client, topic } = await scene()
  await client.produce(topic, ['x'.repeat(10_000)], { partition: 1 })
  const { results } = await client.call('DescribeLogDirs', { topics: [{ topic, partitions: [0, 1, 2] }] })
  expect(results).toMatchObject([
    { topics: [{ name: topic, partitions: [{ partitionSize: 0 }, { partitionSize: expect.closeTo(10_000, -3) }] }] },
  ])
  expect(results[0]!.totalBytes).toBeGreaterThan(0)
})

it('A broker has read-only configs', async () => {
  const { client } = await scene()
  const broker = { resourceType: 4, resourceName: `${(await client.call('DescribeCluster', {})).controllerId}` }
  const configurationKeys = ['log.retention.hours', 'transaction.max.timeout.ms', 'message.max.bytes']
  const { results } = await client.call('DescribeConfigs', {
    resources: [
      { ...broker, configurationKeys },
      { ...broker, resourceName: 'x' },
    ],
  })
  expect(results).toMatchObject([
    { configs: [{ value: '168' }, { value: '3600000', readOnly: true }, { value: '1048588' }] },
    { errorCode: Code.invalidRequest },
  ])
})

it('No partition needs an election, and a reassignment is refused with the reason', async () => {
  const { client, topic } = await scene()
  const elect = async (partitions?: number[]) =>
    (await client.call('ElectLeaders', { topicPartitions: partitions ? [{ topic, partitions }] : null }))
      .replicaElectionResults
  expect(await elect()).toEqual([])
  expect((await elect([1, 2]))[0]!.partitionResult).toMatchObject([
    { partitionId: 1, errorCode: Code.electionNotNeeded },
    { partitionId: 2, errorCode: Code.unknownTopicOrPartition },
  ])
  const refusal = unsupported('every node has every partition')
  const topics = [{ name: topic, partitions: [{ partitionIndex: 1, replicas: [1] }] }]
  expect(await client.call('AlterPartitionReassignments', { topics })).toMatchObject({
    ...refusal,
    responses: [{ name: topic, partitions: [{ partitionIndex: 1, ...refusal }] }],
  })
})

it('The list of reassignments is empty, also when kafka-topics names every partition of a large cluster', async () => {
  const client = await wireClientOf(mesh())
  const topics = Array.from({ length: 30 }, () => ({ name: newName(), partitionIndexes: [...Array(1000).keys()] }))
  expect(await client.call('ListPartitionReassignments', { topics })).toMatchObject({ errorCode: 0, topics: [] })
})

it('Client quotas and SCRAM credentials are refused with the command to use instead', async () => {
  const client = await wireClientOf(mesh())
  const entities = ['a', null].map((entityName) => [{ entityType: 'user', entityName }])
  const entries = entities.map((entity) => ({ entity, ops: [{ key: 'request_percentage', value: 12.3 }] }))
  expect((await client.call('AlterClientQuotas', { entries })).entries).toEqual(
    entities.map((entity) => ({ entity, ...unsupported('meshmq user') })),
  )
  expect(await client.call('DescribeClientQuotas', {})).toMatchObject({ errorCode: 0, entries: [] })
  const changes = { deletions: [{ name: 'a' }], upsertions: [{ name: 'a' }, { name: 'b' }] }
  expect((await client.call('AlterUserScramCredentials', changes)).results).toEqual(
    ['a', 'b'].map((user) => ({ user, ...unsupported('--scram') })),
  )
  expect(await client.call('DescribeUserScramCredentials', {})).toMatchObject(unsupported('--scram'))
})

it('A fetch by topic id does not read a later topic of the same name', async () => {
  const { client, topic, topicId } = await scene()
  const topics = [{ topicId, partitions: [{ partitionMaxBytes: 1000 }] }]
  const { sessionId } = await client.call('Fetch', { sessionEpoch: 0, topics }, 13)
  await client.produce(topic, ['a'])
  const [found] = (await client.call('Fetch', { sessionId, sessionEpoch: 1, minBytes: 1, maxWaitMs: 30_000 }, 13))
    .responses
  expect([found!.topicId, openBatches(found!.partitions[0]!.records!).records[0]!.value]).toEqual([topicId, 'a'])
  await client.call('DeleteTopics', { topics: [{ name: topic }] })
  await client.createTopic(topic)
  expect((await client.call('Fetch', { topics }, 13)).responses[0]!.partitions[0]!.errorCode).toBe(Code.unknownTopicId)
})
