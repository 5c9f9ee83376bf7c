/** Bursts of large requests and of large replies, in all five protocols. They leave little state behind. */
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import type { Redis } from 'ioredis'
import { expect } from 'vitest'
import { batchOf } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { HANG_MS, type SmallNode } from './small-node.ts'

export type Burst = (node: SmallNode) => Promise<unknown>

const MB = 1_000_000
const patient = { timeoutMs: HANG_MS }

function times<T>(count: number, call: (i: number) => Promise<T>): Promise<T[]> {
  return Promise.all(Array.from({ length: count }, (_, i) => call(i)))
}

/** Connects the clients a few at a time, and then lets all of them act at the same moment. */
async function atOnce<Client>(count: number, open: () => Promise<Client>, act: (client: Client) => Promise<unknown>) {
  const clients: Client[] = []
  while (clients.length < count) clients.push(...(await times(Math.min(25, count - clients.length), open)))
  await Promise.all(clients.map(act))
}

/** The three shapes of a burst: the number of connections, and the number and size of the requests of each. */
function shapes(name: string, burst: (connections: number, count: number, bytes: number) => Burst) {
  return {
    [`250 ${name} of 1 MB`]: burst(250, 1, MB),
    [`20 ${name} of 15 MB`]: burst(20, 1, 15 * MB),
    [`250 times 50 ${name} of 20 kB`]: burst(250, 50, 20_000),
  }
}

export const sdk: Record<string, Burst> = {
  ...shapes('publishes', (connections, count, bytes) => async (node) => {
    await node.client.queue('q').declare()
    const body = randomBytes(bytes)
    await atOnce(
      connections,
      () => node.sdk(),
      (client) => times(count, () => client.queue('q').send(body, patient)),
    )
  }),
  '250 readers of 4 MB': async (node) => {
    const body = randomBytes(MB)
    await node.client.stream('s').declare({ retention: 'forever', bind: 's' })
    await times(4, () => node.client.publish('s', body, patient))
    await atOnce(
      250,
      () => node.sdk(),
      async (client) => {
        let count = 0
        for await (const _ of client.stream('s').read({ from: 'first' })) if (++count === 4) break
      },
    )
  },
  '250 consumers of 2 MB': async (node) => {
    const body = randomBytes(MB)
    await node.client.queue('q').declare()
    for (let i = 0; i < 50; i++) await times(10, () => node.client.queue('q').send(body, patient))
    await atOnce(
      250,
      () => node.sdk(),
      async (client) => {
        let count = 0
        await new Promise<void>((resolve) => {
          const hold = () => new Promise<void>(() => ++count === 2 && resolve())
          void client.queue('q').consume(hold, { prefetch: 2, concurrency: 2 })
        })
      },
    )
  },
}

function amqpPublishes(connections: number, count: number, bytes: number): Burst {
  return async (node) => {
    await (await node.amqp()).channel.assertQueue('q')
    const body = randomBytes(bytes)
    await atOnce(
      connections,
      () => node.amqp(),
      ({ channel }) => {
        for (let i = 0; i < count; i++) channel.sendToQueue('q', body)
        return channel.waitForConfirms()
      },
    )
  }
}

export const amqp: Record<string, Burst> = {
  ...shapes('publishes', amqpPublishes),
  '100 times 3,000 publishes of 100 bytes': amqpPublishes(100, 3_000, 100),
  '250 consumers of 4 MB': async (node) => {
    const { channel: publisher } = await node.amqp()
    let left = 4 * 250
    const all = new Promise<void>((resolve, reject) => {
      const open = async () => {
        const { channel } = await node.amqp()
        const { queue } = await channel.assertQueue('')
        await channel.bindQueue(queue, 'amq.fanout', '')
        await channel.consume(queue, () => --left === 0 && resolve(), { noAck: true })
      }
      atOnce(250, open, async () => {}).then(() => {
        for (let i = 0; i < 4; i++) publisher.publish('amq.fanout', '', randomBytes(MB))
      }, reject)
    })
    await all
  },
}

