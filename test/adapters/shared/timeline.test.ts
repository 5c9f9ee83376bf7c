/** Timelines of messages that the clients of AMQP, Kafka, SQS, SNS and Redis publish and consume. */
import { SNS } from '@aws-sdk/client-sns'
import amqplib from 'amqplib'
import { beforeEach, describe, expect, it } from 'vitest'
import type { Client } from '../../../client/index.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { connected, KAFKA, kafkaJsOf } from '../kafka/cluster.ts'
import { REDIS_PORT, redisAt } from '../redis/cluster.ts'
import { endpointOf, newName, newQueue, settingsFor, sqsAt, useCluster } from '../sqs/cluster.ts'

const AMQP = { amqp: { listen: '127.0.0.1:0' } }
const mesh = useCluster(1, { ...KAFKA, ...REDIS_PORT, ...AMQP })

let sdk: Client
let name: string

beforeEach(async () => {
  sdk = await mesh().client('n1', { name: 'sdk', logger: false })
  name = newName()
})

/** For each message, its stays as `QUEUE [OUTCOMES] END`. */
async function stays(text: string, client = sdk): Promise<string[][]> {
  const { messages } = await client.timeline(text)
  return messages.map(({ copies }) =>
    copies.map(({ queue, attempts, end }) => `${queue} [${attempts.map(({ outcome }) => outcome)}] ${end}`),
  )
}

const only = async (text: string) => {
  const { messages } = await sdk.timeline(text)
  expect(messages).toHaveLength(1)
  return messages[0]!
}

async function channelAt(at: LoopbackMesh, connection_name: string, login = '', host = '') {
  const url = `amqp://${login}127.0.0.1:${at.node('n1').adapterPorts.amqp}/${host}`
  const connection = await amqplib.connect(url, { noDelay: true, clientProperties: { connection_name } })
  closeAfterTest({ close: () => connection.close().catch(() => {}) })
  return await connection.createConfirmChannel()
}

describe('AMQP', () => {
  it('a message is found by its correlation_id, with its exchange, its clients and no headers', async () => {
    const [shop, billing] = [await channelAt(mesh(), 'shop'), await channelAt(mesh(), 'billing')]
    await shop.assertExchange(name, 'headers')
    await shop.assertQueue(name)
    await shop.bindQueue(name, name, '', { region: 'eu' })
    const options = {
      correlationId: `${name}-c`,
      headers: { region: 'eu', card: '4111-1111' },
      contentType: 'text/plain',
    }
    shop.publish(name, 'created', Buffer.from('x'), options)
    await shop.waitForConfirms()
    billing.nack((await billing.get(name)) as never)
    billing.ack((await eventually(() => billing.get(name))) as never)
    await expect.poll(() => stays(`${name}-c`)).toEqual([[expect.stringMatching(/\[\w+,acknowledged\] acknowledged/)]])
    const message = await only(`${name}-c`)
    expect(message).toMatchObject({
      topic: 'created',
      exchange: name,
      publisher: { name: expect.stringContaining('shop') },
    })
    expect(message.copies[0]!.attempts[1]!.consumer!.name).toContain('billing')
    expect(JSON.stringify(message)).not.toContain('4111')
  })

  it('a message of a delayed exchange is followed into its queue', async () => {
    const channel = await channelAt(mesh(), 'shop')
    await channel.assertExchange(name, 'x-delayed-message', { arguments: { 'x-delayed-type': 'direct' } })
    await channel.assertQueue(name)
    await channel.bindQueue(name, name, 'k')
    channel.publish(name, 'k', Buffer.from('x'), { correlationId: `${name}-c`, headers: { 'x-delay': 50 } })
    channel.ack((await eventually(() => channel.get(name))) as never)
    await expect.poll(async () => (await stays(`${name}-c`))[0]?.at(-1)).toBe(`${name} [acknowledged] acknowledged`)
    expect((await stays(`${name}-c`)).flat().join()).not.toMatch(/unknown|queued/)
  })

  it('a user of one virtual host finds nothing of another, although the names and the id are the same', async () => {
    const own = closeAfterTest(await LoopbackMesh.start({ ...AMQP, tokens: ['master'] }, 1))
    const root = await own.client('n1', { token: 'master', logger: false })
    for (const host of ['prod', 'test']) {
      await root.admin.addVirtualHost(host)
      const token = `the-token-of-${host}-0123456789`
      await root.admin.setUser(host, { tokens: { token }, rights: { queues: [`${host}.#`] } })
      const channel = await channelAt(own, host, `${host}:${token}@`, host)
      await channel.assertQueue('orders')
      channel.sendToQueue('orders', Buffer.from('x'), { correlationId: 'order-1' })
      await channel.waitForConfirms()
    }
    const tester = await own.client('n1', { token: 'the-token-of-test-0123456789', logger: false })
    expect(await stays('order-1', tester)).toEqual([['test.orders [] queued']])
    const [ofProd] = (await root.timeline('order-1')).messages
    expect(ofProd).toMatchObject({ publisher: { user: 'prod' }, copies: [{ queue: 'prod.orders' }] })
    expect(await stays(ofProd!.id, tester)).toEqual([])
  })
})

