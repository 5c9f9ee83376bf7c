/** What the clients of each protocol read at the destination of a link. */
import amqp from 'amqplib'
import { expect, it } from 'vitest'
import { GZIP } from '../../jepsen-lite/workloads/kafka/wire-client.ts'
import { connected, KAFKA, kafkaJsOf, wireClientOf } from '../adapters/kafka/cluster.ts'
import { REDIS_PORT, redisAt } from '../adapters/redis/cluster.ts'
import type { MeshNodeOptions } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { append, type Cluster, messagesIn, PATIENTLY, run, startCluster, stopped, untilLink } from './scene.ts'

const startPair = (options: MeshNodeOptions = {}) => Promise.all([startCluster({}, options), startCluster({}, options)])

it("The SDK's messages keep their properties, and reach the queues that are bound at the destination", async () => {
  const [a, b] = await startPair()
  await b.client.queue('q').declare()
  await b.client.queue('q').bind('orders.*')
  const options = { key: 'k', headers: { at: new Date(5), via: 'mail' }, correlationId: 'c', replyTo: 'r' }
  await a.client.stream('s').append('orders.new', { n: 1 }, options)
  await append(a, new Uint8Array(16 * 2 ** 20))
  await Promise.all(Array.from({ length: 4_200 }, (_, i) => a.client.stream('s').append(`t.${i}`, i)))
  run(a, b)
  await untilLink(b, { copied: 4_202, lag: 0 })
  const [message] = await b.client.queue('q').receive()
  const { topic, body, key, headers, correlationId, replyTo } = message!
  expect({ topic, body, key, headers, correlationId, replyTo }).toEqual({
    topic: 'orders.new',
    body: { n: 1 },
    ...options,
  })
})

it("Kafka's records keep partition, key, headers and timestamp, and aborted ones are not copied", async () => {
  const [a, b] = await startPair(KAFKA)
  const [from, to] = [await wireClientOf(a.mesh), await wireClientOf(b.mesh)]
  await from.createTopic('k', 3)
  await to.createTopic('copy', 3)
  const producer = await connected(kafkaJsOf(a.mesh).producer({ transactionalId: 'x' }))
  const key = Buffer.of(0xff, 0)
  for (const end of ['abort', 'commit'] as const) {
    const transaction = await producer.transaction()
    const messages = [{ partition: 2, key, value: end, timestamp: '1234', headers: { h: ['1', '2'] } }]
    await transaction.send({ topic: 'k', compression: 1, messages })
    await transaction[end]()
  }
  run(a, b, { stream: 'k', into: 'copy' })
  await untilLink(b, { copied: 1, lag: 0 })
  const consumer = await connected(kafkaJsOf(b.mesh).consumer({ groupId: 'g', maxWaitTimeInMs: 50 }))
  await consumer.subscribe({ topic: 'copy', fromBeginning: true })
  expect(
    await new Promise((resolve) => void consumer.run({ eachMessage: async (each) => resolve(each) })),
  ).toMatchObject({
    partition: 2,
    message: {
      key,
      value: Buffer.from('commit'),
      timestamp: '1234',
      headers: { h: [Buffer.from('1'), Buffer.from('2')] },
    },
  })
})

it('Records of a topic with LogAppendTime keep the time at which the source stored them', async () => {
  const [a, b] = await startPair(KAFKA)
  const [from, to] = [await wireClientOf(a.mesh), await wireClientOf(b.mesh)]
  for (const kafka of [from, to]) await kafka.createTopic('k', 1, { 'message.timestamp.type': 'LogAppendTime' })
  await from.produce('k', [{ key: 'x', value: 'x' }])
  const [original] = await messagesIn(a, 'k')
  await expect.poll(() => Date.now()).toBeGreaterThan(original!.timestamp.getTime() + 5)
  run(a, b, { stream: 'k' })
  await untilLink(b, { copied: 1 })
  const consumer = await connected(kafkaJsOf(b.mesh).consumer({ groupId: 'g', maxWaitTimeInMs: 50 }))
  await consumer.subscribe({ topic: 'k', fromBeginning: true })
  expect(
    await new Promise((resolve) => void consumer.run({ eachMessage: async (each) => resolve(each) })),
  ).toMatchObject({
    message: { timestamp: `${original!.timestamp.getTime()}` },
  })
})

it('A tombstone deletes its key at the destination, and one that has expired at the source stops the link', async () => {
  const [a, b] = await startPair(KAFKA)
  const [from, to] = [await wireClientOf(a.mesh), await wireClientOf(b.mesh)]
  const compact = { 'cleanup.policy': 'compact' }
  await from.createTopic('k', 1, {
    ...compact,
    'segment.ms': '1',
    'min.cleanable.dirty.ratio': '0',
    'delete.retention.ms': '1',
  })
  await to.createTopic('copy', 1, compact)
  const keys = async () => (await messagesIn(b, 'copy')).map(({ key }) => key).join('')
  const runner = run(a, b, { stream: 'k', into: 'copy' })
  await from.produce(
    'k',
    [...'xy'].map((key) => ({ key, value: key })),
    GZIP,
  )
  await expect.poll(keys, PATIENTLY).toBe('xy')
  await from.produce('k', [{ key: 'x', value: null }])
  await expect.poll(keys, PATIENTLY).toBe('y')
  await runner.close()
  await from.produce('k', [
    { key: 'y', value: null },
    { key: 'z', value: 'z' },
  ])
  await expect.poll(async () => (await from.readAll('k')).length, PATIENTLY).toBe(1)
  run(a, b, { stream: 'k', into: 'copy' })
  await untilLink(b, stopped('gap', 'tombstones'))
  await b.client.admin.skipLink('l')
  await expect.poll(keys, PATIENTLY).toBe('yz')
}, 180_000)

it("AMQP's messages keep their properties, whatever their routing keys", async () => {
  const [a, b] = await startPair({ amqp: { listen: '127.0.0.1:0' } })
  const open = async ({ mesh }: Cluster) =>
    closeAfterTest(await amqp.connect(`amqp://127.0.0.1:${mesh.node('n1').adapterPorts.amqp}`)).createConfirmChannel()
  const [from, to] = [await open(a), await open(b)]
  await from.bindQueue('s', 'amq.fanout', '')
  const properties = {
    messageId: 'm',
    appId: 'shop',
    type: 't',
    timestamp: 7,
    priority: 3,
    headers: { n: [1, { a: true }] },
  }
  for (const key of ['a.b', '', 'a b']) from.publish('amq.fanout', key, Buffer.from('body'), properties)
  run(a, b)
  const got: unknown[] = []
  await to.prefetch(10)
  await to.consume('s', (message) => got.push(message), { arguments: { 'x-stream-offset': 'first' } })
  await expect.poll(() => got, PATIENTLY).toMatchObject(Array(3).fill({ content: Buffer.from('body'), properties }))
  expect((await messagesIn(b)).map(({ topic }) => topic)).toEqual(['a.b', 's', 'a%20b'])
})

it("Redis's entries keep their fields, with order, repeats and bytes", async () => {
  const [a, b] = await startPair(REDIS_PORT)
  const entries = [
    ['b', '1', '2', Buffer.of(0xff), 'b', '3'],
    ['plain', 'text'],
  ].map((fields) => fields.map((field) => Buffer.from(field)))
  for (const fields of entries) await redisAt(a.mesh).xadd('s', '*', ...fields)
  run(a, b)
  await untilLink(b, { copied: 2 })
  expect((await redisAt(b.mesh).xrangeBuffer('s', '-', '+')).map(([, fields]) => fields)).toEqual(entries)
})
