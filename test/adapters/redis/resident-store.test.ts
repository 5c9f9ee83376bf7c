/** Resident Redis keys, as the SDK sees them in the store `meshmq.keys`. */
import { expect, it } from 'vitest'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { newKey, redisAt, useCluster } from './cluster.ts'

const mesh = useCluster()

async function open() {
  const store = closeAfterTest(await mesh().client('n1')).store('meshmq.keys')
  return { redis: redisAt(mesh()), store, key: `${newKey()}:` }
}

it('The SDK reads and updates resident strings and hashes, and no other types', async () => {
  const { redis, store, key } = await open()
  await redis.multi().set(`${key}text`, '').hset(`${key}hash`, 'name', 'Zoë').sadd(`${key}set`, 'a').exec()
  expect((await store.keys(key)).sort()).toEqual([`${key}hash`, `${key}text`])
  expect([(await store.get(`${key}text`))?.value, await store.get(`${key}set`)]).toEqual(['', undefined])

  const { value, revision } = (await store.get(`${key}hash`))!
  await store.set(`${key}hash`, { ...value, city: 'Oslo' }, { ifRevision: revision })
  expect(await redis.hgetall(`${key}hash`)).toEqual({ name: 'Zoë', city: 'Oslo' })
  await expect(store.increment(`${key}set`)).rejects.toThrow('is a Redis set')
  await store.delete(`${key}set`)
  expect(await redis.exists(`${key}set`)).toBe(0)
})

it('A watcher sees one deletion when a set replaces a string', async () => {
  const { redis, store, key } = await open()
  await redis.set(key, 'first')
  const changes = store.watch({ prefix: key })
  expect((await changes.next()).value).toMatchObject({ key, value: 'first' })
  await redis.multi().sadd(`${key}source`, 'a').sunionstore(key, `${key}source`).exec()
  expect((await changes.next()).value).toMatchObject({ key, deleted: true })
  await redis.sadd(key, 'b')
  await redis.del(key)
  await redis.hset(`${key}last`, 'a', '1')
  expect((await changes.next()).value).toMatchObject({ key: `${key}last`, value: { a: '1' } })
  await changes.return()
})

it('A hash that exceeds the size of a message fails its readers with a clear error', async () => {
  const { redis, store, key } = await open()
  for (const field of 'abc') await redis.hset(key, field, Buffer.alloc(6 * 2 ** 20))
  const error = { code: 'PayloadTooLarge', message: expect.stringContaining(key) }
  await expect(store.get(key)).rejects.toMatchObject(error)
  await expect(store.watch({ prefix: key }).next()).rejects.toMatchObject(error)
  await redis.hdel(key, 'a', 'b')
  expect(Object.keys((await store.get(key))!.value as object)).toEqual(['c'])
})
