/** `queue.watch` yields a job's states and progress until it ends. */
import { afterEach, beforeEach, expect, expectTypeOf, it, vi } from 'vitest'
import { Client } from '../../client/client.ts'
import type { JobStatus, MeshError, Queue } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

const results = { ttlMs: 3_600_000 }
let mesh: TestMesh
let client: Client
let jobs: Queue

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
  jobs = client.queue('jobs')
  await jobs.declare({ results, maxAttempts: 2 })
})

afterEach(() => mesh.close())

/** Runs the loop. The returned function advances the time, and returns what has happened since its last call. */
function follow(statuses: AsyncIterable<JobStatus<unknown, unknown>>) {
  const lines: string[] = []
  const loop = async () => {
    for await (const { state, attempt, progress, result, error } of statuses)
      lines.push([state, attempt, progress ?? result ?? error].filter((each) => each !== undefined).join(' '))
  }
  loop().then(
    () => lines.push('end'),
    ({ code }: MeshError) => lines.push(code),
  )
  return async (ms = 0) => {
    await mesh.advance(ms)
    return lines.splice(0)
  }
}

const take = async (queue = jobs) => (await queue.receive())[0]!
const spyOnQueries = () => vi.spyOn(Client.sessionOf(client).queries, 'ask')

it('yields what a handler reports without a delay, and each change once', async () => {
  const { id } = await jobs.send(1, { delayMs: 10_000 })
  const news = follow(jobs.watch(id))
  expect(await news()).toEqual(['delayed 1'])
  expect(await news(20_000)).toEqual(['waiting 1'])
  const first = await take()
  expect(await news()).toEqual(['running 1'])
  for (const percent of [10, 20]) {
    await first.progress!(percent)
    expect(await news()).toEqual([`running 1 ${percent}`])
  }
  expect(await news(10_000)).toEqual([])
  await first.nack({ delayMs: 5_000, error: new Error('busy') })
  expect(await news()).toEqual(['delayed 2 busy'])
  expect(await news(10_000)).toEqual(['waiting 2 busy'])
  const second = await take()
  expect(await news()).toEqual(['running 2'])
  await second.ack({ result: 'done' })
  expect(await news()).toEqual(['completed 2 done', 'end'])
})

it('begins with the present status for each watcher, by id or dedupId', async () => {
  const { id } = await jobs.send(1, { dedupId: 'order' })
  const message = await take()
  await message.progress!(50)
  const watchers = [follow(jobs.watch(id)), follow(jobs.watch({ dedupId: 'order' }))]
  for (const news of watchers) expect(await news(2_000)).toEqual(['running 1 50'])
  await message.reject({ error: new Error('sold out') })
  for (const news of [...watchers, follow(jobs.watch(id))]) expect(await news()).toEqual(['failed 1 sold out', 'end'])
  expect(await follow(jobs.watch({ dedupId: 'other' }))()).toEqual(['unknown', 'end'])
})

it('gives a slow loop the latest status', async () => {
  const statuses = jobs.watch((await jobs.send(1)).id)
  await statuses.next()
  const message = await take()
  for (const percent of [10, 20]) await message.progress!(percent)
  await mesh.advance(10_000)
  expect((await statuses.next()).value).toMatchObject({ state: 'running', progress: 20 })
  await message.nack({ delayMs: 60_000 })
  expect((await statuses.next()).value).toMatchObject({ state: 'delayed', dueAt: expect.any(Date) })
})

it('notices that a worker is gone', async () => {
  const news = follow(jobs.watch((await jobs.send(1)).id))
  const worker = await mesh.connect({ logger: false })
  await take(worker.queue('jobs'))
  expect((await news(2_000)).at(-1)).toBe('running 1')
  await worker.close()
  expect(await news(2_000)).toEqual([expect.stringMatching(/^waiting/)])
})

it('follows a parent in a flow, and a job of a group', async () => {
  const { id } = await client.flow({ queue: 'jobs', body: 1, children: [{ queue: 'jobs', body: 2 }] })
  const parent = follow(jobs.watch(id))
  expect(await parent(2_000)).toEqual(['blocked 1'])
  await (await take()).ack()
  expect(await parent(2_000)).toEqual(['waiting 1'])

  const stream = client.stream('events')
  await stream.declare({ retention: 'forever' })
  const group = stream.group('readers')
  await group.declare({ results })
  const news = follow(group.watch((await stream.append('event', 1)).id))
  expect(await news(2_000)).toEqual(['waiting 1'])
  await group.consume(() => 'read')
  expect((await news(2_000)).slice(-2)).toEqual(['completed 1 read', 'end'])
})

it.each<[string, string[], (id: string) => Promise<unknown>]>([
  ['the job is removed', ['unknown', 'end'], (id) => jobs.remove(id)],
  ['the job expires', ['failed 0', 'end'], () => jobs.declare({ ttlMs: 1_000, deadLetter: 'dead' })],
  ['the queue is deleted', ['NotFound'], () => jobs.delete()],
  ['the queue keeps no more results', ['Precondition'], () => jobs.declare({ results: null })],
  ['the client is closed', ['Closed'], () => client.close()],
])('ends if %s', async (_, last, cause) => {
  await client.queue('dead').declare()
  const { id } = await jobs.send(1)
  const news = follow(jobs.watch(id))
  expect(await news(3_000)).toEqual(['waiting 1'])
  await cause(id)
  expect(await news(10_000)).toEqual(last)
})

it('refuses a queue without results, a bad id and an unknown option', async () => {
  const plain = client.queue('plain')
  await plain.declare()
  const { id } = await plain.send(1)
  expect(await follow(plain.watch(id))()).toEqual(['Precondition'])
  expect(await follow(jobs.watch('nonsense'))()).toEqual(['Validation'])
  expect(await follow(jobs.watch(id, { timeoutMs: 1 } as never))()).toEqual(['Validation'])
})

it('sends one query a minute while nothing changes, and none after the loop', async () => {
  const { id } = await jobs.send(1)
  const control = new AbortController()
  const news = follow(jobs.watch(id, { signal: control.signal }))
  for await (const _ of jobs.watch(id)) break
  await news()
  const query = spyOnQueries()
  expect(await news(600_000)).toEqual([])
  expect(query.mock.calls.map(([what]) => what)).toEqual(Array(10).fill('jobChange'))
  control.abort()
  query.mockClear()
  expect(await news(120_000)).toEqual(['Aborted'])
  expect(query).not.toHaveBeenCalled()
})

it('has the types of the queue, and validates progress', async () => {
  const validate = (value: unknown) => (typeof value === 'number' ? { value } : { issues: [{ message: 'no number' }] })
  const number = { '~standard': { version: 1, vendor: 'test', validate } } as const
  const { id } = await jobs.send(1)
  expectTypeOf(jobs.returning<string, number>().watch(id)).toEqualTypeOf<
    AsyncGenerator<JobStatus<string, number>, void>
  >()
  await (await take()).progress!('half')
  expect(await follow(jobs.returning(number, number).watch(id))()).toEqual(['Validation'])
})
