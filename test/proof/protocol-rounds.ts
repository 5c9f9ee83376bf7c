/** One round of traffic for each protocol: a real client connects to a node, writes a message, and consumes what is there. */
import { SQS } from '@aws-sdk/client-sqs'
import amqp from 'amqplib'
import { Redis } from 'ioredis'
import { Kafka, logLevel } from 'kafkajs'
import type { Client } from '../../client/index.ts'
import { settingsFor } from '../adapters/sqs/cluster.ts'
import type { AdapterPorts } from '../releases/protocol-clients.ts'

export interface Round {
  readonly ports: AdapterPorts
  /** Knows all nodes. */
  readonly client: Client
  readonly body: string
  readonly onConfirmed: () => void
  /** Called before the message is acknowledged. */
  readonly onReceived: (body: string) => void
}

export const rounds: Record<string, (round: Round) => Promise<void>> = {
  async sdk({ client, body, onConfirmed, onReceived }) {
    const queue = client.queue<string>('by-sdk')
    await queue.declare()
    await queue.send(body)
    onConfirmed()
    for (const message of await queue.receive({ max: 10 })) {
      onReceived(message.body)
      await message.ack()
    }
  },

  async amqp({ ports, body, onConfirmed, onReceived }) {
    const connection = (await amqp.connect(`amqp://127.0.0.1:${ports.amqp}`)).on('error', () => {})
    try {
      const channel = (await connection.createConfirmChannel()).on('error', () => {})
      await channel.assertQueue('by-amqp')
      channel.sendToQueue('by-amqp', Buffer.from(body))
      await channel.waitForConfirms()
      onConfirmed()
      for (let message = await channel.get('by-amqp'); message; message = await channel.get('by-amqp')) {
        onReceived(message.content.toString())
        channel.ack(message)
      }
    } finally {
      // amqplib never settles this promise if the node closes the connection at the same moment.
      connection.close().catch(() => {})
    }
  },

  /** The SDK reads the topic, since a consumer of KafkaJS needs seconds to join its group. */
  async kafka({ ports, client, body, onConfirmed, onReceived }) {
    const kafka = new Kafka({
      brokers: [`127.0.0.1:${ports.kafka}`],
      logLevel: logLevel.NOTHING,
      retry: { retries: 0 },
    })
    const producer = kafka.producer()
    try {
      await producer.connect()
      await producer.send({ topic: 'by-kafka', messages: [{ value: body }] })
      onConfirmed()
    } finally {
      await producer.disconnect()
    }
    for await (const message of client.stream<Uint8Array>('by-kafka').read({ from: 'first', follow: false }))
      onReceived(Buffer.from(message.body).toString())
  },

  async sqs({ ports, body, onConfirmed, onReceived }) {
    const sqs = new SQS(settingsFor(`http://127.0.0.1:${ports.sqs}`))
    try {
      const { QueueUrl } = await sqs.createQueue({ QueueName: 'by-sqs', Attributes: { VisibilityTimeout: '2' } })
      await sqs.sendMessage({ QueueUrl, MessageBody: body })
      onConfirmed()
      const { Messages = [] } = await sqs.receiveMessage({ QueueUrl, MaxNumberOfMessages: 10 })
      for (const { Body, ReceiptHandle } of Messages) {
        onReceived(Body!)
        await sqs.deleteMessage({ QueueUrl, ReceiptHandle })
      }
    } finally {
      sqs.destroy()
    }
  },

  redisList: ({ ports, body, onConfirmed, onReceived }) =>
    withRedis(ports, async (redis) => {
      await redis.lpush('todo', body)
      onConfirmed()
      while ((await redis.blmove('todo', 'doing', 'RIGHT', 'LEFT', 0.01)) !== null);
      for (const element of await redis.lrange('doing', 0, -1)) {
        onReceived(element)
        await redis.lrem('doing', 1, element)
      }
    }),

  redisStream: ({ ports, body, onConfirmed, onReceived }) =>
    withRedis(ports, async (redis) => {
      await redis.xadd('by-redis', '*', 'body', body)
      onConfirmed()
      for (const [, [, value]] of await redis.xrange('by-redis', '-', '+')) onReceived(value!)
    }),
}

async function withRedis(ports: AdapterPorts, use: (redis: Redis) => Promise<void>): Promise<void> {
  const redis = new Redis({ host: '127.0.0.1', port: ports.redis!, retryStrategy: () => null }).on('error', () => {})
  await use(redis).finally(() => redis.disconnect())
}
