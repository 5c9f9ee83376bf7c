/** Two protocols use one name: whichever starts first, the settings are the same, and neither locks the other out. */
import amqplib, { type ConfirmChannel, type ConsumeMessage } from 'amqplib'
import type { Redis } from 'ioredis'
import kafkajs from 'kafkajs'
import { beforeEach, describe, expect, it } from 'vitest'
import type { Client } from '../../../client/index.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { connected, KAFKA, kafkaJsOf } from '../kafka/cluster.ts'
import { REDIS_PORT, redisAt } from '../redis/cluster.ts'
import { endpointOf, newName, queueAt, sqsAt, useCluster } from '../sqs/cluster.ts'

const HOUR_MS = 3_600_000
const STREAM = { 'x-queue-type': 'stream' }
const mesh = useCluster(1, { ...KAFKA, ...REDIS_PORT, amqp: { listen: '127.0.0.1:0' } })

let sdk: Client
let amqp: ConfirmChannel
let redis: Redis
let sqs: ReturnType<typeof sqsAt>

async function newChannel() {
  const connection = await amqplib.connect(`amqp://127.0.0.1:${mesh().node('n1').adapterPorts.amqp}`, { noDelay: true })
  closeAfterTest({ close: () => connection.close().catch(() => {}) })
  return { connection, channel: (await connection.createConfirmChannel()).on('error', () => {}) }
}

beforeEach(async () => {
  sdk = closeAfterTest(await mesh().client('n1', { logger: false }))
  amqp = (await newChannel()).channel
  redis = redisAt(mesh(), 'n1', { lazyConnect: true })
  sqs = sqsAt(endpointOf(mesh()))
})

// Most tests do not use Kafka, so each of its steps connects for itself.
const kafka = () => kafkaJsOf(mesh(), ['n1'], { retry: { retries: 0 } })
const admin = () => connected(kafka().admin())

type Step = (name: string) => Promise<unknown>
/** The first word of a title is the protocol. `chosen` is what the start asks for. */
type Start = readonly [title: string, start: Step, chosen?: object]

const createTopic = async (topic: string, configs: Record<string, string> = {}, numPartitions = -1) => {
  const configEntries = Object.entries(configs).map(([name, value]) => ({ name, value }))
  return (await admin()).createTopics({ topics: [{ topic, configEntries, numPartitions }], waitForLeaders: false })
}
const produce: Step = async (topic) => (await connected(kafka().producer())).send({ topic, messages: [{ value: 'x' }] })
const xadd: Step = (name) => redis.xadd(name, '*', 'a', 'b')
const sendByAmqp: Step = (name) => {
  amqp.sendToQueue(name, Buffer.from('x'))
  return amqp.waitForConfirms()
}

const queueStarts: readonly Start[] = [
  ['SDK declare', (name) => sdk.queue(name).declare()],
  ['SDK subscribe', async (name) => (await sdk.subscribe(`unused.${name}`, () => {}, { queue: name })).close()],
  [
    'SDK with settings',
    (name) => sdk.queue(name).declare({ maxAttempts: 2, maxPriority: 5 }),
    { maxAttempts: 2, maxPriority: 5 },
  ],
  ['AMQP assertQueue', (name) => amqp.assertQueue(name)],
  [
    'AMQP with arguments',
    (name) => amqp.assertQueue(name, { maxLength: 9, maxPriority: 5 }),
    { maxLength: 9, maxPriority: 5 },
  ],
  ['SQS CreateQueue', (QueueName) => sqs.createQueue({ QueueName })],
  [
    'SQS with attributes',
    (QueueName) =>
      sqs.createQueue({ QueueName, Attributes: { MessageRetentionPeriod: '3600', MaximumMessageSize: '2048' } }),
    { ttlMs: HOUR_MS },
  ],
  ['Redis RPUSH', (name) => redis.rpush(name, 'x')],
]

