/** Flows that fail, are resumed or are cancelled, as users of the SDK see them. */
import { afterEach, beforeEach, expect, it } from 'vitest'
import { type Client, type FlowJob, PermanentError, type Queue } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

let mesh: TestMesh
let client: Client
let ship: Queue
let charge: Queue
let dead: Queue

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
  ship = client.queue('ship')
  charge = client.queue('charge')
  dead = client.queue('meshmq.dead-letters')
  await ship.declare({ results: { ttlMs: 3_600_000 } })
  await charge.declare()
})

afterEach(() => mesh.close())

const job = (queue: Queue, body: unknown, ...children: FlowJob[]): FlowJob => ({ queue, body, children })
const take = async (queue: Queue) => (await queue.receive({ max: 1 }))[0]!

/** An order whose charge has failed. */
async function failedOrder() {
  const flow = await client.flow(job(ship, 'ship', job(charge, 'charge')))
  await (await take(charge)).reject({ error: 'the card is declined' })
  return flow
}

it('ships no order whose charge fails again after a slow redrive', async () => {
  const shipped: unknown[] = []
  await charge.consume(() => Promise.reject(new PermanentError('the card is declined')))
  await ship.consume(({ body }) => void shipped.push(body))
  for (let order = 0; order < 5; order++) await client.flow(job(ship, order, job(charge, order)))
  await mesh.advance(100)
  const redriving = dead.redrive({ perSecond: 10 })
  await mesh.advance(5_000)
  expect([await redriving, shipped, (await dead.stats()).ready]).toEqual([10, [], 10])
})

it.each<[string, (to: string) => Promise<number>]>([
  ['a move', (to) => dead.move({ to })],
  ['a redrive', (to) => dead.redrive({ to })],
])('after %s to another queue, a parent waits for its child and gets its result', async (_, bringBack) => {
  const other = client.queue('other')
  await other.declare()
  await failedOrder()
  await bringBack('other')
  const running = await other.receive({ max: 2 })
  expect(running.map(({ body }) => body)).toEqual(['charge'])
  await running[0]!.ack({ result: 'paid' })
  expect(await (await take(other)).childResults!()).toEqual(['paid'])
})

it('leaves a blocked parent in its queue at a move, and runs it there after its moved child', async () => {
  await client.flow(job(ship, 'parent', job(ship, 'child')))
  expect(await ship.move({ to: 'charge' })).toBe(1)
  expect(await ship.stats()).toMatchObject({ ready: 0, blocked: 1 })
  await (await take(charge)).ack({ result: 'paid' })
  expect(await (await take(ship)).childResults!()).toEqual(['paid'])
})

const uniqueOrder = () =>
  client.flow({ ...job(ship, 'ship', job(charge, 'charge')), dedupId: 'a', dedupUntil: 'ended' })

it.each<[string, (id: string) => Promise<unknown>]>([
  ['a resume', (id) => ship.resumeFlow(id)],
  ['a redrive', () => dead.redrive()],
])('after %s, a unique root holds its id again until it ends', async (_, bringBack) => {
  const { id } = await uniqueOrder()
  await (await take(charge)).reject()
  await bringBack(id)
  expect(await uniqueOrder()).toMatchObject({ id, duplicate: true })
  for (const queue of [charge, ship]) await (await take(queue)).ack()
  expect((await uniqueOrder()).duplicate).toBeUndefined()
})

it('a resumed root neither takes nor frees the id of a newer flow', async () => {
  const old = await uniqueOrder()
  await (await take(charge)).reject()
  const { id } = await uniqueOrder()
  await ship.resumeFlow(old.id)
  await ship.remove(old.id)
  expect(await uniqueOrder()).toMatchObject({ id, duplicate: true })
})

it("fails a parent again if its child's queue is full", async () => {
  await failedOrder()
  await charge.declare({ maxLength: 1, overflow: 'reject' })
  await charge.send('another')
  await expect(dead.redrive()).rejects.toMatchObject({ code: 'QueueFull' })
  await mesh.advance(10)
  expect([await ship.stats(), await dead.stats()]).toMatchObject([{ ready: 0, deadLettered: 2 }, { ready: 2 }])
})

it.each([true, false])('runs a parent without its child only with the option (by id: %s)', async (byId) => {
  const { id } = await failedOrder()
  const choice = byId ? { ids: [id] } : { origin: 'ship' }
  await dead.redrive(choice)
  await mesh.advance(10)
  expect(await ship.status(id)).toMatchObject({ state: 'failed' })
  await expect(dead.redrive({ ...choice, onChildFailure: 'fail' as never })).rejects.toThrow("must be 'continue'")
  await dead.redrive({ ...choice, onChildFailure: 'continue' })
  await mesh.advance(10)
  expect(await (await take(ship)).childResults!()).toEqual([undefined])
})

