/**
 * The load of the mixed soak. A visit connects, does some work, checks its result, and disconnects. Its names, keys and
 * identities are new each time, so that whatever a node keeps of them adds up.
 */
import { equal, ok } from 'node:assert/strict'
import { randomUUID } from 'node:crypto'
import { type EventEmitter, once } from 'node:events'
import { SQS } from '@aws-sdk/client-sqs'
import amqplib from 'amqplib'
import { Queue, QueueEvents, Worker } from 'bullmq'
import { Redis } from 'ioredis'
import kafkajs from 'kafkajs'
import type { Client } from '../../client/index.ts'
import { loadSdk } from '../clients/meshmq.ts'
import type { Provider } from '../customers/provider.ts'
import { listOf } from '../features/feature.ts'

const MESSAGES = 50
const TEXT = 'x'.repeat(1_024)
const RETENTION = { ageMs: 300_000 }
const HISTORY_KEYS = 70_000
const HOST = '127.0.0.1'

export type Protocol = 'main' | 'amqp' | 'kafka' | 'sqs' | 'redis'

export interface Site {
  readonly service: Client
  readonly provider: Provider
  readonly token: string
  readonly credentials: { readonly accessKeyId: string; readonly secretAccessKey: string }
  /** The port of a protocol at a node that is drawn at random. */
  portOf(protocol: Protocol): number
}

/** What a visit opens, it adds to `opened`, which the caller disposes of even if the visit hangs. */
export type Visit = (site: Site, opened: AsyncDisposableStack) => Promise<unknown>

/** Declares what the visits share, and starts the handlers that stay for the whole run. Returns an access key. */
export async function prepare(service: Client): Promise<Site['credentials']> {
  const { admin } = service
  const key = await admin.generateAccessKey()
  await admin.setUser('backend', { accessKeys: { [key.id]: true }, rights: { queues: ['mails'] } })
  await admin.setUser('customer', {
    trust: { 'shop:aud=web': true },
    rights: { subscribe: ['inbox.{{sub}}.#'], read: ['#key:notices/{{sub}}'], publish: ['ask.#'] },
    quotas: { messagesPerSecond: 20, connectionsPerIdentity: 10, privateQueuesPerIdentity: 20 },
  })
  await service.stream('notices').declare({ bind: 'inbox.#', retention: RETENTION, keys: true })
  await service.stream('events').declare({ retention: RETENTION })
  await service.respond('ask.echo', ({ body }) => body)
  await service.respond('ask.words', async function* () {
    yield* listOf(MESSAGES, String)
  })
  const orders = service.queue('orders')
  await orders.declare({ results: { ttlMs: 60_000 } })
  await orders.bind('orders.#')
  await orders.consume(({ body, attempt }) => {
    if (body === 0 && attempt === 1) throw new Error('the first attempt fails')
    return body
  })
  return { accessKeyId: key.id, secretAccessKey: key.secret }
}

/**
 * A node remembers a bounded number of Redis keys that were created or deleted. The visits would take more than an hour
 * to reach these bounds, which would look like a leak.
 */
export async function fillKeyHistory({ token, portOf }: Site): Promise<void> {
  const client = new Redis({ host: HOST, port: portOf('redis'), password: token })
  for (let keys = 0; keys < HISTORY_KEYS; keys += 1_000) {
    const name = randomUUID()
    await Promise.all(listOf(1_000, (i) => client.set(`${name}:${i}`, TEXT, 'EX', 1)))
  }
  client.disconnect()
}

const sdk: Visit = async ({ service }) => {
  const id = randomUUID()
  const options = (i: number) => ({ correlationId: id, key: `${id}-${i % 5}`, dedupId: `${id}-${i}` })
  const orders = await Promise.all(listOf(MESSAGES, (i) => service.publish(`orders.${id}`, i, options(i))))
  equal(await service.queue('orders').result(orders.at(-1)!.id), MESSAGES - 1)
  await Promise.all(listOf(MESSAGES, async () => equal((await service.request('ask.echo', TEXT)).body, TEXT)))
  ok((await service.timeline(id)).messages.length > 0)
}

const page: Visit = async ({ service, provider, portOf }, opened) => {
  const subject = randomUUID()
  const topic = `inbox.${subject}.news`
  const { connect } = await loadSdk()
  const token = await provider.tokenOf(subject)
  const client = await connect({ servers: `ws://${HOST}:${portOf('main')}`, token, logger: false })
  opened.defer(() => client.close({ timeoutMs: 1_000 }))
  const [heard, queued] = [Promise.withResolvers(), Promise.withResolvers()]
  // A broadcast may be lost while a node stalls, but then the listener must be told.
  await client.listen(topic, heard.resolve, { onMissed: () => heard.resolve(undefined) })
  await client.subscribe(topic, queued.resolve)
  const followed = client.stream('notices').read({ key: subject, from: 'first' }).next()
  const sent = [service.broadcast(topic, TEXT), service.publish(topic, TEXT, { key: subject })]
  await Promise.all([...sent, heard.promise, queued.promise, followed])
  equal((await Array.fromAsync(client.requestStream('ask.words', 0))).length, MESSAGES)
}

