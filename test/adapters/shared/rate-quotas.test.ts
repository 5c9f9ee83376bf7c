import { PublishBatchCommand, SNSClient } from '@aws-sdk/client-sns'
import { ReceiveMessageCommand, SendMessageCommand, SQSClient } from '@aws-sdk/client-sqs'
import amqp from 'amqplib'
import { Redis } from 'ioredis'
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest'
import type { Client, QuotaChanges } from '../../../client/index.ts'
import { batchOf } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { eventually } from '../../support/eventually.ts'
import { bytesOf, caller, inbox, json, replyTo } from '../amqp/rpc.ts'
import { wireClientOf } from '../kafka/cluster.ts'

const LARGE = 'x'.repeat(200_000)
const GROW = "redis.call('SET', KEYS[1], string.rep('x', 100000))"
const PASSWORD = 'the-password'
const TOKEN = 'root-0123456789abcdef'
const listen = { listen: '127.0.0.1:0' }
let mesh: LoopbackMesh
let root: Client

beforeAll(async () => {
  const adapters = { amqp: listen, kafka: listen, redis: listen, sqs: listen }
  mesh = await LoopbackMesh.start({ tokens: [TOKEN], accessKeySecret: 's'.repeat(40), ...adapters }, 1)
})
beforeEach(async () => {
  root = await mesh.client('n1', { token: TOKEN })
})
afterAll(() => mesh.close())

async function addUser(user: string, quotas: QuotaChanges = { bytesPerSecond: 1_000 }) {
  const rights = { queues: ['#'], publish: ['#'] }
  await root.admin.setUser(user, { password: PASSWORD, rights, quotas })
  return {
    untilThrottled: () =>
      eventually(async () => {
        const { connections } = await root.admin.connections({ search: user })
        return connections.some(({ isThrottled }) => isThrottled)
      }),
    lift: () => root.admin.setUser(user, { quotas: { bytesPerSecond: null, messagesPerSecond: null } }),
  }
}

const ready = async (queue: string) => (await root.queue(queue).stats({ consistent: true })).ready

function call(user: string, path: string, options: object = {}): Promise<Response> {
  const headers = { authorization: user === '' ? `Bearer ${TOKEN}` : `Basic ${btoa(`${user}:${PASSWORD}`)}` }
  return fetch(`http://127.0.0.1:${mesh.node('n1').port}${path}`, { headers, ...options })
}

it('stops reading an AMQP connection at its next publish, but not at an acknowledgement', async () => {
  const { untilThrottled, lift } = await addUser('rabbit')
  const connection = await amqp.connect(`amqp://rabbit:${PASSWORD}@127.0.0.1:${mesh.node('n1').amqpPort}`)
  const channel = await connection.createConfirmChannel()
  await channel.assertQueue('done')
  await channel.assertQueue('held')
  const acknowledged = new Promise((resolve) => channel.consume('done', (message) => resolve(channel.ack(message!))))
  await channel.checkQueue('done')
  channel.sendToQueue('done', Buffer.from(LARGE))
  await acknowledged
  channel.sendToQueue('held', Buffer.from('next'))
  await untilThrottled()
  await eventually(async () => expect(await root.queue('done').stats()).toMatchObject({ ready: 0, unsettled: 0 }))
  expect(await ready('held')).toBe(0)
  await lift()
  await channel.waitForConfirms()
  expect(await ready('held')).toBe(1)
  await connection.close()
})

