/** Strings, hashes, and transactions, on three nodes. */

import { expect, it } from 'vitest'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { errorOf, newKey, REDIS_PORT, redisAt, repliesOf, socketAt, useCluster } from './cluster.ts'

const mesh = useCluster(3)
const upTo = (count: number) => Array.from({ length: count }, (_, n) => n + 1)
const atAll = () => mesh().ids.flatMap((id) => [redisAt(mesh(), id), redisAt(mesh(), id)])

it('Clients of all nodes count together, and one of them gets a lock', async () => {
  const [count, lock, clients] = [newKey(), newKey(), atAll()]
  const counts: number[] = []
  await Promise.all(
    clients.map(async (redis) => {
      for (const _ of upTo(10)) counts.push(await redis.incr(count))
    }),
  )
  expect(counts.sort((a, b) => a - b)).toEqual(upTo(60))
  const won = await Promise.all(clients.map((redis, n) => redis.set(lock, n, 'EX', 300, 'NX')))
  expect(won.flatMap((reply, n) => (reply === 'OK' ? String(n) : []))).toEqual([await clients[0]!.get(lock)])
})

it('A read at any node sees the last write that has its reply', async () => {
  const [key, clients] = [newKey(), atAll()]
  for (const n of upTo(30)) {
    await clients[n % 6]!.set(key, n)
    expect(await Promise.all(clients.map((redis) => redis.get(key)))).toEqual(clients.map(() => String(n)))
  }
})

it('A value expires, and INCR and HSET keep its TTL', async () => {
  const [redis, count, hash] = [redisAt(mesh()), newKey(), newKey()]
  await redis.set(count, 1, 'EX', 1000)
  await redis.multi().hset(hash, 'a', 1).expire(hash, 1000).hset(hash, 'b', 2).incr(count).exec()
  for (const key of [count, hash]) expect(await redis.ttl(key)).toBeGreaterThan(0)
  expect([await redis.pexpire(hash, 1, 'GT'), await redis.pexpire(hash, 1, 'LT')]).toEqual([0, 1])
  await eventually(async () => (await redis.exists(hash)) === 0)
  await redis.set(count, 5)
  expect(await redis.ttl(count)).toBe(-1)
  await redis.rpush(hash, 'now a list')
  expect(await redis.ttl(hash)).toBe(-1)
})

it('Each command of a pipeline sees those before it, also when a key changes its type', async () => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  const pipeline = redis.pipeline().rpush(key, 'a').incr(key).set(key, 1).lpop(key).incr(key).incr(key).get(key)
  const replies = await pipeline.rpush(key, 'b').del(key).xadd(key, '1-1', 'f', 'v').type(key).exec()
  expect(repliesOf(replies)).toEqual([1, 'WRONGTYPE', 'REFUSED', 'a', 1, 2, '2', 'WRONGTYPE', 1, '1-1', 'stream'])
})

it('A transaction is one log entry, and may create several lists and streams', async () => {
  const [redis, keys] = [redisAt(mesh()), upTo(6).map(newKey)]
  const multi = redis.multi()
  for (const [n, key] of keys.entries()) {
    if (n % 2 === 1) multi.rpush(key, 'x')
    else multi.xadd(key, '*', 'f', 'v')
  }
  await multi.exec()
  expect(repliesOf(await redis.multi().lrange(keys[1]!, 0, -1).del(keys[1]!).xlen(keys[0]!).exec())).toEqual([
    ['x'],
    1,
    1,
  ])
  expect(await redis.exists(keys)).toBe(5)
  await mesh().agreedState()
})

it.for([
  ['is unknown', 'NONE\r\n', 'unknown command'],
  ['lacks an argument', 'GET\r\n', 'wrong number of arguments'],
  ['is not allowed there', 'SELECT 1\r\n', 'not allowed inside a transaction'],
  ['has too many bytes', `ECHO ${'x'.repeat(60_000)}\r\n`.repeat(300), 'a transaction may have 16842752 bytes'],
])('A queued command that %s discards its transaction, and not the next one', async ([, commands, problem]) => {
  const [key, { exchange }] = [newKey(), await socketAt(mesh())]
  const replies = await exchange(`MULTI\r\nINCR ${key}\r\n${commands}INCR ${key}\r\nEXEC\r\n`)
  expect(replies.match(/^-.*/gm)).toEqual([expect.stringContaining(problem!), expect.stringMatching(/^-EXECABORT/)])
  expect(await exchange(`MULTI\r\nINCR ${key}\r\nEXEC\r\n`)).toBe('+OK\r\n+QUEUED\r\n*1\r\n:1\r\n')
})

it('MULTI and WATCH within a transaction are refused, and leave it as it is', async () => {
  const [key, { exchange }] = [newKey(), await socketAt(mesh())]
  expect(await exchange(`EXEC\r\nMULTI\r\nINCR ${key}\r\nMULTI\r\nWATCH ${key}\r\nEXEC\r\n`)).toMatch(
    /^-ERR EXEC without MULTI\r\n\+OK\r\n\+QUEUED\r\n-ERR MULTI .*\r\n-ERR WATCH .*\r\n\*1\r\n:1\r\n$/,
  )
})

