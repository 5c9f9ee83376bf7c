/** The ways in which programs add to a node's state, in all five protocols. */
import { randomUUID } from 'node:crypto'
import type { Client, PublishOptions, QueueChanges } from '../../../client/index.ts'
import { Code } from '../../../node/adapters/kafka/errors.ts'
import { HANG_MS, type SmallNode } from './small-node.ts'

export interface Fill {
  /**
   * Returns a step that adds a little more. Steps are repeated until one rejects. Without a step, the state grows by
   * itself until the alarm is raised.
   */
  start(node: SmallNode): Promise<(() => Promise<unknown>) | undefined>
  /** The queue that has the messages, if draining it with an ordinary consumer ends the alarm. */
  readonly drained?: string
  /** Frees the memory in another way. */
  release?(node: SmallNode): Promise<unknown>
}

const HOUR_MS = 3_600_000
const patient = { timeoutMs: HANG_MS }
const unique = () => randomUUID()
/** Names near their limit, so that the heap fills before a limit on their number is reached. */
const long = () => unique().repeat(6)
const never = () => new Promise<never>(() => {})
const body = Buffer.from('1')

/** A step with this many calls at once. All of them have ended when it rejects. */
function times(count: number, call: () => Promise<unknown>) {
  return async () => {
    const failed = (await Promise.allSettled(Array.from({ length: count }, call))).find((each) => 'reason' in each)
    if (failed !== undefined) throw failed.reason
  }
}

function sending(options: () => PublishOptions, settings: QueueChanges = {}): Fill['start'] {
  return async ({ client }) => {
    const queue = client.queue('q')
    await queue.declare(settings)
    return times(5_000, () => queue.send(1, { ...patient, ...options() }))
  }
}

/** Plain messages take next to no memory while they wait. */
async function backlog({ client }: SmallNode, count = 1_000_000) {
  const queue = client.queue('q')
  await queue.declare()
  for (let sent = 0; sent < count; sent += 10_000) await times(10_000, () => queue.send(1, patient))()
  return queue
}

const FAN_OUT = Array.from({ length: 200 }, (_, i) => `q${i}`)

async function fanOut(client: Client): Promise<void> {
  await Promise.all(FAN_OUT.map((name) => client.queue(name).declare()))
  await Promise.all(FAN_OUT.map((name) => client.queue(name).bind('t')))
}

const deleteFanOut = ({ client }: SmallNode) => Promise.all(FAN_OUT.map((name) => client.queue(name).delete()))
const deleteQueue = ({ client }: SmallNode) => client.queue('q').delete()
const deleteStream = ({ client }: SmallNode) => client.stream('s').delete()

export const sdkMessages: Record<string, Fill> = {
  keys: { start: sending(() => ({ key: unique() })), drained: 'q' },
  'keys with priorities and TTLs': {
    start: sending(() => ({ key: unique(), priority: 1, ttlMs: HOUR_MS + Math.floor(Math.random() * 1e6) }), {
      maxPriority: 9,
    }),
    drained: 'q',
  },
  delays: { start: sending(() => ({ key: unique(), delayMs: HOUR_MS })), release: deleteQueue },
  'delivery times': {
    async start({ client }) {
      await fanOut(client)
      const deliverAt = () => Date.now() + HOUR_MS + Math.floor(Math.random() * 1e6)
      return times(500, () => client.publish('t', 1, { ...patient, deliverAt: deliverAt() }))
    },
    release: deleteFanOut,
  },
  'debounced jobs': { start: sending(() => ({ dedupId: unique() + unique(), debounce: true })), release: deleteQueue },
  'dedup ids': { start: sending(() => ({ dedupId: unique() + unique(), dedupMs: HOUR_MS })), release: deleteQueue },
  'fan-out': {
    async start({ client }) {
      await fanOut(client)
      return times(500, () => client.publish('t', 1, { ...patient, key: unique() }))
    },
    release: deleteFanOut,
  },
  transactions: {
    async start({ client }) {
      await client.queue('q').declare()
      await client.queue('q').bind('t')
      return () =>
        client.transaction((tx) => {
          for (let i = 0; i < 1_000; i++) tx.publish('t', 1, { key: unique() })
        })
    },
    drained: 'q',
  },
  flows: {
    async start({ client }) {
      await client.queue('q').declare()
      const children = Array.from({ length: 20 }, () => ({ queue: 'q', body: 1 }))
      return times(100, () => client.flow({ queue: 'q', body: 1, children }))
    },
    drained: 'q',
  },
  results: {
    async start({ client }) {
      const queues = ['q', 'r', 's'].map((name) => client.queue(name))
      for (const queue of queues) {
        await queue.declare({ results: { ttlMs: HOUR_MS, max: 500_000 } })
        await queue.consume(() => 'done', { concurrency: 1_000 })
      }
      return times(1_000, () =>
        Promise.all(queues.map((queue) => queue.send(1, { ...patient, dedupId: unique(), dedupMs: HOUR_MS }))),
      )
    },
    release: ({ client }) => Promise.all(['q', 'r', 's'].map((name) => client.queue(name).delete())),
  },
}

