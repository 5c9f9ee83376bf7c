/** Names that a client cannot have: Redis's store, Kafka's internal topics, and names of the other kind of object. */
import amqplib from 'amqplib'
import { beforeEach, describe, expect, it } from 'vitest'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { callApi, namesOf } from '../../admin/management/api-client.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { connected, KAFKA, kafkaJsOf, wireClientOf } from '../kafka/cluster.ts'
import { REDIS_PORT, redisAt } from '../redis/cluster.ts'
import { endpointOf, errorOf, newName, sqsAt, useCluster } from '../sqs/cluster.ts'

const KEYS = 'meshmq.keys'
const STREAM = { arguments: { 'x-queue-type': 'stream' } }
const RULE = 'a queue cannot share its name with a stream or Kafka topic'
const ignore = () => {}
const lines: Record<string, unknown>[] = []
const warn = (message: string, fields = {}) => void lines.push({ message, ...fields })
const logger = { debug: ignore, info: ignore, error: ignore, warn }
const mesh = useCluster(1, { ...KAFKA, ...REDIS_PORT, amqp: { listen: '127.0.0.1:0' }, logger })

const api = (path: string, method = 'GET', body?: object) => callApi(mesh().url('n1'), path, { method, body })
const sdk = async () => closeAfterTest(await mesh().client('n1', { logger: false }))

async function channel(vhost = '') {
  const connection = await amqplib.connect(`amqp://127.0.0.1:${mesh().node('n1').amqpPort}/${vhost}`, { noDelay: true })
  connection.on('error', ignore)
  closeAfterTest({ close: () => connection.close().catch(ignore) })
  return (await connection.createConfirmChannel()).on('error', ignore)
}

async function metadata(name: string, allowAutoTopicCreation = true) {
  return (await (await wireClientOf(mesh())).call('Metadata', { topics: [{ name }], allowAutoTopicCreation }))
    .topics[0]!
}

async function createTopic(name: string) {
  const topics = [{ name, numPartitions: 1, replicationFactor: -1, assignments: [], configs: [] }]
  return (await (await wireClientOf(mesh())).call('CreateTopics', { topics })).topics[0]!
}

async function deleteTopic(topic: { name: string | null; topicId?: string }) {
  return (await (await wireClientOf(mesh())).call('DeleteTopics', { topics: [topic] })).responses[0]!
}

it('no other protocol takes the name of the store before the first Redis key', async () => {
  expect((await metadata(KEYS)).errorCode).toBe(Code.unknownTopicOrPartition)
  expect((await createTopic(KEYS)).errorCode).toBe(Code.invalidTopic)
  for (const options of [{}, STREAM])
    await expect((await channel()).assertQueue(KEYS, options)).rejects.toThrow(/403.*reserved for the keys of Redis/)
  const imported = await api('definitions', 'POST', { queues: [{ name: KEYS, vhost: '/', durable: true }] })
  expect(imported.body.omissions).toMatchObject([{ name: KEYS, reason: expect.stringContaining('reserved') }])
  expect(await redisAt(mesh()).set('first', 'key')).toBe('OK')
})

