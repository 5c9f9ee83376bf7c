/** Schedules on the virtual clock: calendars, repeated calls, missed runs, and their messages in queues with rules. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { z } from 'zod'
import { type Client, type Queue, topic } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

const MINUTE = 60_000
const DAY = 1_440 * MINUTE
const START = Date.parse('2027-10-30T00:00:00Z')
const eachMinute = { everyMs: MINUTE }

let mesh: TestMesh
let client: Client
let jobs: Queue

async function start(now: number): Promise<void> {
  mesh = await TestMesh.start({ now })
  client = await mesh.connect({ logger: false })
  jobs = client.queue('jobs')
  await jobs.declare()
}

beforeEach(() => start(START))

afterEach(() => mesh.close())

const ready = async (queue = jobs) => (await queue.list({ max: 100 })).messages
const minutes = async () => (await ready()).map(({ scheduledFor }) => (Number(scheduledFor) - START) / MINUTE)

describe('a schedule', () => {
  it.each([
    ['ends', '2027-10-30', ['10-30T00:30', '10-31T00:30', '11-01T01:30']],
    ['begins', '2028-03-25', ['03-25T01:30', '03-26T01:00', '03-27T00:30']],
  ])('fires once a day when daylight saving time %s', async (_when, day, expected) => {
    await mesh.close()
    await start(Date.parse(day))
    await client.schedule('nightly', { cron: '30 2 * * *', timeZone: 'Europe/Berlin' }, { queue: 'jobs' })
    await mesh.advance(3 * DAY)
    expect((await ready()).map(({ scheduledFor }) => scheduledFor!.toISOString().slice(5, 16))).toEqual(expected)
  })

  it('delivers its message on time, with its id as the key', async () => {
    const seen: unknown[] = []
    await client.subscribe('ticks', ({ body, headers, key, priority, scheduledFor }) => {
      seen.push({ body, headers, key, priority, scheduledFor, at: mesh.now })
    })
    const message = { body: new Map([[1, 2]]), headers: { a: 1 }, priority: 7 }
    await client.schedule('tick', eachMinute, { topic: 'ticks', ...message })
    await mesh.advance(MINUTE - 1)
    expect(seen).toEqual([])
    await mesh.advance(1)
    expect(seen).toEqual([{ ...message, key: 'tick', scheduledFor: mesh.now, at: mesh.now }])
  })

  it('keeps its due time when it is set again, unless the rule changes', async () => {
    await client.schedule('tick', eachMinute, { queue: 'jobs', body: 'old' })
    await mesh.advance(MINUTE / 2)
    await client.schedule('tick', eachMinute, { queue: 'jobs', body: 'new' })
    await mesh.advance(MINUTE)
    await client.schedule('tick', { everyMs: 2 * MINUTE }, { queue: 'jobs', body: 'new' })
    await mesh.advance(3 * MINUTE)
    expect([await client.unschedule('tick'), await client.unschedule('tick')]).toEqual([true, false])
    await mesh.advance(DAY)
    expect([await minutes(), (await ready())[0]!.body]).toEqual([[1, 3.5], 'new'])
  })

  it('runs on request, and shows its runs', async () => {
    await client.schedule('hourly', { cron: '@hourly' }, { queue: jobs, body: 5, headers: { a: 1 } })
    await mesh.advance(MINUTE)
    const { id } = await client.runSchedule('hourly')
    await mesh.settled()
    expect(await ready()).toMatchObject([{ id, body: 5, scheduledFor: mesh.now }])
    const lastRun = { id, scheduledFor: mesh.now, at: mesh.now }
    const listed = {
      id: 'hourly',
      cron: '@hourly',
      queue: 'jobs',
      dueAt: new Date(START + 60 * MINUTE),
      runs: 1,
      lastRun,
    }
    expect(await client.schedules()).toMatchObject([listed])
    expect(await client.getSchedule('hourly')).toMatchObject({ ...listed, message: { body: 5, headers: { a: 1 } } })
    expect([await client.getSchedule('none'), await jobs.remove(id)]).toEqual([undefined, true])
  })

  it('has runs that do not overlap, and that expire, fail and are redriven like other messages', async () => {
    await client.schedule('tick', eachMinute, { queue: 'jobs', ttlMs: 1.5 * MINUTE })
    await mesh.advance(3 * MINUTE)
    const [second, ...others] = await jobs.receive({ max: 10 })
    expect([second!.scheduledFor, others]).toEqual([new Date(START + 2 * MINUTE), []])
    await second!.reject()
    const dead = client.queue('meshmq.dead-letters')
    expect((await ready(dead)).map(({ deadLetters }) => deadLetters[0]!.reason)).toEqual(['expired', 'rejected'])
    await dead.redrive({ ids: [second!.id] })
    expect(await minutes()).toEqual([3, 2])
  })

  it.each([
    ['last', [3, 4]],
    ['all', [1, 2, 3, 4]],
    ['none', [4]],
  ] as const)("with missed: '%s' makes up for a full queue accordingly", async (missed, expected) => {
    await jobs.declare({ maxLength: 1, overflow: 'reject' })
    const { id } = await jobs.send('fills it')
    await client.schedule('tick', eachMinute, { queue: 'jobs', missed })
    await mesh.advance(3.5 * MINUTE)
    await jobs.declare({ maxLength: null, overflow: null })
    await jobs.remove(id)
    await mesh.advance(MINUTE)
    expect(await minutes()).toEqual(expected)
  })

  it('reports that no queue takes its messages, until one does', async () => {
    await client.schedule('tick', eachMinute, { topic: 'ticks' })
    await mesh.advance(MINUTE)
    expect(await client.schedules()).toMatchObject([{ skipped: 1, problem: { kind: 'unroutable' } }])
    await expect(client.runSchedule('tick')).rejects.toMatchObject({ code: 'Unroutable' })
    await jobs.bind('ticks')
    await mesh.advance(MINUTE)
    expect([await minutes(), (await client.schedules())[0]!.problem]).toEqual([[2], undefined])
  })
})

it('the list has all schedules, beyond one page of the node', async () => {
  const ids = Array.from({ length: 510 }, (_, i) => `s${1_000 + i}`)
  await Promise.all(ids.map((id) => client.schedule(id, { everyMs: DAY }, { queue: 'jobs' })))
  expect((await client.schedules()).map(({ id }) => id)).toEqual(ids)
})

it('bad arguments get an error that names the cause, and set nothing', async () => {
  const to = { queue: 'jobs' }
  const slowly = z.number().refine(async () => true)
  const cases: [() => Promise<unknown>, string, RegExp][] = [
    [() => client.schedule('a b', eachMinute, to), 'Validation', /schedule id/],
    [() => client.schedule('a', { cron: 'every day' }, to), 'Validation', /cron/],
    [() => client.schedule('a', { cron: '0 0 30 2 *' }, to), 'Validation', /never|no due/],
    [() => client.schedule('a', { cron: '@daily', timeZone: 'Mars/Olympus' }, to), 'Validation', /Mars/],
    [() => client.schedule('a', { every: 5 } as never, to), 'Validation', /no option 'every'/],
    [() => client.schedule('a', { everyMs: 5 }, to), 'Validation', /everyMs/],
    [() => client.schedule('a', undefined as never, to), 'Validation', /cron or everyMs/],
    [() => client.schedule('a', eachMinute, { ...to, topic: 'b' }), 'Validation', /a topic or a queue/],
    [() => client.schedule('a', eachMinute, { ...to, key: 'b' } as never), 'Validation', /no option 'key'/],
    [() => client.schedule('a', eachMinute, { ...to, body: 'x'.repeat(70_000) }), 'PayloadTooLarge', /65536/],
    // @ts-expect-error: the body is a number
    [() => client.schedule('a', eachMinute, { topic: topic('b', z.number()), body: '1' }), 'Validation', /schema/],
    // @ts-expect-error: the body is missing
    [() => client.schedule('a', eachMinute, { queue: client.queue('jobs', slowly) }), 'Validation', /schema/],
    [() => client.unschedule(7 as never), 'Validation', /schedule id/],
    [() => client.runSchedule('a'), 'NotFound', /'a'/],
  ]
  for (const [call, code, text] of cases) {
    await expect(call(), String(call)).rejects.toMatchObject({ code, message: expect.stringMatching(text) })
  }
  expect(await client.schedules()).toEqual([])
})
