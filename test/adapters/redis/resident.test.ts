/** Resident keys and scripts on three nodes, and where they meet queues, streams and logged values. */

import { once } from 'node:events'
import { expect, it, onTestFinished, vi } from 'vitest'
import { RedisGateway } from '../../../node/gateway/redis/gateway.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { get } from '../../support/admin.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { errorOf, newKey, REDIS_PORT, redisAt, repliesOf, socketAt, untilBlocked, useCluster } from './cluster.ts'

const mesh = useCluster(3)
const sdk = async () => closeAfterTest(await mesh().client('n1'))
const upTo = (count: number) => Array.from({ length: count }, (_, i) => `${i}`)
const CALL = 'return redis.call(unpack(ARGV))'
const isQueue = async (name: string) => !(await errorOf((await sdk()).queue(name).stats())).includes(`'${name}'`)

it('A script that one node has loaded runs at another, with binary keys and values, and publishes once', async () => {
  const [one, two, listener] = ['n1', 'n2', 'n3'].map((id) => redisAt(mesh(), id))
  const [key, bytes, channel] = [Buffer.from([0xff, 0x2a, 0]), Buffer.from([0xc3, 0xa9, 0xfe]), newKey()]
  const sha = await one!.script(
    'LOAD',
    "redis.call('SADD', KEYS[1], ARGV[1]) return redis.call('PUBLISH', ARGV[2], ARGV[1])",
  )
  await listener!.subscribe(channel)
  const message = once(listener!, 'messageBuffer')
  const undone = two!.eval(
    "redis.call('PUBLISH', ARGV[1], 'undone') redis.call('GET', string.rep('k', 9000))",
    0,
    channel,
  )
  expect(await errorOf(undone)).toContain('is too long')
  expect(await two!.evalsha(sha as string, 1, key, bytes, channel)).toBe(0)
  expect([(await message)[1], await one!.smembersBuffer(key)]).toEqual([bytes, [bytes]])
})

it('Connections that share a pipeline get the replies of their own protocol, and only their own errors', async () => {
  const [two, three, failing, key] = [await socketAt(mesh()), await socketAt(mesh()), redisAt(mesh()), newKey()]
  await Promise.all([
    two.exchange(`ZADD ${key} 1.5 a 2 b\r\n`),
    three.exchange('HELLO 3\r\nGET a\r\n'),
    failing.get('a'),
  ])
  const replies = await Promise.all([
    errorOf(failing.multi().del(key).sadd('k'.repeat(9_000), 'x').exec()),
    two.exchange(`ZPOPMIN ${key} 1\r\n`),
    three.exchange(`ZPOPMAX ${key} 1\r\n`),
  ])
  expect(replies).toEqual([
    expect.stringMatching(/^EXECABORT.*too long/),
    '*2\r\n$1\r\na\r\n$3\r\n1.5\r\n',
    '*1\r\n*2\r\n$1\r\nb\r\n,2\r\n',
  ])
})

it('A transaction on resident keys and a queue is atomic, and leaves the queue a queue', async () => {
  const [redis, jobs, set] = [redisAt(mesh()), newKey(), newKey()]
  await (await sdk()).queue(jobs).declare({ maxLength: 1, overflow: 'reject' })
  const replaced = redis.multi().sadd(set, 'old').del(set, jobs).sadd(set, 'a').rpush(jobs, 'a').exists(set, jobs)
  expect(repliesOf(await replaced.exec())).toEqual([1, 1, 1, 1, 2])
  expect(await errorOf(redis.multi().sadd(set, 'b').rpush(jobs, 'b').exec())).toMatch(/^EXECABORT.*OOM/)
  expect([await redis.smembers(set), await redis.eval(CALL, 0, 'LLEN', jobs)]).toEqual([['a'], 1])
  expect(await errorOf(redis.eval(CALL, 0, 'LPOP', jobs))).toContain('must stay a queue: another protocol uses it')
  expect(await redis.lrange(jobs, 0, -1)).toEqual(['a'])
})

it('A script and a push keep their order on one list, in a transaction and in a pipeline', async () => {
  const [redis, one, other] = [redisAt(mesh()), newKey(), newKey()]
  const inMulti = redis.multi().rpush(one, 'a').eval(CALL, 0, 'RPUSH', one, 'b').rpush(one, 'c').lrange(one, 0, -1)
  expect(repliesOf(await inMulti.exec())).toEqual([1, 2, 3, ['a', 'b', 'c']])
  const inPipeline = redis
    .pipeline()
    .eval(CALL, 0, 'RPUSH', other, 'a', 'b')
    .llen(other)
    .lrem(other, 0, 'a')
    .rpush(other, 'c')
  expect(repliesOf(await inPipeline.exec())).toEqual([2, 2, 1, 2])
})