const streamStarts: readonly Start[] = [
  ['SDK declare', (name) => sdk.stream(name).declare({ retention: { ageMs: HOUR_MS } }), { ageMs: HOUR_MS }],
  ['AMQP assertQueue', (name) => amqp.assertQueue(name, { arguments: STREAM })],
  [
    'AMQP with x-max-age',
    (name) => amqp.assertQueue(name, { arguments: { ...STREAM, 'x-max-age': '1h' } }),
    { ageMs: HOUR_MS },
  ],
  ['Kafka CreateTopics', (name) => createTopic(name)],
  ['Kafka with retention.ms', (name) => createTopic(name, { 'retention.ms': `${HOUR_MS}` }), { ageMs: HOUR_MS }],
  ['Kafka Produce', produce],
  [
    'Kafka Metadata',
    async (topic) => (await connected(kafkaJsOf(mesh()).consumer({ groupId: 'g' }))).subscribe({ topic }),
  ],
  ['Redis XADD', xadd],
  ['Redis MKSTREAM', (name) => redis.xgroup('CREATE', name, 'g', '$', 'MKSTREAM')],
]

const protocolOf = ([title]: Start) => title.split(' ')[0]
const onePerProtocol = (starts: readonly Start[]) => [
  ...new Map(starts.map((each) => [protocolOf(each), each])).values(),
]

/** Both orders, if the two lists are the same. */
function pairsOf(firsts: readonly Start[], seconds = firsts) {
  return firsts.flatMap((a) =>
    seconds.filter((b) => protocolOf(a) !== protocolOf(b)).map((b) => [`${a[0]}, then ${b[0]}`, a, b] as const),
  )
}

async function started(...steps: Step[]): Promise<string> {
  const name = newName()
  for (const step of steps) await step(name)
  return name
}

async function settingsOf(name: string) {
  const { deadLetter, ttlMs, deleteExpired, maxPriority, maxAttempts, maxLength, perKey } = await sdk
    .queue(name)
    .stats()
  return { deadLetter, ttlMs, deleteExpired, maxPriority, maxAttempts, maxLength, perKey }
}

async function messagesIn(name: string) {
  const messages = []
  for await (const message of sdk.stream(name).read({ follow: false })) messages.push(message)
  return messages
}

describe('a queue has what was chosen, and keeps its dead letters', () => {
  it.each(pairsOf(queueStarts))('%s', async (_, first, second) => {
    // Programs declare again at each start.
    const name = await started(first[1], second[1], first[1], second[1])
    expect(await settingsOf(name)).toEqual({ ...first[2], ...second[2] })
    await sdk.queue(name).send('job')
    const [job] = await sdk.queue(name).receive()
    await job!.reject()
    expect(await sdk.queue('meshmq.dead-letters').remove(job!.id)).toBe(true)
  })
})

describe('a standard queue orders a key for the SDK, and not for SQS', () => {
  it.each(pairsOf(queueStarts).filter(([title]) => title.includes('SQS')))('%s', async (title, first, second) => {
    const name = await started(first[1], second[1])
    const queue = queueAt(sqsAt(endpointOf(mesh())), name)
    if (title.includes('RPUSH')) await queue.delete((await queue.receive())[0])
    for (const body of ['a', 'b', 'c']) await queue.send(body, { MessageGroupId: 'tenant' })
    const jobs = await sdk.queue(name).receive({ max: 10 })
    expect([jobs.map(({ body }) => body), await queue.bodies()]).toEqual([['a'], ['b', 'c']])
  })
})

describe('a stream has the chosen or the longer retention, and the binding of Kafka', () => {
  it.each(pairsOf(streamStarts))('%s', async (title, first, second) => {
    const name = await started(first[1], second[1])
    // CreateTopics with configs fails for an existing stream, which then stays as it is.
    const isRefused = title.includes('then Kafka with')
    const chosen = first[2] ?? (isRefused ? undefined : second[2])
    expect((await sdk.stream(name).stats()).retention).toEqual(chosen ?? 'forever')
    const { id } = await sdk.publish(name, 'event', { requireQueue: false })
    expect((await messagesIn(name)).some((each) => each.id === id)).toBe(title.includes('Kafka') && !isRefused)
  })
})

describe('a queue and a stream cannot share a name, and the second start fails', () => {
  const [queues, streams] = [onePerProtocol(queueStarts), onePerProtocol(streamStarts)]
  it.each([...pairsOf(queues, streams), ...pairsOf(streams, queues)])('%s', async (_, first, second) => {
    const name = await started(first[1])
    await expect(second[1](name)).rejects.toThrow()
    expect(await (queues.includes(first) ? sdk.queue(name) : sdk.stream(name)).stats()).toHaveProperty('bindings')
  })
})