describe('SQS', () => {
  it('a message is found by its MessageId, its group and its deduplication id', async () => {
    const queue = await newQueue(sqsAt(endpointOf(mesh())), { FifoQueue: 'true' })
    const { MessageId } = await queue.send('x', { MessageGroupId: `${name}-g`, MessageDeduplicationId: `${name}-d` })
    await queue.hide((await queue.receive())[0], 0)
    await queue.delete((await queue.receive({ WaitTimeSeconds: 10 }))[0])
    for (const text of [MessageId!, `${name}-g`, `${name}-d`])
      expect(await stays(text)).toEqual([[expect.stringMatching(/\.fifo \[\w+,acknowledged\] acknowledged$/)]])
  })

  it('a delete after the visibility timeout is an end', async () => {
    const queue = await newQueue(sqsAt(endpointOf(mesh())))
    const { MessageId } = await queue.send('x')
    const [received] = await queue.receive({ VisibilityTimeout: 0 })
    await eventually(async () => (await sdk.queue(queue.name).stats({ consistent: true })).ready === 1)
    await queue.delete(received)
    expect((await only(MessageId!)).copies).toMatchObject([{ end: expect.stringMatching(/acknowledged|removed/) }])
  })

  it("the MessageId of SNS's Publish finds the messages of all formats", async () => {
    const sqs = sqsAt(endpointOf(mesh()))
    const sns = new SNS(settingsFor(endpointOf(mesh())))
    closeAfterTest({ close: async () => sns.destroy() })
    const { TopicArn } = await sns.createTopic({ Name: name })
    const queues = [await newQueue(sqs), await newQueue(sqs)]
    for (const [i, { arn }] of queues.entries())
      await sns.subscribe({
        TopicArn,
        Protocol: 'sqs',
        Endpoint: arn,
        Attributes: { RawMessageDelivery: `${i === 0}` },
      })
    const { MessageId } = await sns.publish({ TopicArn, Message: 'x' })
    await queues[0]!.delete((await queues[0]!.receive())[0])
    expect((await stays(MessageId!)).flat().sort()).toEqual(
      [`${queues[0]!.name} [acknowledged] acknowledged`, `${queues[1]!.name} [] queued`].sort(),
    )
  })
})