describe("the store of Redis's keys", () => {
  beforeEach(async () => {
    await redisAt(mesh()).set('cart', 'full')
  })

  it('is in no list or total', async () => {
    await createTopic('listed')
    const lists = await Promise.all(['queues', 'queues/%2F', 'bindings', 'definitions'].map((path) => api(path)))
    expect(JSON.stringify(lists)).not.toContain(KEYS)
    expect(namesOf(lists[0]!)).toEqual(['listed', 'meshmq.dead-letters'])
    expect((await api('overview')).body).toMatchObject({ object_totals: { queues: 2 }, queue_totals: { messages: 0 } })
    expect((await api('vhosts/%2F')).body.messages).toBe(0)
    const kafka = await wireClientOf(mesh())
    expect((await kafka.call('Metadata', { topics: null })).topics).toMatchObject([{ name: 'listed' }])
    expect((await kafka.call('DescribeLogDirs', { topics: null })).results[0]!.topics).toMatchObject([
      { name: 'listed' },
    ])
    expect((await sqsAt(endpointOf(mesh())).listQueues({})).QueueUrls).toBeUndefined()
  })

  it('is not matched by a pattern subscription', async () => {
    await createTopic('matched')
    const kafka = await wireClientOf(mesh())
    const { assignment } = await kafka.call('ConsumerGroupHeartbeat', {
      groupId: 'pattern',
      memberId: 'member',
      memberEpoch: 0,
      rebalanceTimeoutMs: 60_000,
      subscribedTopicRegex: 'm.*',
      topicPartitions: [],
    })
    expect(assignment!.topicPartitions).toMatchObject([{ topicId: (await metadata('matched')).topicId }])
  })

  it('survives every call that deletes, purges or shortens', async () => {
    await expect((await channel()).deleteQueue(KEYS)).rejects.toThrow(/406.*reserved for the keys of Redis/)
    await expect((await channel()).purgeQueue(KEYS)).rejects.toThrow()
    await (await channel())
      .assertQueue(KEYS, { arguments: { ...STREAM.arguments, 'x-max-length-bytes': 1 } })
      .catch(ignore)
    for (const path of [`queues/%2F/${KEYS}`, `queues/%2F/${KEYS}/contents`, 'vhosts/%2F'])
      expect((await api(path, 'DELETE')).status).toBe(400)
    expect(lines).toContainEqual(
      expect.objectContaining({ action: 'deleteStream', subject: KEYS, result: 'Precondition' }),
    )
    expect((await api('vhosts/meshmq', 'PUT')).status).toBe(400)
    for (const path of ['policies/%2F/short', 'operator-policies/%2F/short']) {
      expect((await api(path, 'PUT', { pattern: 'keys', definition: { 'max-length-bytes': 1 } })).status).toBe(201)
    }

    const kafka = await wireClientOf(mesh())
    const resources = [{ resourceType: 2, resourceName: KEYS, configs: [{ name: 'retention.bytes', value: '1' }] }]
    const trimmed = [{ name: KEYS, partitions: [{ partitionIndex: 0, offset: -1 }] }]
    const results = [
      await deleteTopic({ name: KEYS }),
      await deleteTopic({ name: null, topicId: (await metadata(KEYS)).topicId }),
      (await kafka.call('DeleteRecords', { topics: trimmed })).topics[0]!.partitions[0]!,
      (await kafka.call('AlterConfigs', { resources })).responses[0]!,
      (await kafka.call('IncrementalAlterConfigs', { resources })).responses[0]!,
    ]
    const { policyViolation: refused, invalidConfig } = Code
    expect(results.map(({ errorCode }) => errorCode)).toEqual([refused, refused, refused, invalidConfig, invalidConfig])

    const sqs = sqsAt(endpointOf(mesh()))
    for (const call of ['deleteQueue', 'purgeQueue'] as const)
      expect(await errorOf(sqs[call]({ QueueUrl: `${endpointOf(mesh())}/0/${KEYS}` }))).toBe('QueueDoesNotExist')
    expect(await redisAt(mesh()).get('cart')).toBe('full')
    expect((await api(`queues/%2F/${KEYS}`)).body.effective_policy_definition).toEqual({})
  })

  it('can be read by its name and its id, and listed and deleted with the SDK', async () => {
    const consumer = await connected(kafkaJsOf(mesh()).consumer({ groupId: 'reader', maxWaitTimeInMs: 50 }))
    await consumer.subscribe({ topic: KEYS, fromBeginning: true })
    const keys: string[] = []
    await consumer.run({ eachMessage: async ({ message }) => void keys.push(String(message.key)) })
    await eventually(() => keys.includes('cart'))
    await consumer.stop()
    const topics = [{ name: null, topicId: (await metadata(KEYS)).topicId }]
    expect((await (await wireClientOf(mesh())).call('Metadata', { topics })).topics).toMatchObject([{ name: KEYS }])
    expect((await (await channel()).checkQueue(KEYS)).messageCount).toBeGreaterThan(0)
    const client = await sdk()
    expect(await client.admin.streams()).toContainEqual(expect.objectContaining({ stream: KEYS }))
    await client.stream(KEYS).delete()
    expect(await redisAt(mesh()).get('cart')).toBeNull()
  })
})

describe("Kafka's internal topics", () => {
  it.each(['__consumer_offsets', '__transaction_state', '__share_group_state'])('%s is not created', async (name) => {
    expect((await metadata(name)).errorCode).toBe(Code.invalidTopic)
    expect(await createTopic(name)).toMatchObject({
      errorCode: Code.invalidTopic,
      errorMessage: expect.stringContaining('internal topic'),
    })
    expect((await metadata(name, false)).errorCode).toBe(Code.unknownTopicOrPartition)
  })

  it('other names with two underscores are ordinary', async () => {
    expect((await metadata('__debezium-heartbeat')).errorCode).toBe(Code.none)
    expect((await createTopic('__consumer_offsets_copy')).errorCode).toBe(Code.none)
  })

  it('one that an earlier release has created is listed, keeps its records, and can be deleted', async () => {
    const topic = '__consumer_offsets'
    await (await sdk()).stream(topic).declare({ retention: 'forever' })
    await (await connected(kafkaJsOf(mesh()).producer())).send({ topic, messages: [{ value: 'kept' }] })
    const admin = await connected(kafkaJsOf(mesh()).admin())
    expect(await admin.listTopics()).toContain(topic)
    expect(await admin.fetchTopicOffsets(topic)).toMatchObject([{ low: '0', high: '1' }])
    expect(lines).toContainEqual({ message: expect.stringContaining('delete it'), topic })
    await admin.deleteTopics({ topics: [topic] })
    expect((await metadata(topic)).errorCode).toBe(Code.invalidTopic)
  })
})

