import { PublishBatchCommand, SNSClient } from '@aws-sdk/client-sns'
import { ReceiveMessageCommand, SendMessageCommand, SQSClient } from '@aws-sdk/client-sqs'
import amqp from 'amqplib'
import { Redis } from 'ioredis'
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest'
import type { Client, QuotaChanges } from '../../../client/index.ts'
import { batchOf } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { eventually } from '../../support/eventually.ts'
import { wireClientOf } from '../kafka/cluster.ts'

const LARGE = 'x'.repeat(200_000)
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