/** A connection gets its session with its first request. */
async function kafkaClient(node: SmallNode) {
  const client = await node.kafkaWire()
  await client.call('Metadata', { topics: [] })
  return client
}

export const kafka: Record<string, Burst> = {
  ...shapes('batches', (connections, count, bytes) => async (node) => {
    await (await node.kafkaWire()).createTopic('t', 1, { 'max.message.bytes': `${16 * MB}` })
    const batch = batchOf(Array.from({ length: 20 }, () => ({ value: 'a'.repeat(bytes / 20) })))
    await atOnce(
      connections,
      () => kafkaClient(node),
      (client) => times(count, async () => expect((await client.produce('t', batch, patient)).errorCode).toBe(0)),
    )
  }),
  '250 fetches of 8 MB': async (node) => {
    const producer = await node.kafkaWire()
    await producer.createTopic('t')
    for (let i = 0; i < 16; i++) await producer.produce('t', [{ value: 'a'.repeat(MB / 2) }])
    const topics = [{ topic: 't', partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 9 * MB }] }]
    await atOnce(
      250,
      () => kafkaClient(node),
      async (client) => {
        const { responses } = await client.call('Fetch', { minBytes: 1, maxBytes: 9 * MB, topics })
        expect(responses[0]!.partitions[0]!.records!.length).toBeGreaterThan(MB / 2)
      },
    )
  },
}

function sqsSends(connections: number, bytes: number): Burst {
  return async (node) => {
    const { QueueUrl } = await node.sqs().createQueue({ QueueName: 'q' })
    const MessageBody = 'a'.repeat(bytes)
    const client = node.sqs(connections)
    await times(connections, () => client.sendMessage({ QueueUrl, MessageBody }))
  }
}

export const sqs: Record<string, Burst> = {
  '250 sends of 1 MB': sqsSends(250, MB),
  '2,000 sends of 60 kB': sqsSends(2_000, 60_000),
  '50 receives of 10 MB': async (node) => {
    const client = node.sqs()
    const { QueueUrl } = await client.createQueue({ QueueName: 'q' })
    const body = 'a'.repeat(MB)
    for (let i = 0; i < 50; i++) await times(10, () => node.client.queue('q').send(body, patient))
    let left = 500
    await times(50, async () => {
      const own = node.sqs()
      while (left > 0) {
        const { Messages = [] } = await own.receiveMessage({
          QueueUrl,
          MaxNumberOfMessages: 10,
          VisibilityTimeout: 600,
        })
        left -= Messages.length
      }
    })
  },
  '120 long polls that one publish of 1 MB ends': async (node) => {
    const client = node.sqs(120)
    // One character beyond Latin-1 doubles the size of a string in the heap.
    const body = '€'.padEnd(MB, 'a')
    const queues = await times(120, async (i) => {
      const { QueueUrl } = await client.createQueue({ QueueName: `q${i}` })
      await node.client.queue(`q${i}`).bind('news')
      return QueueUrl
    })
    const poll = async (QueueUrl: string | undefined): Promise<boolean> => {
      const { Messages } = await client.receiveMessage({ QueueUrl, WaitTimeSeconds: 20 })
      return Messages === undefined ? await poll(QueueUrl) : Messages[0]!.Body === body
    }
    const publish = async () => {
      const consumers = () => times(120, (i) => node.client.queue(`q${i}`).consumers())
      await node.until('all polls wait', async () => (await consumers()).every(({ length }) => length === 1))
      await node.client.publish('news', body, patient)
    }
    const [areEqual] = await Promise.all([Promise.all(queues.map(poll)), publish()])
    expect(areEqual).not.toContain(false)
  },
}

function redisClients(node: SmallNode, count: number, act: (client: Redis) => Promise<unknown>) {
  const open = async () => {
    const client = node.redis()
    await client.incr('visits')
    return client
  }
  return atOnce(count, open, act)
}

