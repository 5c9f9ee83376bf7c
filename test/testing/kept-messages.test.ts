/** No default deletes a failed message or a schedule. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { Client } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

const MINUTE_MS = 60_000
const DAY_MS = 86_400_000
const DEAD_LETTERS = 'meshmq.dead-letters'

let mesh: TestMesh
let client: Client
beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect()
})
afterEach(() => mesh.close())

const bodiesIn = async (queue: string) => (await client.queue(queue).peek({ max: 10 })).map(({ body }) => body)

async function reject(queue: string, body: string): Promise<void> {
  await client.queue(queue).send(body)
  await (await client.queue(queue).receive())[0]!.reject()
}

describe('the default dead-letter queue', () => {
  it('keeps a rejected message, and an expired one for two weeks', async () => {
    await client.queue('jobs').declare()
    await reject('jobs', 'rejected')
    await client.queue('jobs').send('expired', { ttlMs: 1 })
    await mesh.advance(13 * DAY_MS)
    expect(await bodiesIn(DEAD_LETTERS)).toEqual(['rejected', 'expired'])
    await mesh.advance(2 * DAY_MS)
    expect(await bodiesIn(DEAD_LETTERS)).toEqual(['rejected'])
  })

  it('gets a dead letter whose topic has no binding', async () => {
    await client.queue('jobs').declare({ deadLetter: { topic: 'jobs.failed' } })
    await reject('jobs', 'unrouted')
    expect(await client.queue('jobs').redrive({ own: true })).toBe(1)
  })

  it('gets no TTL from an export of an earlier release', async () => {
    const queues = [{ queue: DEAD_LETTERS, settings: { ttlMs: 14 * DAY_MS } }]
    await client.admin.importDefinitions({ queues })
    const exported = await client.admin.exportDefinitions()
    expect(exported.queues).toEqual([{ queue: DEAD_LETTERS, durable: true, settings: {}, bindings: [] }])
  })
})

describe('a schedule', () => {
  const every = { everyMs: MINUTE_MS }
  const problems = async () => (await client.admin.problems()).schedules.rows.map(({ message }) => message)

  it('has only requested runs while it is paused, and makes up for none', async () => {
    await client.queue('ticks').declare()
    const set = () => client.schedule('tick', every, { queue: 'ticks', body: 1, missed: 'all' })
    await set()
    await client.pauseSchedule('tick')
    await set()
    await client.runSchedule('tick')
    await mesh.advance(5 * MINUTE_MS)
    expect(await client.getSchedule('tick')).toMatchObject({ paused: true, runs: 1 })
    expect(await problems()).toEqual([])
    await client.resumeSchedule('tick')
    await mesh.advance(1.5 * MINUTE_MS)
    expect(await bodiesIn('ticks')).toEqual([1, 1])
    await expect(client.pauseSchedule('other')).rejects.toMatchObject({ code: 'NotFound' })
  })

  it('has its pause in definitions, which end it only if they say so or prune it', async () => {
    const { admin } = client
    await client.queue('ticks').declare()
    await client.schedule('tick', every, { queue: 'ticks', body: 1, missed: 'all' })
    const running = await admin.exportDefinitions()
    await client.pauseSchedule('tick')
    const paused = await admin.exportDefinitions()
    expect(paused.schedules).toEqual([{ ...running.schedules![0], paused: true }])

    await client.unschedule('tick')
    await admin.importDefinitions(paused)
    await admin.importDefinitions(running)
    await mesh.advance(5 * MINUTE_MS)
    expect(await client.getSchedule('tick')).toMatchObject({ paused: true, runs: 0 })

    const resumed = { schedules: [{ ...running.schedules![0]!, paused: false }] }
    const change = {
      action: 'change',
      kind: 'schedule',
      name: 'tick',
      fields: [{ field: 'paused', old: true, new: false }],
    }
    expect((await admin.diffDefinitions(resumed)).changes).toEqual([change])
    expect((await admin.diffDefinitions(running, { prune: ['tick'] })).changes).toEqual([change])
    await admin.importDefinitions(running, { prune: ['tick'] })
    await mesh.advance(1.5 * MINUTE_MS)
    expect(await bodiesIn('ticks')).toEqual([1])
  })

  it('stays a problem after a run that reached nobody, until the next run', async () => {
    await client.schedule('tick', every, { topic: 'tick' })
    await mesh.advance(1.5 * MINUTE_MS)
    await client.subscribe('tick', () => {}, { queue: 'ticks' })
    expect(await problems()).toEqual(['its last run reached no queue or stream'])
    await mesh.advance(MINUTE_MS)
    expect(await problems()).toEqual([])
  })
})