it("counts an AMQP caller's requests as messages, but not a worker's replies and reports on jobs", async () => {
  const { untilThrottled, lift } = await addUser('serving', { bytesPerSecond: 1_000 })
  await root.admin.setUser('serving', { rights: { queues: ['#'], publish: ['#'], respond: ['#'] } })
  const renders = root.queue('renders')
  await renders.declare({ results: { ttlMs: 3_600_000 } })
  const { id } = await renders.send(1)
  await root.respond('own', () => 1)
  const open = async () => {
    const connection = await amqp.connect(`amqp://serving:${PASSWORD}@127.0.0.1:${mesh.node('n1').amqpPort}`)
    onTestFinished(() => connection.close())
    return await connection.createChannel()
  }
  const [worker, calling] = [await open(), await open()]
  const [requests, jobs] = [await inbox(worker, 'amq.request.price'), await inbox(worker, 'renders')]
  const call = await caller(calling)
  // This request leaves the identity over its quota for minutes.
  await call('amq.request.own', Buffer.from(LARGE))
  let isAnswered = false
  const held = call('amq.request.own', bytesOf(1)).then(() => (isAnswered = true))
  await untilThrottled()
  try {
    const replying = root.request('price', 1)
    replyTo(worker, await requests.next(), bytesOf(21), json)
    expect((await replying).body).toBe(21)
    const job = await jobs.next()
    worker.sendToQueue(`amq.job.${job.fields.deliveryTag}`, bytesOf('done'), json)
    worker.ack(job)
    expect([await renders.result(id), isAnswered]).toEqual(['done', false])
  } finally {
    await lift()
    await held
  }
})

it('stops reading all Redis connections of an identity', async () => {
  const { untilThrottled, lift } = await addUser('cache')
  const open = () => new Redis({ port: mesh.node('n1').adapterPorts.redis!, username: 'cache', password: PASSWORD })
  const [first, second] = [open(), open()]
  onTestFinished(() => void [first, second].map((each) => each.disconnect()))
  await Promise.all([first.ping(), second.ping()])
  await first.rpush('list', LARGE)
  const pushing = second.rpush('list', 'next')
  await untilThrottled()
  expect(await ready('list')).toBe(1)
  await lift()
  expect(await pushing).toBe(2)
})

it.each<[string, QuotaChanges, (redis: Redis) => Promise<unknown>]>([
  ['elements', { messagesPerSecond: 10 }, (redis) => redis.rpush('elements', ...Array(2_000).fill('x'))],
  ['script', { bytesPerSecond: 1_000 }, (redis) => redis.eval(GROW, 1, 'script')],
  ['scripts', { bytesPerSecond: 1_000 }, (redis) => redis.pipeline().eval(GROW, 1, 'a').eval(GROW, 1, 'b').exec()],
])('counts what a Redis command stores beyond its request: %s', async (username, quotas, store) => {
  const { untilThrottled, lift } = await addUser(username, quotas)
  const redis = new Redis({ port: mesh.node('n1').adapterPorts.redis!, username, password: PASSWORD })
  onTestFinished(() => redis.disconnect())
  await store(redis)
  const next = redis.ping()
  await untilThrottled()
  await lift()
  expect(await next).toBe('PONG')
})

it("counts AMQP's renewals", async () => {
  const { untilThrottled, lift } = await addUser('renewing')
  const connection = await amqp.connect(`amqp://renewing:${PASSWORD}@127.0.0.1:${mesh.node('n1').amqpPort}`)
  const renewing = (async () => {
    for (let i = 0; i < 50; i++) await connection.updateSecret(Buffer.alloc(3_000, 'x'), 'renewal')
  })()
  await untilThrottled()
  await lift()
  await renewing
  await connection.close()
})

it('drops the backlog of throttled AMQP and Redis clients that have died', async () => {
  const { untilThrottled } = await addUser('killed', { messagesPerSecond: 20 })
  const { amqpPort, adapterPorts } = mesh.node('n1')
  const redis = new Redis({ port: adapterPorts.redis!, username: 'killed', password: PASSWORD, retryStrategy: null })
  const connection = await amqp.connect(`amqp://killed:${PASSWORD}@127.0.0.1:${amqpPort}`)
  connection.on('error', () => {})
  const channel = await connection.createConfirmChannel()
  await redis.ping()
  for (let i = 0; i < 5_000; i++) {
    redis.set('killed', i).catch(() => {})
    channel.sendToQueue('nowhere', Buffer.from('x'))
  }
  await untilThrottled()
  for (const { stream } of [redis, connection.connection as never]) stream.resetAndDestroy()
  await eventually(async () => (await root.admin.connections({ search: 'killed' })).connections.length === 0)
})

