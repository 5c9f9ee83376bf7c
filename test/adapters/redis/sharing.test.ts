/** Lists and streams that Redis clients share with those of other protocols. */
import amqp from 'amqplib'
import type { Redis } from 'ioredis'
import { describe, expect, it } from 'vitest'
import { RawClient } from '../../../client/raw/index.ts'
import { StreamRegistrations } from '../../../node/adapters/redis/execution/stream-registrations.ts'
import { limits } from '../../../wire/limits.ts'
import { REDIS_CLIENT_ACTIVE_MS } from '../../../wire/redis/operations.ts'
import { ManualClock } from '../../client/support/manual-clock.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { connected, KAFKA, kafkaJsOf } from '../kafka/cluster.ts'
import { errorOf, newKey, redisAt, repliesOf, untilBlocked, useCluster } from './cluster.ts'

const mesh = useCluster(1, { ...KAFKA, amqp: { listen: '127.0.0.1:0' } })
const sdk = async () => closeAfterTest(await mesh().client('n1'))
const fieldsOf = (reply: unknown) =>
  Object.fromEntries((reply as unknown[]).flatMap((each, i, all) => (i % 2 === 0 ? [[each, all[i + 1]]] : [])))

describe('A Redis client without a group', () => {
  async function newStream() {
    const stream = (await sdk()).stream(newKey())
    const declare = (partitions = 1) => stream.declare({ retention: 'forever', partitions })
    await declare()
    return { key: stream.name, grow: () => errorOf(declare(2)) }
  }

  it.for<[string, (redis: Redis, key: string) => Promise<unknown>]>([
    ['XREAD in MULTI', (redis, key) => redis.multi().xread('STREAMS', key, '0').exec()],
    ['XREAD', (redis, key) => redis.xread('STREAMS', newKey(), key, '0', '0')],
    ['XRANGE', (redis, key) => redis.xrange(key, '-', '+')],
  ])('prevents a second partition from its %s until it disconnects', async ([, use]) => {
    const { key, grow } = await newStream()
    const redis = redisAt(mesh(), 'n1', { connectionName: 'billing' })
    await use(redis, key)
    expect(await grow()).toContain("would lock out the Redis client 'billing at 127.0.0.1:")
    redis.disconnect()
    await eventually(async () => (await grow()).startsWith('no error'))
  })

  it('prevents compaction while it is blocked, and goes on reading', async () => {
    const [{ key }, reader, other] = [await newStream(), redisAt(mesh()), redisAt(mesh())]
    const read = reader.xread('BLOCK', 0, 'STREAMS', key, '$')
    await untilBlocked(other, 1)
    const admin = await connected(kafkaJsOf(mesh()).admin())
    const resources = [{ type: 2, name: key, configEntries: [{ name: 'cleanup.policy', value: 'compact' }] }]
    await expect(admin.alterConfigs({ validateOnly: false, resources })).rejects.toThrow()
    const id = await other.xadd(key, '*', 'f', 'v')
    expect(await read).toEqual([[key, [[id, ['f', 'v']]]]])
  })

  it('prevents a second partition by an XADD, also after it has disconnected', async () => {
    const [{ key, grow }, redis] = [await newStream(), redisAt(mesh())]
    await redis.xadd(key, '*', 'f', 'v')
    await redis.quit()
    expect(await grow()).toContain('would lock out the Redis clients that have sent XADD in the last 5 minutes')
  })

  it('is known for a stream that was deleted and created again, however often', async () => {
    const [{ key, grow }, redis] = [await newStream(), redisAt(mesh())]
    for (let i = 0; i < 260; i++) {
      await redis.multi().del(key).xgroup('CREATE', key, 'g', '$', 'MKSTREAM').xgroup('DESTROY', key, 'g').exec()
      await redis.xrange(key, '-', '+')
    }
    expect(await grow()).toMatch(/would lock out the Redis client '127.0.0.1:\d+'$/)
  })

  it('registers at its next read if the cluster has refused the registration', async () => {
    const [{ key, grow }, raw] = [await newStream(), RawClient.of(await sdk())]
    const registrations = new StreamRegistrations(raw, new ManualClock(), 'billing', () => 1)
    await registrations.use([newKey()])
    await registrations.use([key])
    expect(await grow()).toContain('lock out')
  })

  it.for<[string, (redis: Redis, key: string) => Promise<unknown>]>([
    ['XREAD', (redis, key) => redis.xread('BLOCK', 0, 'STREAMS', key, '$')],
    ['BLPOP', (redis, key) => redis.blpop(key, 0)],
  ])('gets an error if its %s waits for a name that becomes a stream with two partitions', async ([, block]) => {
    const [key, other] = [newKey(), redisAt(mesh())]
    const blocked = errorOf(block(redisAt(mesh()), key))
    await untilBlocked(other, 1)
    await (await sdk()).stream(key).declare({ retention: 'forever', partitions: 2 })
    const cause = new RegExp(`^WRONGTYPE .*: '${key}' is a stream with 2 partitions`)
    for (const error of [blocked, errorOf(other.xlen(key)), errorOf(other.xadd(key, '*', 'f', 'v'))]) {
      expect(await error).toMatch(cause)
    }
  })

  it('prevents nothing once it has been idle for minutes, and a blocked read is not idle', async () => {
    const [used, awaited, idle] = [await newStream(), await newStream(), await newStream()]
    const [raw, clock] = [RawClient.of(await sdk()), new ManualClock()]
    const keys = [used.key, awaited.key, idle.key]
    const registrations = new StreamRegistrations(raw, clock, 'billing', (key) => 1 + keys.indexOf(key))
    await registrations.use(keys)
    let wake = () => {}
    const blocked = registrations.whileBlocked([awaited.key], new Promise<void>((resolve) => (wake = resolve)))
    await clock.advance(REDIS_CLIENT_ACTIVE_MS - 1)
    expect([registrations.use([used.key]), await idle.grow()]).toEqual([undefined, expect.stringContaining('lock out')])
    await clock.advance(REDIS_CLIENT_ACTIVE_MS / 2)
    await eventually(async () => (await idle.grow()).startsWith('no error'))
    for (const { grow } of [used, awaited]) expect(await grow()).toContain('lock out')
    wake()
    await blocked
    await clock.advance(2 * REDIS_CLIENT_ACTIVE_MS)
    for (const { grow } of [used, awaited]) await eventually(async () => (await grow()).startsWith('no error'))
    expect(clock.timers).toBe(0)
  })

  it('prevents nothing if it only inspects the stream', async () => {
    const [{ key, grow }, redis] = [await newStream(), redisAt(mesh())]
    await redis.pipeline().xlen(key).xinfo('STREAM', key).type(key).exec()
    expect(await grow()).toMatch(/^no error/)
  })
})

