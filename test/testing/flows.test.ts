/** Flows, as users of the SDK see them. */
import { afterEach, beforeEach, expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import type { Client, FlowJob, Queue } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

let mesh: TestMesh
let client: Client
let reports: Queue
let pages: Queue
let dead: Queue

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
  reports = client.queue('reports')
  pages = client.queue('pages')
  dead = client.queue('meshmq.dead-letters')
  await reports.declare({ results: { ttlMs: 3_600_000 } })
  await pages.declare()
})

afterEach(() => mesh.close())

const page = (body: unknown, more?: Partial<FlowJob>): FlowJob => ({ queue: 'pages', body, ...more })
const report = (children: FlowJob[], more?: Partial<FlowJob>) =>
  client.flow({ queue: reports, body: 0, children, ...more })
const take = async (queue: Queue) => (await queue.receive({ max: 1 }))[0]!
const jobsInFlows = async () => (await client.admin.limits()).find(({ name }) => name === 'flowJobs')!.used

it("gives a parent its children's results in their order, and shows it as blocked until then", async () => {
  const { id, ids } = await report([page(1, { children: [page(2)] }), page(3)])
  expect(await reports.status(id)).toMatchObject({ state: 'blocked' })
  expect(await reports.stats()).toMatchObject({ ready: 0, delayed: 0, blocked: 1 })
  expect((await pages.list({ state: 'blocked' })).messages.map(({ body }) => body)).toEqual([1])
  expect((await client.find(id)).copies).toMatchObject([{ state: 'blocked' }])
  expect(await reports.promote(id)).toBe(false)
  expect(await pages.flowOf(ids[3]!)).toMatchObject({
    id,
    children: [
      { state: 'blocked', children: [{ id: ids[2] }] },
      { queue: 'pages', state: 'waiting' },
    ],
  })
  expect(await dead.flowOf(id)).toBeUndefined()
  await reports.consume((message) => message.childResults())
  await pages.consume(async ({ body, childResults }) => [body, ...(await childResults())])
  expect(await reports.result(id)).toEqual([[1, [2]], [3]])
  expect([await reports.flowOf(id), await jobsInFlows()]).toEqual([undefined, 0])
})

it('runs a flow of 10,000 jobs', async () => {
  const bodies = [...Array(9_999).keys()]
  const { id, ids } = await report(bodies.map((body) => page(body)))
  expect((await pages.flowOf(ids.at(-1)!))!.children).toHaveLength(9_999)
  await reports.consume((message) => message.childResults())
  await pages.consume(({ body }) => body, { prefetch: 1000, concurrency: 1000 })
  expect(await reports.result(id)).toEqual(bodies)
})

it('answers more calls of childResults at once than a node accepts queries', async () => {
  await report([page(1)])
  await (await take(pages)).ack({ result: 7 })
  const parent = await take(reports)
  expect(await Promise.all(Array.from({ length: 1200 }, () => parent.childResults!()))).toEqual(Array(1200).fill([7]))
  await parent.ack()
  await expect(parent.childResults!()).rejects.toMatchObject({ code: 'NoResult' })
})

it('stores a tree once for each dedupId', async () => {
  const { id } = await report([page(1)], { dedupId: 'july' })
  expect(await report([page(1), page(2)], { dedupId: 'july' })).toEqual({ id, ids: [id], duplicate: true })
  expect(await reports.status({ dedupId: 'july' })).toMatchObject({ id, state: 'blocked' })
  expect(await jobsInFlows()).toBe(2)
})

const chain = (levels: number): FlowJob => page(0, { children: levels > 1 ? [chain(levels - 1)] : [] })

it.each<[string, RegExp, FlowJob]>([
  ['NotFound', /job 3 of the flow.*'none'/, { queue: 'none', body: 1 }],
  ['Validation', /only the root/, page(1, { dedupId: 'a' })],
  ['Validation', /delayMs/, page(1, { delayMs: 5, children: [page(2)] })],
  ['Validation', /onChildFailure/, page(1, { onChildFailure: 'ignore' as never })],
  ['Validation', /job 3 of the flow.*queueName/, { queueName: 'pages' } as never],
  ['Validation', /job 3 of the flow.*queue/, { body: 1 } as never],
  ['Validation', /must be an object/, null as never],
  ['PayloadTooLarge', /32 levels/, chain(32)],
  ['PayloadTooLarge', /10000 jobs/, page(1, { children: Array(9_998).fill(page(1)) })],
])('stores nothing of a tree that fails with %s %s', async (code, text, child) => {
  await expect(report([page(0), child])).rejects.toMatchObject({ code, message: expect.stringMatching(text) })
  expect([(await pages.stats()).ready, await jobsInFlows()]).toEqual([0, 0])
})

it.each<[string, string, (id: string) => Promise<unknown>]>([
  ['a rejection', 'was rejected', async () => (await take(pages)).reject()],
  [
    'its last attempt',
    'has failed',
    () => pages.declare({ maxAttempts: 1 }).then(async () => (await take(pages)).nack()),
  ],
  ['its TTL', 'has expired', () => mesh.advance(2_000)],
  ['a removal', 'was removed', (id) => pages.remove(id)],
  ['a purge', 'was removed', () => pages.purge()],
  ['the deletion of its queue', 'was removed', () => pages.delete()],
])('dead-letters the parent of a child that ends by %s', async (_, text, end) => {
  const { id, ids } = await report([page(1, { ttlMs: 1_000 })])
  const error = `the child ${ids[1]} in the queue 'pages' ${text}`
  const result = reports.result(id).catch((failure) => failure)
  await end(ids[1]!)
  expect(await result).toMatchObject({ code: 'Remote', cause: { name: 'ChildFailed', message: error } })
  expect(await reports.status(id)).toMatchObject({ state: 'failed', attempt: 0, error })
  expect((await dead.get(id))!.deadLetters).toMatchObject([{ error, child: { id: ids[1], queue: 'pages' } }])
  await dead.remove(id)
  expect(await jobsInFlows()).toBe(0)
})

