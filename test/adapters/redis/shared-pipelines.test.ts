/** The small writes of several connections, which share pipelines. */
import type { Redis, RedisOptions } from 'ioredis'
import { expect, it, onTestFinished, vi } from 'vitest'
import { Planner } from '../../../node/adapters/redis/execution/planner.ts'
import { RedisGateway } from '../../../node/gateway/redis/gateway.ts'
import { Traffic } from '../../../node/gateway/traffic.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { encodeRequest, errorOf, newKey, REDIS_PORT, redisAt, repliesOf, socketAt, useCluster } from './cluster.ts'

const token = 'node-token-0123456789'
const mesh = useCluster(3, { tokens: [token] })
const sdk = async () => closeAfterTest(await mesh().client('n1', { token }))
const upTo = (count: number) => Array.from({ length: count }, (_, i) => i + 1)
const sorted = (numbers: readonly unknown[]) => numbers.map(Number).sort((a, b) => a - b)
const outcomeOf = (call: Promise<unknown>) => call.catch(({ message }) => message.split(' ')[0])

/** Connections that have logged in. Calls that they make together reach their node in one event-loop turn. */
async function clients(count: number, options: RedisOptions = {}, id = 'n1'): Promise<Redis[]> {
  const all = upTo(count).map(() => redisAt(mesh(), id, { password: token, ...options }))
  await Promise.all(all.map((redis) => redis.exists('ann.none')))
  return all
}

/** Records the session of each pipeline that is sent from now on. `before` runs before each is sent. */
function watchPipelines(before?: () => unknown): number[] {
  const [sessions, { resultOf }] = [[] as number[], RedisGateway.prototype]
  const spy = vi.spyOn(RedisGateway.prototype, 'resultOf')
  onTestFinished(() => spy.mockRestore())
  spy.mockImplementation(async function (this: RedisGateway, session, send) {
    sessions.push(session)
    await before?.()
    return resultOf.call(this, session, send)
  })
  return sessions
}

it('Increments of one key share a pipeline, and each gets its own result', async () => {
  const [all, key] = [await clients(20), newKey()]
  const pipelines = watchPipelines()
  expect(sorted(await Promise.all(all.map((redis) => redis.incr(key))))).toEqual(upTo(20))
  expect(pipelines.length).toBeLessThan(5)
})

it('Merged commands of several connections get their own replies', async () => {
  const [all, hash, stream] = [await clients(6), newKey(), newKey()]
  const added = await Promise.all(
    all.map((redis, i) => redis.hset(hash, ...upTo(i + 1).flatMap((n) => [`${i}.${n}`, n]))),
  )
  expect(added).toEqual(upTo(6))
  const ids = await Promise.all(all.map((redis, i) => redis.xadd(stream, '*', 'from', i)))
  const entries = new Map(await all[0]!.xrange(stream, '-', '+'))
  expect(ids.map((id) => entries.get(id!))).toEqual(all.map((_, i) => ['from', `${i}`]))
})

it('Each connection keeps its order, among reads, transactions, blocking commands and large requests', async () => {
  const [all, list, count] = [await clients(5), newKey(), newKey()]
  const large = 'x'.repeat(100_000)
  const work = async (redis: Redis, number: number) => {
    const [own, calls] = [newKey(), [] as Promise<unknown>[]]
    for (const i of upTo(6)) {
      calls.push(redis.rpush(list, `${number} ${i}`), redis.incr(count), redis.set(own, i))
      if (i === number) await Promise.all(calls)
      if (i === 2) calls.push(redis.set(newKey(), large), redis.blpop(newKey(), 0.001))
      if (i === 3) calls.push(redis.multi().incr(count).exec())
      if (i === 4) calls.push(redis.get(own).then((value) => expect(value).toBe('4')))
    }
    await Promise.all(calls)
  }
  await Promise.all(all.map(work))
  const pushed = await all[0]!.lrange(list, 0, -1)
  for (const number of all.keys())
    expect(pushed.filter((each) => each.startsWith(`${number} `))).toEqual(upTo(6).map((i) => `${number} ${i}`))
  expect(await all[0]!.get(count)).toBe('35')
})

