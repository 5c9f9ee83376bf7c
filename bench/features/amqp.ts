/** The features of AMQP, with amqplib. The rows with durable messages use quorum queues. */
import { equal, ok } from 'node:assert/strict'
import { connect, type Options } from 'amqplib'
import { inGroups } from '../in-groups.ts'
import { startPeer } from '../protocols/servers.ts'
import { BODY, beside, type Feature, forEach, type Interface, rowsWith, TEXT, textOf } from './feature.ts'
import { calls } from './scope.ts'
import { openSdk } from './sdk.ts'

const CONTENT = Buffer.from(TEXT)
const QUORUM = { durable: true, arguments: { 'x-queue-type': 'quorum' } }
const QUEUES = beside(5, 500, 'queues')

const on = rowsWith(async ({ server, address, name, defer, background, arrived }) => {
  const url = server.amqpUrl ?? `amqp://${address}`
  const connection = await connect(url, { noDelay: true })
  defer(() => connection.close())
  const channel = await connection.createConfirmChannel()
  for (const each of [connection, channel]) each.on('error', (error) => background(() => Promise.reject(error)))
  await channel.prefetch(100)
  /** Without options, the queue is exclusive. */
  const newQueue = async (options?: Options.AssertQueue, suffix = '') => {
    const { queue } = await channel.assertQueue(options ? name + suffix : '', options ?? { exclusive: true })
    defer(() => channel.deleteQueue(queue))
    return queue
  }
  return {
    url,
    channel,
    newQueue,
    addQueues: (count: number) => inGroups(count, () => newQueue()),
    async newExchange(type: string) {
      await channel.assertExchange(`${name}-exchange`, type)
      defer(() => channel.deleteExchange(`${name}-exchange`))
      return `${name}-exchange`
    },
    /** Resolves with the confirmation. */
    publish: (exchange: string, key: string, content: Buffer = CONTENT, options: Options.Publish = {}) =>
      new Promise<void>((resolve, reject) => {
        channel.publish(exchange, key, content, { persistent: true, ...options }, (error) =>
          error ? reject(error) : resolve(),
        )
      }),
    consume: (queue: string, content = CONTENT, options: Options.Consume = {}) =>
      channel.consume(
        queue,
        (message) => {
          if (message === null) return
          channel.ack(message)
          arrived(message.content.equals(content), true)
        },
        options,
      ),
  }
})

function route(type: string, bindingOf: (i: number) => string, keyOf: (i: number, id: number) => string): Feature {
  return [
    `a ${type} exchange`,
    beside(10, 1_000, 'bindings'),
    on(async ({ channel, newQueue, newExchange, publish, consume, size, delivered }) => {
      const [queue, exchange] = [await newQueue(), await newExchange(type)]
      const headersOf = (i: number) => (type === 'headers' ? { tenant: `${i}` } : {})
      await inGroups(size, (i) => channel.bindQueue(queue, exchange, bindingOf(i), headersOf(i)))
      await consume(queue)
      return delivered(100, (i) => publish(exchange, keyOf(i % size, i), CONTENT, { headers: headersOf(i % size) }))
    }),
  ]
}