it("runs a parent with onChildFailure: 'continue' when all children have ended", async () => {
  const { id } = await report([page(1), chain(31)], { onChildFailure: 'continue' })
  const first = await take(pages)
  await (await take(pages)).reject()
  expect([(await dead.stats()).ready, (await reports.status(id)).state]).toEqual([31, 'blocked'])
  await client.transaction((tx) => tx.ack(first, { result: 'one' }))
  expect(await (await take(reports)).childResults!()).toEqual(['one', undefined])
})

it('throws if a result was omitted', async () => {
  await report([page(1)])
  await (await take(pages)).ack({ result: 'x'.repeat(70_000) })
  await expect((await take(reports)).childResults!()).rejects.toMatchObject({ code: 'ResultOmitted' })
})

it('removes the waiting descendants with their parent, and lets running ones finish', async () => {
  const { id } = await report([
    page(1),
    page(2),
    chain(3),
    page(3, { delayMs: 9_000 }),
    page(4, { key: 'k', priority: 1 }),
  ])
  const running = await take(pages)
  await (await take(pages)).nack({ delayMs: 5_000 })
  expect(await reports.remove(id)).toBe(true)
  expect(await pages.stats()).toMatchObject({ ready: 0, delayed: 0, unsettled: 1, deadLettered: 0 })
  await running.ack()
  expect(await jobsInFlows()).toBe(0)
})

it("tells the consumer of a parent's dead letter why it has no results", async () => {
  await report([page(1), page(2)])
  await (await take(pages)).ack({ result: 'one' })
  await (await take(pages)).reject()
  const [child, parent] = await dead.receive({ max: 2 })
  await expect(parent!.childResults!()).rejects.toMatchObject({ code: 'Remote' })
  await child!.nack({ delayMs: 0 })
  await dead.redrive({ origin: 'pages' })
  await expect(parent!.childResults!()).rejects.toMatchObject({ code: 'Precondition' })
  await (await take(pages)).ack({ result: 'two' })
  expect(await parent!.childResults!()).toEqual(['one', 'two'])
})

it('keeps the other children when dead letters are purged', async () => {
  await report([page(1), page(2)])
  await (await take(pages)).reject()
  expect([(await dead.purge()).ready, (await pages.stats()).ready]).toEqual([2, 1])
})

it('follows a child that is moved', async () => {
  await client.queue('other').declare()
  await report([page(1)])
  await pages.move({ to: 'other' })
  await pages.delete()
  await (await take(client.queue('other'))).ack({ result: 'one' })
  expect(await (await take(reports)).childResults!()).toEqual(['one'])
})

it('gives the status of ended children whose queue keeps no results', async () => {
  const { ids } = await report([page(1), page(2)], { onChildFailure: 'continue' })
  await (await take(pages)).ack()
  await pages.remove(ids[2]!)
  expect(await pages.status(ids[1]!)).toEqual({ state: 'completed', id: ids[1] })
  expect(await pages.status(ids[2]!)).toEqual({ state: 'failed', id: ids[2], reason: 'removed' })
  expect(await reports.status(ids[1]!)).toEqual({ state: 'unknown' })
})

it('finds a flow by its dedupId, also after its root has failed', async () => {
  const july = { dedupId: 'july' }
  expect(await reports.flowOf(july)).toBeUndefined()
  const { id } = await report([page(1)], july)
  expect(await reports.flowOf(july)).toMatchObject({ id, state: 'blocked' })
  await (await take(pages)).reject()
  expect(await reports.flowOf(july)).toMatchObject({ id, state: 'failed' })
})

it("validates children's results with a schema", async () => {
  await report([page(1), page(2)])
  for (const result of [1, '2']) await (await take(pages)).ack({ result })
  const parent = await take(reports)
  const numbers = await parent.childResults!(z.coerce.number())
  expectTypeOf(numbers).toEqualTypeOf<number[]>()
  expect(numbers).toEqual([1, 2])
  await expect(parent.childResults!(z.number())).rejects.toThrow(
    'the result of children[1] does not fit its schema: result: ',
  )
})

it('checks the type of each body against the handle of its queue', async () => {
  const sizes = client.queue('pages', z.array(z.enum(['a4', 'a5'])))
  const months = client.queue('reports', z.number())
  await client.flow({
    queue: months,
    body: 7,
    onChildFailure: 'continue',
    children: [page(1), { queue: sizes, body: ['a4'], children: [1, 2].map((body) => ({ queue: months, body })) }],
  })
  const wrong = [
    // @ts-expect-error: the root's body is not a number
    () => client.flow({ queue: months, body: 'july' }),
    // @ts-expect-error: the child's body is not a list of sizes
    () => client.flow({ queue: months, body: 7, children: [{ queue: sizes, body: 7 }] }),
    // @ts-expect-error: the option is named maxAttempts
    () => client.flow({ queue: months, body: 7, children: [{ queue: 'pages', body: 7, attempts: 3 }] }),
  ]
  for (const send of wrong) await expect(send()).rejects.toMatchObject({ code: 'Validation' })
})

it('keeps the options of each child among its neighbors in one queue', async () => {
  await report([
    page(1),
    page(2),
    page(3, { priority: 9 }),
    page(4, { delayMs: 60_000 }),
    page(5),
    page(6, { children: [page(7)] }),
  ])
  expect((await pages.receive({ max: 9 })).map(({ body }) => body)).toEqual([3, 1, 2, 5, 7])
})