export const sdkDeliveries: Record<string, Fill> = {
  'dead letters with texts of their own': {
    async start(node) {
      const queue = await backlog(node, 3_500_000)
      await queue.consume((message) => void message.reject({ error: long() }).catch(() => {}), { concurrency: 2_000 })
    },
    drained: 'meshmq.dead-letters',
  },
  retries: {
    async start(node) {
      const queue = await backlog(node, 2_500_000)
      const retry = () => ({ delayMs: HOUR_MS + Math.floor(Math.random() * 1e6), error: unique() })
      await queue.consume((message) => void message.nack(retry()).catch(() => {}), { concurrency: 2_000 })
    },
    release: deleteQueue,
  },
  'expired messages': {
    start: sending(() => ({ key: unique(), ttlMs: 500 })),
    drained: 'meshmq.dead-letters',
  },
  'receives that are not settled': {
    async start(node) {
      const queue = await backlog(node)
      const clients = await Promise.all(Array.from({ length: 4 }, () => node.sdk()))
      const options = { max: 10, visibilityTimeoutMs: HOUR_MS }
      return () => Promise.all(clients.map((client) => times(200, () => client.queue(queue.name).receive(options))()))
    },
    release: deleteQueue,
  },
}

export const sdkObjects: Record<string, Fill> = {
  queues: { start: async ({ client }) => times(200, () => client.queue(long()).declare()) },
  bindings: {
    async start({ client }) {
      return async () => {
        const queue = client.queue(unique())
        await queue.declare()
        await times(1_000, () => queue.bind(unique().replaceAll('-', '.')))()
      }
    },
  },
  consumers: {
    async start(node) {
      await node.client.queue('q').declare()
      return async () => {
        const client = await node.sdk()
        await times(2_000, () => client.queue('q').consume(() => {}))()
      }
    },
    // The sessions of the closed clients expire.
    release: deleteQueue,
  },
  responders: {
    start: async (node) => async () => {
      const client = await node.sdk()
      await times(1_000, () => client.respond(unique().replaceAll('-', '.'), () => 1))()
    },
  },
  'streamed replies that stay open': {
    start: async (node) => async () => {
      const [client, topic] = [await node.sdk(), long()]
      await client.respond(topic, async function* () {
        yield 1
        await never()
      })
      await times(10_000, () => client.requestStream(topic, 1, patient).next())()
    },
  },
  'requests to all responders that stay open': {
    start: async (node) => async () => {
      const [client, topic] = [await node.sdk(), long()]
      await times(100, () => client.respond(topic, ({ body }) => body || never()))()
      for (let i = 0; i < 100; i++) client.requestAll(topic, 0, { timeoutMs: HOUR_MS }).catch(() => {})
      await Promise.all([client.responders(), client.admin.services()])
      // `requestAll` reports a refusal only when all its requests have ended.
      await times(100, () => client.request(topic, 1, patient))()
    },
  },
  'broadcast listeners': {
    start: async (node) => async () => {
      const client = await node.sdk()
      await times(1_000, () => client.listen(unique().replaceAll('-', '.'), () => {}))()
    },
  },
  connections: {
    // Thousands of clients in one process can make a handshake time out. The fill goes on until the node refuses one.
    start: async (node) =>
      times(20, () => node.sdk().catch((error) => /no welcome/.test(error.message) || Promise.reject(error))),
  },
  schedules: {
    start: async ({ client }) =>
      times(200, () => client.schedule(long(), { everyMs: HOUR_MS }, { topic: 't', body: long().repeat(6) })),
  },
  users: {
    async start(node) {
      node.login = { user: 'root', password: unique() }
      const rights = { admin: true, manage: true, queues: ['#'] }
      await node.client.admin.setUser('root', { password: node.login.password, rights })
      node.client = await node.sdk()
      return times(20, () =>
        node.client.admin.setUser(unique(), {
          rights: { read: Array.from({ length: 10 }, long) },
          trust: { [`corp:sub=${long()}`]: true },
        }),
      )
    },
  },
  policies: {
    start: async ({ client }) =>
      times(20, () =>
        client.admin.setPolicy({ policy: unique(), pattern: `^${unique()}`, definition: { 'max-length': 1 } }),
      ),
  },
  'virtual hosts': { start: async ({ client }) => times(20, () => client.admin.addVirtualHost(unique())) },
  streams: { start: async ({ client }) => times(50, () => client.stream(long()).declare({ retention: 'forever' })) },
  'delayed messages in a stream': {
    async start({ client }) {
      await client.stream('s').declare({ retention: 'forever' })
      await client.stream('s').bind('s')
      return times(5_000, () => client.publish('s', 1, { ...patient, key: unique(), delayMs: HOUR_MS }))
    },
    release: deleteStream,
  },
  'keys of a store': {
    async start({ client }) {
      const store = client.store('s')
      await store.declare({ maxKeys: 2_000_000 })
      return times(5_000, () => store.set(unique(), 1))
    },
    release: ({ client }) => client.store('s').drop(),
  },
  'groups whose keys are busy': {
    async start({ client }) {
      const stream = client.stream('s')
      await stream.declare({ retention: 'forever' })
      let next = 0
      for (let i = 0; i < 10; i++)
        await times(5_000, () => stream.append('s', 1, { ...patient, key: `${next++ % 25_000}` }))()
      return async () => {
        const group = stream.group(unique())
        await group.declare({ start: 'first', perKey: { rate: { count: 1, perMs: HOUR_MS } } })
        await group.consume(() => {}, { concurrency: 1_000 })
      }
    },
    release: deleteStream,
  },
}

