/** Listing, removing, promoting and redriving single messages, together with keys, priorities, TTL and dead letters. */
import { setImmediate as nextTurn } from 'node:timers/promises'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { z } from 'zod'
import { type Client, type ListOptions, type Message, PermanentError, type Queue } from '../../client/index.ts'
import { SINGLE_MESSAGE_SCAN_MAX } from '../../node/machine/base/constants.ts'
import { TestMesh } from '../../node/testing/index.ts'
import { Held } from '../support/held.ts'

let mesh: TestMesh
let client: Client
let jobs: Queue
let dead: Queue
let errors: string[]

beforeEach(async () => {
  mesh = await TestMesh.start()
  errors = []
  const note = (line: string) => void errors.push(line)
  client = await mesh.connect({ name: 'worker', logger: { debug() {}, info() {}, warn: note, error: note } })
  jobs = client.queue('jobs')
  dead = client.queue('meshmq.dead-letters')
  await jobs.declare()
})

afterEach(() => mesh.close())

const stats = (queue = jobs) => queue.stats({ consistent: true })
const empty = { ready: 0, delayed: 0, unsettled: 0 }

/** The bodies of all pages, two on each. */
async function bodies(options: ListOptions = {}, queue = jobs): Promise<unknown[]> {
  const { messages, next } = await queue.list({ max: 2, ...options })
  expect(messages.length).toBeLessThanOrEqual(2)
  return [...messages.map(({ body }) => body), ...(next ? await bodies({ ...options, after: next }, queue) : [])]
}

async function rejectAll(queue: Queue): Promise<void> {
  for (const message of await queue.receive({ max: 1_000 })) await message.reject()
}

describe('list', () => {
  it('pages through each state in its order, with and without keys', async () => {
    await jobs.sendBatch([{ body: 'first' }, { body: 'second' }, { body: 'third' }])
    for (let i = 0; i < 3; i++) await jobs.receive().then(() => mesh.advance(10))
    await jobs.sendBatch([
      { body: 'low', priority: 1 },
      { body: 'a1', key: 'a' },
      { body: 'plain' },
      { body: 'a2', key: 'a' },
      { body: 'high', priority: 9 },
      { body: 'late', delayMs: 9_000, priority: 9 },
      { body: 'dated', deliverAt: mesh.now.getTime() + 5_000 },
      { body: 'soon', delayMs: 1_000, key: 'a' },
    ])
    expect(await bodies()).toEqual(['high', 'a1', 'plain', 'a2', 'low'])
    expect(await bodies({ state: 'delayed' })).toEqual(['soon', 'dated', 'late'])
    expect(await bodies({ state: 'in-flight' })).toEqual(['first', 'second', 'third'])
    expect(await stats()).toMatchObject({ ready: 5, delayed: 3, unsettled: 3 })
  })

  it('continues behind a message that has left meanwhile', async () => {
    await jobs.sendBatch([1, 2, 3, 4].map((body) => ({ body })))
    const { next } = await jobs.list({ max: 2 })
    await jobs.receive({ max: 3 })
    expect(await bodies({ after: next })).toEqual([4])
  })

  it('shows the holder of a message, and then the due time and error of its retry', async () => {
    const { id } = await jobs.send('a', { headers: { tenant: 'acme' } })
    const at = (ms: number) => new Date(mesh.now.getTime() + ms)
    const [message] = await jobs.receive({ visibilityTimeoutMs: 7_000 })
    expect(await jobs.get(id)).toMatchObject({ state: 'in-flight', client: 'worker', since: at(0), until: at(7_000) })
    const error = new RangeError('too big')
    await message!.nack({ delayMs: 60_000, error })
    const [retry] = (await jobs.list({ state: 'delayed' })).messages
    expect(retry).toMatchObject({ id, attempt: 2, failures: 1, dueAt: at(60_000), until: undefined })
    expect(retry!.lastError).toEqual({ message: 'too big', name: 'RangeError', stack: error.stack })
    expect(JSON.parse(JSON.stringify(retry))).toMatchObject({
      body: 'a',
      headers: { tenant: 'acme' },
      state: 'delayed',
    })
  })

  it("applies the queue's schema to each body, and still lists an invalid one", async () => {
    const [, bad] = await jobs.sendBatch([{ body: '1' }, { body: 2 }])
    const typed = client.queue('jobs', z.string().transform(Number))
    expect((await typed.list()).messages[0]!.body).toBe(1)
    const invalid = await typed.get(bad!.id!)
    expect(() => invalid!.body).toThrow('does not fit its schema')
  })
})