it('WATCH notices a key that another node has created and deleted again, and the next WATCH passes', async () => {
  const [redis, other] = [redisAt(mesh()), redisAt(mesh(), 'n2')]
  const lives = [
    (key: string) => other.pipeline().set(key, 1).del(key).exec(),
    (key: string) => other.pipeline().set(key, 'x'.repeat(2_000)).del(key).exec(),
    (key: string) => other.pipeline().lpush(key, 1).rpop(key).exec(),
    (key: string) => other.pipeline().xadd(key, '*', 'f', 'v').del(key).exec(),
    (key: string) => other.pipeline().select(7).sadd(key, 1).flushdb().select(0).exec(),
  ]
  for (const live of lives) {
    const key = newKey()
    await redis.select(live === lives.at(-1) ? 7 : 0)
    for (const end of [() => redis.multi().ping().exec(), () => redis.multi().set(key, 1).exec()]) {
      await redis.watch(key)
      await live(key)
      expect(await end()).toBe(null)
    }
    await redis.watch(key)
    expect(await redis.multi().incr(key).exec()).toEqual([[null, 1]])
  }
})

it('A full queue stops the whole transaction, but only its own command of a pipeline', async () => {
  const [redis, full, mark] = [redisAt(mesh()), newKey(), newKey()]
  await closeAfterTest(await mesh().client('n1'))
    .queue(full)
    .declare({ maxLength: 1, overflow: 'reject' })
  expect(await errorOf(redis.multi().set(mark, 1).rpush(full, 'a').rpush(full, 'b').exec())).toMatch(/^EXECABORT.*OOM/)
  expect(await redis.exists(mark, full)).toBe(0)
  const replies = await redis.pipeline().rpush(full, 'a').rpush(full, 'b').incr(mark).exec()
  expect(repliesOf(replies)).toEqual([1, 'OOM', 1])
})

it.each([
  ['a string', ['SET', 'v']],
  ['a list', ['RPUSH', 'v']],
  ['a stream', ['XADD', '*', 'f', 'v']],
])('WATCH sees that another node has changed %s', async (_, [command, ...args]) => {
  const [redis, other, key, mark] = [redisAt(mesh()), redisAt(mesh(), 'n2'), newKey(), newKey()]
  await other.call(command!, key, ...args)
  await redis.watch(key)
  expect(repliesOf(await redis.multi().incr(mark).exec())).toEqual([1])
  await redis.watch(key)
  await other.call(command!, key, ...args)
  expect([await redis.multi().incr(mark).exec(), await redis.get(mark)]).toEqual([null, '1'])
})

it('SCAN lists each key of its database once, with its pages from any node', async () => {
  const clients = mesh().ids.map((id) => redisAt(mesh(), id, { db: 5 }))
  const keys = upTo(2500).map((n) => `user ${n}`)
  await clients[0]!
    .pipeline(keys.map((key) => ['set', key, '1']))
    .rpush('user list', 'x')
    .set('other', 1)
    .exec()
  await redisAt(mesh()).set('user of database 0', 1)
  const [found, cursors] = [[] as string[], ['0']]
  do {
    const [cursor, page] = await clients[cursors.length % 3]!.scan(cursors.at(-1)!, 'MATCH', '?ser [^a]*')
    found.push(...page)
    cursors.push(cursor)
  } while (cursors.at(-1) !== '0')
  expect(found.sort()).toEqual([...keys, 'user list'].sort())
  expect(cursors.length).toBeGreaterThan(2)
})

it('Strings and hashes are values of a store for the SDK', async () => {
  const [redis, text, hash] = [redisAt(mesh()), newKey(), newKey()]
  await redis.set(text, 'yes')
  const store = closeAfterTest(await mesh().client('n2')).store('meshmq.keys')
  await store.set(hash, { step: 2 })
  expect([(await store.get(text))?.value, await redis.hgetall(hash)]).toEqual(['yes', { step: '2' }])
})

it('A command or a subcommand with too few or too many arguments is refused', async () => {
  const [key, redis] = [newKey(), redisAt(mesh())]
  for (const [name, ...args] of [['GET'], ['GET', key, key], ['MGET'], ['CLIENT', 'ID', key], ['XINFO', 'STREAM']]) {
    expect(await errorOf(redis.call(name!, ...args))).toMatch(/^ERR wrong number of arguments/)
  }
})

it('A command with too many elements is rejected atomically, and the rest of its pipeline is applied', async () => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  const replies = await redis
    .pipeline()
    .rpush(key, 'a')
    .call('RPUSH', [key, ...upTo(65_536)])
    .rpush(key, 'b')
    .exec()
  expect(replies!.map(([error, reply]) => error?.message ?? reply)).toEqual([
    1,
    expect.stringContaining('may have 65535 keys or messages'),
    2,
  ])
})

it('A transaction writes a logged hash once for consecutive commands, and stops planning at its size limit', async () => {
  const own = closeAfterTest(await LoopbackMesh.start(REDIS_PORT, 1))
  const [redis, one, other, value] = [redisAt(own), newKey(), newKey(), 'x'.repeat(10_000)]
  // After a large string, the rest of a transaction keeps its key in the log.
  const inLog = (key: string) => [
    ['set', key, value],
    ['del', key],
  ]
  const together = redis.multi([...inLog(one), ...upTo(100).map((n) => ['hset', one, `${Math.min(n, 99)}`, value])])
  expect(repliesOf(await together.exec())!.slice(2)).toEqual(upTo(100).map((n) => Number(n < 100)))
  const writes = upTo(100).map((n) => ['hset', n % 2 === 0 ? one : other, `${n}`, 'y'.repeat(10_000)])
  const alternating = redis.multi([...inLog(one), ...inLog(other), ...writes])
  expect(await errorOf(alternating.exec())).toMatch(/^EXECABORT.*each change of a hash writes all/)
  expect(Object.values(await redis.hgetall(one))).toEqual(upTo(99).map(() => value))
})