it('resumes a flow from any of its jobs, and keeps the results of completed ones', async () => {
  const { id, ids } = await client.flow(job(ship, 'mail', job(ship, 'ship', job(charge, 1), job(charge, 2))))
  await (await take(charge)).ack({ result: 'one' })
  await (await take(charge)).reject()
  expect(await charge.resumeFlow(ids[2]!)).toEqual({ resumed: 3, gone: [], remaining: 0 })
  expect(await ship.resumeFlow(id)).toEqual({ resumed: 0, gone: [], remaining: 0 })
  expect(await ship.stats()).toMatchObject({ ready: 0, blocked: 2 })
  await ship.consume((message) => message.childResults())
  await charge.consume(() => 'two')
  expect(await ship.result(id)).toEqual([['one', 'two']])
  await expect(ship.resumeFlow(id)).rejects.toMatchObject({ code: 'NotFound' })
})

it('names the jobs that are gone, and leaves their parents in the dead-letter queue', async () => {
  const { ids } = await client.flow({ ...job(ship, 0, job(charge, 1), job(charge, 2)), dedupId: 'order' })
  for (const each of await charge.receive({ max: 2 })) await each.reject()
  await dead.remove(ids[1]!)
  expect(await ship.resumeFlow({ dedupId: 'order' })).toEqual({ resumed: 1, gone: [ids[1]], remaining: 1 })
  expect([(await charge.stats()).ready, (await dead.stats()).ready]).toEqual([1, 1])
})

it.each(['reject', 'drop-oldest'] as const)('resumes a large flow until a queue with %s is full', async (overflow) => {
  const { id } = await client.flow(job(ship, 0, ...Array.from({ length: 300 }, () => job(charge, 1))))
  await Promise.all((await charge.receive({ max: 300 })).map((each) => each.reject()))
  await charge.declare({ maxLength: 280, overflow })
  await expect(ship.resumeFlow(id)).rejects.toMatchObject({ code: 'QueueFull', moved: 280 })
  await charge.declare({ maxLength: 300 })
  expect(await ship.resumeFlow(id)).toMatchObject({ resumed: 21 })
})

it("blocks a parent with onChildFailure: 'continue' again when its child is resumed", async () => {
  const { id } = await client.flow({ ...job(ship, 0, job(charge, 1)), onChildFailure: 'continue' })
  await (await take(charge)).reject()
  await ship.resumeFlow(id)
  expect(await ship.receive()).toEqual([])
  await (await take(charge)).ack({ result: 'paid' })
  expect(await (await take(ship)).childResults!()).toEqual(['paid'])
})

it('resumes the children of one key in their order', async () => {
  const bodies = [...Array(300).keys()]
  const { id } = await client.flow(job(ship, 0, ...bodies.map((body) => ({ ...job(charge, body), key: 'card' }))))
  const ran: unknown[] = []
  await charge.consume((message) => (message.deadLetters.length === 0 ? message.reject() : void ran.push(message.body)))
  await mesh.settled({ timeoutMs: 3_600_000 })
  await ship.resumeFlow(id)
  await mesh.settled({ timeoutMs: 3_600_000 })
  expect(ran).toEqual(bodies)
})

it.each(['id', 'dedupId'])('cancels a flow that has failed, by the %s of its root', async (by) => {
  const { id } = await client.flow({ ...job(ship, 0, job(charge, 1), job(charge, 2)), dedupId: 'order' })
  await (await take(charge)).reject()
  expect(await ship.remove(by === 'id' ? id : { dedupId: 'order' })).toBe(true)
  expect(await Promise.all([charge.stats(), dead.stats()])).toMatchObject([{ ready: 0 }, { ready: 0 }])
  expect(await ship.remove(id)).toBe(false)
})

it('starts no job of a cancelled flow that a worker has only prefetched', async () => {
  const { id } = await client.flow(job(ship, 0, ...[1, 2, 3].map((body) => job(charge, body))))
  const ran: unknown[] = []
  await charge.consume(
    async ({ body, signal }) => {
      await ship.remove(id)
      ran.push([body, signal.aborted])
    },
    { concurrency: 1, prefetch: 10 },
  )
  await mesh.advance(100)
  expect([ran, await charge.stats()]).toMatchObject([[[1, false]], { ready: 0, unsettled: 0 }])
})

it('aborts the running jobs of a root that has passed two dead-letter queues', async () => {
  const first = client.queue('first')
  await first.declare()
  await ship.declare({ deadLetter: 'first' })
  const { id } = await client.flow(job(ship, 0, job(charge, 1), job(charge, 2)))
  const [failing, running] = await charge.receive({ max: 2 })
  await failing!.reject()
  await (await take(first)).reject()
  await dead.remove(id, { abortRunning: true })
  await mesh.advance(10)
  expect(running!.signal.aborted).toBe(true)
})

it('names a leaf together with its own error if several have failed', async () => {
  const { id, ids } = await client.flow(job(ship, 0, job(ship, 0, job(charge, 'a'), job(charge, 'b'))))
  for (const each of (await charge.receive({ max: 2 })).toReversed())
    await each.reject({ error: `error of ${each.body}` })
  await dead.redrive({ ids: [id] })
  expect((await ship.status(id)).error).toContain(`${ids[2]} in the queue 'charge' was rejected: error of a`)
})