export const amqp: Record<string, Fill> = {
  'publishes with expirations': {
    async start(node) {
      const { channel, blocked } = await node.amqp()
      await channel.assertQueue('q', { maxPriority: 9 })
      for (let i = 0; i < 20; i++)
        await channel.assertQueue(`q${i}`).then(() => channel.bindQueue(`q${i}`, 'amq.fanout', ''))
      return () => {
        for (let i = 0; i < 2_000; i++) channel.publish('amq.fanout', unique(), body, { expiration: HOUR_MS + i })
        return Promise.race([blocked, channel.waitForConfirms()])
      }
    },
    async release({ client }) {
      for (let i = 0; i < 20; i++) await client.queue(`q${i}`).purge()
    },
  },
  'unacknowledged deliveries': {
    async start(node) {
      await backlog(node)
      // All clients connect first, since a node that is busy with deliveries may miss the handshake's timeout.
      const clients = await Promise.all(Array.from({ length: 12 }, () => node.amqp()))
      for (const { channel } of clients) await channel.consume('q', () => {})
    },
    drained: 'q',
  },
  'temporary queues': {
    start: async (node) =>
      times(10, async () => {
        const { channel, blocked } = await node.amqp()
        for (let i = 0; i < 100; i++) await Promise.race([blocked, channel.assertQueue(long(), { exclusive: true })])
      }),
  },
  'exchanges and their bindings': {
    async start(node) {
      const { channel, blocked } = await node.amqp()
      return async () => {
        const [from, to] = [long(), long()]
        for (const name of [from, to]) await Promise.race([blocked, channel.assertExchange(name, 'headers')])
        for (let i = 0; i < 50; i++) await Promise.race([blocked, channel.bindExchange(to, from, '', { a: long() })])
      }
    },
  },
  channels: {
    start: async (node) => async () => {
      const { connection, blocked } = await node.amqp()
      await times(1_000, async () =>
        (await Promise.race([blocked, connection.createChannel()])).on('error', () => {}),
      )()
    },
  },
  connections: { start: async (node) => times(20, () => node.amqp()) },
}