it('Increments at all nodes are linearizable, and every writer gets through while the others go on', async () => {
  const key = newKey()
  const all = (await Promise.all(mesh().ids.map((id) => clients(4, {}, id)))).flat()
  const [seen, counts] = [[] as number[], all.map(() => 0)]
  let highest = 0
  const work = async (redis: Redis, number: number) => {
    for (let i = 0; i < 300 && Math.min(...counts) < 4; i++) {
      const before = highest
      const inMulti = async () => Number((await redis.multi().incr(`${key}.${number}`).incr(key).exec())![1]![1])
      const value = number % 6 === 0 ? await inMulti() : await redis.incr(key)
      expect(value).toBeGreaterThan(before)
      highest = Math.max(highest, value)
      seen.push(value)
      counts[number]!++
    }
  }
  await Promise.all(all.map(work))
  expect(sorted(seen)).toEqual(upTo(seen.length))
  expect(Math.max(...counts)).toBeLessThan(300)
})

it('The error of one connection is its own', async () => {
  const [all, count, text, full] = [await clients(8), newKey(), newKey(), newKey()]
  await (await sdk()).queue(full).declare({ maxLength: 1, overflow: 'reject' })
  await all[0]!.pipeline().set(text, 'a').rpush(full, 'a').exec()
  const commands = [
    ['INCR', text],
    ['INCR', count],
    ['RPUSH', full, 'b'],
    ['HSET', text, 'f', 'v'],
    ['SET', count, 'v', 'PX', 0],
    ['SET', 'k'.repeat(9000), 'v'],
    ['INCR', full],
    ['SET', newKey(), 'v'],
  ]
  const outcomes = await Promise.all(commands.map((words, i) => outcomeOf(all[i]!.call(...(words as [string])))))
  expect(outcomes).toEqual(['ERR', 1, 'OOM', 'WRONGTYPE', 'ERR', 'REFUSED', 'WRONGTYPE', 'OK'])
})

it('A command is not refused because it was merged with one that does not fit', async () => {
  const [all, stream, bound] = [await clients(4), newKey(), newKey()]
  const queue = (await sdk()).queue(bound)
  await queue.declare({ maxBytes: 500, overflow: 'reject' })
  await queue.bind(stream)
  const calls = all.map((redis, i) => redis.xadd(stream, '*', 'f', 'v'.repeat(i % 2 === 0 ? 1 : 1000)).then(() => 'OK'))
  expect(await Promise.all(calls.map(outcomeOf))).toEqual(['OK', 'OOM', 'OK', 'OOM'])
})

it('Each connection has its own database and its own permissions', async () => {
  const tokens = { main: 'the-token-of-ann-0123456789' }
  await (await sdk()).admin.setUser('ann', { tokens, rights: { queues: ['ann.#'] } })
  const [ann, root, third] = [
    await clients(3, { username: 'ann', password: tokens.main }),
    await clients(2),
    await clients(2, { db: 3 }),
  ]
  const key = newKey()
  const calls = [
    ann[0]!.incr('ann.count'),
    ann[1]!.incr(key),
    ann[2]!.xadd('ann.events', '*', 'needs', 'publish'),
    root[0]!.xadd('ann.events', '1-1', 'f', 'v'),
    root[1]!.incrby(key, 5),
    third[0]!.incrby(key, 7),
    third[1]!.incr('ann.count'),
  ]
  expect(await Promise.all(calls.map(outcomeOf))).toEqual([1, 'NOPERM', 'NOPERM', '1-1', 5, 7, 1])
})

it('A shared write breaks the WATCH of another connection, also of its sender', async () => {
  const [[watcher, other], key] = [await clients(2), newKey()]
  await watcher!.watch(key)
  await Promise.all([watcher!.set(newKey(), 'v'), other!.incr(key)])
  expect(repliesOf(await watcher!.multi().set(key, 'lost').exec())).toBeUndefined()
  expect(await other!.get(key)).toBe('1')
})

it('A connection that is blocked, or does not read its replies, holds up no other', async () => {
  const [[blocked, ...all], key, large] = [await clients(3), newKey(), newKey()]
  await blocked!.set(large, 'x'.repeat(500_000))
  const { socket, exchange } = await socketAt(mesh())
  await exchange(encodeRequest('AUTH', token))
  socket.pause().write(Buffer.concat(upTo(40).map(() => encodeRequest('SET', large, 'v', 'NX', 'GET'))))
  const waiting = blocked!.pipeline().incr(key).blpop(`${key}.list`, 0).exec()
  await eventually(async () => (await all[0]!.get(key)) === '1')
  expect(sorted(await Promise.all(all.map((redis) => redis.incr(key))))).toEqual([2, 3])
  await all[0]!.rpush(`${key}.list`, 'a')
  expect(repliesOf(await waiting)).toEqual([1, [`${key}.list`, 'a']])
})