describe('remove', () => {
  it('deletes a message in any state from one queue, without a dead letter', async () => {
    const other = client.queue('other')
    await other.declare()
    for (const queue of [jobs, other]) await queue.bind('work')
    const sent = await client.publishBatch([
      { topic: 'work', body: 'held' },
      { topic: 'work', body: 'ready', ttlMs: 1_000 },
      { topic: 'work', body: 'delayed', delayMs: 1_000 },
    ])
    await jobs.receive()
    for (const { id } of sent) expect([await jobs.remove(id!), await jobs.remove(id!)]).toEqual([true, false])
    expect(await jobs.get(sent[0]!.id!)).toBeUndefined()
    expect(await stats(other)).toMatchObject({ ready: 2, delayed: 1 })
    await mesh.advance(60_000)
    expect(await stats()).toMatchObject({ ...empty, deadLettered: 0 })
  })

  it('aborts the handler, skips a prefetched message, and lets the key go on', async () => {
    const held = new Held()
    await jobs.consume(held.handler, { concurrency: 1, prefetch: 5, autoExtend: false })
    const [running, buffered] = await jobs.sendBatch([
      { body: 'a1', key: 'a' },
      { body: 'b' },
      { body: 'a2', key: 'a' },
    ])
    await mesh.advance(0)
    const [first, second] = held.bodies[0] === 'a1' ? [running, buffered] : [buffered, running]
    expect([await jobs.remove(second!.id!), await jobs.remove(first!.id!)]).toEqual([true, true])
    await mesh.advance(0)
    expect(held.bodies.slice(1)).toEqual(['a2'])
    const [removed] = held.messages
    expect(removed!.signal.reason).toMatchObject({
      code: 'LeaseLost',
      message: 'the message was removed from its queue',
    })
    await expect(client.transaction((tx) => tx.ack(removed!))).rejects.toMatchObject({ code: 'LeaseLost' })
    await removed!.nack()
    held.finish(0, new Error('failed'))
    held.finish(1)
    await mesh.advance(60_000)
    expect([await stats(), held.bodies.length, errors]).toMatchObject([empty, 2, []])
  })

  it('frees a key that a retry blocks, and a place in a full queue', async () => {
    await jobs.declare({ maxLength: 1, overflow: 'reject' })
    const { id } = await jobs.send(1, { key: 'a' })
    await (await jobs.receive())[0]!.nack({ delayMs: 60_000 })
    const blocked = await jobs.send(2, { key: 'a' })
    await expect(jobs.send(3)).rejects.toMatchObject({ code: 'QueueFull' })
    await jobs.remove(blocked.id)
    await jobs.send(4, { key: 'a' })
    expect(await jobs.receive()).toEqual([])
    await jobs.remove(id)
    expect((await jobs.receive())[0]!.body).toBe(4)
  })

  it('catches a message that is delivered at any moment of the call', async () => {
    // With so many in flight the machine does not search for a message that has left its place.
    await jobs.sendBatch(Array.from({ length: SINGLE_MESSAGE_SCAN_MAX }, (_, body) => ({ body })))
    while ((await jobs.receive({ max: 1_000 })).length > 0);
    for (let turns = 0; turns < 20; turns++) {
      const { id } = await jobs.send(turns)
      const removing = jobs.remove(id)
      for (let i = 0; i < turns; i++) await nextTurn()
      await jobs.receive()
      expect([turns, await removing, await jobs.get(id)]).toEqual([turns, true, undefined])
    }
  })
})