const http: Visit = async ({ token, portOf }) => {
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  const call = async (path: string, body?: string) => {
    const init = { headers, ...(body && { method: 'POST', body }) }
    const response = await fetch(`http://${HOST}:${portOf('main')}${path}`, init)
    if (!response.ok) throw new Error(await response.text())
    return response.text()
  }
  equal(await call('/request/ask.echo', '7'), '7')
  const { id } = JSON.parse(await call('/send/orders', '7'))
  equal(JSON.parse(await call(`/job/orders/${id}?waitMs=30000`)).result, 7)
  await call('/metrics')
}

const amqp: Visit = async ({ token, portOf }, opened) => {
  const connection = await amqplib.connect({ hostname: HOST, port: portOf('amqp'), username: 'soak', password: token })
  opened.defer(() => connection.close())
  const channel = await connection.on('error', () => {}).createConfirmChannel()
  const { queue } = await channel.on('error', () => {}).assertQueue('', { exclusive: true })
  const all = Promise.withResolvers<void>()
  let left = MESSAGES + 1
  const count = () => --left === 0 && all.resolve()
  await channel.consume(queue, (message) => {
    if (message !== null) channel.ack(message)
    count()
  })
  await channel.consume('amq.rabbitmq.reply-to', count, { noAck: true })
  listOf(MESSAGES, () => channel.sendToQueue(queue, Buffer.from(TEXT), { correlationId: randomUUID() }))
  channel.sendToQueue('amq.request.ask.echo', Buffer.from(TEXT), { replyTo: 'amq.rabbitmq.reply-to' })
  await Promise.all([channel.waitForConfirms(), all.promise])
}

const kafka: Visit = async ({ token, portOf }, opened) => {
  const client = new kafkajs.Kafka({
    brokers: [`${HOST}:${portOf('kafka')}`],
    sasl: { mechanism: 'plain', username: 'soak', password: token },
    logLevel: kafkajs.logLevel.NOTHING,
  })
  const producer = client.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
  const retry = { restartOnFailure: async () => false }
  const consumer = client.consumer({ groupId: 'readers', maxWaitTimeInMs: 500, retry })
  for (const each of [producer, consumer]) opened.defer(() => each.disconnect())
  const [key, arrived] = [randomUUID(), Promise.withResolvers<void>()]
  await producer.connect()
  await producer.send({ topic: 'events', messages: listOf(MESSAGES, () => ({ key, value: TEXT })) })
  await consumer.subscribe({ topic: 'events', fromBeginning: true })
  await consumer.run({
    async eachMessage({ message }) {
      if (String(message.key) === key) arrived.resolve()
    },
  })
  await arrived.promise
}

const sqs: Visit = async ({ credentials, portOf }, opened) => {
  const endpoint = `http://${HOST}:${portOf('sqs')}`
  const client = new SQS({ endpoint, region: 'us-east-1', credentials, useQueueUrlAsEndpoint: false })
  opened.defer(() => client.destroy())
  const { QueueUrl } = await client.createQueue({ QueueName: 'mails' })
  await client.sendMessageBatch({ QueueUrl, Entries: listOf(5, (i) => ({ Id: `${i}`, MessageBody: TEXT })) })
  // Taking more than was sent also clears what a failed visit has left.
  const { Messages = [] } = await client.receiveMessage({ QueueUrl, MaxNumberOfMessages: 10, WaitTimeSeconds: 5 })
  equal(Messages[0]?.Body, TEXT)
  const Entries = Messages.map(({ ReceiptHandle }, i) => ({ Id: `${i}`, ReceiptHandle }))
  await client.deleteMessageBatch({ QueueUrl, Entries })
}

const redis: Visit = async ({ token, portOf }, opened) => {
  const connection = { host: HOST, port: portOf('redis'), password: token }
  const [client, subscriber] = [new Redis(connection), new Redis(connection)]
  for (const each of [client, subscriber])
    opened.adopt(
      each.on('error', () => {}),
      () => each.disconnect(),
    )
  const name = randomUUID()
  await Promise.all(listOf(MESSAGES, (i) => client.set(`${name}:${i}`, TEXT, 'EX', 60)))
  await subscriber.subscribe(name)
  await Promise.all([once(subscriber, 'message'), client.publish(name, TEXT)])

  const queue = new Queue('reports', { connection })
  const events = new QueueEvents('reports', { connection, lastEventId: '0' })
  const worker = new Worker('reports', async ({ data }) => data, { connection, removeOnComplete: { count: 100 } })
  for (const each of [queue, events, worker]) opened.defer(() => each.close())
  for (const each of [queue, events, worker] as EventEmitter[]) each.on('error', () => {})
  const jobs = await queue.addBulk(listOf(5, (data) => ({ name, data })))
  await jobs.at(-1)!.waitUntilFinished(events)
  await queue.trimEvents(100)
}

/** Each kind of visit, with the pause between two of them. */
export const visits: Readonly<Record<string, readonly [visit: Visit, pauseMs: number]>> = {
  SDK: [sdk, 2_500],
  pages: [page, 750],
  HTTP: [http, 5_000],
  AMQP: [amqp, 2_500],
  Kafka: [kafka, 5_000],
  SQS: [sqs, 2_500],
  Redis: [redis, 5_000],
}