it('The others get their replies if the sender disconnects in the middle', async () => {
  const [all, key, sender] = [await clients(4), newKey(), await socketAt(mesh())]
  await sender.exchange(encodeRequest('AUTH', token))
  const pipelines = watchPipelines(async () => {
    sender.socket.resetAndDestroy()
    await all[3]!.exists(key)
  })
  sender.socket.write(encodeRequest('INCR', key))
  const replies = await Promise.all(all.slice(0, 3).map((redis) => redis.incr(key)))
  expect([new Set(replies).size, await all[3]!.get(key)]).toEqual([3, '4'])
  expect(pipelines.length).toBeLessThan(3)
})

it('An unknown outcome closes the connections of its pipeline, and gives none of them an error', async () => {
  const own = closeAfterTest(await LoopbackMesh.start(REDIS_PORT))
  const leader = await own.leader()
  const all = upTo(3).map(() => redisAt(own, leader))
  await Promise.all(all.map((redis) => redis.set('count', 0)))
  const stopOthers = () => Promise.all(own.ids.filter((id) => id !== leader).map((id) => own.stopNode(id)))
  const pipelines = watchPipelines(stopOthers)
  const errors = await Promise.all(all.map((redis) => errorOf(redis.incr('count'))))
  expect([errors, pipelines.length]).toEqual([all.map(() => 'Connection is closed.'), 1])
})

it('Pushes to a full list are each sent at most twice, and a bound queue counts each refusal once', async () => {
  const [all, list, stream, client] = [await clients(30), newKey(), newKey(), await sdk()]
  await client.queue(list).declare({ maxLength: 2, overflow: 'reject' })
  await client.queue(list).bind(stream)
  const refused = vi.spyOn(Traffic.prototype, 'countRefused')
  const frames = vi.spyOn(Planner.prototype, 'pipeline')
  onTestFinished(() => void [refused.mockRestore(), frames.mockRestore()])
  const added = await Promise.all(all.map((redis) => outcomeOf(redis.xadd(stream, '*', 'f', 'v'))))
  expect(added.filter((reply) => reply === 'OOM')).toHaveLength(28)
  expect(refused.mock.calls.reduce((sum, [, count = 1]) => sum + count, 0)).toBe(28)
  frames.mockClear()
  expect(await Promise.all(all.map((redis) => outcomeOf(redis.rpush(list, 'x'))))).toEqual(Array(30).fill('OOM'))
  expect((frames.mock.contexts as Planner[]).flatMap(({ steps }) => steps).length).toBeLessThanOrEqual(2 * all.length)
})

it('A connection whose writes are rejected does not keep the others from sharing a pipeline', async () => {
  const [[pusher, ...others], list, counter] = [await clients(10), newKey(), newKey()]
  await (await sdk()).queue(list).declare({ maxLength: 1, overflow: 'reject' })
  await pusher!.rpush(list, 'x')
  const round = () => Promise.all([outcomeOf(pusher!.rpush(list, 'x')), ...others.map((redis) => redis.incr(counter))])
  await round()
  const sessions = watchPipelines()
  const [pushed, ...counts] = await round()
  expect([pushed, sorted(counts)]).toEqual(['OOM', upTo(18).slice(9)])
  expect(sessions.length).toBeLessThan(others.length)
})

it.each([
  ['a push behind the moved element', 'lpush', 'a', 1, 1],
  ['a push in front of it', 'rpush', 'old', 2, 1],
] as const)('LREM after a move is right in spite of %s', async (_, push, moved, attempts, removed) => {
  const [[redis, other], source, target] = [await clients(2), newKey(), newKey()]
  await redis!.lpush(source, 'a', 'b')
  await redis!.lpush(target, push === 'lpush' ? 'old' : 'other')
  let isPushed = false
  const pipelines = watchPipelines(async () => {
    if (isPushed) return
    isPushed = true
    await other![push](source, 'old')
  })
  const replies = await redis!.multi().rpoplpush(source, target).lrem(target, 1, 'old').exec()
  expect([replies!.map(([, reply]) => reply), pipelines.length - 1]).toEqual([[moved, removed], attempts])
})

it('LREM after a move fails with its cause if another consumer always takes the next element first', async () => {
  const [[redis, other], source, target] = [await clients(2), newKey(), newKey()]
  await redis!.lpush(source, ...upTo(200))
  let isPopping = false
  watchPipelines(async () => {
    if (isPopping) return
    isPopping = true
    await other!.rpop(source)
    isPopping = false
  })
  const transaction = redis!.multi().rpoplpush(source, target).lrem(target, 1, 'old').exec()
  await expect(transaction).rejects.toThrow('other clients keep changing')
  expect([await redis!.llen(source), await redis!.llen(target)]).toEqual([100, 0])
})
