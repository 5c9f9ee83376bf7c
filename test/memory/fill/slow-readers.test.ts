/**
 * In each protocol, 24 clients stop reading while 24 MiB are due to each of them. The node holds a fraction of that, and
 * goes on serving a client that reads.
 */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, connect as connectTcp, createServer, type Socket } from 'node:net'
import { SQS } from '@aws-sdk/client-sqs'
import amqp from 'amqplib'
import { Redis } from 'ioredis'
import { beforeAll, expect, it } from 'vitest'
import { connect } from '../../../client/index.ts'
import { WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { settingsFor } from '../../adapters/sqs/cluster.ts'
import { packMeshmq } from '../../proof/packed.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { HANG_MS, SmallNode } from './small-node.ts'

const MIB = 2 ** 20
const [CLIENTS, MESSAGES, BYTES] = [24, 48, MIB / 2]
const BUDGET_BYTES = 128 * MIB
const body = randomBytes(BYTES)
const patient = { timeoutMs: HANG_MS }

beforeAll(packMeshmq, HANG_MS)

/** Forwards connections to a port of the node, and can stop reading the node's output. */
async function startRelay(target: number) {
  const upstreams: Socket[] = []
  let isStopped = false
  const server = createServer((client) => {
    const upstream = connectTcp(target, '127.0.0.1').on('error', () => {})
    upstreams.push(upstream)
    client.on('error', () => {}).pipe(upstream)
    upstream.on('data', (bytes) => client.write(bytes)).on('close', () => client.end())
    if (isStopped) upstream.pause()
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const each = (act: (socket: Socket) => void) => upstreams.forEach(act)
  const disconnect = () => each((socket) => socket.destroy())
  closeAfterTest({ close: async () => void server.close() })
  closeAfterTest({ close: async () => disconnect() })
  return {
    port: (server.address() as AddressInfo).port,
    stop() {
      isStopped = true
      each((socket) => socket.pause())
    },
    /** Lets the last client read again, and disconnects the others. */
    resumeOne() {
      for (const socket of upstreams.splice(0, CLIENTS - 1)) socket.destroy()
      each((socket) => socket.resume())
    },
    disconnect,
  }
}

async function metric(node: SmallNode, name: string): Promise<number> {
  const text = await (await fetch(`${node.process.url.replace('ws', 'http')}/metrics`)).text()
  const line = text.split('\n').find((each) => each.startsWith(`meshmq_${name} `))
  return Number(line!.split(' ').at(-1))
}

async function repeat(count: number, act: (i: number) => Promise<unknown>): Promise<void> {
  for (let i = 0; i < count; i++) await act(i)
}

async function sdkAt(port: number) {
  const client = await connect({ servers: `ws://127.0.0.1:${port}`, logger: false, reconnect: false })
  closeAfterTest({ close: async () => void client.close().catch(() => {}) })
  return client
}

interface Scenario {
  readonly port: keyof SmallNode['ports'] | 'sdk'
  /** Whether the node may disconnect the clients, or refuse them. Otherwise they get all messages once they read. */
  readonly loses?: 'connections' | 'requests'
  /** The unsent bytes that the clients reach at least. Default: the whole budget, or half of it with `loses`. */
  readonly reaches?: number
  prepare?(node: SmallNode): Promise<unknown>
  /** Connects a client that calls `got` for each message. A client that must ask returns the function that asks. */
  open(port: number, got: () => void, name: string): Promise<(() => Promise<unknown>) | undefined>
  send?(node: SmallNode): Promise<unknown>
}

const publish = (node: SmallNode) => repeat(MESSAGES, () => node.client.publish('news', body, patient))

const amqpConsumers = (noAck: boolean): Scenario => ({
  port: 'amqp',
  async open(port, got, name) {
    const channel = await (await amqp.connect(`amqp://127.0.0.1:${port}`)).on('error', () => {}).createChannel()
    await channel.assertQueue(name)
    await channel.bindQueue(name, 'amq.topic', 'news')
    await channel.consume(name, got, { noAck })
  },
  send: publish,
})

const scenarios: Record<string, Scenario> = {
  'consumers of the SDK': {
    port: 'sdk',
    async open(port, got, name) {
      const queue = (await sdkAt(port)).queue(name)
      await queue.declare()
      await queue.bind('news')
      await queue.consume(got, { prefetch: MESSAGES })
    },
    send: publish,
  },
  'listeners of the SDK': {
    port: 'sdk',
    loses: 'connections',
    // Each has its own topic, since a frame that listeners share counts only once.
    open: async (port, got, name) => void (await (await sdkAt(port)).listen(name, got)),
    send: (node) =>
      repeat(MESSAGES, async () => {
        await repeat(CLIENTS, (i) => node.client.broadcast(`slow-${i}`, body))
        await node.client.broadcast('reader', body)
      }),
  },
  'AMQP consumers': amqpConsumers(false),
  'AMQP consumers in no-ack mode': amqpConsumers(true),
  'AMQP clients that call basic.get on many channels': {
    port: 'amqp',
    async open(port, got, name) {
      const connection = (await amqp.connect(`amqp://127.0.0.1:${port}`)).on('error', () => {})
      const channels = await Promise.all(Array.from({ length: MESSAGES }, () => connection.createChannel()))
      await channels[0]!.assertQueue(name)
      await channels[0]!.bindQueue(name, 'amq.topic', 'news')
      return () => Promise.all(channels.map((channel) => channel.get(name).then(got)))
    },
    send: publish,
  },
  'Kafka consumers that pipeline their fetches': {
    port: 'kafka',
    async prepare(node) {
      const producer = await node.kafkaWire()
      await producer.createTopic('t')
      await repeat(MESSAGES, () => producer.produce('t', [{ value: 'a'.repeat(BYTES) }]))
    },
    async open(port, got) {
      const client = await WireClient.open(port)
      await client.call('Metadata', { topics: [] })
      const fetchOne = async (fetchOffset: number) => {
        const topics = [{ topic: 't', partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 8 * MIB }] }]
        const { responses } = await client.call('Fetch', { minBytes: 1, maxBytes: 8 * MIB, topics })
        if (responses[0]!.partitions[0]!.records!.length < BYTES) return
        for (let i = 0; i < 8; i++) got()
      }
      return () => Promise.all(Array.from({ length: MESSAGES / 8 }, (_, i) => fetchOne(i)))
    },
  },
  'SQS consumers': {
    port: 'sqs',
    loses: 'requests',
    async open(port, got, QueueName) {
      const sqs = new SQS({ ...settingsFor(`http://127.0.0.1:${port}`), maxAttempts: 1 })
      closeAfterTest({ close: async () => sqs.destroy() })
      const { QueueUrl } = await sqs.createQueue({ QueueName })
      return async () => {
        for (let left = MESSAGES; left > 0;) {
          const { Messages = [] } = await sqs.receiveMessage({ QueueUrl, MaxNumberOfMessages: 10 })
          left -= Messages.length
          Messages.forEach(got)
        }
      }
    },
    async send(node) {
      await repeat(CLIENTS, (i) => node.client.queue(`slow-${i}`).bind('news'))
      await repeat(10, () => node.client.publish('news', '"'.repeat(BYTES), patient))
      await repeat(MESSAGES, () => node.client.queue('reader').send('small', patient))
    },
  },
  'Redis clients that pipeline their reads': {
    port: 'redis',
    // A connection runs no command while it has 1 MiB unsent.
    reaches: CLIENTS * BYTES,
    prepare: (node) => node.redis().set('k', body),
    async open(port, got) {
      const redis = await redisAt(port)
      return () => Promise.all(Array.from({ length: MESSAGES }, () => redis.getBuffer('k').then(got)))
    },
  },
  'Redis subscribers': {
    port: 'redis',
    loses: 'connections',
    open: async (port, got, name) => void (await (await redisAt(port)).on('messageBuffer', got).subscribe(name)),
    async send(node) {
      const publisher = node.redis()
      await repeat(MESSAGES, async () => {
        await repeat(CLIENTS, (i) => publisher.publish(`slow-${i}`, body))
        await publisher.publish('reader', body)
      })
    },
  },
  'Redis subscribers of one channel, which share its messages': {
    port: 'redis',
    reaches: (MESSAGES * BYTES) / 2,
    open: async (port, got) => void (await (await redisAt(port)).on('messageBuffer', got).subscribe('news')),
    async send(node) {
      const publisher = node.redis()
      await repeat(MESSAGES, () => publisher.publish('news', body))
    },
  },
}

async function redisAt(port: number): Promise<Redis> {
  const redis = new Redis({ host: '127.0.0.1', port, retryStrategy: () => null }).on('error', () => {})
  closeAfterTest({ close: async () => redis.disconnect() })
  await redis.ping()
  return redis
}

it.each(Object.entries(scenarios))('%s', { timeout: HANG_MS }, async (_, scenario) => {
  const { loses, open, port, prepare, send, reaches = BUDGET_BYTES / (loses ? 2 : 1) } = scenario
  const node = await SmallNode.start(256, { clientHeartbeatMs: 60_000 })
  const target = port === 'sdk' ? Number(new URL(node.process.url).port) : node.ports[port]
  const relay = await startRelay(target)
  const received = { slow: 0, reader: 0 }
  const asks: Awaited<ReturnType<Scenario['open']>>[] = []
  await prepare?.(node)
  await repeat(CLIENTS, async (i) =>
    asks.push(await open(relay.port, () => void (i === CLIENTS - 1 && received.slow++), `slow-${i}`)),
  )
  const readerAsks = await open(target, () => void received.reader++, 'reader')
  expect(await metric(node, 'unsent_budget_bytes')).toBe(BUDGET_BYTES)

  relay.stop()
  await send?.(node)
  for (const ask of asks) ask?.().catch(() => {})
  const unsent = () => metric(node, 'unsent_bytes')
  await node.until('the budget is in use', async () => (await unsent()) > reaches)
  await readerAsks?.()
  await node.until('the reader has all messages', () => received.reader === MESSAGES)
  const allowance = CLIENTS * 2 * MIB + (loses === 'connections' ? BUDGET_BYTES : 0)
  expect(await unsent()).toBeLessThan(BUDGET_BYTES + allowance)
  expect((await metric(node, 'listeners_dropped_total')) > 0).toBe(loses === 'connections')

  if (loses) relay.disconnect()
  else {
    relay.resumeOne()
    await node.until('the slow client has all messages', () => received.slow === MESSAGES)
  }
  await node.until('the budget is free', async () => (await unsent()) === 0)
  expect(node.process.output).not.toMatch(/out of memory|memory alarm/)
})