it('Two nodes convert a long queue while a third pushes to it, and it keeps its elements, order and TTL', async () => {
  const [[one, two, pusher], jobs] = [['n1', 'n2', 'n3'].map((id) => redisAt(mesh(), id)), newKey()]
  const elements = upTo(30).map((each) => each.padEnd(60_000))
  await one!
    .pipeline()
    .lpush(jobs, ...elements)
    .expire(jobs, 1_000)
    .exec()
  expect(await isQueue(jobs)).toBe(true)
  let isDone = false
  const pushing = (async () => {
    while (!isDone && elements.length < 10_000)
      await pusher!.lpush(jobs, elements[elements.push(`${elements.length}`) - 1]!)
  })()
  const oldest = await Promise.all([one, two].map((redis) => redis!.eval(CALL, 0, 'LINDEX', jobs, -1)))
  isDone = true
  await pushing
  expect([oldest, await isQueue(jobs), (await one!.ttl(jobs)) > 0]).toEqual([[elements[0], elements[0]], false, true])
  expect((await two!.lrange(jobs, 0, -1)).map(Number)).toEqual(elements.map(Number).reverse())
})

it('A converted stream keeps its ids, and a stream with a group of the SDK is not converted', async () => {
  const [redis, events, grouped] = [redisAt(mesh()), newKey(), newKey()]
  await redis
    .pipeline(upTo(1_200).map((n) => ['xadd', events, `1-${n}`, 'n', n]))
    .xdel(events, '1-5', '1-1199')
    .exec()
  const before = await redis.xrange(events, '-', '+')
  expect(await redis.eval(CALL, 0, 'XADD', events, '1-*', 'n', 'last')).toBe('1-1200')
  expect(await redis.xrange(events, '-', '+')).toEqual([...before, ['1-1200', ['n', 'last']]])
  await redis.xgroup('CREATE', grouped, 'workers', '$', 'MKSTREAM')
  await (await sdk()).stream(grouped).group('others').declare()
  expect(await errorOf(redis.eval(CALL, 0, 'XADD', grouped, '*', 'n', 1))).toContain('it has consumer groups')
})

it('A script at another node wakes blocked pops and reads, which may also wait for queues and streams', async () => {
  const [jobs, list, marker, stream, events] = [newKey(), newKey(), newKey(), newKey(), newKey()]
  const [writer, at] = [redisAt(mesh(), 'n2'), () => redisAt(mesh(), 'n3')]
  await (await sdk()).queue(jobs).declare()
  await writer.xgroup('CREATE', stream, 'workers', '$', 'MKSTREAM')
  const blocked = [
    at().blpop(jobs, list, 0),
    at().bzpopmin(marker, 0),
    at().xread('BLOCK', 0, 'STREAMS', stream, events, '$', '$'),
  ]
  await untilBlocked(at(), 3)
  const script =
    "redis.call('RPUSH', KEYS[1], 'a', 'b') redis.call('ZADD', KEYS[2], 7, 'm') redis.call('XADD', KEYS[3], '1-1', 'f', 'v')"
  await writer.eval(script, 3, list, marker, events)
  expect(await Promise.all(blocked)).toEqual([[list, 'a'], [marker, 'm', '7'], [[events, [['1-1', ['f', 'v']]]]]])
  await writer.rpush(jobs, 'job')
  expect([await writer.blpop(jobs, list, 0), await writer.blpop(jobs, list, 0)]).toEqual([
    [jobs, 'job'],
    [list, 'b'],
  ])
})

it('Reading a value of the SDK keeps its types, and a script may read many logged values', async () => {
  const [redis, hash, prefix] = [redisAt(mesh()), newKey(), newKey()]
  await redis.pipeline(upTo(20).map((n) => ['set', `${prefix}:${n}`, 'x'.repeat(2_000)])).exec()
  const store = (await sdk()).store('meshmq.keys')
  await store.set(hash, { count: 1 })
  expect([await redis.hlen(hash), await redis.eval(CALL, 0, 'HGET', hash, 'count')]).toEqual([1, '1'])
  expect((await store.get(hash))?.value).toEqual({ count: 1 })
  expect([await redis.hincrby(hash, 'count', 1), (await store.get(hash))?.value]).toEqual([2, { count: '2' }])
  const sum = "local sum = 0 for n = 0, 19 do sum = sum + redis.call('STRLEN', ARGV[1] .. ':' .. n) end return sum"
  expect(await redis.eval(sum, 0, prefix)).toBe(40_000)
})

