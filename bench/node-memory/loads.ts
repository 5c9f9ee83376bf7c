/** The loads whose memory the benchmark measures in a whole node. */
import { once } from 'node:events'
import { createConnection } from 'node:net'
import amqp from 'amqplib'
import { Redis } from 'ioredis'
import { type Client, connect } from '../../client/index.ts'
import { limits } from '../../wire/limits.ts'

export type Ports = Readonly<Record<'sdk' | 'amqp' | 'kafka' | 'sqs' | 'redis', number>>

export interface Load {
  readonly count: number
  /** Runs before the first measurement. */
  readonly prepare?: (ports: Ports, count: number) => Promise<void>
  /** Adds `count` items. Its connections stay open until the benchmark ends. */
  readonly add: (ports: Ports, count: number) => Promise<void>
}

const MESSAGES = limits.consumerPrefetchMax
const CONNECTIONS = 1_000
const BATCH = 1_000

export const loads: Readonly<Record<string, Load>> = {
  'dead letter with its own error': { count: MESSAGES, prepare: fill, add: rejectAll },
  'unacknowledged AMQP delivery': { count: MESSAGES, prepare: fill, add: holdAll({}) },
  'unacknowledged AMQP delivery with a timeout': {
    count: MESSAGES,
    prepare: fill,
    add: holdAll({ 'x-consumer-timeout': 3_600_000 }),
  },
  'unacknowledged basic.get': { count: 2_000, prepare: fill, add: getAll },
  'Redis hash of a job': { count: 100_000, add: writeHashes },
  'idle SDK connection': connections((ports) => sdk(ports)),
  'idle AMQP connection with one channel': connections(openChannel),
  // The request is Metadata, version 0, for all topics.
  'idle Kafka connection': connections(({ kafka }) =>
    request(kafka, Buffer.from('0000000e0003000000000001000000000000', 'hex')),
  ),
  'idle Redis connection': connections(({ redis }) => request(redis, '*2\r\n$3\r\nGET\r\n$1\r\nk\r\n')),
  'idle HTTP connection of SQS': connections(({ sqs }) =>
    request(sqs, 'GET /?Action=ListQueues HTTP/1.1\r\nHost: localhost\r\n\r\n'),
  ),
}

function sdk(ports: Ports): Promise<Client> {
  return connect({ servers: [`ws://127.0.0.1:${ports.sdk}`], logger: false, reconnect: false })
}

async function openChannel(ports: Ports): Promise<amqp.Channel> {
  const connection = await amqp.connect(`amqp://127.0.0.1:${ports.amqp}`, { noDelay: true })
  return await connection.on('error', () => {}).createChannel()
}

async function request(port: number, bytes: Uint8Array | string): Promise<void> {
  const socket = createConnection(port, '127.0.0.1').on('error', () => {})
  socket.write(bytes)
  await once(socket, 'data')
}

function connections(open: (ports: Ports) => Promise<unknown>): Load {
  const add = async (ports: Ports, count: number) => {
    for (let opened = 0; opened < count; opened += 50) await Promise.all(Array.from({ length: 50 }, () => open(ports)))
  }
  // The first connections load and compile the protocol's code.
  return { count: CONNECTIONS, prepare: (ports) => add(ports, 200), add }
}

async function fill(ports: Ports, count: number): Promise<void> {
  const queue = (await sdk(ports)).queue('q')
  await queue.declare()
  for (let sent = 0; sent < count; sent += BATCH) {
    await Promise.all(Array.from({ length: BATCH }, (_, i) => queue.send(sent + i)))
  }
}

async function rejectAll(ports: Ports, count: number): Promise<void> {
  const queue = (await sdk(ports)).queue('q')
  for (let rejected = 0; rejected < count;) {
    const messages = await queue.receive({ max: BATCH })
    await Promise.all(messages.map((message) => message.reject({ error: `order ${message.body} has no address` })))
    rejected += messages.length
  }
}

function holdAll(table: object): Load['add'] {
  return async (ports, count) => {
    const channel = await openChannel(ports)
    let held = 0
    await new Promise<void>((resolve, reject) => {
      channel.consume('q', () => ++held === count && resolve(), { arguments: table }).catch(reject)
    })
  }
}

async function getAll(ports: Ports, count: number): Promise<void> {
  const channels = await Promise.all(Array.from({ length: 20 }, () => openChannel(ports)))
  for (let held = 0; held < count; held += channels.length) await Promise.all(channels.map((each) => each.get('q')))
}

/** Each hash has six fields. Its key, names and values have 130 bytes together. */
async function writeHashes({ redis: port }: Ports, count: number): Promise<void> {
  const redis = new Redis(port, '127.0.0.1')
  for (let first = 0; first < count; first += BATCH) {
    const pipeline = redis.pipeline()
    for (let i = first; i < first + BATCH; i++) {
      const id = String(i).padStart(5, '0')
      const fields = { name: 'mail', data: id.repeat(12), opts: '{}', timestamp: 1e12 + i, delay: 0, priority: 0 }
      pipeline.hset(`bull:mail:${id}`, fields)
    }
    for (const [error] of (await pipeline.exec())!) if (error) throw error
  }
  await redis.quit()
}