describe('defaults', () => {
  const sends: Record<string, Step> = {
    SDK: (name) => sdk.queue(name).send('x'),
    AMQP: sendByAmqp,
    SQS: (name) => queueAt(sqs, name).send('x'),
  }

  it.each([
    ['AMQP', (name: string) => amqp.assertQueue(name), { deadLetter: { drop: true } }],
    ['SQS', (QueueName: string) => sqs.createQueue({ QueueName }), { ttlMs: 96 * HOUR_MS }],
  ])('of %s outlast its own calls and all reads, but no write of another protocol', async (own, create, defaults) => {
    for (const other of Object.keys(sends).filter((each) => each !== own)) {
      const name = await started(
        create,
        sends[own]!,
        create,
        (each) => redis.lpop(each),
        (each) => sdk.queue(each).receive({ waitMs: 0 }),
      )
      await sqs.tagQueue({ QueueUrl: queueAt(sqs, name).QueueUrl, Tags: { a: 'b' } })
      expect(await settingsOf(name)).toMatchObject(defaults)
      await sends[other]!(name)
      expect(await settingsOf(name)).toEqual({})
    }
  })

  it('of a standard queue leave its groups unordered, and can be named again, after a write of the SDK', async () => {
    const QueueName = await started(queueStarts[5]![1], sends.SDK!)
    const { QueueUrl } = await sqs.createQueue({ QueueName, Attributes: { MessageRetentionPeriod: '345600' } })
    for (const MessageBody of ['a', 'b']) await sqs.sendMessage({ QueueUrl, MessageBody, MessageGroupId: 'tenant' })
    expect((await sqs.receiveMessage({ QueueUrl, MaxNumberOfMessages: 10 })).Messages).toHaveLength(3)
  })

  it('of a compacted topic do not lift the retention of a stream that stays uncompacted', async () => {
    const name = await started(streamStarts[0]![1], (each) => createTopic(each, { 'cleanup.policy': 'compact' }))
    expect((await sdk.stream(name).stats()).retention).toEqual({ ageMs: HOUR_MS })
  })

  it('yield to a chosen limit that the stream has outgrown, which counts from the declaration', async () => {
    const name = await started(xadd, xadd, xadd, (each) => sdk.stream(each).declare({ retention: { count: 2 } }))
    expect(await sdk.stream(name).stats()).toMatchObject({ retention: { count: 2 }, messages: 3 })
    await xadd(name)
    expect(await redis.xlen(name)).toBe(4)
    await xadd(name)
    expect(await redis.xlen(name)).toBe(2)
  })

  it('of Kafka outlast reads and unrelated changes, but no write of AMQP', async () => {
    const name = await started(
      produce,
      (each) => createTopic(each),
      (each) => redis.xgroup('CREATE', each, 'g', '0'),
    )
    await alter(name, 'segment.ms', '1000')
    expect((await sdk.stream(name).stats()).retention).toEqual({ ageMs: 168 * HOUR_MS })
    await sendByAmqp(name)
    expect((await sdk.stream(name).stats()).retention).toBe('forever')
  })

  it('do not replace a choice, even one that equals a default', async () => {
    const topic = await started(produce, (name) => alter(name, 'retention.ms', `${168 * HOUR_MS}`), xadd)
    expect((await sdk.stream(topic).stats()).retention).toEqual({ ageMs: 168 * HOUR_MS })
    const unbound = await started(xadd, (name) => sdk.stream(name).unbind(name), produce)
    expect((await sdk.stream(unbound).stats()).bindings).toEqual([])
    const drops = { deadLetter: { drop: true } } as const
    const queue = await started(
      (name) => amqp.assertQueue(name),
      (name) => sdk.queue(name).declare(drops),
      sends.SQS!,
    )
    expect(await settingsOf(queue)).toEqual(drops)
    await expect(amqp.assertQueue(await started(queueStarts[6]![1]), { messageTtl: 5 })).rejects.toThrow(
      'x-message-ttl',
    )
  })

  it('of Kafka do not replace the retention of another protocol when configs are reset', async () => {
    const retentionAfter = async (name: string, config: string, value: string) => {
      await alter(name, config, value)
      return (await sdk.stream(name).stats()).retention
    }
    const forever: Step = (name) => sdk.stream(name).setRetention('forever')
    for (const name of [await started(xadd), await started(produce, forever)]) {
      for (const bytes of ['2000', '3000'])
        expect(await retentionAfter(name, 'max.message.bytes', bytes)).toBe('forever')
    }
    const own = await started(streamStarts[0]![1])
    expect(await retentionAfter(own, 'segment.ms', '1000')).toEqual({ ageMs: HOUR_MS })
    expect(await retentionAfter(own, 'retention.ms', '60000')).toEqual({ ageMs: 60_000 })
    expect(await retentionAfter(own, 'cleanup.policy', 'compact')).toBe('forever')
    expect(await retentionAfter(own, 'segment.ms', '1000')).toBe('forever')
    const topic = await started((name) => createTopic(name, { 'retention.ms': '60000' }))
    expect(await retentionAfter(topic, 'segment.ms', '1000')).toEqual({ ageMs: 168 * HOUR_MS })
  })

  it('outlast a later x-expires, and the partitions of a CreateTopics that fails', async () => {
    const queue = await started(queueStarts[0]![1], (name) => amqp.assertQueue(name, { expires: HOUR_MS }))
    expect((await sdk.queue(queue).stats()).expiresMs).toBeUndefined()
    const stream = await started(streamStarts[0]![1], (each) => createTopic(each, {}, 3))
    expect((await sdk.stream(stream).stats()).partitions).toHaveLength(1)
  })
})

