/**
 * The workloads that use an adapter of the leader, on sockets in memory. Messages have 128 bytes. The clients' own code
 * counts too, but it is a small and constant part.
 */
import type { Socket } from 'node:net'
import { batchOf, WireClient } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { adapterContextOf } from '../../../node/adapter-context.ts'
import { createHandler as amqp } from '../../../node/adapters/amqp/adapter.ts'
import { CommandReader } from '../../../node/adapters/amqp/codec/command-reader.ts'
import { FrameReader } from '../../../node/adapters/amqp/codec/frame-reader.ts'
import { FrameWriter } from '../../../node/adapters/amqp/codec/frame-writer.ts'
import type { Method } from '../../../node/adapters/amqp/codec/types.ts'
import { createHandler as kafka } from '../../../node/adapters/kafka/adapter.ts'
import { createHandler as redis } from '../../../node/adapters/redis/adapter.ts'
import type { ProtocolHandler } from '../../../node/adapters/shared/adapter.ts'
import { adapterServicesOf } from '../../../node/adapters/shared/host.ts'
import { createHandler as sqs } from '../../../node/adapters/sqs/adapter.ts'
import { byteSocket } from '../../../test/system/protocols/byte-socket.ts'
import { inGroups } from '../../in-groups.ts'
import { RedisConnection } from '../../redis/connection.ts'
import { SqsConnection } from '../../sqs/connection.ts'
import type { Handle, Leader } from './cluster.ts'

const NAME = 'orders'
const BODY = 'x'.repeat(128)
const BATCH_RECORDS = 100
const FETCH_BATCHES = 3
const AMQP_FRAME_MAX = 128 * 1024
/** The connections of Redis's and SQS's clients. Each has one call in flight. */
const CONNECTIONS = 10

function servicesOf({ core, config }: Leader) {
  const context = adapterContextOf(core, () => config.id)
  return adapterServicesOf({ ...context, config, certificates: undefined, whyFull: () => undefined })
}

/** Starts the adapter, and returns the clients' ends of `count` connections to it. */
function connectTo(handler: Pick<ProtocolHandler, 'start' | 'serve'>, leader: Leader, count: number): Socket[] {
  const { config, socketPair } = leader
  handler.start?.(config.listen)
  return Array.from({ length: count }, () => {
    const [client, server] = socketPair()
    handler.serve(byteSocket(server!))
    return Object.assign(byteSocket(client!), { setTimeout() {} })
  })
}

/** Opens a connection and its channel 1. The returned function sends methods, and resolves with the name of the reply. */
async function openAmqp(leader: Leader): Promise<(channel: number, ...methods: Method[]) => Promise<string>> {
  const socket = connectTo(amqp({ ...servicesOf(leader), options: {} }), leader, 1)[0]!
  let onReply = (_: string) => {}
  const reply = () =>
    new Promise<string>((resolve) => {
      onReply = resolve
    })
  const commands = new CommandReader(0, ({ name }) => onReply(name))
  const frames = new FrameReader(AMQP_FRAME_MAX, (type, _, payload) => {
    commands.read(type, payload)
    return true
  })
  socket.on('data', (chunk: Buffer) => frames.push(chunk))
  const writer = new FrameWriter(AMQP_FRAME_MAX)
  const call = (channel: number, ...methods: Method[]) => {
    for (const method of methods) writer.method(channel, method, undefined)
    socket.write(Buffer.concat(writer.take()))
    return reply()
  }
  socket.write(Buffer.from('AMQP\x00\x00\x09\x01'))
  await reply()
  const response = Buffer.from('\0guest\0guest')
  await call(0, { name: 'connection.start-ok', clientProperties: {}, mechanism: 'PLAIN', response, locale: 'en_US' })
  await call(
    0,
    { name: 'connection.tune-ok', channelMax: 1, frameMax: AMQP_FRAME_MAX, heartbeat: 0 },
    { name: 'connection.open', virtualHost: '/' },
  )
  await call(1, { name: 'channel.open' })
  return call
}

export function amqpEmptyGet(queues: number): Handle {
  return async ({ near, leader }) => {
    await inGroups(queues, (i) => near.queue(`${NAME}${i}`).declare())
    const call = await openAmqp(leader)
    return async (messages) => {
      for (let i = 0; i < messages; i++) {
        const reply = await call(1, { name: 'basic.get', queue: `${NAME}${i % queues}`, noAck: true })
        if (reply !== 'basic.get-empty') throw new Error(`basic.get was answered with ${reply}`)
      }
    }
  }
}

/** Creates a topic. `produce` appends one batch of records with keys to it. */
async function openKafka(leader: Leader) {
  const handler = kafka({ ...servicesOf(leader), options: { advertise: 'n1:9092' } })
  const client = new WireClient(connectTo(handler, leader, 1)[0]!)
  await client.createTopic(NAME)
  const batch = batchOf(Array.from({ length: BATCH_RECORDS }, (_, i) => ({ key: `customer-${i}`, value: BODY })))
  const produce = async () => {
    const { errorCode } = await client.produce(NAME, batch)
    if (errorCode !== 0) throw new Error(`a produce request has failed with the code ${errorCode}`)
  }
  return { client, produce }
}

export const kafkaProduce: Handle = async ({ leader }) => {
  const { produce } = await openKafka(leader)
  return async (messages) => {
    for (let i = 0; i < messages / BATCH_RECORDS; i++) await produce()
  }
}

