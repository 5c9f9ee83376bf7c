/** A call of `queue.result` gets its result, or ends when none can come. */
import { afterEach, beforeEach, expect, it } from 'vitest'
import { Client } from '../../client/client.ts'
import type { MeshError, Queue } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

const results = { ttlMs: 3_600_000 }
let mesh: TestMesh
let client: Client
let jobs: Queue

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
  jobs = client.queue('jobs')
  await jobs.declare({ results })
  await client.queue('other').declare()
})

afterEach(() => mesh.close())

const upTo = (count: number) => Array.from({ length: count }, (_, i) => i)
const outcomeOf = (id: string, queue = jobs) =>
  queue.result(id, { timeoutMs: 20_000 }).catch(({ code }: MeshError) => code)

// A long poll ends after 2,500 ms.
it.each([1_000, 2_499, 2_500, 2_501])('gets a result that results.max evicts at once, after %i ms', async (delayMs) => {
  await jobs.declare({ results: { ...results, max: 1 } })
  await jobs.consume(({ body }) => body, { prefetch: 50, concurrency: 50 })
  const sent = await Promise.all(upTo(50).map((body) => jobs.send(body, { delayMs })))
  const outcomes = Promise.all(sent.map(({ id }) => outcomeOf(id)))
  await mesh.advance(20_000)
  expect(await outcomes).toEqual(upTo(50))
  const late = outcomeOf(sent[0]!.id)
  await mesh.advance(20_000)
  expect(await late).toBe('NoResult')
})

it('gets a result that is evicted between two polls', async () => {
  await jobs.declare({ results: { ...results, max: 1 } })
  const [{ id }] = await Promise.all([jobs.send(1), jobs.send(2)])
  const [session, sequence] = id.split('-').slice(-2).map(Number) as [number, number]
  const query = { name: 'jobs', message: { session, sequence }, waitMs: 1_000 }
  const poll = async (isRepeated: boolean) => {
    return (
      await Promise.all([Client.sessionOf(client).queries.ask('job', { ...query, isRepeated }), mesh.advance(1_000)])
    )[0]
  }
  expect(await poll(false)).toEqual([])
  for (const message of await jobs.receive({ max: 2 })) await message.ack()
  expect(await poll(true)).toMatchObject([{ sequence, state: 'completed' }])
})

it.each<[string, (id: string) => Promise<unknown>]>([
  ['is removed', (id) => jobs.remove(id)],
  ['is removed in flight', (id) => jobs.receive().then(() => jobs.remove(id))],
  ['is purged', () => jobs.purge()],
  ['is moved', () => jobs.move({ to: 'other' })],
  ['expires', () => jobs.declare({ ttlMs: 1_000 })],
  ['is dropped', () => jobs.declare({ maxLength: 1, overflow: 'drop-oldest' }).then(() => jobs.send(2))],
  ['was in a queue that is created again', () => jobs.delete().then(() => jobs.declare({ results }))],
])('fails with NoResult if the job %s', async (_, leave) => {
  const { id } = await jobs.send(1)
  const outcome = outcomeOf(id)
  await mesh.advance(3_000)
  await leave(id)
  await mesh.advance(20_000)
  expect(await outcome).toBe('NoResult')
})

it('ends only the waits for the jobs that are gone', async () => {
  const sent = await Promise.all(upTo(250).map((n) => jobs.send(n, n % 2 ? { key: `${n % 7}` } : { delayMs: 40 * n })))
  const outcomes = Promise.all(sent.map(({ id }) => outcomeOf(id)))
  await jobs.remove(sent[7]!.id)
  const held = await jobs.receive({ max: 3 })
  await mesh.advance(2_000)
  await jobs.remove(sent[240]!.id)
  await Promise.all(held.map((message) => message.nack({ delayMs: 4_000 })))
  await mesh.advance(3_000)
  await jobs.consume(({ body }) => body)
  await mesh.advance(20_000)
  expect(await outcomes).toEqual(upTo(250).map((n) => (n === 7 || n === 240 ? 'NoResult' : n)))
})

it.each(['jobs', { topic: 'due' }])('waits for a job that delay queues forward to %j', async (deadLetter) => {
  await jobs.bind('due')
  await jobs.consume(() => 'done')
  await client.queue('other').declare({ ttlMs: 5_000, deadLetter })
  await client.queue('first').declare({ ttlMs: 5_000, deadLetter: { exchange: '', key: 'other' } })
  const outcome = outcomeOf((await client.queue('first').send(1)).id)
  await mesh.advance(20_000)
  expect(await outcome).toBe('done')
})

it('waits for the jobs that a group will read, and for no others', async () => {
  const stream = client.stream('log')
  const group = stream.group('g')
  await stream.declare({ retention: 'forever', bind: 'a', segmentBytes: 16_384 })
  await group.declare({ results, match: 'a' })
  const sent: { id: string }[] = [
    await stream.append('a', 'passed'),
    await stream.append('a', 'sealed'),
    await stream.append('b', 'x'.repeat(50_000)),
  ]
  sent.push(await stream.append('a', 'removed'), await client.publish('a', 'late', { delayMs: 4_000 }))
  const outcomes = Promise.all(sent.map(({ id }) => outcomeOf(id, group)))
  await mesh.advance(3_000)
  await group.remove(sent[3]!.id)
  await group.seek({ offset: 1 })
  await mesh.advance(5_000)
  await group.consume(({ body }) => body)
  await mesh.advance(20_000)
  expect(await outcomes).toEqual(['NoResult', 'sealed', 'NoResult', 'NoResult', 'late'])
})