const features: Feature[] = [
  [
    'publish and consume',
    BODY,
    on(async ({ newQueue, publish, consume, size, delivered }) => {
      const [queue, content] = [await newQueue(QUORUM), Buffer.from(textOf(size))]
      await consume(queue, content)
      return delivered(100, () => publish('', queue, content))
    }),
  ],
  [
    'publish to a stream, and consume',
    BODY,
    on(async ({ newQueue, publish, consume, size, delivered }) => {
      const [queue, content] = [
        await newQueue({ durable: true, arguments: { 'x-queue-type': 'stream' } }),
        Buffer.from(textOf(size)),
      ]
      await consume(queue, content, { arguments: { 'x-stream-offset': 'first' } })
      return delivered(100, () => publish('', queue, content))
    }),
  ],
  route('direct', String, String),
  route(
    'topic',
    (i) => `${i}.*`,
    (i, id) => `${i}.${id}`,
  ),
  route(
    'headers',
    () => '',
    () => '',
  ),
  [
    'a fanout exchange',
    forEach(2, 200, 'queues'),
    on(async ({ channel, addQueues, newExchange, publish, consume, size, delivered }) => {
      const exchange = await newExchange('fanout')
      for (const queue of await addQueues(size))
        await Promise.all([channel.bindQueue(queue, exchange, ''), consume(queue)])
      return delivered(20, () => publish(exchange, ''), size)
    }),
  ],
  [
    'an empty basic.get',
    QUEUES,
    on(async ({ channel, newQueue, addQueues, size }) => {
      const [queue] = await Promise.all([newQueue({ durable: true }), addQueues(size)])
      return calls(1, async () => equal(await channel.get(queue), false))
    }),
  ],
  [
    'publish, basic.get and ack',
    beside(100, 10_000, 'messages'),
    on(async ({ channel, newQueue, publish, size }) => {
      const queue = await newQueue(QUORUM)
      await inGroups(size, () => publish('', queue))
      return calls(1, async () => {
        const [message] = await Promise.all([channel.get(queue), publish('', queue)])
        ok(message !== false && message.content.equals(CONTENT))
        channel.ack(message)
      })
    }),
  ],
  [
    'a call with direct reply-to',
    BODY,
    on(async ({ channel, newQueue, publish, size, background, arrived, delivered }) => {
      const [queue, content, replyTo] = [await newQueue(), Buffer.from(textOf(size)), 'amq.rabbitmq.reply-to']
      await channel.consume(
        queue,
        (call) => call && background(() => publish('', call.properties.replyTo, call.content)),
        { noAck: true },
      )
      await channel.consume(replyTo, (reply) => arrived(reply?.content.equals(content), true), { noAck: true })
      return delivered(20, () => publish('', queue, content, { replyTo }))
    }),
  ],
  [
    'expiry into a dead-letter exchange',
    BODY,
    on(async ({ newQueue, publish, consume, size, delivered }) => {
      const [target, content] = [await newQueue(QUORUM), Buffer.from(textOf(size))]
      const queue = await newQueue(
        { ...QUORUM, messageTtl: 1, deadLetterExchange: '', deadLetterRoutingKey: target },
        '-wait',
      )
      await consume(target, content)
      return delivered(100, () => publish('', queue, content))
    }),
  ],
  [
    'declare a queue that exists',
    QUEUES,
    on(async ({ channel, newQueue, addQueues, size }) => {
      const [queue] = [await newQueue(QUORUM), await addQueues(size)]
      return calls(1, async () => equal((await channel.assertQueue(queue, QUORUM)).queue, queue))
    }),
  ],
  [
    'declare, bind and delete a temporary queue',
    QUEUES,
    on(async ({ channel, addQueues, size }) => {
      await addQueues(size)
      return calls(1, async () => {
        const { queue } = await channel.assertQueue('', { exclusive: true })
        await channel.bindQueue(queue, 'amq.fanout', '')
        equal((await channel.deleteQueue(queue)).messageCount, 0)
      })
    }),
  ],
  [
    'connect, open a channel and close',
    QUEUES,
    on(async ({ url, addQueues, size }) => {
      await addQueues(size)
      return calls(1, async () => {
        const connection = await connect(url, { noDelay: true })
        ok(await (await connection.createChannel()).checkExchange('amq.topic'))
        await connection.close()
      })
    }),
  ],
]

/** RabbitMQ has none of these. */
const withSdk: Feature[] = [
  [
    'call a service of the SDK',
    BODY,
    on(async (scope) => {
      const { channel, name, size, arrived, delivered } = scope
      const [content, replyTo] = [Buffer.from(textOf(size)), 'amq.rabbitmq.reply-to']
      await (await openSdk(scope)).client.respond(name, ({ body }) => body)
      await channel.consume(replyTo, (reply) => arrived(reply?.content.equals(content), true), { noAck: true })
      return delivered(20, () => channel.sendToQueue(`amq.request.${name}`, content, { replyTo }))
    }),
  ],
  [
    "report a job's result",
    forEach(1, 32, 'KiB'),
    on(async (scope) => {
      const { channel, size } = scope
      const queue = await (await openSdk(scope)).newQueue({ results: { ttlMs: 10_000 } })
      const result = textOf(size)
      await channel.consume(queue.name, (job) => {
        if (job === null) return
        channel.sendToQueue(`amq.job.${job.fields.deliveryTag}`, Buffer.from(result), { contentType: 'text/plain' })
        channel.ack(job)
      })
      return calls(20, async () => equal(await queue.result((await queue.send(TEXT)).id), result))
    }),
  ],
]

export const amqp: Interface = {
  name: 'AMQP',
  kind: 'jobs',
  features: [...features, ...withSdk],
  peer: { name: 'rabbitmq', start: startPeer, prepareOf: (row) => (withSdk.includes(row) ? undefined : row[2]) },
}