it('A script that reads and expires many values of the SDK changes none of them', async () => {
  const [redis, prefix] = [redisAt(mesh()), newKey()]
  await redis.set(newKey(), 'creates the store')
  const store = (await sdk()).store('meshmq.keys')
  await Promise.all(upTo(20).map((n) => store.set(`${prefix}:${n}`, { n: 1 })))
  await redis.eval(
    "for n = 0, 19 do local key = ARGV[1] .. ':' .. n redis.call('EXPIRE', key, 999 * redis.call('HGET', key, 'n')) end",
    0,
    prefix,
  )
  const values = await Promise.all(upTo(20).map(async (n) => (await store.get(`${prefix}:${n}`))?.value))
  expect([values, (await redis.ttl(`${prefix}:19`)) > 0]).toEqual([Array(20).fill({ n: 1 }), true])
})

it('A transaction on many logged values and capped lists is not sent again for each key', async () => {
  const [redis, prefix] = [redisAt(mesh()), newKey()]
  await redis.pipeline(upTo(40).map((n) => ['set', `${prefix}:${n}`, 'x'.repeat(2_000)])).exec()
  const sent = vi.spyOn(RedisGateway.prototype, 'resultOf')
  onTestFinished(() => sent.mockRestore())
  const commands = upTo(40).flatMap((n) => [
    ['append', `${prefix}:${n}`, 'y'],
    ['lpush', `${prefix}-${n}`, n],
    ['ltrim', `${prefix}-${n}`, 0, 9],
  ])
  expect(repliesOf(await redis.multi(commands).exec())).toEqual(upTo(40).flatMap(() => [2_001, 1, 'OK']))
  expect(sent.mock.calls.length).toBeLessThan(5)
})

it('LPOS and EXISTS change the form of no key, and a resident list cannot be declared as a queue', async () => {
  const [redis, jobs, hash] = [redisAt(mesh()), newKey(), newKey()]
  await redis
    .pipeline()
    .lpush(jobs, 'a', 'b', 'a')
    .hset(hash, 'f', 1)
    .call('HEXPIRE', hash, 999, 'FIELDS', 1, 'f')
    .exec()
  const replies = await redis.pipeline().lpos(jobs, 'a', 'COUNT', 0).exists(jobs, hash).hset(hash, 'g', 2).exec()
  expect([repliesOf(replies), await isQueue(jobs), await redis.call('HPERSIST', hash, 'FIELDS', 1, 'f')]).toEqual([
    [[0, 2], 2, 1],
    true,
    [1],
  ])
  await redis.ltrim(jobs, 0, 1)
  expect(await errorOf((await sdk()).queue(jobs).declare())).toContain('the name of a Redis list in memory')
})

it('A failure that Redis does not have undoes its whole command or transaction', async () => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  expect([
    await errorOf(redis.mset(key, 1, 'meshmq.keys', 2)),
    await errorOf(redis.multi().rpush(key, 1).keys(key).exec()),
    (await errorOf(redis.multi().set(key, 1).eval("return ('x'):rep(2e9)", 0).exec())).slice(0, 200),
  ]).toEqual(['cannot use', 'cannot list', 'has exceeded'].map((text) => expect.stringContaining(text)))
  expect(await redis.exists(key)).toBe(0)
})

it('A key may be longer than the name of a queue, and only Redis clients see it', async () => {
  const [redis, key] = [redisAt(mesh(), 'n1', { db: 7 }), 'https://shop.test/a b'.repeat(50)]
  await redis.watch(key)
  expect(repliesOf(await redis.multi().hset(key, 'f', 1).rpush(`${key}:logs`, 'a').set('short', 1).exec())).toEqual([
    1,
    1,
    'OK',
  ])
  expect((await redis.keys('http*')).sort()).toEqual([key, `${key}:logs`])
  const seen = []
  for await (const each of await (await sdk()).store('meshmq.keys').keys()) if (each.startsWith('db7.')) seen.push(each)
  await redis.flushdb()
  expect([seen, await redis.dbsize()]).toEqual([['db7.short'], 0])
})

it('KEYS with a prefix costs a script nothing for the other keys', async () => {
  const redis = redisAt(mesh(), 'n1', { db: 6 })
  await redis
    .pipeline()
    .mset(upTo(2_000).flatMap((n) => [n, n]))
    .sadd('acks.a b', 1)
    .rpush('acks.a list', 1)
    .set('acks.ab', 1)
    .exec()
  const script =
    "local found for i = 1, 200 do found = redis.call('KEYS', 'acks.a *') end table.sort(found) return found"
  expect(await redis.eval(script, 0)).toEqual(['acks.a b', 'acks.a list'])
})