async function alter(topic: string, name: string, value: string) {
  const resources = [{ type: kafkajs.ConfigResourceTypes.TOPIC, name: topic, configEntries: [{ name, value }] }]
  return (await admin()).alterConfigs({ validateOnly: false, resources })
}

describe('a change that would lock out consumers', () => {
  const grow: Step = (name) => sdk.stream(name).declare({ retention: 'forever', partitions: 2 })

  it('is refused while a Redis group exists', async () => {
    const topic = await started((name) => redis.xgroup('CREATE', name, 'billing', '$', 'MKSTREAM'))
    await expect(grow(topic)).rejects.toThrow("would lock out the Redis group 'billing'")
    const refused = { type: 'POLICY_VIOLATION' }
    const topicPartitions = [{ topic, count: 2 }]
    await expect((await admin()).createPartitions({ topicPartitions })).rejects.toMatchObject(refused)
    await expect(alter(topic, 'cleanup.policy', 'compact')).rejects.toThrow()
    expect(await redis.xgroup('DESTROY', topic, 'billing')).toBe(1)
    await grow(topic)
  })

  it.each(['cancel', 'channel', 'connection'])('is refused until an AMQP consumer ends with its %s', async (end) => {
    const name = await started(produce)
    const { connection, channel } = await newChannel()
    await channel.prefetch(1)
    await channel.consume(name, () => {}, { consumerTag: 'audit' })
    await expect(grow(name)).rejects.toThrow("would lock out the AMQP consumer 'audit'")
    await (end === 'cancel' ? channel.cancel('audit') : end === 'channel' ? channel.close() : connection.close())
    await eventually(() =>
      grow(name).then(
        () => true,
        () => false,
      ),
    )
  })
})

describe('a deletion through Redis', () => {
  it('does not take records from an open Kafka transaction', async () => {
    const topic = await started(xadd)
    const transaction = await (await connected(kafkaJsOf(mesh()).producer({ transactionalId: topic }))).transaction()
    await transaction.send({ topic, messages: [{ value: 'x' }] })
    await expect(redis.del(topic)).rejects.toThrow('open Kafka transaction')
    await transaction.commit()
    expect(await redis.del(topic)).toBe(1)
  })

  it('does not count twice for a group that has removed the entry', async () => {
    const name = await started(xadd, (each) => redis.xadd(each, '9999999999999-0', 'a', 'b'))
    const group = sdk.stream(name).group('g')
    await group.declare({ start: 'first' })
    expect(await group.remove((await messagesIn(name))[1]!.id)).toBe(true)
    expect(await redis.xdel(name, '9999999999999-0')).toBe(1)
    expect(await group.stats()).toMatchObject({ ready: 1 })
  })
})

