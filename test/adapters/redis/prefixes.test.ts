/** KEYS, SCAN and patterns of Pub/Sub look only at names with their literal prefix, and still find every match. */
import { expect, it } from 'vitest'
import { matchesGlob } from '../../../node/redis-keyspace/base/glob.ts'
import { nameOfKey, namePrefixOf } from '../../../node/redis-keyspace/base/names.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { fc, runs } from '../../support/property.ts'
import { redisAt, useCluster } from './cluster.ts'

const mesh = useCluster()
const NAMES = [
  '',
  'a',
  'a.',
  'a.b',
  'a..b',
  'a b',
  'a b:1',
  'a*b',
  'a%41',
  'aA',
  'aé',
  'é',
  'db3.a',
  'db3',
  'a.b.c.d.e.f.g.h.i.j',
]
const PATTERNS = [...NAMES.map((name) => `${name}*`), 'a', 'a?', 'a\\*b', 'a[ .]b', '*b', 'd*', 'a b:?']
const matching = (pattern: string) =>
  NAMES.filter((name) => matchesGlob(Buffer.from(pattern), Buffer.from(name))).sort()

it.for([0, 3])('KEYS and SCAN find keys with special bytes in database %i', async (db) => {
  const redis = redisAt(mesh(), 'n1', { db })
  for (const [i, name] of NAMES.entries()) await (i % 4 === 3 ? redis.lpush(name, 'x') : redis.set(name, 'x'))
  for (const pattern of PATTERNS) {
    expect((await redis.keys(pattern)).sort(), pattern).toEqual(matching(pattern))
    expect((await redis.scan(0, 'MATCH', pattern))[1].sort(), pattern).toEqual(matching(pattern))
  }
})

it('SCAN returns a rare prefix in one call, and a frequent one page by page', async () => {
  const redis = redisAt(mesh(), 'n1', { db: 5 })
  await redis.mset(Array.from({ length: 10_001 }, (_, i) => [`user:${i}`, 'x']).flat())
  const [cursor, few] = await redis.scan(0, 'MATCH', 'user:77*')
  expect([cursor, few.length]).toEqual(['0', 111])
  await redis.mset('user:é#[1] a', 'x', 'user:é#[2] a', 'x')
  expect(await redis.scan(0, 'MATCH', 'user:é#\\[1\\] *')).toEqual(['0', ['user:é#[1] a']])
  await redis.del('user:é#[1] a', 'user:é#[2] a')
  const pages = (await redis.scanStream({ match: 'user:*' }).toArray()) as string[][]
  expect([pages.length > 1, pages.flat().length, new Set(pages.flat()).size]).toEqual([true, 10_001, 10_001])
})

it('The name of a key begins with the name prefix of each of its prefixes', async () => {
  const part = fc.constantFrom(...'a.%41f *#\xc3\xa9\xc2\xa0\xe2\x80\xff', 'db3', 'db3.', 'a.'.repeat(9))
  const property = fc.property(fc.array(part, { maxLength: 12 }), fc.constantFrom(0, 3), (parts, database) => {
    const key = parts.join('')
    const prefixes = Array.from(key, (_, i) => namePrefixOf(key.slice(0, i + 1), database))
    return prefixes.every((prefix) => nameOfKey(key, database).startsWith(prefix))
  })
  await fc.assert(property, { numRuns: runs(5_000) })
})

it('A pattern gets the messages of channels with special bytes, until it is removed', async () => {
  const [subscriber, publisher] = [redisAt(mesh()), redisAt(mesh())]
  const got: string[] = []
  subscriber.on('pmessage', (pattern, channel) => got.push(`${pattern} ${channel}`))
  await subscriber.psubscribe(...PATTERNS)
  for (const name of NAMES) await publisher.publish(name, 'x')
  await subscriber.punsubscribe('a*')
  expect(got.sort()).toEqual(
    PATTERNS.flatMap((pattern) => matching(pattern).map((name) => `${pattern} ${name}`)).sort(),
  )
  expect(await publisher.publish('ax', 'x')).toBe(['*', 'a?'].length)
})

it('A topic pattern that ends in # gets the topic before it', async () => {
  const client = closeAfterTest(await mesh().client('n1'))
  let count = 0
  await client.listen('orders.#', () => void count++)
  for (const topic of ['ordersx', 'orders', 'orders.new']) await client.broadcast(topic, 1)
  await eventually(() => count === 2)
})
