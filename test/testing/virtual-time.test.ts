import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { type Client, type Queue, RetryAfterError } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

const MONTH_MS = 30 * 86_400_000

let mesh: TestMesh
let client: Client

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
})

afterEach(() => mesh.close())

/** Counts the event-loop turns that the work takes. Unlike time, they are the same on every machine. */
async function turnsOf(work: Promise<unknown>) {
  let turns = 0
  let isDone = false
  const count = () => {
    turns++
    if (!isDone) setImmediate(count)
  }
  count()
  await work.finally(() => {
    isDone = true
  })
  return turns
}

describe('an idle mesh', () => {
  it('passes a month without running its checks of each second, and delivers on time', async () => {
    const queue = client.queue('reminders')
    await queue.declare()
    const times: number[] = []
    await queue.consume(() => void times.push(mesh.now.getTime()))
    const dueMs = mesh.now.getTime() + MONTH_MS
    await queue.send(1, { delayMs: MONTH_MS })
    expect(await turnsOf(mesh.advance(MONTH_MS))).toBeLessThan(20_000)
    expect(times).toEqual([dueMs])
  })

  it('does so with several clients, a responder and a paused queue', async () => {
    const other = await mesh.connect({ logger: false })
    await other.respond('echo', ({ body }) => body)
    await client.queue('paused').declare()
    await client.queue('paused').send(1)
    await client.queue('paused').pause()
    await other.queue('paused').consume(() => {})
    expect(await turnsOf(mesh.advance(MONTH_MS))).toBeLessThan(20_000)
    expect((await client.request('echo', 7)).body).toBe(7)
  })
})

it('delivers messages that are due a few milliseconds apart, each at its time', async () => {
  const startMs = mesh.now.getTime()
  const times: number[] = []
  await client.subscribe('ticks', () => void times.push(mesh.now.getTime() - startMs))
  for (const delayMs of [2, 1_000, 1_003]) await client.publish('ticks', 1, { delayMs })
  await mesh.advance(1_003)
  expect(times).toEqual([2, 1_000, 1_003])
})

describe('redrive and move', () => {
  async function fill(name: string, count: number) {
    await client.queue('target').declare()
    await client.queue(name).declare()
    await client.queue(name).bind(name)
    await client.publishBatch(Array.from({ length: count }, (_, body) => ({ topic: name, body, key: `${body}` })))
    return client.queue(name)
  }

  it('resolve while time stands still', async () => {
    const start = mesh.now
    const labels = await fill('labels', 3)
    await (await labels.receive())[0]!.reject()
    expect(await client.queue('meshmq.dead-letters').redrive()).toBe(1)
    expect(await client.queue('meshmq.dead-letters').redrive()).toBe(0)
    expect(await labels.move({ to: 'target' })).toBe(3)
    expect(mesh.now).toEqual(start)
  })

  it('resolve for more messages than one log entry moves', async () => {
    const labels = await fill('labels', 25_000)
    const steps: number[] = []
    expect(await labels.move({ to: 'target', onProgress: (moved) => steps.push(moved) })).toBe(25_000)
    expect(steps.length).toBeGreaterThan(1)
  })

  it('wait for the test to move time if they have a rate', async () => {
    const labels = await fill('labels', 3)
    const moving = labels.move({ to: 'target', perSecond: 1 })
    await mesh.settled()
    expect(await labels.stats()).toMatchObject({ ready: 2 })
    await mesh.advance(5_000)
    expect(await moving).toBe(3)
  })
})

describe('a consumer that may get none of the ready messages', () => {
  const HOUR_MS = 3_600_000
  const situations = {
    'of a paused queue': async (jobs: Queue) => {
      await jobs.declare()
      await jobs.pause()
    },
    'beyond a rate limit': (jobs: Queue) => jobs.declare({ rate: { count: 1, perMs: HOUR_MS } }),
    'behind a retry with their key': (jobs: Queue) => jobs.declare(),
    'of another single active consumer': async (jobs: Queue) => {
      await jobs.declare({ singleActive: true })
      await (await mesh.connect()).queue('jobs').consume(() => new Promise(() => {}), { prefetch: 1 })
    },
  }

  it.each(Object.entries(situations))('%s stays connected', async (_, declare) => {
    const events: string[] = []
    void (async () => {
      for await (const { type } of client.status()) events.push(type)
    })()
    const jobs = client.queue('jobs')
    await declare(jobs)
    await jobs.consume(() => Promise.reject(new RetryAfterError(HOUR_MS)))
    for (const body of [1, 2]) await jobs.send(body, { key: 'same' })
    for (let i = 0; i < 10; i++) await mesh.advance(20_000)
    expect(events).not.toContain('disconnected')
    expect((await jobs.stats()).ready).toBeGreaterThan(0)
  })
})

describe('no backoff needs `advance`', () => {
  it('after a closed connection, for subscriptions and calls', async () => {
    const worker = await mesh.connect({ name: 'worker', logger: false })
    const bodies: unknown[] = []
    await worker.subscribe('news', ({ body }) => void bodies.push(body))
    for (const body of [1, 2]) {
      const { session } = (await client.admin.connections()).connections.find((each) => each.client === 'worker')!
      await client.admin.closeConnection(session)
      await client.publish('news', body)
      await mesh.settled()
    }
    expect(bodies).toEqual([1, 2])
    await worker.queue('jobs').declare()
  })

  it('after a refused login is valid again', async () => {
    const [root, shop] = ['root'.repeat(8), 'shop'.repeat(8)]
    await client.admin.setUser('root', { tokens: { main: root }, rights: { admin: true } })
    const { admin } = await mesh.connect({ token: root, logger: false })
    const addShop = () => admin.setUser('shop', { tokens: { main: shop }, rights: { queues: ['#'], configure: ['#'] } })
    await addShop()
    const jobs = (await mesh.connect({ token: shop, logger: false })).queue('jobs')
    await jobs.declare()
    for (const call of [() => jobs.stats(), () => jobs.pause()]) {
      await admin.removeUser('shop')
      await mesh.settled()
      await addShop()
      await call()
    }
    expect(await jobs.stats()).toMatchObject({ paused: true })
  })

  it('after increments of several clients have conflicted', async () => {
    await client.store('counts').declare()
    const clients = [client, await mesh.connect(), await mesh.connect()]
    const sums = await Promise.all(clients.map((each) => each.store('counts').increment('visits')))
    expect(sums.sort()).toEqual([1, 2, 3])
  })
})