describe('a dead letter', () => {
  const forever: Step = (name) => sdk.stream(name).declare({ retention: 'forever', bind: name, segmentBytes: 16_384 })
  const untilStored = async (name: string, count = 1) => {
    await eventually(async () => (await messagesIn(name)).length >= count)
    return await messagesIn(name)
  }

  it('reaches a queue and a stream behind one exchange, with the same key and x-death', async () => {
    const [exchange, work, retry, log] = [newName(), newName(), newName(), await started(forever)]
    await amqp.assertExchange(exchange, 'fanout')
    await amqp.assertQueue(work, { deadLetterExchange: exchange, deadLetterRoutingKey: 'failed' })
    await amqp.assertQueue(retry)
    await amqp.prefetch(1)
    const got: ConsumeMessage[] = []
    for (const name of [retry, log]) {
      await amqp.bindQueue(name, exchange, '')
      await amqp.consume(name, (message) => got.push(message!))
    }
    amqp.sendToQueue(work, Buffer.from('job'), { expiration: 0, appId: 'shop', headers: { a: 1 } })
    await eventually(() => got.length === 2)
    for (const { content, fields, properties } of got) {
      expect([`${content}`, fields.exchange, fields.routingKey]).toEqual(['job', exchange, 'failed'])
      const headers = { a: 1, 'x-death': [{ queue: work, reason: 'expired', count: 1 }] }
      expect(properties).toMatchObject({ appId: 'shop', headers })
    }
  })

  it.each([
    ['its name', (name: string) => name],
    ['a topic', (topic: string) => ({ topic })],
    ['the default exchange', (key: string) => ({ exchange: '', key })],
  ])('reaches a stream by %s, with its id and error', async (_, routeTo) => {
    const [log, queue] = [await started(forever), sdk.queue(newName())]
    await queue.declare({ maxAttempts: 1, deadLetter: routeTo(log) })
    const { id } = await queue.send({ a: 'b' }, { key: 'k' })
    await queue.consume(() => Promise.reject(new Error('no stock')))
    const [letter] = await untilStored(log)
    expect([letter!.id, letter!.key, letter!.body]).toEqual([id, 'k', { a: 'b' }])
    expect(letter!.deadLetters).toMatchObject([{ queue: queue.name, reason: 'failed', error: 'no stock' }])
    expect((await redis.xrange(log, '-', '+'))[0]![1]).toEqual(['a', 'b'])
  })

  it('keeps its order among more than one feed holds, and its records in a segment', async () => {
    const [log, queue] = [await started(forever), sdk.queue(newName())]
    await queue.declare({ maxLength: 0, overflow: 'drop-oldest', deadLetter: log })
    const numbers = Array.from({ length: 1200 }, (_, i) => i)
    await Promise.all(numbers.map((number) => queue.send(number)))
    const letters = await untilStored(log, numbers.length)
    expect(letters.map(({ body, deadLetters }) => [body, deadLetters![0]!.reason])).toEqual(
      numbers.map((i) => [i, 'length']),
    )
  })

  it('shows its records in a group, which removes all its copies', async () => {
    const [log, topic] = [await started(forever), newName()]
    const group = sdk.stream(log).group('g')
    await group.declare()
    for (const queue of [sdk.queue(newName()), sdk.queue(newName())]) {
      await queue.declare({ ttlMs: 0, deadLetter: log })
      await queue.bind(topic)
    }
    const { id } = await sdk.publish(topic, 'job')
    await untilStored(log, 2)
    for (const letter of [await group.get(id), (await group.peek())[0]])
      expect(letter!.deadLetters).toMatchObject([{ reason: 'expired' }])
    expect([await group.remove(id), (await group.stats()).ready]).toEqual([true, 0])
  })

  it('does not circle between two streams', async () => {
    const [a, b] = [await started(forever), await started(forever)]
    for (const [from, to] of [
      [a, b],
      [b, a],
    ] as const) {
      const group = sdk.stream(from).group('g')
      await group.declare({ maxAttempts: 1, deadLetter: to })
      await group.consume(() => Promise.reject(new Error('no')))
    }
    await sdk.publish(a, 'poison')
    const dead = sdk.queue('meshmq.dead-letters')
    await eventually(async () => (await dead.stats()).ready > 0)
    const [letter] = await dead.receive()
    await letter!.ack()
    expect(letter!.deadLetters.map(({ queue }) => queue)).toEqual([`${b}.g`, `${a}.g`])
    expect([(await messagesIn(a)).length, (await messagesIn(b)).length]).toEqual([1, 1])
  })
})