/** Fetches the same batches again and again, from the tail of the partition. */
export const kafkaFetch: Handle = async ({ leader }) => {
  const { client, produce } = await openKafka(leader)
  for (let i = 0; i < FETCH_BATCHES; i++) await produce()
  const records = FETCH_BATCHES * BATCH_RECORDS
  const topics = [{ topic: NAME, partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 2 ** 20 }] }]
  return async (messages) => {
    for (let i = 0; i < messages / records; i++) {
      const { responses } = await client.call('Fetch', { minBytes: 1, topics })
      const bytes = responses[0]!.partitions[0]!.records?.length ?? 0
      if (bytes < records * BODY.length) throw new Error(`a fetch of ${records} records has only ${bytes} bytes`)
    }
  }
}

/** Calls `call` once for each message, on all connections at the same time. */
function onEach<C>(connections: readonly C[], call: (connection: C, number: number) => Promise<unknown>) {
  return async (messages: number) => {
    const loops = connections.map(async (connection, number) => {
      for (let i = 0; i < messages / connections.length; i++) await call(connection, number)
    })
    await Promise.all(loops)
  }
}

function openRedis(leader: Leader): RedisConnection[] {
  const sockets = connectTo(redis({ ...servicesOf(leader), options: {} }), leader, CONNECTIONS)
  return sockets.map((socket) => new RedisConnection(socket, 'n1'))
}

export const redisSet: Handle = async ({ leader }) => {
  const connections = openRedis(leader)
  return onEach(connections, (connection, number) => connection.call(['SET', `key${number}`, BODY]))
}

const PIPELINE_COMMANDS = 100
type Command = (number: number) => string[]

/** Sends `count` commands in pipelines. */
async function inPipelines(connection: RedisConnection, count: number, command: Command): Promise<void> {
  for (let first = 0; first < count; first += PIPELINE_COMMANDS)
    await connection.pipeline(
      Array.from({ length: Math.min(PIPELINE_COMMANDS, count - first) }, (_, i) => command(first + i)),
    )
}

/** Each message is one `command`, beside `size` keys or subscriptions that `fill` has made on another connection. */
export function redisPipelines(size: number, fill: Command, command: Command): Handle {
  return async ({ leader }) => {
    const [filler, connection] = openRedis(leader)
    // In RESP3, a subscriber gets the usual reply to PING.
    await filler!.pipeline([['HELLO', '3']])
    await inPipelines(filler!, size, fill)
    return (messages) => inPipelines(connection!, messages, command)
  }
}

/** Stores and schedules a job, as the scripts of job frameworks do. */
const ADD_JOB = `
  local id = redis.call('INCR', KEYS[1])
  redis.call('HSET', KEYS[2], id % 100, cjson.encode({ id = id, data = ARGV[1] }))
  redis.call('ZADD', KEYS[3], id, id % 100)
  return id`

export const redisScript: Handle = async ({ leader }) => {
  const connections = openRedis(leader)
  const sha = await connections[0]!.call(['SCRIPT', 'LOAD', ADD_JOB])
  return onEach(connections, (connection) => connection.call(['EVALSHA', sha, '3', 'id', 'jobs', 'due', BODY]))
}

/** The jobs of one large script. They are enough to exceed a short attempt (ADR 67). */
export const SCRIPT_JOBS = 2_500
const ADD_JOBS = `for id = 1, ARGV[1] do
  redis.call('HSET', 'job:' .. id, 'name', 'mail', 'data', ARGV[2])
  redis.call('ZADD', 'completed', id, id)
end
return 0`
/** Removes all finished jobs but one, as BullMQ does. Most of the keys that it deletes do not exist. */
const REMOVE_JOBS = `for _, id in ipairs(redis.call('ZREVRANGE', 'completed', 1, -1)) do
  local key = 'job:' .. id
  redis.call('HGET', key, 'parent')
  redis.call('DEL', key, key .. ':logs', key .. ':children', key .. ':processed', key .. ':failed', key .. ':lock')
end
return redis.call('ZREMRANGEBYRANK', 'completed', 0, -2)`

/** Each message is a job, which one script adds and another removes. */
export const redisLargeScript: Handle = async ({ leader }) => {
  const connection = openRedis(leader)[0]!
  return async (messages) => {
    for (let i = 0; i < messages / SCRIPT_JOBS; i++) {
      await connection.call(['EVAL', ADD_JOBS, '0', `${SCRIPT_JOBS}`, BODY])
      const removed = await connection.call(['EVAL', REMOVE_JOBS, '0'])
      if (Number(removed) !== SCRIPT_JOBS - 1) throw new Error(`a script has removed ${removed} of ${SCRIPT_JOBS} jobs`)
    }
  }
}

/** Each message is sent, received and deleted by single calls. */
export const sqsSendReceiveDelete: Handle = async ({ leader }) => {
  const sockets = connectTo(sqs({ ...servicesOf(leader), options: {} }), leader, CONNECTIONS)
  const connections = sockets.map((socket) => new SqsConnection(socket, '127.0.0.1'))
  const { QueueUrl } = await connections[0]!.call<{ QueueUrl: string }>('CreateQueue', { QueueName: NAME })
  return onEach(connections, async (connection) => {
    await connection.call('SendMessage', { QueueUrl, MessageBody: BODY })
    const { Messages } = await connection.call<{ Messages: { ReceiptHandle: string }[] }>('ReceiveMessage', {
      QueueUrl,
    })
    await connection.call('DeleteMessage', { QueueUrl, ReceiptHandle: Messages[0]!.ReceiptHandle })
  })
}