describe('promote', () => {
  it('ends a delay, a delivery time or a backoff, and does nothing in other states', async () => {
    const { id } = await jobs.send('retry')
    const [message] = await jobs.receive()
    expect(await jobs.promote(id)).toBe(false)
    await message!.nack({ delayMs: 60_000 })
    const later = await jobs.sendBatch([
      { body: 'delay', delayMs: 60_000, priority: 9 },
      { body: 'date', deliverAt: mesh.now.getTime() + 60_000 },
    ])
    for (const each of [{ id }, ...later]) {
      expect([await jobs.promote(each.id!), await jobs.promote(each.id!)]).toEqual([true, false])
    }
    expect(await bodies()).toEqual(['delay', 'retry', 'date'])
    await mesh.advance(60_000)
    expect(await stats()).toMatchObject({ ready: 3, delayed: 0 })
  })

  it('starts the time to live', async () => {
    const { id } = await jobs.send(1, { delayMs: 60_000, ttlMs: 5_000 })
    await jobs.promote(id)
    await mesh.advance(4_000)
    expect(await bodies()).toEqual([1])
    await mesh.advance(2_000)
    expect(await dead.get(id)).toMatchObject({ isDeadLetter: true, deadLetters: [{ reason: 'expired' }] })
  })
})

it('a dedupId names a message that was sent or published, while the cluster remembers it', async () => {
  await jobs.bind('work')
  await jobs.send('sent', { dedupId: 'a', delayMs: 60_000 })
  await client.publish('work', 'published', { dedupId: 'b', delayMs: 60_000 })
  await jobs.send('forgotten', { dedupId: 'c', dedupMs: 1_000 })
  await mesh.advance(10_000)
  expect(await jobs.promote({ dedupId: 'a' })).toBe(true)
  expect([await jobs.remove({ dedupId: 'b' }), await jobs.remove({ dedupId: 'c' })]).toEqual([true, false])
  expect([await bodies(), await bodies({ state: 'delayed' })]).toEqual([['forgotten', 'sent'], []])
})

describe('a dedupId that several messages have', () => {
  it('changes none of them in one queue, and names their ids', async () => {
    await jobs.bind('work.*')
    const sent = await client.publishBatch(['work.a', 'work.b'].map((topic) => ({ topic, body: topic, dedupId: '7' })))
    const refusal = { code: 'Precondition', message: expect.stringContaining(sent.map(({ id }) => id).join(', ')) }
    for (const call of ['get', 'remove', 'promote'] as const) {
      await expect(jobs[call]({ dedupId: '7' })).rejects.toMatchObject(refusal)
    }
    await rejectAll(jobs)
    await expect(dead.redrive({ ids: [sent[0]!.id!, { dedupId: '7' }] })).rejects.toMatchObject(refusal)
    expect(await bodies({}, dead)).toEqual(['work.a', 'work.b'])
  })

  it('names the message of this queue or origin, however many other queues use it', async () => {
    const others = Array.from({ length: 102 }, (_, i) => client.queue(`tenant-${i}`))
    await Promise.all(others.map((queue) => queue.declare().then(() => queue.send(queue.name, { dedupId: 'daily' }))))
    await jobs.bind('work')
    await client.publish('work', 'routed', { dedupId: 'daily' })
    for (const queue of [jobs, others[0]!]) {
      expect([await queue.remove({ dedupId: 'daily' }), await queue.remove({ dedupId: 'daily' })]).toEqual([
        true,
        false,
      ])
    }
    for (const queue of others.slice(1, 3)) await rejectAll(queue)
    await expect(dead.remove({ dedupId: 'daily' })).rejects.toMatchObject({ code: 'LimitExceeded' })
    expect(await dead.redrive({ ids: [{ dedupId: 'daily' }, { dedupId: 'none' }], origin: 'tenant-2' })).toBe(1)
    expect(await bodies({}, dead)).toEqual(['tenant-1'])
  })
})

