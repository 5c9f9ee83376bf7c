import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { Client } from '../../client/index.ts'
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