describe('a name that the other kind of object has', () => {
  const linesAbout = (name: string) =>
    lines.filter((line) => JSON.stringify(line).includes(`${name}'`) || Object.values(line).includes(name))

  it("is explained to Kafka's clients, and logged once however often they retry", async () => {
    const name = newName()
    await (await channel()).assertQueue(name)
    const text = `${RULE}, and the queue '${name}' exists already`
    for (let i = 0; i < 3; i++) {
      expect((await metadata(name)).errorCode).toBe(Code.invalidTopic)
      expect((await metadata(name, false)).errorCode).toBe(Code.unknownTopicOrPartition)
      expect(await createTopic(name)).toMatchObject({ errorCode: Code.invalidTopic, errorMessage: text })
    }
    expect(linesAbout(name)).toEqual([
      { message: RULE, protocol: 'kafka', wanted: 'stream', existing: `queue '${name}'` },
    ])
    expect((await deleteTopic({ name })).errorMessage).toContain(text)
  })

  it('is explained to the clients of AMQP and SQS, and to an import, and logged once for each protocol', async () => {
    const [name, sqs] = [newName(), sqsAt(endpointOf(mesh()))]
    await createTopic(name)
    const text = `${RULE}, and the stream '${name}' exists already`
    for (let i = 0; i < 3; i++) {
      await expect((await channel()).assertQueue(name)).rejects.toThrow(`PRECONDITION_FAILED - ${text}`)
      await expect((await channel()).assertQueue(name, { exclusive: true })).rejects.toThrow(
        `RESOURCE_LOCKED - ${text}`,
      )
      await expect(sqs.createQueue({ QueueName: name })).rejects.toThrow(text)
      await expect(sqs.getQueueUrl({ QueueName: name })).rejects.toThrow(text)
    }
    expect((await api(`queues/%2F/${name}`, 'PUT', { durable: true })).body.reason).toBe(text)
    const line = { message: RULE, wanted: 'queue', existing: `stream '${name}'` }
    expect(linesAbout(name)).toEqual(['amqp', 'sqs'].map((protocol) => ({ ...line, protocol })))
    const imported = await api('definitions', 'POST', { queues: [{ name, vhost: '/', durable: true }] })
    expect(imported.body.omissions).toMatchObject([{ name, reason: text }])
  })

  it("is explained to an AMQP client that declares a stream, except where RabbitMQ's own error applies", async () => {
    const [foreign, own] = [newName(), newName()]
    await sqsAt(endpointOf(mesh())).createQueue({ QueueName: foreign })
    await expect((await channel()).assertQueue(foreign, STREAM)).rejects.toThrow(
      `the queue '${foreign}' exists already`,
    )
    await (await channel()).assertQueue(own)
    await expect((await channel()).assertQueue(own, STREAM)).rejects.toThrow("inequivalent arg 'x-queue-type'")
  })

  it('is explained to an AMQP client if it is a Redis list in memory', async () => {
    const name = newName()
    await redisAt(mesh()).eval("return redis.call('RPUSH', KEYS[1], 'x')", 1, name)
    for (const options of [{}, STREAM])
      await expect((await channel()).assertQueue(name, options)).rejects.toThrow(/406.*a Redis list in memory/)
  })

  it("is explained to a Redis client, except among Redis's own keys", async () => {
    const [redis, topic, queue, own] = [redisAt(mesh()), newName(), newName(), newName()]
    await createTopic(topic)
    await (await channel()).assertQueue(queue)
    await expect(redis.rpush(topic, 'x')).rejects.toThrow(`${RULE}, and the stream '${topic}' exists already`)
    await expect(redis.xadd(queue, '*', 'a', 'b')).rejects.toThrow(`${RULE}, and the queue '${queue}' exists already`)
    expect(linesAbout(topic)).toMatchObject([{ message: RULE, protocol: 'redis' }])
    await redis.xadd(own, '*', 'a', 'b')
    await expect(redis.rpush(own, 'x')).rejects.toThrow(/^WRONGTYPE .* wrong kind of value$/)
  })

  it('is free in a virtual host', async () => {
    const name = newName()
    await createTopic(name)
    await api('vhosts/rabbit', 'PUT')
    const imported = await api('definitions/rabbit', 'POST', { queues: [{ name, durable: true }] })
    expect(imported.status).toBe(204)
    const amqp = await channel('rabbit')
    await amqp.assertQueue(name)
    amqp.sendToQueue(name, Buffer.from('job'))
    await amqp.waitForConfirms()
    const admin = await connected(kafkaJsOf(mesh()).admin())
    expect(await admin.fetchTopicOffsets(name)).toMatchObject([{ high: '0' }])
    expect(await (await sdk()).queue(`rabbit.${name}`).stats()).toMatchObject({ ready: 1 })
  })
})
