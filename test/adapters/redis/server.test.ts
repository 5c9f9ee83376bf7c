/** CLIENT INFO, CLIENT LIST, INFO and WAIT. */
import type { Redis } from 'ioredis'
import { expect, it } from 'vitest'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { errorOf, redisAt, socketAt, useCluster } from './cluster.ts'

const token = 'node-token-0123456789'
const mesh = useCluster(3, { tokens: [token] })

const fieldsOf = (line: string) =>
  Object.fromEntries(
    line
      .trim()
      .split(' ')
      .map((field) => field.split('=')),
  )
const list = async (redis: Redis, ...args: string[]) =>
  (String(await redis.call('CLIENT', 'LIST', ...args)).match(/.+/g) ?? []).map(fieldsOf)
const names = async (redis: Redis, ...args: string[]) => (await list(redis, ...args)).map(({ name }) => name).sort()

it('CLIENT LIST shows the connections of all nodes, and an ordinary user only its own', async () => {
  const { admin } = closeAfterTest(await mesh().client('n1', { token }))
  const ann = { username: 'ann', password: 'the-token-of-ann-0123456789' }
  await admin.setUser('ann', { tokens: { main: ann.password }, rights: { queues: ['ann.#'] } })
  const operator = redisAt(mesh(), 'n1', { password: token, connectionName: 'operator' })
  const listener = redisAt(mesh(), 'n2', { password: token, connectionName: 'listener' })
  const web = redisAt(mesh(), 'n2', { ...ann, connectionName: 'web', db: 3 })
  const worker = redisAt(mesh(), 'n3', { ...ann, connectionName: 'worker' })
  await Promise.all([operator.ping(), listener.subscribe('news'), web.ping(), worker.ping()])

  const own = fieldsOf(String(await web.client('INFO')))
  expect(own).toMatchObject({ addr: `127.0.0.1:${web.stream.localPort}`, name: 'web', db: '3', user: 'ann' })
  const rounds = await Promise.all([operator, web, worker].map((redis) => names(redis)))
  expect(rounds).toEqual([
    ['listener', 'operator', 'web', 'worker'],
    ['web', 'worker'],
    ['web', 'worker'],
  ])
  expect(new Set((await list(operator)).map(({ id }) => id)).size).toBe(4)
  expect(await names(operator, 'ID', own.id)).toEqual(['web'])
  expect(await names(operator, 'TYPE', 'pubsub')).toEqual(['listener'])
  expect(await errorOf(names(operator, 'TYPE', 'odd'))).toBe("ERR Unknown client type 'odd'")

  worker.blpop('ann.jobs', 0).catch(() => {})
  await eventually(async () => (await list(web)).some(({ flags, cmd }) => flags === 'b' && cmd === 'blpop'))
  worker.disconnect()
  await eventually(async () => (await list(web)).length === 1)
})

it('INFO counts the keys and their memory', async () => {
  const redis = redisAt(mesh(), 'n2', { password: token, db: 5 })
  const field = async (name: string) => new RegExp(`^${name}:(.*)`, 'm').exec(await redis.info())?.[1]
  await redis
    .pipeline()
    .sadd('set', 'x'.repeat(50_000))
    .setex('text', 600, 'a')
    .rpush('list', 'a')
    .expire('list', 600)
    .exec()
  expect(await field('db5')).toBe('keys=3,expires=2,avg_ttl=0,subexpiry=0')
  expect(Number(await field('used_memory'))).toBeGreaterThan(50_000)
  await redis.sadd('set', 'y'.repeat(50_000))
  await redis.pipeline().del('set').persist('text').exec()
  expect(await field('db5')).toBe('keys=2,expires=1,avg_ttl=0,subexpiry=0')
  expect(Number(await field('used_memory'))).toBeLessThan(50_000)
  expect(Number(await field('used_memory_peak'))).toBeGreaterThan(100_000)
  await redis.pipeline().hset('hash', 'a', 1, 'b', 1).call('HEXPIRE', 'hash', 600, 'FIELDS', 2, 'a', 'b').exec()
  await redis.hdel('hash', 'a')
  expect(await field('db5')).toMatch(/subexpiry=1$/)
  await redis.call('HPERSIST', 'hash', 'FIELDS', 1, 'b')
  expect(await field('db5')).toMatch(/subexpiry=0$/)
  expect([await field('maxmemory_human'), await field('db6')]).toEqual(['512.00M', undefined])
})

it('WAIT answers at once with the other voters of a majority, and INFO has the word size', async () => {
  const redis = redisAt(mesh(), 'n2', { password: token })
  await redis.set('waited', 1)
  expect([await redis.wait(1, 0), await redis.wait(5, 0)]).toEqual([1, 1])
  expect((await redis.multi().incr('waited').wait(1, 0).exec())!.map(([, reply]) => reply)).toEqual([2, 1])
  expect(await redis.eval("return redis.call('WAIT', 1, 0)", 0)).toBe(1)
  expect(await redis.info('server')).toContain('\narch_bits:64\r')
})

it('INFO counts connections, commands and errors', async () => {
  const redis = redisAt(mesh(), 'n3', { password: token })
  const names = ['total_connections_received', 'total_commands_processed', 'total_net_output_bytes', 'cmdstat_incr']
  const read = async () => {
    const text = await redis.info('all')
    return [...names, 'errorstat_WRONGTYPE'].map((name) =>
      Number(new RegExp(`^${name}:\\D*(\\d+)`, 'm').exec(text)?.[1] ?? 0),
    )
  }
  const before = await read()
  await redis.pipeline().incr('count').incr('count').sadd('count', 'a').exec()
  await redis.multi().incr('count').exec()
  await (await socketAt(mesh(), 'n3')).exchange(`AUTH ${token}\r\n`)
  const growth = (await read()).map((count, i) => count - before[i]!)
  expect(growth).toEqual([1, 9, expect.toSatisfy((bytes) => bytes > 500), 3, 1])
  expect(await redis.info('commandstats')).toMatch(/^cmdstat_incr:calls=3,usec=[1-9]\d*,usec_per_call=[\d.]+\r$/m)
  expect(await redis.info()).not.toContain('cmdstat')
})