it('A worker can give a job back to a full list', async () => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  await (await sdk()).queue(key).declare({ maxLength: 3, overflow: 'reject' })
  await redis.rpush(key, 'a', 'b', 'c')
  expect(repliesOf(await redis.multi().lrem(key, 1, 'c').lpush(key, 'c').exec())).toEqual([1, 3])
  expect(repliesOf(await redis.multi().lpop(key).rpush(key, 'c').exec())).toEqual(['c', 3])
  expect(await errorOf(redis.multi().lrem(key, 1, 'c').rpush(key, 'c', 'd').exec())).toContain('OOM')
  expect(await redis.lrange(key, 0, -1)).toEqual(['a', 'b', 'c'])
})

it.for(['checkQueue', 'assertQueue'] as const)('A list stays for a busy worker after an AMQP %s', async (method) => {
  const [redis, client, key, unused] = [redisAt(mesh()), await sdk(), newKey(), newKey()]
  const connection = closeAfterTest(await amqp.connect(`amqp://127.0.0.1:${mesh().node('n1').adapterPorts.amqp}`))
  const channel = await connection.createConfirmChannel()
  for (const each of [key, unused]) await redis.lpush(each, 'first')
  await channel[method](key)
  for (const each of [key, unused]) await redis.brpop(each, 0)
  await eventually(async () => (await errorOf(client.queue(unused).stats())).includes('no queue'))
  channel.sendToQueue(key, Buffer.from('second'))
  await channel.waitForConfirms()
  expect(await redis.rpop(key)).toBe('second')
})