function redisWrites(write: (client: Redis, value: Buffer) => Promise<unknown>) {
  return (connections: number, count: number, bytes: number): Burst => {
    const value = Buffer.alloc(bytes, 'a')
    return (node) => redisClients(node, connections, (client) => times(count, () => write(client, value)))
  }
}

/**
 * Clients that send a command and only count the bytes of its reply, since parsing would take most of the time. They
 * are slow: none reads its reply before all replies have begun.
 */
function redisReads(connections: number, command: string, bytes: number, prepare: (client: Redis) => Promise<unknown>) {
  return async (node: SmallNode) => {
    await prepare(node.redis())
    const open = async () => {
      const socket = connect(node.ports.redis, '127.0.0.1')
      closeAfterTest({ close: async () => void socket.destroy() })
      socket.write('INCR visits\r\n')
      await once(socket, 'data')
      return socket
    }
    const sockets: Socket[] = []
    await atOnce(connections, open, (socket) => {
      sockets.push(socket)
      socket.write(`${command}\r\n`)
      return once(socket, 'readable')
    })
    await times(connections, async (i) => {
      const socket = sockets[i]!
      let received = 0
      for await (const chunk of socket) {
        if (received === 0) expect(chunk.toString('latin1', 0, 200)).not.toMatch(/^-/)
        received += chunk.length
        if (received >= bytes) break
      }
      expect(received).toBeGreaterThanOrEqual(bytes)
    })
  }
}

const hset = redisWrites((client, value) => client.hset('report', 'data', value))
const fields = (count: number) => Array.from({ length: count }, (_, i) => [`field-${i}`, `${i}`.padEnd(20)]).flat()
const bigHash = (client: Redis) => client.hset('h', fields(30_000))

export const redis: Record<string, Burst> = {
  ...shapes('HSETs', hset),
  // Twice as many connections would raise the alarm in this heap even while they are idle.
  '1,000 HSETs of 200 kB': hset(1_000, 1, 200_000),
  '100 HSETs of 20,000 fields': (node) => {
    const all = fields(20_000)
    return redisClients(node, 100, (client) => client.hset('h', all))
  },
  '250 SETs of 1 MB': redisWrites((client, value) => client.set('report', value))(250, 1, MB),
  '250 scripts with 1 MB': redisWrites((client, value) =>
    client.eval("return redis.call('HSET', KEYS[1], 'data', ARGV[1])", 1, 'report', value),
  )(250, 1, MB),
  '250 transactions of 50 times 20 kB': redisWrites((client, value) =>
    client.multi(Array.from({ length: 50 }, () => ['hset', 'report', 'data', value])).exec(),
  )(250, 1, 20_000),
  '250 GETs of 4 MB': redisReads(250, 'GET k', 4 * MB, (client) => client.set('k', randomBytes(4 * MB))),
  '250 HGETs of 4 MB': redisReads(250, 'HGET h f', 4 * MB, async (client) => {
    await client.hset('h', 'f', 'a'.repeat(4 * MB))
    await client.eval("return redis.call('HSET', 'h', 'g', '1')", 0)
  }),
  '250 HGETALLs of 30,000 fields': redisReads(250, 'HGETALL h', MB, bigHash),
  '100 LRANGEs of 20,000 elements': redisReads(100, 'LRANGE l 0 -1', MB, (client) =>
    client.rpush('l', ...Array.from({ length: 20_000 }, (_, i) => `${i}`.padEnd(50))),
  ),
  '250 XRANGEs of 10,000 entries': redisReads(250, 'XRANGE s - +', MB, (client) =>
    times(10_000, (i) => client.xadd('s', '*', 'data', `${i}`.padEnd(100))),
  ),
  '150 scripts that return 2 MB': redisReads(150, `EVAL "return ('a'):rep(2e6)" 0`, 2 * MB, async () => {}),
  '150 scripts that write, and return 2 MB': redisReads(
    150,
    `EVAL "return ('a'):rep(2e6) .. redis.call('INCR', 'n')" 0`,
    2 * MB,
    async () => {},
  ),
}