describe('Kafka', () => {
  it.each([false, true])('a record is found by its id, and followed into a group. Transaction: %s', async (inTx) => {
    await sdk.stream(name).declare({ retention: 'forever' })
    const group = sdk.stream(name).group('g')
    await group.declare()
    const kafka = kafkaJsOf(mesh(), ['n1'], { clientId: 'tracker' })
    const producer = await connected(kafka.producer(inTx ? { transactionalId: name, idempotent: true } : {}))
    const batch = { topic: name, messages: [{ value: 'a' }, { value: 'b' }] }
    const transaction = inTx ? await producer.transaction() : undefined
    await (transaction ?? producer).send(batch)
    await transaction?.commit()
    const [first] = await group.receive({ max: 1, waitMs: 10_000 })
    const [second] = await group.receive({ max: 1, waitMs: 10_000 })
    await second!.ack()
    expect(await only(second!.id)).toMatchObject({
      topic: name,
      streams: [name],
      publisher: { name: expect.stringContaining('tracker') },
    })
    expect(await stays(first!.id)).toEqual([[`${name}.g [running] queued`]])
    expect(await stays(second!.id)).toEqual([[`${name}.g [acknowledged] acknowledged`]])
  })

  it('a compacted topic leaves no trace', async () => {
    const admin = await connected(kafkaJsOf(mesh()).admin())
    await admin.createTopics({
      topics: [{ topic: name, configEntries: [{ name: 'cleanup.policy', value: 'compact' }] }],
    })
    const producer = await connected(kafkaJsOf(mesh()).producer())
    await producer.send({ topic: name, messages: [{ key: `${name}-k`, value: 'a' }] })
    const [{ id }] = (await Array.fromAsync(sdk.stream(name).read({ follow: false }))) as [never]
    expect([await stays(`${name}-k`), await stays(id)]).toEqual([[], []])
  })
})

describe('Redis', () => {
  it('an element is followed through a move, a pop, LREM and the deletion of its list', async () => {
    const redis = redisAt(mesh(), 'n1', { connectionName: 'celery' })
    await redis.rpush(name, 'moved', 'popped', 'deleted')
    const [moved, popped, deleted] = (await sdk.queue(name).list()).messages.map(({ id }) => id)
    await redis.lmove(name, `${name}-working`, 'LEFT', 'RIGHT')
    await redis.lrem(`${name}-working`, 1, 'moved')
    await redis.lpop(name)
    await redis.del(name)
    expect((await only(moved!)).copies.map(({ queue, end }) => `${queue} ${end}`)).toEqual([
      `${name} moved`,
      `${name}-working acknowledged`,
    ])
    expect(await stays(popped!)).toEqual([[`${name} [acknowledged] acknowledged`]])
    expect(await stays(deleted!)).toEqual([[`${name} [] purged`]])
    expect((await only(popped!)).publisher!.name).toMatch(/celery|redis/i)
  })

  it('DEL between two pushes of a transaction ends only the first element', async () => {
    await sdk.queue(name).declare()
    await redisAt(mesh()).multi().rpush(name, 'old').del(name).rpush(name, 'new').exec()
    const [{ id }] = (await sdk.queue(name).list()).messages as [never]
    expect(await stays(id)).toEqual([[`${name} [] queued`]])
  })

  it('the elements of a list that expires have expired', async () => {
    const redis = redisAt(mesh())
    await redis.rpush(name, 'a')
    const [{ id }] = (await sdk.queue(name).list()).messages as [never]
    await redis.pexpire(name, 1)
    await eventually(async () => (await redis.exists(name)) === 0)
    expect(await stays(id)).toEqual([[`${name} [] expired`]])
  })

  it('the elements of a list that becomes a key in memory have moved', async () => {
    const redis = redisAt(mesh())
    await redis.rpush(name, 'a', 'c')
    const [{ id }] = (await sdk.queue(name).list()).messages as [never]
    await redis.linsert(name, 'BEFORE', 'c', 'b')
    expect(await redis.lrange(name, 0, -1)).toEqual(['a', 'b', 'c'])
    expect(await stays(id)).toEqual([[`${name} [] moved`]])
  })

  it('an entry is in its stream', async () => {
    await redisAt(mesh()).xadd(name, '*', 'a', 'b')
    const [{ id }] = (await Array.fromAsync(sdk.stream(name).read({ follow: false }))) as [never]
    expect(await only(id)).toMatchObject({ topic: name, streams: [name], copies: [] })
  })
})