it('Kafka, find and the groups of a stream see the records of its dead letters', async () => {
  const name = await started((each) => sdk.stream(each).declare({ retention: 'forever' }))
  const [jobs, group] = [sdk.queue(`${name}-jobs`), sdk.stream(name).group('g')]
  await Promise.all([jobs.declare({ deadLetter: name }), group.declare()])
  const { id } = await jobs.send('x', { headers: { own: '1' } })
  await (await jobs.receive())[0]!.reject({ error: 'broken' })
  await eventually(async () => (await sdk.stream(name).stats()).messages === 1)

  const copies = [{ queue: group.name, deadLetters: [{ queue: jobs.name, reason: 'rejected', error: 'broken' }] }]
  expect(await sdk.find(id)).toMatchObject({ copies })
  expect(await group.receive()).toHaveLength(1)
  expect(await sdk.find(id)).toMatchObject({ copies })

  const consumer = await connected(kafkaJsOf(mesh(), ['n1']).consumer({ groupId: name, maxWaitTimeInMs: 100 }))
  await consumer.subscribe({ topic: name, fromBeginning: true })
  const headers = await new Promise<object>((resolve) => {
    void consumer.run({ eachMessage: async ({ message }) => resolve(message.headers!) })
  })
  expect(Object.fromEntries(Object.entries(headers).map(([header, value]) => [header, String(value)]))).toEqual({
    own: '1',
    'meshmq-dead-letter-queue': jobs.name,
    'meshmq-dead-letter-reason': 'rejected',
    'meshmq-dead-letter-attempts': '1',
    'meshmq-dead-letter-error': 'broken',
  })
})

it('A group counts a message once that its match excludes and that XDEL has deleted', async () => {
  const name = await started((each) => sdk.stream(each).declare({ retention: 'forever' }))
  const [stream, group] = [sdk.stream(name), sdk.stream(name).group('g')]
  await group.declare({ match: 'paid' })
  await stream.append('paid', 0)
  const ids = (await Promise.all([xadd(name), xadd(name), xadd(name)])) as string[]
  await stream.append('paid', 1)
  await redis.xdel(name, ids[0]!, ids[1]!)
  expect(await group.lag()).toMatchObject({ messages: 2, missed: 0 })
  await redis.xtrim(name, 'MAXLEN', 1)
  expect(await group.lag()).toMatchObject({ messages: 1, missed: 1 })
  expect(await group.receive()).toHaveLength(1)
  expect(await group.lag()).toMatchObject({ messages: 0, missed: 1 })
})

it.each<[string, Step]>([
  ['AMQP', async (name) => amqp.ack((await amqp.get(name)) as amqplib.GetMessage)],
  ['SQS', async (name) => queueAt(sqs, name).delete((await queueAt(sqs, name).receive())[0])],
  ['LPOP', (name) => redis.lpop(name)],
  [
    'LMOVE and LREM',
    async (name) => redis.lrem(`${name}-busy`, 1, await redis.lmove(name, `${name}-busy`, 'LEFT', 'RIGHT')),
  ],
])('a child in a flow completes without a result through %s', async (_, finish) => {
  const [parents, children] = [sdk.queue(newName()), sdk.queue(newName())]
  await Promise.all([parents.declare(), children.declare()])
  await sdk.flow({ queue: parents, body: 'parent', children: [{ queue: children, body: 'child' }] })
  await finish(children.name)
  const [parent] = await parents.receive({ waitMs: HOUR_MS })
  expect(await parent!.childResults!()).toEqual([undefined])
  await parent!.nack({ delayMs: 0 })
  expect(await redis.lpop(parents.name)).toBe('parent')
})