it('KEYS and FLUSHDB see every form of key in their database, and FLUSHDB leaves a declared queue', async () => {
  const [redis, other] = [redisAt(mesh(), 'n1', { db: 9 }), redisAt(mesh(), 'n1', { db: 8 })]
  await (await sdk()).queue('db9.declared').declare()
  await other.sadd('set', 'a')
  await redis
    .pipeline()
    .sadd('set', 'a')
    .set('large', 'x'.repeat(2_000))
    .rpush('list', 'a')
    .rpush('declared', 'a')
    .xadd('stream', '*', 'f', 'v')
    .exec()
  await redis.mset(upTo(2_500).flatMap((n) => [n, n]))
  expect([(await redis.keys('[a-z]*')).sort(), await redis.dbsize()]).toEqual([
    ['declared', 'large', 'list', 'set', 'stream'],
    2_505,
  ])
  await redis.flushdb()
  expect([await redis.keys('*'), await other.keys('*')]).toEqual([['declared'], ['set']])
})

it('A node warns while a limit on Redis keys is nearly reached', async () => {
  const own = closeAfterTest(await LoopbackMesh.start(REDIS_PORT, 1))
  const [redis, { admin }] = [redisAt(own), closeAfterTest(await own.client('n1'))]
  const readiness = async () => (await get(own.urls[0]!, '/readyz')).text()
  await admin.setLimit('redisMemory', 2_000_000)
  await redis.sadd('set', 'x'.repeat(1_950_000))
  expect(await readiness()).toContain('95% of the limit redisMemory')
  await redis.del('set')
  expect(await readiness()).not.toContain('redisMemory')
})

it('A transaction may use a missing key as a list, and then as a hash', async () => {
  const [redis, key] = [redisAt(mesh()), newKey()]
  expect(repliesOf(await redis.multi().rpop(key).hset(key, 'f', 'v').hget(key, 'f').exec())).toEqual([null, 1, 'v'])
})

it('A due job that was removed at one node enters its full queue at another, and a new job does not', async () => {
  const [scheduler, pusher, prefix] = [redisAt(mesh(), 'n1'), redisAt(mesh(), 'n2'), newKey()]
  const [schedule, queue] = [`${prefix}:schedule`, `${prefix}:queue:a`]
  await (await sdk()).queue(queue).declare({ maxLength: 1, overflow: 'reject' })
  await pusher.lpush(queue, 'first')
  await scheduler.zadd(schedule, 1, '{"queue":"a","jid":"due"}')
  await scheduler.eval(CALL, 0, 'ZPOPMIN', schedule)
  expect(await errorOf(pusher.lpush(queue, '{"queue":"a","jid":"new"}'))).toMatch(/^OOM/)
  expect(await pusher.lpush(queue, '{"queue":"a","jid":"due","enqueued_at":1}')).toBe(2)
})

it('MEMORY USAGE grows with the content of a key of any form, and converts none', async () => {
  const [redis, text] = [redisAt(mesh()), 'x'.repeat(5_000)]
  const keys = upTo(4).map(newKey) as [string, string, string, string]
  const writes = redis
    .pipeline()
    .hset(keys[0], 'f', text)
    .set(keys[1], text)
    .rpush(keys[2], ...upTo(50))
  await writes.xadd(keys[3], '*', 'f', text).exec()
  for (const key of keys) {
    const bytes = await redis.memory('USAGE', key, 'SAMPLES', 0)
    expect(bytes).toSatisfy((each: number) => each > 5_000 && each < 7_000)
    expect(await redis.eval(CALL, 0, 'MEMORY', 'USAGE', key)).toBe(bytes)
  }
  expect([await isQueue(keys[2]), await redis.memory('USAGE', newKey())]).toEqual([true, null])
  expect(await errorOf(redis.memory('DOCTOR'))).toMatch(/^ERR unknown subcommand 'DOCTOR'/)
})

it.for([
  [2_000, 300, 30],
  [1_000_000, 20, 20],
] as const)(
  'Pipelined scripts that read a value of %i bytes on disk share log entries',
  async ([bytes, count, most]) => {
    const [redis, key] = [redisAt(mesh()), newKey()]
    await redis.set(key, 'x'.repeat(bytes))
    const sent = vi.spyOn(RedisGateway.prototype, 'resultOf')
    onTestFinished(() => sent.mockRestore())
    const pipeline = redis.pipeline()
    const measure = () => pipeline.eval("return #redis.call('GET', KEYS[1])", 1, key)
    for (let i = 0; i < count; i++) measure()
    pipeline.append(key, 'y')
    expect(repliesOf(await measure().exec())).toEqual([...Array(count).fill(bytes), bytes + 1, bytes + 1])
    expect(sent.mock.calls.length).toBeLessThan(most)
  },
)
