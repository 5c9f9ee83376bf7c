// @isolated
/** Keys and queues that expire, on clocks that only the test advances. */
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { systemClock } from '../../../node/base/clock.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { errorOf, newKey, redisAt, untilBlocked, useCluster } from './cluster.ts'

beforeAll(() => void vi.useFakeTimers({ toFake: ['Date'] }))
const mesh = useCluster()
// The node has elected itself, so its monotonic clock can follow the wall clock too. Timers still run in real time.
beforeAll(() => {
  const offsetMs = Math.ceil(systemClock.now()) - Date.now()
  vi.spyOn(systemClock, 'now').mockImplementation(() => Date.now() + offsetMs)
})
afterAll(() => void vi.useRealTimers().restoreAllMocks())

const advance = (ms: number) => vi.setSystemTime(Date.now() + ms)

it.for([
  [['GET'], 'v', null],
  [['SET', 'w', 'NX'], null, 'OK'],
] as const)('%j sees a value until the end of its TTL, and no longer', async ([[command, ...args], present, gone]) => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  await redis.set(key, 'v', 'PX', 1000)
  advance(999)
  expect(await redis.call(command, key, ...args)).toBe(present)
  advance(1)
  expect(await redis.call(command, key, ...args)).toBe(gone)
})

it.for([['RPUSH'], ['XADD', '*', 'f']])(
  'The key of %s is there until the end of its TTL',
  async ([command, ...args]) => {
    const [redis, key] = [redisAt(mesh()), newKey()]
    const endMs = Date.now() + 3_600_000
    await redis.call(command!, key, ...args, 'v')
    expect([await redis.ttl(key), await redis.pexpireat(key, endMs), await redis.pexpiretime(key)]).toEqual([
      -1,
      1,
      endMs,
    ])
    expect([await redis.persist(key), await redis.ttl(key), await redis.expire(key, 1)]).toEqual([1, -1, 1])
    advance(999)
    expect(await redis.pttl(key)).toBe(1)
    advance(1)
    expect(await redis.exists(key)).toBe(0)
  },
)

it('A blocked pop gets a message with a TTL of 0, and the next one expires', async () => {
  const [worker, redis, key] = [redisAt(mesh()), redisAt(mesh()), newKey()]
  await closeAfterTest(await mesh().client('n1'))
    .queue(key)
    .declare({ ttlMs: 0 })
  const popped = worker.blmove(key, newKey(), 'RIGHT', 'LEFT', 0)
  await untilBlocked(redis, 1)
  await redis.lpush(key, 'first', 'second')
  expect(await popped).toBe('first')
  advance(1)
  expect(await redis.rpop(key)).toBe(null)
})

it('A queue does not expire while a pop is blocked on it, but afterwards', async () => {
  const [worker, observer, client] = [redisAt(mesh()), redisAt(mesh()), closeAfterTest(await mesh().client('n1'))]
  const [key, unused] = [newKey(), newKey()]
  const isGone = async (name: string) => (await errorOf(client.queue(name).stats())).includes('no queue')
  const popped = worker.brpop(newKey(), key, 0)
  await untilBlocked(observer, 1)
  for (const name of [key, unused]) await client.queue(name).declare({ expiresMs: 300 })
  advance(600)
  await eventually(() => isGone(unused))
  expect(await isGone(key)).toBe(false)
  await client.queue(key).send('job')
  expect(await popped).toEqual([key, 'job'])
  advance(400)
  await eventually(() => isGone(key))
})

it.for([['KEYS'], ['SCAN', '0', 'MATCH']])(
  '%s leaves out a key as soon as its TTL has ended',
  async ([command, ...args]) => {
    const [redis, key] = [redisAt(mesh()), newKey()]
    await redis.set(key, 'v', 'PX', 1000)
    advance(999)
    expect(String(await redis.call(command!, ...args, key))).toContain(key)
    advance(1)
    expect(String(await redis.call(command!, ...args, key))).not.toContain(key)
  },
)

it('EXEC succeeds if the TTL of a watched key had ended before WATCH', async () => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  await redis.set(key, 'v', 'PX', 1000)
  advance(999)
  await redis.get(key)
  advance(1)
  await redis.watch(key)
  expect(await redis.multi().set(key, 'w').exec()).toEqual([[null, 'OK']])
})