it('does not count publishing over HTTP as a connection of the identity', async () => {
  await addUser('page', { connectionsPerIdentity: 1, queuedMessages: 100 })
  const logIn = () => mesh.client('n1', { user: 'page', password: PASSWORD, reconnect: false })
  expect((await call('page', '/publish/t?requireQueue=false', { method: 'POST', body: 'x' })).status).toBe(200)
  await logIn()
  await expect(logIn()).rejects.toThrow('quota of 1 for connections per identity')
})

it("counts Kafka's records, reports the throttle time, and holds a further connection back", async () => {
  const { untilThrottled, lift } = await addUser('logs', { messagesPerSecond: 5 })
  const stream = root.stream('logs')
  await stream.declare({ retention: 'forever' })
  const [first, second] = [await wireClientOf(mesh), await wireClientOf(mesh)]
  for (const client of [first, second]) await client.logIn('logs', PASSWORD)
  const partitionData = [{ index: 0, records: batchOf(Array(1_000).fill({ value: 'line' })) }]
  const { throttleTimeMs } = await first.call('Produce', {
    acks: -1,
    timeoutMs: 30_000,
    topicData: [{ name: 'logs', partitionData }],
  })
  expect(Math.ceil(throttleTimeMs / 100_000)).toBe(2)
  // The producer counts as throttled while it waits by itself.
  const seconds = /^meshmq_user_throttled_seconds_total\{user="logs"\} (.*)$/m
  await eventually(async () => Number(seconds.exec(await (await call('', '/metrics')).text())?.[1]) > 1.5)
  expect(await second.readAll('logs')).toHaveLength(1_000)
  const producing = second.produce('logs', [{ value: 'next' }])
  await untilThrottled()
  expect(await first.readAll('logs')).toHaveLength(1_000)
  await lift()
  expect(await producing).toMatchObject({ baseOffset: 1_000 })
})

it("answers SQS and SNS with their throttling errors, but serves the user's consumers", async () => {
  const { untilThrottled, lift } = await addUser('aws')
  const key = await root.admin.generateAccessKey()
  await root.admin.setUser('aws', { accessKeys: { [key.id]: true } })
  await root.queue('orders').declare()
  const endpoint = `http://127.0.0.1:${mesh.node('n1').adapterPorts.sqs}`
  const credentials = { accessKeyId: key.id, secretAccessKey: key.secret }
  const options = { endpoint, credentials, region: 'us-east-1', maxAttempts: 1 }
  const [sqs, sns, QueueUrl] = [new SQSClient(options), new SNSClient(options), `${endpoint}/000000000000/orders`]
  const send = (MessageBody: string) => sqs.send(new SendMessageCommand({ QueueUrl, MessageBody }))
  await send(LARGE)
  await expect(send('next')).rejects.toMatchObject({ name: 'RequestThrottled' })
  const batch = { TopicArn: 'arn:aws:sns:us-east-1:000000000000:t', PublishBatchRequestEntries: [] }
  await expect(sns.send(new PublishBatchCommand(batch))).rejects.toMatchObject({ name: 'ThrottledException' })
  await untilThrottled()
  expect((await sqs.send(new ReceiveMessageCommand({ QueueUrl }))).Messages).toHaveLength(1)
  await lift()
  await send('next')
})

it.each([
  ['announced', () => LARGE],
  ['chunked', () => new Blob([LARGE]).stream()],
])('answers HTTP with 429 after a large %s body, and counts that in a metric', async (user, body) => {
  await addUser(user)
  const post = (body: unknown) => call(user, '/publish/t?requireQueue=false', { method: 'POST', body, duplex: 'half' })
  expect((await post(body())).status).toBe(200)
  for (const response of [await post('next'), await call(user, '/api/whoami')]) {
    expect([response.status, await response.text()]).toEqual([429, expect.stringContaining('1000 bytes per second')])
    expect(Number(response.headers.get('retry-after'))).toBeGreaterThan(1)
  }
  const metrics = await (await call('', '/metrics')).text()
  expect(metrics).toMatch(new RegExp(`^meshmq_user_throttled_seconds_total{user="${user}"} [1-9]`, 'm'))
})