function checkCode({ errorCode }: { errorCode: number }): void {
  if (errorCode !== 0)
    throw new Error(`Kafka's error ${Object.entries(Code).find(([, code]) => code === errorCode)?.[0]}`)
}

export const kafka: Record<string, Fill> = {
  'records for a bound queue': {
    async start(node) {
      const { admin, producer } = await node.kafka()
      await admin.createTopics({ topics: [{ topic: 't' }] })
      await node.client.queue('q').declare()
      await node.client.queue('q').bind('t')
      const messages = () => Array.from({ length: 2_000 }, () => ({ key: unique(), value: '1' }))
      return () => producer.send({ topic: 't', messages: messages(), timeout: HANG_MS })
    },
    drained: 'q',
  },
  topics: {
    async start(node) {
      await node.client.admin.setLimit('partitions', 50_000)
      const client = await node.kafkaWire()
      return async () => {
        const { topics } = await client.call('CreateTopics', {
          topics: [{ name: long(), numPartitions: 200, replicationFactor: -1 }],
          timeoutMs: HANG_MS,
        })
        if (topics[0]!.errorCode !== 0) throw new Error(topics[0]!.errorMessage!)
      }
    },
  },
  'committed offsets': {
    async start(node) {
      await (await node.kafka()).admin.createTopics({ topics: [{ topic: 't', numPartitions: 100 }] })
      const client = await node.kafkaWire()
      const partitions = Array.from({ length: 100 }, (_, partitionIndex) => ({
        partitionIndex,
        committedOffset: 0,
        committedMetadata: long(),
      }))
      await node.client.admin.setLimit('committedOffsets', 1_000_000)
      return times(20, async () => {
        const request = { groupId: unique(), generationIdOrMemberEpoch: -1, topics: [{ name: 't', partitions }] }
        checkCode((await client.call('OffsetCommit', request)).topics[0]!.partitions[0]!)
      })
    },
  },
  'transactional ids': {
    async start(node) {
      const clients = await Promise.all(Array.from({ length: 100 }, () => node.kafkaWire()))
      await node.client.admin.setLimit('producers', 500_000)
      const request = () => ({ transactionalId: long(), transactionTimeoutMs: 60_000 })
      return () => Promise.all(clients.map(async (client) => checkCode(await client.call('InitProducerId', request()))))
    },
  },
  'group members': {
    async start(node) {
      const clients = await Promise.all(Array.from({ length: 20 }, () => node.kafkaWire()))
      const protocols = [{ name: 'range', metadata: Buffer.alloc(20_000, 1) }]
      const member = {
        sessionTimeoutMs: 600_000,
        rebalanceTimeoutMs: 600_000,
        memberId: '',
        protocolType: 'consumer',
        protocols,
      }
      return () =>
        Promise.all(
          clients.map(async (client) => checkCode(await client.call('JoinGroup', { groupId: unique(), ...member }, 2))),
        )
    },
  },
}

export const sqs: Record<string, Fill> = {
  'FIFO groups': {
    async start(node) {
      const client = node.sqs()
      const { QueueUrl } = await client.createQueue({ QueueName: 'q.fifo', Attributes: { FifoQueue: 'true' } })
      const id = () => unique().repeat(3)
      const entry = (_: unknown, i: number) => ({
        Id: `${i}`,
        MessageBody: '1',
        MessageGroupId: id(),
        MessageDeduplicationId: id(),
      })
      return times(40, async () => {
        const { Failed = [] } = await client.sendMessageBatch({ QueueUrl, Entries: Array.from({ length: 10 }, entry) })
        if (Failed.length > 0) throw new Error(Failed[0]!.Message)
      })
    },
    release: ({ client }) => client.queue('q.fifo').delete(),
  },
  'queues with tags': {
    async start(node) {
      const client = node.sqs()
      return times(40, () => client.createQueue({ QueueName: unique(), tags: { a: unique() } }))
    },
  },
}