it('remove by dedupId frees the id of a message that was sent to the queue, and no other id', async () => {
  const again = async (dedupId: string) => (await jobs.send('again', { dedupId })).duplicate === true
  await jobs.bind('work')
  await jobs.send('done', { dedupId: 'topic' })
  await (await jobs.receive())[0]!.ack()
  await client.publish('work', 'published', { dedupId: 'topic' })
  await jobs.send('old', { dedupId: 'sent', delayMs: 60_000 })
  const { id } = await jobs.send('old', { dedupId: 'by id' })
  for (const each of [{ dedupId: 'topic' }, { dedupId: 'sent' }, id]) expect(await jobs.remove(each)).toBe(true)
  expect(await client.publish('work', 'again', { dedupId: 'topic' })).toMatchObject({ duplicate: true })
  expect(await Promise.all(['topic', 'by id', 'sent', 'sent'].map(again))).toEqual([true, true, false, true])
  expect((await jobs.get({ dedupId: 'sent' }))!.body).toBe('again')
})

describe('redrive with ids', () => {
  it('moves only the chosen dead letters, however many', async () => {
    const sent = await jobs.sendBatch(Array.from({ length: 150 }, (_, body) => ({ body })))
    await rejectAll(jobs)
    const plain = await dead.send('not a dead letter')
    const ids = [...sent.slice(30), sent[30]!, plain].map(({ id }) => id!)
    const progress: number[] = []
    expect(await dead.redrive({ ids: [] })).toBe(0)
    expect(await dead.redrive({ ids, onProgress: (moved) => progress.push(moved) })).toBe(120)
    expect([progress, await dead.redrive({ ids })]).toEqual([[100, 120], 0])
    expect([(await stats()).ready, (await stats(dead)).ready]).toEqual([120, 31])
    expect((await jobs.list()).messages[0]).toMatchObject({ body: 30, isDeadLetter: false, attempt: 1 })
  })

  it('chooses among the copies of a message by their origin, and stops at a full queue', async () => {
    const other = client.queue('other')
    await other.declare({ maxLength: 1, overflow: 'reject' })
    for (const queue of [jobs, other]) await queue.bind('work')
    const { id } = await client.publish('work', 'both')
    for (const queue of [jobs, other]) await rejectAll(queue)
    await other.send('fills it')
    expect(await bodies({ origin: 'other' }, dead)).toEqual(['both'])
    await expect(dead.redrive({ ids: [id], origin: 'other' })).rejects.toMatchObject({ code: 'QueueFull', moved: 0 })
    expect(await dead.redrive({ ids: [id], origin: 'other', to: 'jobs' })).toBe(1)
    expect([await dead.remove(id, { origin: 'other' }), await dead.remove(id)]).toEqual([false, true])
    expect(await bodies()).toEqual(['both'])
  })
})

