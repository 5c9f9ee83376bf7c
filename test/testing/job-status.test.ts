/** The status of jobs, their lookup by dedupId, and typed results. */
import { afterEach, beforeEach, expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import type { Client, Queue } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

const results = { ttlMs: 3_600_000 }
const byDedupId = { dedupId: 'july' }

let mesh: TestMesh
let client: Client
let jobs: Queue

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
  jobs = client.queue('jobs')
  await jobs.declare({ results })
})

afterEach(() => mesh.close())

const take = async (queue = jobs) => (await queue.receive())[0]!

it.each(['id', 'dedupId'])('follows a job through its states by its %s', async (by) => {
  const { id } = await jobs.send(1, byDedupId)
  const status = () => jobs.status(by === 'id' ? id : byDedupId)
  expect(await status()).toEqual({ state: 'waiting', id, attempt: 1 })
  const message = await take()
  await message.progress!(40)
  expect(await status()).toEqual({ state: 'running', id, attempt: 1, progress: 40 })
  await message.nack({ delayMs: 1_000, error: 'busy' })
  expect(await status()).toMatchObject({ state: 'delayed', attempt: 2, error: 'busy', dueAt: expect.any(Date) })
  await mesh.advance(1_000)
  await (await take()).reject({ error: 'broken' })
  expect(await status()).toMatchObject({ state: 'failed', reason: 'rejected', error: 'broken' })
  await client.queue('meshmq.dead-letters').redrive()
  expect(await status()).toMatchObject({ state: 'waiting' })
  await (await take()).ack({ result: 7 })
  expect(await status()).toMatchObject({ state: 'completed', id, result: 7 })
  await mesh.advance(2 * results.ttlMs)
  expect(await status()).toEqual({ state: 'unknown' })
})

it.each([null, 'parked', { topic: 'parked' }])(
  'finds a failure without results, with deadLetter %j',
  async (deadLetter) => {
    await client.queue('parked').declare()
    await client.queue('parked').bind('parked')
    await jobs.declare({ results: null, deadLetter })
    const other = client.queue('other')
    await other.declare({ deadLetter })
    await Promise.all([jobs.bind('t'), other.bind('t')])
    const { id } = await client.publish('t', 1)
    const message = await take()
    expect(await jobs.status(id)).toEqual({ state: 'running', id, attempt: 1 })
    await message.reject({ error: 'broken' })
    await (await take(other)).ack()
    expect(await jobs.status(id)).toMatchObject({ state: 'failed', id, attempt: 1, error: 'broken' })
    expect(await other.status(id)).toEqual({ state: 'unknown' })
    await expect(client.queue('absent').status(id)).rejects.toMatchObject({ code: 'NotFound' })
  },
)

it('waits for a result by dedupId, and tells apart the same dedupId of other destinations', async () => {
  await client.queue('other').declare()
  await client.queue('other').send(0, byDedupId)
  await expect(jobs.result(byDedupId)).rejects.toMatchObject({ code: 'NoResult' })
  await jobs.send(1, byDedupId)
  const waiting = jobs.result(byDedupId)
  await mesh.settled()
  await (await take()).ack({ result: 7 })
  expect([await waiting, await jobs.result(byDedupId)]).toEqual([7, 7])
  await jobs.bind('t')
  await client.publish('t', 2, byDedupId)
  await (await take()).ack({ result: 8 })
  await expect(jobs.result(byDedupId)).rejects.toThrow('several jobs')
})

it('types and validates results and progress', async () => {
  const typed = jobs.returning(z.string().transform(Number), z.number())
  const [good, bad] = [await jobs.send(1), await jobs.send(2)]
  await (await take()).ack({ result: '7' })
  const result = await typed.result(good.id)
  expectTypeOf(result).toEqualTypeOf<number>()
  expect(result).toBe(7)
  const message = await take()
  await message.progress!('half')
  await expect(typed.status(bad.id)).rejects.toThrow(/the progress of the job .* does not fit its schema: progress: /)
  await message.ack({ result: 8 })
  await expect(typed.result(bad.id)).rejects.toMatchObject({ code: 'Validation' })
  expect(await typed.jobs()).toMatchObject([{ omitted: 'unreadable' }, { result: 7 }])
  expect(await jobs.result(bad.id)).toBe(8)
  // @ts-expect-error The handler must return a string.
  await typed.consume(() => 1)
})

it('answers for a queue whose dead letters go to a stream', async () => {
  await client.stream('parked').declare({ retention: 'forever' })
  await jobs.declare({ deadLetter: 'parked' })
  await jobs.send(1, byDedupId)
  await (await take()).reject()
  expect(await jobs.status(byDedupId)).toMatchObject({ state: 'failed' })
  expect(await jobs.status({ dedupId: 'other' })).toEqual({ state: 'unknown' })
})

it('answers more calls at once than a node accepts queries', async () => {
  const { id } = await jobs.send(1)
  const statuses = await Promise.all(Array.from({ length: 1_200 }, () => jobs.status(id)))
  expect(new Set(statuses.map(({ state }) => state))).toEqual(new Set(['waiting']))
})

it('keeps the type of a result in assignments and acknowledgements', async () => {
  const typed = jobs.returning<string>()
  await typed.consume(async (message) => {
    // @ts-expect-error: the result must be a string
    await message.ack({ result: 7 })
    return ''
  })
  const { id } = await typed.send(1)
  // @ts-expect-error: the variable's type does not replace that of the handle
  const result: number = await typed.result(id)
  const generic = <R>(): Promise<R> => jobs.result<R>(id)
  expect([result, await generic<number>()]).toEqual([7, 7])
})

it('returning keeps a group a group, whose messages show their offsets', async () => {
  const orders = client.stream('shop.orders')
  await orders.declare({ retention: 'forever' })
  const group = orders.group('billing').returning(z.coerce.number())
  await group.declare({ results })
  const { id } = await orders.append('paid', 1)
  expect(await group.lag()).toMatchObject({ messages: 1 })
  const message = await take(group)
  expect(JSON.parse(JSON.stringify(message))).toMatchObject({ partition: 0, offset: 0 })
  await message.ack({ result: '7' })
  expect(await group.result(id)).toBe(7)
})