async function flush(node: SmallNode): Promise<void> {
  const client = node.redis()
  for await (const keys of client.scanStream({ count: 1_000 }))
    await Promise.all(keys.map((key: string) => client.del(key)))
}

export const redis: Record<string, Fill> = {
  values: {
    async start(node) {
      const client = node.redis()
      await node.client.admin.setLimit('redisKeys', 2_000_000)
      return times(5_000, () => client.set(unique(), '1'))
    },
    release: flush,
  },
  lists: {
    async start(node) {
      const client = node.redis()
      return times(1_000, () => client.lpush(unique(), '1'))
    },
    release: flush,
  },
  'large collections': {
    async start(node) {
      const client = node.redis()
      const pairs = () => Array.from({ length: 100 }, () => [`${Math.random()}`, long()]).flat()
      return times(10, () => Promise.all(['HSET', 'SADD', 'ZADD'].map((name) => client.call(name, name, ...pairs()))))
    },
    release: flush,
  },
  'short scripts that add megabytes': {
    async start(node) {
      const client = node.redis()
      const add = "for i = 1, 100 do redis.call('SETRANGE', ARGV[1] .. i, 200000, 'x') end"
      return times(20, () => client.eval(add, 0, unique()))
    },
    release: flush,
  },
  'jobs that a script adds': {
    async start(node) {
      const client = node.redis()
      const add = `local id = redis.call('INCR', 'id')
        redis.call('HSET', 'job:' .. id, 'data', ARGV[1])
        redis.call('LPUSH', 'wait', id)
        redis.call('XADD', 'events', '*', 'added', id)`
      return times(2_000, () => client.eval(add, 0, long()))
    },
    release: flush,
  },
  'values that many different scripts compute': {
    async start(node) {
      const client = node.redis()
      const source = () => `for i = 1, 50 do redis.call('RPUSH', 'computed', ('${unique()}'):rep(30)) end`
      return times(50, () => client.eval(source(), 0))
    },
    release: flush,
  },
  'values of a worker that pops': {
    async start(node) {
      const client = node.redis()
      await node.client.admin.setLimit('redisKeys', 2_000_000)
      await client.lpush('tasks', ...new Array<string>(1_000).fill('1'))
      return () => client.rpop('tasks').then(times(5_000, () => client.set(unique(), '1')))
    },
    release: flush,
  },
  'pending entries': {
    async start(node) {
      const client = node.redis()
      await node.client.admin.setLimit('redisPendingEntries', 4_000_000)
      for (let i = 0; i < 4; i++) await times(5_000, () => client.xadd('s', '*', 'a', '1'))()
      return async () => {
        const group = unique()
        await client.xgroup('CREATE', 's', group, '0')
        for (let i = 0; i < 4; i++) await client.xreadgroup('GROUP', group, 'c', 'COUNT', 5_000, 'STREAMS', 's', '>')
      }
    },
    release: flush,
  },
  'pending entries in memory': {
    async start(node) {
      const [client, key] = [node.redis(), 'rq:results:s']
      await node.client.admin.setLimit('redisPendingEntries', 4_000_000)
      for (let i = 0; i < 4; i++) await times(5_000, () => client.xadd(key, '*', 'a', '1'))()
      return async () => {
        const group = unique()
        await client.xgroup('CREATE', key, group, '0')
        for (let i = 0; i < 4; i++) await client.xreadgroup('GROUP', group, 'c', 'COUNT', 5_000, 'STREAMS', key, '>')
      }
    },
    release: flush,
  },
  subscriptions: {
    start: async (node) => () => node.redis().subscribe(...Array.from({ length: 1_000 }, long)),
  },
  'watched keys': {
    start: async (node) => () => node.redis().watch(Array.from({ length: 4_000 }, long)),
  },
  'open transactions': {
    start: async (node) => async () => {
      const client = node.redis()
      await client.multi({ pipeline: false })
      await times(2_000, () => client.set(long(), '1'))()
    },
  },
}