describe("a dead letter's error", () => {
  it('has the name and stack of what each handler threw', async () => {
    await jobs.declare({ maxAttempts: 1 })
    const thrown = [new TypeError('no'), new TypeError('no'), new PermanentError('no'), 'no']
    thrown[1] = Object.assign(thrown[1]!, { stack: 'x'.repeat(10_000) })
    await jobs.consume(({ body }) => Promise.reject(thrown[body]))
    await jobs.sendBatch(thrown.map((_, body) => ({ body })))
    await mesh.settled()
    const letters = (await dead.peek({ max: 10 })).sort((a, b) => a.body - b.body).map((each) => each.deadLetters[0]!)
    expect(letters.map(({ error, errorName, errorStack }) => [error, errorName, errorStack])).toEqual([
      ['no', 'TypeError', (thrown[0] as Error).stack],
      ['no', 'TypeError', expect.stringMatching(/^(?=.{4096}$)x+… \(cut: 10000 characters in all\)$/)],
      ['no', 'PermanentError', (thrown[2] as Error).stack],
      ['no', undefined, undefined],
    ])
  })

  it('has its causes in the stack, also behind a long one or in a cycle', async () => {
    const cause = new Error('ECONNREFUSED')
    const error = Object.assign(new TypeError('fetch failed', { cause }), { stack: 'x'.repeat(10_000) })
    cause.cause = new Error('wrapped', { cause: { code: 7 } })
    const circular = new Error('circular')
    circular.cause = circular
    await jobs.sendBatch([{ body: 1 }, { body: 2 }])
    for (const each of [error, circular]) await (await jobs.receive())[0]!.reject({ error: each })
    const [long, short] = (await dead.list()).messages.map(({ deadLetters }) => deadLetters[0]!.errorStack)
    expect(long).toMatch(/^x+….*\nCaused by: Error: ECONNREFUSED\n.*\nCaused by: Error: wrapped\n.*: {"code":7}$/s)
    expect([long!.length, short]).toEqual([4096, circular.stack])
  })

  it('comes from a transaction too, which rejects all or nothing', async () => {
    await jobs.sendBatch([{ body: 'good' }, { body: 'bad' }])
    const [good, bad] = (await jobs.receive({ max: 2 })) as [Message, Message]
    const error = new SyntaxError('no JSON')
    const report = (queue: string) =>
      client.transaction((tx) => {
        tx.ack(good)
        tx.reject(bad, { error })
        tx.send(queue, 'report')
      })
    await expect(report('missing')).rejects.toMatchObject({ code: 'NotFound' })
    expect(await stats()).toMatchObject({ unsettled: 2, deadLettered: 0 })
    await report('jobs')
    expect(await stats()).toMatchObject({ ready: 1, unsettled: 0 })
    expect((await dead.list()).messages).toMatchObject([
      { body: 'bad', deadLetters: [{ reason: 'rejected', errorName: 'SyntaxError', errorStack: error.stack }] },
    ])
  })
})

it('bad arguments get an error that names the cause', async () => {
  const { id } = await jobs.send(1)
  const none = client.queue('none')
  const cases: [() => Promise<unknown>, string, RegExp][] = [
    [() => jobs.list({ state: 'waiting' as never }), 'Validation', /ready, delayed, in-flight/],
    [() => jobs.list({ max: 101 }), 'Validation', /max/],
    [() => jobs.list({ after: 7 as never }), 'Validation', /after/],
    [() => jobs.list({ after: 'nonsense' }), 'Validation', /after/],
    [() => jobs.remove('nonsense'), 'Validation', /not the id/],
    [() => jobs.remove(`0${id}`), 'Validation', /another cluster/],
    [() => jobs.remove({ id } as never), 'Validation', /the id of a message, or/],
    [() => jobs.promote({ dedupId: 7 as never }), 'Validation', /dedupId/],
    [() => jobs.redrive({ ids: id as never }), 'Validation', /list/],
    [() => jobs.redrive({ ids: undefined }), 'Validation', /list/],
    [() => jobs.redrive({ ids: [{ id } as never] }), 'Validation', /the id of a message, or/],
    [() => jobs.redrive({ ids: null as never }), 'Validation', /list/],
    [() => jobs.redrive({ ids: [id], perSecond: 1 }), 'Validation', /not both/],
    [() => jobs.remove(id, { signal: AbortSignal.abort() }), 'Aborted', /aborted/],
    [() => none.list(), 'NotFound', /'none'/],
    [() => none.remove(id), 'NotFound', /'none'/],
    [() => none.promote(id), 'NotFound', /'none'/],
  ]
  for (const [call, code, text] of cases) {
    await expect(call(), String(call)).rejects.toMatchObject({ code, message: expect.stringMatching(text) })
  }
  expect(await bodies()).toEqual([1])
})
