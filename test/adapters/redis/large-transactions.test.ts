/** The largest transactions and the most watched keys, and the memory that connections hold. */
import { expect, it } from 'vitest'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { errorOf, newKey, REDIS_PORT, redisAt, socketAt, useCluster } from './cluster.ts'

const mesh = useCluster()
const namesOf = (count: number, prefix = newKey()) => Array.from({ length: count }, (_, i) => `${prefix}:${i}`)
const transactionOf = (commands: string[]) => `MULTI\r\n${commands.join('\r\n')}\r\nEXEC\r\n`
const errorsOf = (replies: string) => replies.match(/^-.*/gm) ?? []

it('A transaction deletes 70,000 keys with a command for each', async () => {
  const [redis, keys, { exchange }] = [redisAt(mesh()), namesOf(70_000), await socketAt(mesh())]
  for (let i = 0; i < keys.length; i += 5_000)
    await redis.mset(keys.slice(i, i + 5_000).flatMap((key) => [key, 'page']))
  const replies = await exchange(transactionOf(keys.map((key) => `DEL ${key}`)))
  expect(replies.endsWith(`*70000\r\n${':1\r\n'.repeat(70_000)}`)).toBe(true)
  expect(await redis.exists(keys[0]!, keys.at(-1)!)).toBe(0)
})

it('A transaction deletes 70,000 keys with one command', async () => {
  const [redis, keys] = [redisAt(mesh()), namesOf(70_000)]
  await redis.mset(keys[0]!, 'page', keys.at(-1)!, 'page')
  expect(await redis.multi().del(keys).exec()).toEqual([[null, 2]])
})

it('A connection watches up to 100,000 keys, and a key that it names again counts once', async () => {
  const [redis, other, keys] = [redisAt(mesh()), redisAt(mesh()), namesOf(100_000)]
  const watchAll = async () => [await redis.watch(keys.slice(0, 60_000)), await redis.watch(keys.slice(50_000))]
  expect(await watchAll()).toEqual(['OK', 'OK'])
  expect(await errorOf(redis.watch(newKey()))).toBe('REFUSED a connection may watch 100000 keys')
  await other.set(newKey(), 1)
  expect(await redis.multi().incr(newKey()).exec()).toEqual([[null, 1]])
  await watchAll()
  await other.multi().set(keys.at(-1)!, 1).del(keys.at(-1)!).exec()
  expect(await redis.multi().incr(newKey()).exec()).toBe(null)
})

it('Watched keys, subscriptions and queued commands share a budget, of which each connection is assured a part', async () => {
  const small = closeAfterTest(await LoopbackMesh.start({ ...REDIS_PORT, gatewayPendingBytesMax: 1.5 * 1024 ** 2 }, 1))
  // The budget has 24 MiB. Each of these takes more than half of it.
  const [keys, channels] = [namesOf(35_000), namesOf(15_000)]
  const [watcher, subscriber, { exchange }] = [redisAt(small), redisAt(small), await socketAt(small)]
  const isRefused = async (call: Promise<unknown>) => (await errorOf(call)).startsWith('OOM this node has used up')

  expect(await watcher.watch(keys)).toBe('OK')
  expect(await isRefused(subscriber.subscribe(...channels))).toBe(true)
  await watcher.unwatch()
  expect(await subscriber.subscribe(...channels)).toBe(15_000)
  expect(await isRefused(watcher.watch(keys))).toBe(true)
  await subscriber.unsubscribe()

  // Neither a few large commands nor a single one get past the budget.
  for (const commands of [Array(12_000).fill('PING'), Array(70).fill(`SADD s${' m'.repeat(1_000)}`)]) {
    expect(errorsOf(await exchange(transactionOf(commands)))).toEqual([
      expect.stringMatching(/^-OOM .* use fewer queued commands at a time, or set heapBudgetBytes/),
      expect.stringMatching(/^-EXECABORT/),
    ])
  }
  expect(await isRefused(watcher.watch(namesOf(70_000)))).toBe(true)

  // Watched keys of 512 B each fill the budget to the byte.
  expect(await watcher.watch(namesOf(48 * 1_024, 'w').map((name) => name.padEnd(56, 'x')))).toBe('OK')
  const pings = async (count: number) => errorsOf(await exchange(transactionOf(Array(count).fill('PING'))))
  expect([(await pings(25)).length, (await pings(50)).length]).toEqual([0, 2])
  watcher.disconnect()
  await eventually(async () => (await pings(50)).length === 0)
})
