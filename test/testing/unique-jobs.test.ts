/** Unique jobs (`dedupUntil: 'ended'`) and debounced jobs, on the virtual clock. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { z } from 'zod'
import type { Client, Queue } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

const DAY_MS = 86_400_000
const unique = { dedupId: 'a', dedupUntil: 'ended' } as const
const debounced = { dedupId: 'a', debounce: true, delayMs: 1_000 }

let mesh: TestMesh
let client: Client
let jobs: Queue

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
  jobs = client.queue('jobs')
  await jobs.declare({ results: { ttlMs: 60_000 } })
})

afterEach(() => mesh.close())

const take = async (queue = jobs) => (await queue.receive())[0]!
const bodiesOf = async (state: 'ready' | 'delayed') => (await jobs.list({ state })).messages.map(({ body }) => body)

describe('a unique job', () => {
  it('holds its id while it is delayed, waits, runs and is retried, and gives all senders its result', async () => {
    const { id } = await jobs.send(1, { ...unique, delayMs: 30 * DAY_MS })
    const expectHeld = async () => {
      expect(await jobs.send(2, unique)).toEqual({ id, duplicate: true })
      expect(await jobs.send(2, { dedupId: 'a' })).toEqual({ id, duplicate: true })
      expect(await jobs.status({ dedupId: 'a' })).toMatchObject({ id })
    }
    await mesh.advance(600_000)
    await expectHeld()
    await jobs.promote({ dedupId: 'a' })
    await expectHeld()
    const message = await take()
    await jobs.purge()
    await expectHeld()
    await message.nack({ delayMs: 1_000 })
    await expectHeld()
    await mesh.advance(1_000)
    await (await take()).ack({ result: 7 })
    expect(await jobs.result(id)).toBe(7)
    expect((await jobs.send(3, unique)).duplicate).toBeUndefined()
  })

  const endings: Record<string, (id: string) => Promise<unknown>> = {
    'a rejection': async () => (await take()).reject(),
    'its last attempt': async () => (await take()).nack(),
    'its TTL': () => mesh.advance(6_000),
    'an overflow': () => jobs.declare({ maxLength: 1, overflow: 'drop-oldest' }).then(() => jobs.send(0)),
    'a purge': () => jobs.purge(),
    'a removal': (id) => jobs.remove(id),
    'a removal while it runs': () => take().then(() => jobs.remove({ dedupId: 'a' })),
    'the deletion of its queue': () => jobs.delete().then(() => jobs.declare()),
  }
  it.each(Object.keys(endings))('frees its id after %s', async (ending) => {
    const { id } = await jobs.send(1, { ...unique, maxAttempts: 1, ttlMs: 5_000 })
    expect((await jobs.send(1, unique)).duplicate).toBe(true)
    await endings[ending]!(id)
    expect((await jobs.send(2, unique)).duplicate).toBeUndefined()
  })

  it('frees its id when it is moved to another queue', async () => {
    await client.queue('other').declare()
    await jobs.send(1, unique)
    await jobs.move({ to: 'other' })
    expect((await jobs.send(2, unique)).duplicate).toBeUndefined()
  })

  it('neither takes nor frees the id of its successor after a redrive', async () => {
    await jobs.send('old', unique)
    await (await take()).reject()
    const { id } = await jobs.send('new', { ...unique, delayMs: DAY_MS })
    await client.queue('meshmq.dead-letters').redrive()
    await (await take()).ack()
    expect(await jobs.send(0, unique)).toEqual({ id, duplicate: true })
  })

  it('may send its successor in the transaction that ends it', async () => {
    await jobs.send(1, unique)
    const message = await take()
    const { ids } = await client.transaction((tx) => {
      tx.ack(message)
      tx.send(jobs, 2, unique)
      tx.send(jobs, 3, unique)
    })
    expect(ids[1]).toBe(ids[0])
    expect(await bodiesOf('ready')).toEqual([2])
  })

  it('may be the root of a flow', async () => {
    const flow = () => client.flow({ queue: jobs, body: 'root', ...unique, children: [{ queue: jobs, body: 'child' }] })
    const { id } = await flow()
    expect(await flow()).toMatchObject({ id, duplicate: true })
    await (await take()).ack()
    expect(await flow()).toMatchObject({ id, duplicate: true })
    await (await take()).ack()
    expect((await flow()).duplicate).toBeUndefined()
    await (await take()).reject()
    expect((await flow()).duplicate).toBeUndefined()
  })
})

describe('a debounced job', () => {
  it('replaces the body and the due time, whatever dedupMs says', async () => {
    const first = await jobs.send(1, { ...debounced, dedupMs: 1 })
    const result = jobs.result(first.id, { timeoutMs: 10_000 }).catch(({ code }) => code)
    await mesh.advance(900)
    const second = await jobs.send(2, { ...debounced, delayMs: 20_000 })
    expect(second).toEqual({ id: expect.not.stringMatching(`^${first.id}$`), replaced: first.id })
    await mesh.advance(19_000)
    expect([await bodiesOf('ready'), await bodiesOf('delayed')]).toEqual([[], [2]])
    await mesh.advance(1_000)
    await (await take()).ack({ result: 'second' })
    expect([await result, await jobs.result(second.id)]).toEqual(['NoResult', 'second'])
  })

  it.each([{}, { key: 'k' }, { priority: 9, ttlMs: DAY_MS }])('replaces a job that is due, with %j', async (more) => {
    await jobs.sendBatch([1, 2, 3].map((body) => ({ body, ...debounced, ...more })))
    await mesh.advance(1_000)
    expect(await bodiesOf('ready')).toEqual([3])
    await client.transaction((tx) => {
      for (const body of [4, 5]) tx.send(jobs, body, { ...debounced, ...more })
    })
    expect([await bodiesOf('ready'), await bodiesOf('delayed')]).toEqual([[], [5]])
  })

  it('takes the id from a job that was delivered, and keeps it when that job ends', async () => {
    await jobs.send(1, { ...debounced, delayMs: 0 })
    await (await take()).nack({ delayMs: 100 })
    const second = await jobs.send(2, debounced)
    expect(second.replaced).toBeUndefined()
    await mesh.advance(100)
    await (await take()).ack()
    expect((await jobs.send(3, debounced)).replaced).toBe(second.id)
  })

  it('never deletes a job that was not debounced', async () => {
    await jobs.send(1, unique)
    await jobs.send(2, { dedupId: 'b' })
    for (const dedupId of 'ab') await jobs.send(dedupId, { dedupId, debounce: true })
    expect(await bodiesOf('ready')).toEqual([1, 2, 'a', 'b'])
  })

  it('leaves the earlier job in place if it is refused', async () => {
    await jobs.declare({ maxLength: 1, overflow: 'reject' })
    await jobs.send(1, debounced)
    await jobs.send('other')
    await expect(jobs.send(2, { ...debounced, delayMs: 0 })).rejects.toMatchObject({ code: 'QueueFull' })
    expect(await bodiesOf('delayed')).toEqual([1])
  })

  it('is not replaced by an earlier send whose validation took longer', async () => {
    let open = (_isValid: boolean) => {}
    const gate = new Promise<boolean>((resolve) => {
      open = resolve
    })
    const slow = client.queue(
      'jobs',
      z.number().refine(() => gate),
    )
    const sends = [slow.send(1, debounced), jobs.send(2, debounced)]
    await mesh.advance(10)
    open(true)
    await Promise.all(sends)
    expect(await bodiesOf('delayed')).toEqual([2])
  })
})

describe('a failed debounced job', () => {
  const keyed = { ...debounced, key: 'k' }
  const error = Object.assign(new Error('cannot parse'), { name: 'ParseError' })
  const deadBodies = async () => (await client.queue('meshmq.dead-letters').peek({ max: 9 })).map(({ body }) => body)
  const running = async (body: unknown, options: object = keyed) => {
    await jobs.send(body, { ...options, delayMs: 0 })
    return await take()
  }
  const sendAtOnce = () => jobs.send('new', { ...keyed, delayMs: 0 })
  const arrivals: Record<string, () => Promise<unknown>> = {
    'a send without a delay': sendAtOnce,
    'a transaction': () => client.transaction((tx) => tx.send(jobs, 'new', { ...keyed, delayMs: 0 })),
    'the end of a delay': () => jobs.send('new', keyed).then(() => mesh.advance(1_000)),
    'a promotion': () => jobs.send('new', keyed).then(({ id }) => jobs.promote(id)),
    'a send after the removal of an earlier successor': async () => {
      await jobs.remove((await jobs.send('removed', keyed)).id)
      await sendAtOnce()
    },
  }

  describe.each(Object.keys(arrivals))('becomes a dead letter if its successor is ready through %s', (arrival) => {
    it.each(['before it fails', 'during its backoff', 'after its backoff'])('%s', async (when) => {
      const old = await running('old')
      const result = jobs.result(old.id, { timeoutMs: 10_000 }).catch((error) => error)
      if (when === 'before it fails') await arrivals[arrival]!()
      await old.nack({ error, delayMs: when === 'after its backoff' ? 0 : DAY_MS })
      if (when !== 'before it fails') await arrivals[arrival]!()
      expect((await take()).body).toBe('new')
      const [dead] = await client.queue('meshmq.dead-letters').peek()
      expect(dead!.deadLetters).toMatchObject([{ queue: 'jobs', reason: 'failed', attempts: 1, error: 'cannot parse' }])
      expect(await result).toMatchObject({ code: 'Remote', cause: { name: 'ParseError', message: 'cannot parse' } })
      expect(await jobs.status(old.id)).toMatchObject({ state: 'failed', attempt: 1, errorName: 'ParseError' })
    })
  })

  it.each<[string, object, object]>([
    ['is still delayed', keyed, keyed],
    ['has another key', keyed, { ...keyed, key: 'other', delayMs: 0 }],
    ['has another dedupId', keyed, { ...keyed, dedupId: 'b', delayMs: 0 }],
    ['is not debounced', keyed, { key: 'k' }],
    ['has no key either', debounced, { ...debounced, delayMs: 0 }],
    ['follows a unique job', { ...unique, key: 'k' }, { ...keyed, delayMs: 0 }],
  ])('is retried if the next job %s', async (_, first, second) => {
    const old = await running('old', first)
    await jobs.send('new', second)
    await old.nack({ error, delayMs: 100 })
    await mesh.advance(100)
    expect(await jobs.status(old.id)).toMatchObject({ state: 'waiting', attempt: 2 })
  })

  it('may complete in the retry that is running when its successor arrives', async () => {
    await (await running('old')).nack({ error })
    const retry = await take()
    await sendAtOnce()
    await retry.ack({ result: 'done' })
    expect([await jobs.result(retry.id), await deadBodies()]).toEqual(['done', []])
  })

  it('makes room for its successor if a key has several deliveries at once', async () => {
    await jobs.declare({ perKey: { concurrency: 2 } })
    for (const old of [await running(1), await running(2)]) await old.nack({ error, delayMs: DAY_MS })
    await sendAtOnce()
    expect([(await take()).body, await deadBodies()]).toEqual(['new', [1]])
  })
})

it('shows the dedupId of a message, and whether the message holds it', async () => {
  await jobs.send('superseded', { ...debounced, key: 'k', delayMs: 0 })
  const running = await take()
  await jobs.send('successor', { ...debounced, delayMs: 0 })
  await jobs.sendBatch([
    { body: 'window', dedupId: 'b' },
    { body: 'plain' },
    { body: 'unique', ...unique, dedupId: 'c' },
  ])
  const listed = [(await jobs.get(running.id))!, ...(await jobs.list()).messages]
  expect(listed.map(({ body, dedupId, holdsDedupId }) => [body, dedupId, holdsDedupId])).toEqual([
    ['superseded', 'a', false],
    ['successor', 'a', true],
    ['window', 'b', false],
    ['plain', undefined, false],
    ['unique', 'c', true],
  ])
  await running.reject()
  expect(await client.queue('meshmq.dead-letters').peek()).toMatchObject([{ dedupId: 'a' }])
})

it("counts held ids toward the cluster's limit, which refuses no replacement", async () => {
  await client.admin.setLimit('dedupIds', 1)
  await jobs.send(1, debounced)
  for (const options of [{ dedupId: 'b' }, { ...unique, dedupId: 'b' }])
    await expect(jobs.send(2, options)).rejects.toMatchObject({ code: 'LimitExceeded' })
  await jobs.send(3, debounced)
  await client.transaction((tx) => tx.send(jobs, 4, debounced))
  await jobs.purge()
  await jobs.send(5, { ...unique, dedupId: 'b' })
})

it('refuses options that make no sense', async () => {
  const calls: [() => Promise<unknown>, string][] = [
    [() => jobs.send(1, { debounce: true }), 'debounce needs a dedupId'],
    [() => jobs.send(1, { dedupUntil: 'ended' }), 'dedupUntil needs a dedupId'],
    [() => jobs.send(1, { ...unique, dedupUntil: 'done' as never }), "must be 'ended'"],
    [() => jobs.send(1, { ...unique, dedupMs: 5 }), 'dedupUntil or dedupMs'],
    [() => jobs.send(1, { ...unique, debounce: true }), 'dedupUntil or debounce'],
    [() => client.publish('t', 1, unique), 'dedupUntil needs a message that is sent to one queue'],
    [() => client.transaction((tx) => tx.publish('t', 1, debounced)), 'debounce needs a message that is sent to one'],
    [() => client.stream('s').append('t', 1, unique), 'dedupUntil'],
    [() => client.flow({ queue: jobs, body: 1, ...debounced } as never), 'debounce'],
    [() => client.flow({ queue: jobs, body: 1, children: [{ queue: jobs, body: 2, ...unique }] }), 'only the root'],
  ]
  for (const [call, text] of calls)
    await expect(call()).rejects.toMatchObject({ code: 'Validation', message: expect.stringContaining(text) })
})

it('refuses a transaction with more debounced jobs than one log entry may replace', async () => {
  const send = (count: number) =>
    client.transaction((tx) => {
      for (let i = 0; i < count; i++) tx.send(jobs, i, { dedupId: `${i}`, debounce: true })
    })
  await expect(send(513)).rejects.toThrow('may have 512 debounced jobs')
  await send(512)
})
