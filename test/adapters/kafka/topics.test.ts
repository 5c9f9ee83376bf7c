import { describe, expect, it } from 'vitest'
import type { WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { eventually } from '../../support/eventually.ts'
import { connected, kafkaJsOf, newName, useCluster, wireClientOf } from './cluster.ts'

const mesh = useCluster()
const TOPIC = 2
const DAY_MS = 86_400_000

/** The configs that are set. */
async function configsOf(client: WireClient, resourceName: string) {
  const { results } = await client.call('DescribeConfigs', {
    resources: [{ resourceType: TOPIC, resourceName, configurationKeys: null }],
  })
  return Object.fromEntries(
    results[0]!.configs.flatMap(({ name, value, configSource }) => (configSource === 1 ? [[name, value]] : [])),
  )
}

async function change(
  client: WireClient,
  resourceName: string,
  name: string,
  value: string | null,
  configOperation = 0,
) {
  const resources = [{ resourceType: TOPIC, resourceName, configs: [{ name, value, configOperation }] }]
  return (await client.call('IncrementalAlterConfigs', { resources })).responses[0]!.errorCode
}

describe('a topic', () => {
  it('is made at its first use if the client allows it, as a stream that keeps seven days', async () => {
    const [client, name] = [await wireClientOf(mesh()), `${newName()}..odd`]
    const ask = async (allowAutoTopicCreation: boolean) =>
      (await client.call('Metadata', { topics: [{ name }], allowAutoTopicCreation })).topics[0]!
    expect((await ask(false)).errorCode).toBe(Code.unknownTopicOrPartition)
    const { topicId, ...made } = await ask(true)
    expect(made).toMatchObject({ errorCode: 0, name, partitions: [{ leaderId: 1, leaderEpoch: -1, isrNodes: [1] }] })
    expect((await client.call('Metadata', { topics: [{ name: null, topicId }] })).topics).toMatchObject([{ name }])
    const stream = name.replace('..', '.%2E')
    const stats = await (await mesh().client('n1')).stream(stream).stats()
    expect(stats).toMatchObject({ retention: { ageMs: 7 * DAY_MS }, bindings: [stream] })
  })

  it('shows the retention that an operator policy leaves it, and keeps its own for later', async () => {
    const [client, name, { admin }] = [await wireClientOf(mesh()), newName(), await mesh().client('n1')]
    await client.createTopic(name, 1, { 'retention.bytes': '1000000' })
    const definition = { 'max-length-bytes': 1e9, 'max-age': '1D' }
    await admin.setPolicy({ policy: name, pattern: `^${name}$`, definition, operator: true, amqpOnly: false })
    expect(await configsOf(client, name)).toEqual({ 'retention.bytes': '1000000', 'retention.ms': `${DAY_MS}` })
    await change(client, name, 'retention.bytes', '2000000')
    await admin.removePolicy({ policy: name, operator: true })
    expect(await configsOf(client, name)).toEqual({ 'retention.bytes': '2000000' })
  })

  it('gets its own error for each wrong request', async () => {
    const [client, known, queue] = [await wireClientOf(mesh()), newName(), newName()]
    await client.createTopic(known)
    const sdk = await mesh().client('n1')
    await sdk.queue(queue).declare()
    await sdk.admin.setLimit('partitions', 1_000)
    const wrong = [
      [{ name: known }, Code.topicAlreadyExists],
      [{ name: queue }, Code.invalidTopic],
      [{ name: 'a b' }, Code.invalidTopic],
      [{ numPartitions: 0 }, Code.invalidPartitions],
      [{ numPartitions: 1_000 }, Code.policyViolation],
      [{ replicationFactor: 0 }, Code.invalidReplicationFactor],
      [{ configs: [{ name: 'constructor', value: '1' }] }, Code.invalidConfig],
      [{ configs: [{ name: 'retention.ms', value: '1.5' }] }, Code.invalidConfig],
      [{ replicationFactor: 99 }, 0],
    ] as const
    const topics = wrong.map(([fields]) => ({ name: newName(), numPartitions: 1, replicationFactor: 1, ...fields }))
    expect((await client.call('CreateTopics', { topics })).topics.map(({ errorCode }) => errorCode)).toEqual(
      wrong.map(([, code]) => code),
    )
    await sdk.admin.setLimit('partitions', null)
  })

  it('refuses a min.insync.replicas above the majority, and any replication factor is free', async () => {
    const [client, topic] = [await wireClientOf(mesh()), newName()]
    const majority = 1 + Math.floor((await client.call('Metadata', { topics: [] })).brokers.length / 2)
    const create = async (value: number) => {
      const configs = [{ name: 'min.insync.replicas', value: `${value}` }]
      const topics = [{ name: topic, numPartitions: 1, replicationFactor: 5, assignments: [], configs }]
      return (await client.call('CreateTopics', { topics, timeoutMs: 10_000 })).topics[0]!.errorCode
    }
    expect([await create(majority + 1), await create(majority)]).toEqual([Code.invalidConfig, 0])
    expect(await change(client, topic, 'min.insync.replicas', `${majority + 1}`)).toBe(Code.invalidConfig)
    expect(await configsOf(client, topic)).toEqual({ 'min.insync.replicas': `${majority}` })
  })

  it('keeps its configs, and shows the retention that the SDK has set', async () => {
    const [client, topic] = [await wireClientOf(mesh()), newName()]
    const stream = (await mesh().client('n1')).stream(topic)
    await client.createTopic(topic, 1, { 'retention.ms': '-1', 'min.insync.replicas': '1' })
    expect(await change(client, topic, 'retention.bytes', '5000')).toBe(0)
    expect((await stream.stats()).retention).toEqual({ bytes: 5_000 })
    await stream.setRetention({ ageMs: DAY_MS, count: 7 })
    expect(await change(client, topic, 'min.insync.replicas', null, 1)).toBe(0)
    expect(await configsOf(client, topic)).toEqual({ 'retention.ms': `${DAY_MS}` })
    expect((await stream.stats()).retention).toEqual({ ageMs: DAY_MS, count: 7 })
  })

  it('loses none of several changes that come at once', async () => {
    const [client, topic] = [await wireClientOf(mesh()), newName()]
    const wanted = { 'segment.ms': '1', 'flush.ms': '2', 'retention.ms': '3000', 'max.message.bytes': '4' }
    await client.createTopic(topic)
    await Promise.all(
      Object.entries(wanted).map(async ([name, value]) => change(await wireClientOf(mesh()), topic, name, value)),
    )
    expect(await configsOf(client, topic)).toEqual(wanted)
  })

  it('can gain and lose compaction', async () => {
    const [client, topic] = [await wireClientOf(mesh()), newName()]
    await client.createTopic(topic, 2)
    expect(await change(client, topic, 'cleanup.policy', 'compact', 2)).toBe(0)
    expect(await configsOf(client, topic)).toEqual({ 'cleanup.policy': 'delete,compact' })
    expect((await client.produce(topic, ['no key'])).errorCode).toBe(Code.invalidRecord)
    await client.produce(topic, [{ key: 'k', value: 'v' }], { partition: 1 })
    expect(await change(client, topic, 'cleanup.policy', 'compact', 3)).toBe(0)
    expect((await client.produce(topic, ['no key'])).errorCode).toBe(0)
  })

  it('drops old keys with compact,delete, and sends no tombstones for them', async () => {
    const [client, topic] = [await wireClientOf(mesh()), newName()]
    await client.createTopic(topic, 1, { 'cleanup.policy': 'compact,delete', 'retention.ms': '1' })
    await client.produce(topic, [
      { key: 'a', value: '1' },
      { key: 'b', value: '1' },
    ])
    await eventually(async () => (await client.offsetAt(topic, -2)).offset === 2)
    expect(await client.fetch(topic, 2)).toMatchObject({ errorCode: 0, highWatermark: 2, records: [] })
  })

  it('survives an export and an import of the definitions', async () => {
    const [client, topic, sdk] = [await wireClientOf(mesh()), newName(), await mesh().client('n1')]
    const configs = { 'cleanup.policy': 'compact', 'max.message.bytes': '100' }
    await client.createTopic(topic, 3, configs)
    const streams = (await sdk.admin.exportDefinitions()).streams!.filter(({ stream }) => stream === topic)
    await client.call('DeleteTopics', { topics: [{ name: topic }] })
    await sdk.admin.importDefinitions({ streams })
    expect(await configsOf(client, topic)).toEqual(configs)
    expect(await sdk.stream(topic).stats()).toMatchObject({ isCompacted: true, partitions: { length: 3 } })
  })

  it('is managed by KafkaJS', async () => {
    const [admin, topic] = [await connected(kafkaJsOf(mesh()).admin()), newName()]
    expect(await admin.createTopics({ topics: [{ topic, numPartitions: 2 }] })).toBe(true)
    await admin.createPartitions({ topicPartitions: [{ topic, count: 3 }] })
    await expect(admin.createPartitions({ topicPartitions: [{ topic, count: 3 }] })).rejects.toThrow(
      'partitions is invalid',
    )
    const producer = await connected(kafkaJsOf(mesh()).producer({ idempotent: true }))
    await producer.send({ topic, messages: ['a', 'b'].map((value) => ({ value, partition: 2 })) })
    await admin.deleteTopicRecords({ topic, partitions: [{ partition: 2, offset: '1' }] })
    expect(await admin.fetchTopicOffsets(topic)).toContainEqual({ partition: 2, offset: '2', low: '1', high: '2' })
    await admin.deleteTopics({ topics: [topic] })
    expect(await admin.listTopics()).not.toContain(topic)
  })
})

describe('both worlds', () => {
  it("gives a producer's record to a reader, and to a queue with retries and dead letters", async () => {
    const [sdk, topic] = [await mesh().client('n1', { logger: false }), newName()]
    const [queue, dead] = [sdk.queue(newName()), sdk.queue(newName())]
    await dead.declare()
    await queue.declare({ maxAttempts: 2, retry: { initialMs: 0 }, deadLetter: dead.name })
    await queue.bind(topic)
    await queue.consume(() => Promise.reject(new Error('no')))
    const producer = await connected(kafkaJsOf(mesh()).producer())
    const headers = { 'content-type': 'application/json', raw: Buffer.of(0xff) }
    await producer.send({ topic, messages: [{ key: 'order-7', value: '{"total":3}', headers }] })
    const wanted = {
      topic,
      key: 'order-7',
      body: { total: 3 },
      headers: { 'content-type': 'application/json', raw: Uint8Array.of(0xff) },
    }
    const fieldsOf = ({ topic, key, body, headers }: typeof wanted) => ({
      topic,
      key,
      body,
      headers: { ...headers, raw: Uint8Array.from(headers.raw) },
    })
    expect(fieldsOf((await sdk.stream(topic).read().next()).value)).toEqual(wanted)
    expect(fieldsOf((await dead.receive({ waitMs: 60_000 }))[0] as never)).toEqual(wanted)
  })

  it('refuses a whole batch while a queue of its topic is full', async () => {
    const [client, topic, sdk] = [await wireClientOf(mesh()), newName(), await mesh().client('n1')]
    await client.createTopic(topic)
    const queue = sdk.queue(newName())
    await queue.declare({ maxLength: 2, overflow: 'reject' })
    await queue.bind(topic)
    expect((await client.produce(topic, ['a', 'b', 'c'])).errorCode).toBe(Code.notEnoughReplicas)
    expect((await client.produce(topic, ['a', 'b'])).baseOffset).toBe(0)
  })

  it("gives publishes and the keys of a store to Kafka's consumers", async () => {
    const [client, topic, sdk] = [await wireClientOf(mesh()), newName(), await mesh().client('n1')]
    await client.createTopic(topic)
    await sdk.publish(topic, { total: 3 }, { key: 'k', headers: { text: 'a', number: 1 } })
    await sdk.publish(topic, 'text')
    const headers = [
      ['text', 'a'],
      ['number', '1'],
    ]
    expect(await client.readAll(topic)).toMatchObject([
      { key: 'k', value: '{"total":3}', headers },
      { key: null, value: 'text' },
    ])
    const store = sdk.store(newName())
    await store.declare()
    await store.set('a', 1)
    await store.delete('a')
    await store.delete('never')
    expect(await client.fetch(store.name, 0)).toMatchObject({
      records: [
        { key: 'a', value: '1' },
        { key: 'a', value: null },
      ],
      markers: [],
      next: 3,
    })
  })
})