it.each<[string, Step]>([
  ['LREM', (busy) => redis.lrem(busy, 1, 'job')],
  ['DEL', (busy) => redis.del(busy)],
  ['LMOVE to a third list', (busy) => redis.lmove(busy, newName(), 'LEFT', 'RIGHT')],
])("a unique job holds its id in a worker's list and through a retry, until %s", async (_, finish) => {
  const [jobs, busy] = [sdk.queue(newName()), newName()]
  await jobs.declare()
  const send = () => jobs.send('job', { dedupId: 'a', dedupUntil: 'ended' })
  const { id } = await send()
  for (const [from, to] of [
    [jobs.name, busy],
    [busy, jobs.name],
    [jobs.name, busy],
  ] as const) {
    await redis.blmove(from, to, 'LEFT', 'RIGHT', 0)
    expect(await send()).toEqual({ id, duplicate: true })
  }
  await finish(busy)
  expect((await send()).duplicate).toBeUndefined()
})

it.each(['id', 'dedupId'])("status, get and remove find a unique job in a worker's list by its %s", async (by) => {
  const [jobs, busy] = [sdk.queue(newName()), newName()]
  await jobs.declare()
  const send = (dedupId: string) => jobs.send(dedupId, { dedupId, dedupUntil: 'ended' })
  const [, { id }] = [await send('other'), await send('a')]
  for (const _ of 'ab') await redis.lmove(jobs.name, busy, 'LEFT', 'RIGHT')
  const job = by === 'id' ? id : { dedupId: 'a' }
  expect(await jobs.status(job)).toEqual({ state: 'running', id, processingList: busy })
  expect(await jobs.get(job)).toMatchObject({
    id,
    body: 'a',
    state: 'in-flight',
    holdsDedupId: true,
    processingList: busy,
  })
  expect(await jobs.get(job, { reason: 'failed' })).toBeUndefined()
  expect([await jobs.remove(job), await jobs.remove(job)]).toEqual([true, false])
  expect(await redis.lrange(busy, 0, -1)).toEqual(['other'])
  expect([(await send('a')).duplicate, (await send('other')).duplicate]).toEqual([undefined, true])
})

it("a debounced job in a worker's list is not replaced, and passes its id on", async () => {
  const [jobs, busy] = [sdk.queue(newName()), newName()]
  await jobs.declare()
  const send = (body: string) => jobs.send(body, { dedupId: 'a', debounce: true })
  await send('first')
  await redis.lmove(jobs.name, busy, 'LEFT', 'RIGHT')
  const second = await send('second')
  expect(await redis.lrem(busy, 1, 'first')).toBe(1)
  expect([second.replaced, (await send('third')).replaced]).toEqual([undefined, second.id])
})

it('LREM of a child that no worker has taken fails its parent', async () => {
  const [parents, children] = [sdk.queue(newName()), sdk.queue(newName())]
  await Promise.all([parents.declare(), children.declare()])
  await sdk.flow({ queue: parents, body: 'parent', children: [{ queue: children, body: 'child' }] })
  expect(await redis.lrem(children.name, 1, 'child')).toBe(1)
  expect(await parents.stats({ consistent: true })).toMatchObject({ ready: 0, deadLettered: 1 })
})

it.each([
  ['its own list', true],
  ['the list of a worker', false],
])("LMOVE of a parent's dead letter to %s", async (_, isOwn) => {
  const [parents, children, dead] = [sdk.queue(newName()), sdk.queue(newName()), sdk.queue(newName())]
  await dead.declare()
  await Promise.all([parents.declare({ deadLetter: dead.name }), children.declare()])
  await sdk.flow({ queue: parents, body: 'parent', children: [{ queue: children, body: 'child' }] })
  await (await children.receive({ waitMs: HOUR_MS }))[0]!.reject()
  const target = isOwn ? parents.name : newName()
  const replies = await redis.multi().lmove(dead.name, target, 'LEFT', 'RIGHT').lpop(target).exec()
  // In its own list it fails again. Elsewhere, a consumer of the dead-letter queue has taken it.
  expect(replies!.map(([, reply]) => reply)).toEqual(['parent', isOwn ? null : 'parent'])
  expect(await dead.stats({ consistent: true })).toMatchObject({ ready: Number(isOwn) })
})