it('does not answer true if it is stopped before the descendants are removed', async () => {
  const { id } = await client.flow(job(ship, 0, ...Array.from({ length: 9_000 }, () => job(charge, 1))))
  const stop = new AbortController()
  const removing = ship.remove(id, { signal: stop.signal }).catch((error) => error)
  while ((await ship.stats()).blocked !== undefined);
  stop.abort()
  expect(await removing).toMatchObject({ code: 'Aborted', outcome: 'applied' })
})

it('cancels a flow that was resumed', async () => {
  const { id } = await client.flow(job(ship, 'mail', job(ship, 'ship', job(charge, 1))))
  await (await take(charge)).reject()
  await dead.redrive()
  expect(await ship.remove(id)).toBe(true)
  expect([await ship.flowOf(id), await charge.receive(), await ship.receive()]).toEqual([undefined, [], []])
})

it('has removed all descendants of a large flow when remove resolves, and their dead letters too', async () => {
  const children = Array.from({ length: 2_000 }, () => job(charge, 1))
  const { id } = await client.flow({ ...job(ship, 0, ...children), onChildFailure: 'continue' })
  await (await take(charge)).reject()
  await ship.remove(id)
  expect(await Promise.all([charge.stats(), dead.stats()])).toMatchObject([{ ready: 0 }, { ready: 0 }])
})

it.each(['nack', 'reject', 'timeout'] as const)('does not keep a cancelled job after its %s', async (end) => {
  const { id } = await client.flow(job(ship, 0, job(charge, 1)))
  const [running] = await charge.receive({ visibilityTimeoutMs: 1_000, autoExtend: false })
  await ship.remove(id)
  expect(running!.signal.aborted).toBe(false)
  if (end !== 'timeout') await running![end]()
  await mesh.advance(60_000)
  expect(await charge.stats()).toMatchObject({ ready: 0, delayed: 0, unsettled: 0, deadLettered: 0 })
})

it('aborts the running descendants of a removed parent with abortRunning, and no others', async () => {
  const { ids } = await client.flow(job(ship, 0, job(ship, 'a', job(charge, 1)), job(charge, 2)))
  const running = await charge.receive({ max: 2 })
  await ship.remove(ids[1]!, { abortRunning: true })
  await mesh.advance(10)
  expect(running.map(({ signal }) => signal.aborted)).toEqual([true, false])
})

it("gives the root the error, queue and id of the leaf, also after the leaf's dead letter is gone", async () => {
  const { id, ids } = await client.flow(job(ship, 'mail', job(ship, 'ship', job(charge, 1))))
  const waiting = ship.result(id).catch((failure) => failure)
  await (await take(charge)).reject({ error: 'the card is declined' })
  await dead.remove(ids[2]!)
  const leaf = `${ids[2]} in the queue 'charge' was rejected: the card is declined`
  const error = `the child ${ids[1]} in the queue 'ship' has failed, because its descendant ${leaf}`
  expect((await waiting).cause).toMatchObject({ name: 'ChildFailed', message: error })
  expect(await ship.status(id)).toMatchObject({ error })
  expect((await dead.get(id))!.deadLetters).toMatchObject([
    { error, errorName: 'ChildFailed', child: { id: ids[1] }, descendant: { id: ids[2], queue: 'charge' } },
  ])
})

it("gives a parent that continues its children's errors", async () => {
  await client.flow({ ...job(ship, 0, job(charge, 1), job(ship, 'inner', job(charge, 2))), onChildFailure: 'continue' })
  for (const each of await charge.receive({ max: 2 })) await each.reject({ error: `declined ${each.body}` })
  expect(await (await take(ship)).childOutcomes!()).toMatchObject(
    ['was rejected: declined 1', 'has failed: declined 2'].map((text) => ({
      reason: { message: expect.stringContaining(text) },
    })),
  )
})

it('shows the attempts and the last error of a child that keeps failing, to those who may read its queue', async () => {
  const { id } = await client.flow(job(ship, 0, job(charge, 1)))
  for (const error of ['first', 'second']) await (await take(charge)).nack({ error, delayMs: 0 })
  expect((await ship.flowOf(id))!.children).toMatchObject([{ state: 'waiting', attempts: 2, error: 'second' }])
  const [rootToken, token] = ['r'.repeat(32), 'a'.repeat(32)]
  await client.admin.setUser('root', { tokens: { main: rootToken }, rights: { admin: true } })
  const root = await mesh.connect({ token: rootToken, logger: false })
  await root.admin.setUser('ann', { tokens: { main: token }, rights: { read: ['ship'] } })
  const ann = await mesh.connect({ token, logger: false })
  expect((await ann.queue('ship').flowOf(id))!.children[0]).not.toHaveProperty('error')
})

it('lists a queue as a problem for as long as its dead letters wait', async () => {
  await failedOrder()
  await mesh.advance(3_600_000)
  expect((await client.admin.problems()).deadLetters!.rows).toEqual(
    ['charge', 'ship'].map((queue) => ({ queue, deadLetterQueue: dead.name, messages: 1 })),
  )
  await dead.purge()
  expect((await client.admin.problems()).deadLetters!.total).toBe(0)
})