it('Lengths and trims count neither the markers nor the aborted records of Kafka transactions', async () => {
  const [redis, topic] = [redisAt(mesh()), newKey()]
  await redis.xgroup('CREATE', topic, 'g', '0', 'MKSTREAM')
  const producer = await connected(kafkaJsOf(mesh()).producer({ transactionalId: topic }))
  const begin = async (count: number) => {
    const transaction = await producer.transaction()
    await transaction.send({ topic, messages: Array(count).fill({ value: 'x' }) })
    return transaction
  }
  const lengths = async () => [
    (await redis.xrange(topic, '-', '+')).length,
    await redis.xlen(topic),
    fieldsOf(await redis.xinfo('STREAM', topic)).length,
    fieldsOf(await redis.xinfo('STREAM', topic, 'FULL')).length,
  ]
  await (await begin(2)).commit()
  await (await begin(3)).abort()
  await (await begin(2)).commit()
  expect(await lengths()).toEqual([4, 4, 4, 4])
  await redis.xreadgroup('GROUP', 'g', 'ann', 'COUNT', 3, 'STREAMS', topic, '>')
  const [group] = (await redis.xinfo('GROUPS', topic)) as unknown[]
  expect(fieldsOf(group)).toMatchObject({ 'entries-read': 3, lag: 1 })
  expect(fieldsOf(await redis.xinfo('STREAM', topic))['entries-added']).toBe(4)
  expect([await redis.xtrim(topic, 'MAXLEN', 3), ...(await lengths())]).toEqual([1, 3, 3, 3, 3])
  const open = await begin(1)
  await redis.xadd(topic, '*', 'f', 'v')
  expect(await lengths()).toEqual([3, 3, 3, 3])
  await open.commit()
  const [, , third] = await redis.xrange(topic, '-', '+')
  expect([await redis.xtrim(topic, 'MINID', third![0]), ...(await lengths())]).toEqual([2, 3, 3, 3, 3])
})

it('The last generated id is that of the last entry, also if that is in a segment file', async () => {
  const [redis, topic] = [redisAt(mesh()), newKey()]
  await (await sdk()).stream(topic).declare({ retention: 'forever', segmentBytes: limits.segmentBytesMin })
  const id = await redis.xadd(topic, '*', 'f', 'v')
  const producer = await connected(kafkaJsOf(mesh()).producer({ transactionalId: topic }))
  const transaction = await producer.transaction()
  for (let i = 0; i < 3; i++)
    await transaction.send({ topic, messages: [{ value: 'x'.repeat(limits.segmentBytesMin) }] })
  await transaction.abort()
  for (const form of [[], ['FULL']])
    expect(fieldsOf(await redis.call('XINFO', 'STREAM', topic, ...form))['last-generated-id']).toBe(id)
})

it('A group misses the entries that a trim removes, but not those that XDEL has deleted', async () => {
  const [redis, client, key] = [redisAt(mesh()), await sdk(), newKey()]
  await redis.xgroup('CREATE', key, 'g', '0', 'MKSTREAM')
  const group = client.stream(key).group('native')
  await group.declare({ start: 'first' })
  for (const n of [1, 2, 3, 4, 5]) await redis.xadd(key, `${n}-0`, 'f', 'v')
  const missed = async () => [
    (await client.admin.consumerGroups({ stream: key }))[0]!.missed,
    (await group.stats({ consistent: true })).group!.missed,
  ]
  await redis.xdel(key, '1-0', '3-0')
  expect(await missed()).toEqual([0, 0])
  await redis.xtrim(key, 'MAXLEN', 1)
  expect(await missed()).toEqual([2, 2])
  await redis.xreadgroup('GROUP', 'g', 'ann', 'STREAMS', key, '>')
  await group.receive()
  expect(await missed()).toEqual([2, 2])
})
