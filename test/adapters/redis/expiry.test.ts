/** Keys and queues that expire, on clocks that only the test advances. */
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { systemClock } from '../../../node/base/clock.ts'
import { Keyspace } from '../../../node/gateway/keyspace/keyspace.ts'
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

it('A queue does not expire while a pop is blocked on it, but afterwards', async () => {
  const [worker, observer, client] = [redisAt(mesh()), redisAt(mesh()), closeAfterTest(await mesh().client('n1'))]
  const [key, unused] = [newKey(), newKey()]
  const isGone = async (name: string) => (await errorOf(client.queue(name).stats())).includes('no queue')
  const popped = worker.brpop(newKey(), key, 0)
  await untilBlocked(observer, 1)
  for (const name of [key, unused]) await client.queue(name).declare({ expiresMs: 300 })
  const pops = vi.spyOn(Keyspace.prototype, 'resultOf')
  for (let round = 0; round < 3; round++) {
    advance(200)
    pops.mockClear()
    await eventually(() => pops.mock.settledResults[0]?.type === 'fulfilled')
  }
  await eventually(() => isGone(unused))
  expect(await isGone(key)).toBe(false)
  await client.queue(key).send('job')
  expect(await popped).toEqual([key, 'job'])
  advance(400)
  await eventually(() => isGone(key))
})
