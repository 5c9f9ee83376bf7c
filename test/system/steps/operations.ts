/** The everyday operations whose steps are counted. Each is in the table of docs/operations/zones.md. */
import assert from 'node:assert/strict'
import type { Socket } from 'node:net'
import type { Client } from '../../../client/index.ts'
import { WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import type { SimulatedClient } from '../client.ts'
import { byteSocket } from '../protocols/byte-socket.ts'
import { CallFailed, type Command, RedisClient, SqsClient, succeeded } from '../protocols/connections.ts'
import { AmqpClient } from './amqp-client.ts'

export interface Place {
  readonly process: SimulatedClient
  /** The node that the clients connect to. */
  readonly node: string
  readonly otherNode: string
  /** An unused name for queues, topics and keys. */
  readonly name: string
}

type Work = () => Promise<unknown>

export interface Operation {
  readonly title: string
  /** What the operation cannot do without, in sequence: commits, and round trips that write nothing. */
  readonly needs: { readonly commits?: number; readonly roundTrips?: number }
  /** Resolves with the work that is counted. It runs several times, each time after `before`, which is not counted. */
  prepare(place: Place): Promise<Work | { readonly before: Work; readonly run: Work }>
}

const COMMIT = { commits: 1 }
const ROUND_TRIP = { roundTrips: 1 }

const dial = async ({ process, node }: Place, listener: string): Promise<Socket> =>
  byteSocket((await process.dial(node, listener, 1_000))!)
const sdkAt = ({ process, node }: Place): Promise<Client> => process.connect({ servers: node })
const amqpAt = async (place: Place) => new AmqpClient(await dial(place, 'amqp')).open()
const redisAt = async (place: Place) => new RedisClient(await dial(place, 'redis'))

/** `next` resolves at the following call of `fire`. */
function signal() {
  let resolve = () => {}
  return { fire: () => resolve(), next: () => new Promise<void>((it) => (resolve = it)) }
}

function operationsOf<T>(protocol: string, open: (place: Place) => Promise<T>) {
  type Prepared = Awaited<ReturnType<Operation['prepare']>>
  return (
    title: string,
    needs: Operation['needs'],
    prepare: (client: T, place: Place) => Prepared | Promise<Prepared>,
  ) =>
    ({ title: `${protocol}: ${title}`, needs, prepare: async (at) => prepare(await open(at), at) }) satisfies Operation
}

const sdk = operationsOf('SDK', async (place) => {
  const client = await sdkAt(place)
  await client.queue(place.name).declare()
  await client.queue(place.name).bind(place.name)
  return client
})

const sdkOperations = [
  sdk('publish', COMMIT, (client, { name }) => {
    return () => client.publish(name, 1)
  }),
  sdk('1,000 publishes in flight', COMMIT, (client, { name }) => {
    return () => Promise.all(Array.from({ length: 1_000 }, (_, i) => client.publish(name, i)))
  }),
  sdk('publish, until a consumer has the message', COMMIT, async (client, place) => {
    const delivery = signal()
    await (await sdkAt(place)).subscribe(place.name, delivery.fire, { queue: place.name })
    return () => Promise.all([delivery.next(), client.publish(place.name, 1)])
  }),
  sdk('consistent statistics of a queue', ROUND_TRIP, (client, { name }) => {
    return () => client.queue(name).stats({ consistent: true })
  }),
  sdk('request to a responder at the same node', {}, async (client, place) => {
    await (await sdkAt(place)).respond(`${place.name}.ask`, () => 1)
    return () => client.request(`${place.name}.ask`, 1)
  }),
  sdk('request to a responder at another node', ROUND_TRIP, async (client, place) => {
    await (await sdkAt({ ...place, node: place.otherNode })).respond(`${place.name}.ask`, () => 1)
    return () => client.request(`${place.name}.ask`, 1)
  }),
  sdk('connect, publish, close', COMMIT, (_, place) => async () => {
    const client = await sdkAt(place)
    await client.publish(place.name, 1)
    await client.close()
  }),
]

const amqp = operationsOf('AMQP', async (place) => {
  const client = await amqpAt(place)
  await client.call('queue.declare', { queue: place.name, durable: true })
  return client
})

const amqpOperations = [
  amqp('publish with a confirm', COMMIT, (client, { name }) => {
    return () => client.publish(name)
  }),
  amqp('acknowledge, until the next delivery with a prefetch of 1', COMMIT, async (client, place) => {
    const consumer = await amqpAt(place)
    await consumer.call('basic.qos', { prefetchCount: 1 })
    await consumer.call('basic.consume', { queue: place.name })
    await client.publish(place.name)
    let { deliveryTag } = await consumer.next('basic.deliver')
    const run = async () => {
      consumer.send('basic.ack', { deliveryTag })
      deliveryTag = (await consumer.next('basic.deliver')).deliveryTag
    }
    return { before: () => client.publish(place.name), run }
  }),
  amqp('declare an existing queue', ROUND_TRIP, (client, { name }) => {
    return () => client.call('queue.declare', { queue: name, durable: true })
  }),
  amqp('connect, repeat three declarations, publish, close', { commits: 1, roundTrips: 3 }, (_, place) => async () => {
    const { name } = place
    const client = await amqpAt(place)
    await client.call('exchange.declare', { exchange: name, type: 'direct', durable: true })
    await client.call('queue.declare', { queue: name, durable: true })
    await client.call('queue.bind', { queue: name, exchange: name, routingKey: name })
    await client.publish(name, name)
    await client.call('channel.close')
    await client.call('connection.close')
  }),
]

async function kafkaAt(place: Place): Promise<WireClient> {
  return new WireClient(await dial(place, 'kafka'))
}

const kafka = operationsOf('Kafka', async (place) => {
  const client = await kafkaAt(place)
  succeeded(await client.createTopic(place.name))
  return client
})

const kafkaOperations = [
  kafka('produce', COMMIT, (client, { name }) => {
    return () => client.produce(name, ['x']).then(succeeded)
  }),
  kafka('produce, until a waiting fetch has the record', COMMIT, async (client, place) => {
    const consumer = await kafkaAt(place)
    let offset = 0
    let fetched: ReturnType<WireClient['fetch']>
    return {
      async before() {
        fetched = consumer.fetch(place.name, offset++, { maxWaitMs: 30_000 })
      },
      async run() {
        succeeded(await client.produce(place.name, ['x']))
        assert.equal((await fetched).records.length, 1)
      },
    }
  }),
  kafka('commit an offset', COMMIT, (client, { name }) => {
    let committedOffset = 0
    const run = async () => {
      const topics = [{ name, partitions: [{ partitionIndex: 0, committedOffset: ++committedOffset }] }]
      const response = await client.call('OffsetCommit', { groupId: name, generationIdOrMemberEpoch: -1, topics })
      succeeded(response.topics[0]!.partitions[0]!)
    }
    return { before: () => client.produce(name, ['x']), run }
  }),
  kafka('a transaction with one record', { commits: 2 }, async (client, { name }) => {
    const request = { transactionalId: name, transactionTimeoutMs: 60_000 }
    const { producerId, producerEpoch } = succeeded(await client.call('InitProducerId', request))
    const producer = { producerId, producerEpoch, transactionalId: name }
    let sequence = 0
    return async () => {
      await client.call('AddPartitionsToTxn', {
        v3AndBelowTransactionalId: name,
        v3AndBelowProducerId: producerId,
        v3AndBelowProducerEpoch: producerEpoch,
        v3AndBelowTopics: [{ name, partitions: [0] }],
      })
      succeeded(await client.produce(name, ['x'], { producer, sequence: sequence++ }))
      succeeded(await client.call('EndTxn', { ...producer, committed: true }))
    }
  }),
]

const sqs = operationsOf('SQS', async (place) => {
  const client = new SqsClient(await dial(place, 'sqs'))
  await client.call('CreateQueue', { QueueName: place.name })
  const call = <T>(action: string, input: object) => client.call<T>(action, { QueueUrl: place.name, ...input })
  return {
    call,
    send: () => call('SendMessage', { MessageBody: 'x' }),
    async receive(expected: number) {
      type Received = { Messages?: { ReceiptHandle: string }[] }
      const { Messages = [] } = await call<Received>('ReceiveMessage', { VisibilityTimeout: 3_600 })
      assert.equal(Messages.length, expected)
      return Messages
    },
  }
})

const sqsOperations = [
  sqs('send', COMMIT, ({ send }) => send),
  sqs('receive', COMMIT, ({ send, receive }) => ({ before: send, run: () => receive(1) })),
  sqs('receive from an empty queue', ROUND_TRIP, ({ receive }) => {
    return () => receive(0)
  }),
  sqs('delete', COMMIT, ({ call, send, receive }) => {
    let ReceiptHandle: string
    const before = async () => {
      await send()
      ReceiptHandle = (await receive(1))[0]!.ReceiptHandle
    }
    return { before, run: () => call('DeleteMessage', { ReceiptHandle }) }
  }),
]

const redis = operationsOf('Redis', redisAt)

/** Sends the commands in one write, and waits for all replies. */
async function pipeline(client: RedisClient, commands: readonly Command[]): Promise<void> {
  client.send(commands)
  for (const _ of commands) {
    const reply = await client.reply()
    if (reply instanceof CallFailed) throw reply
  }
}

const tenTimes = (...commands: Command[]): Command[] => Array(10).fill(commands).flat()

const redisOperations = [
  redis('`GET`', ROUND_TRIP, async (client, { name }) => {
    await client.call('SET', name, 'x')
    return async () => assert.equal(await client.call('GET', name), 'x')
  }),
  redis('`SET`', COMMIT, (client, { name }) => {
    return () => client.call('SET', name, 'x')
  }),
  redis('a script that writes', COMMIT, (client, { name }) => {
    return () => client.call('EVAL', "return redis.call('INCR', KEYS[1])", 1, name)
  }),
  redis('a pipeline of 10 `SET` and 10 `GET`', COMMIT, (client, { name }) => {
    return () => pipeline(client, tenTimes(['SET', name, 'x'], ['GET', name]))
  }),
  redis('a transaction', COMMIT, (client, { name }) => {
    return () => pipeline(client, [['MULTI'], ['INCR', name], ['EXPIRE', name, 100], ['EXEC']])
  }),
  redis('a pipeline of 10 transactions', COMMIT, (client, { name }) => {
    return () => pipeline(client, tenTimes(['MULTI'], ['INCR', name], ['EXPIRE', name, 100], ['EXEC']))
  }),
  redis('`LPUSH`, until a waiting `BRPOP` at the same node returns', COMMIT, async (client, place) => {
    const worker = await redisAt(place)
    return {
      before: async () => worker.send([['BRPOP', place.name, 0]]),
      async run() {
        await client.call('LPUSH', place.name, 'x')
        assert.deepEqual(await worker.reply(), [place.name, 'x'])
      },
    }
  }),
  redis('`PUBLISH`', ROUND_TRIP, (client, { name }) => {
    return () => client.call('PUBLISH', name, 'x')
  }),
  redis('a pipeline of 10 `SET` and 10 `PUBLISH`', { commits: 1, roundTrips: 1 }, (client, { name }) => {
    return () => pipeline(client, tenTimes(['SET', name, 'x'], ['PUBLISH', name, 'x']))
  }),
]

export const operations: readonly Operation[] = [
  ...sdkOperations,
  ...amqpOperations,
  ...kafkaOperations,
  ...sqsOperations,
  ...redisOperations,
]
