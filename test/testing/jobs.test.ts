/**
 * Batches, handler timeouts, typed transactions and replies, and backoff: real clients on a node with a virtual clock.
 */

import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { z } from 'zod'
import {
  type Client,
  type Message,
  type QueueOptions,
  reply,
  type SubscribeOptions,
  topic,
} from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'
import { failedBatch } from '../support/batch-results.ts'

let mesh: TestMesh
let client: Client

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
  await client.queue('q').declare()
})

afterEach(() => mesh.close())

const Job = z.object({ n: z.number() })
const stats = () => client.queue('q').stats({ consistent: true })
const never = () => new Promise(() => {})

describe('sendBatch', () => {
  it('stores the valid messages in order, each with its options, and reports the others', async () => {
    const jobs = client.queue('q', Job)
    const results = await failedBatch(
      jobs.sendBatch([
        { body: { n: 1 }, dedupId: 'a' },
        { body: { n: 'two' } as never },
        { body: { n: 3 }, dedupId: 'a' },
        { body: { n: 4 }, topic: 'elsewhere' } as never,
        null as never,
        { body: { n: 6 }, delayMs: 1_000 },
        { body: { n: 7 } },
        { body: { n: 8 }, priority: 9 },
      ]),
    )
    expect(results.map(({ error }) => error?.message)).toEqual([
      undefined,
      expect.stringMatching(/^the message to the queue 'q' does not fit its schema: body.n/),
      undefined,
      expect.stringMatching(/^a message of sendBatch has no option 'topic'/),
      'a message of sendBatch must be an object with a body, not null',
      undefined,
      undefined,
      undefined,
    ])
    expect(results[2]).toEqual({ id: results[0]!.id, duplicate: true })
    expect((await jobs.receive({ max: 10 })).map(({ body }) => body.n)).toEqual([8, 1, 7])
    expect(await stats()).toMatchObject({ delayed: 1 })
  })

  it("waits for space in the client's buffer, and reports a full or missing queue for each message", async () => {
    const small = await mesh.connect({ maxBufferedBytes: 2_000 })
    await small.queue('q').declare({ maxLength: 40, overflow: 'reject' })
    const results = await failedBatch(small.queue('q').sendBatch(Array.from({ length: 42 }, (_, body) => ({ body }))))
    expect(results.map(({ error }) => error?.code)).toEqual([...Array(40).fill(undefined), 'QueueFull', 'QueueFull'])
    await expect(small.queue('none').sendBatch([{ body: 1 }])).rejects.toMatchObject({
      code: 'NotFound',
      outcome: 'not-applied',
    })
  })
})

describe('timeoutMs of a handler', () => {
  it('aborts the signal, counts a failure, and frees the subscription for the next message', async () => {
    const jobs = client.queue('q')
    await jobs.declare({ maxAttempts: 1 })
    const seen: Message[] = []
    const handle = (message: Message) => (seen.push(message) === 1 ? never() : Promise.resolve())
    const subscription = await jobs.consume(handle, { timeoutMs: 5_000, concurrency: 1 })
    await jobs.sendBatch([{ body: 'hangs' }, { body: 'next' }])
    await mesh.advance(4_999)
    expect(seen.map(({ signal }) => signal.aborted)).toEqual([false])
    await mesh.advance(60_000)
    expect(seen.map(({ signal }) => signal.reason?.code)).toEqual(['Timeout', undefined])
    await expect(seen[0]!.ack()).rejects.toMatchObject({ code: 'LeaseLost' })
    const [dead] = await client.queue('meshmq.dead-letters').peek()
    expect(dead).toMatchObject({
      body: 'hangs',
      deadLetters: [{ reason: 'failed', error: 'the handler did not finish within 5000 ms' }],
    })
    expect(await stats()).toMatchObject({ ready: 0, unsettled: 0 })
    await subscription.close()
  })

  it('fails the attempt even if the handler returns when its signal is aborted', async () => {
    const attempts: number[] = []
    const handle = ({ attempt, signal }: Message) => {
      attempts.push(attempt)
      return attempt > 1 ? undefined : new Promise((resolve) => signal.addEventListener('abort', resolve))
    }
    await client.queue('q').consume(handle, { timeoutMs: 100 })
    await client.queue('q').send(1)
    await mesh.advance(1_000)
    expect(attempts).toEqual([1, 2])
  })

  it('keeps the lease for a limit above an hour', async () => {
    const seen: Message[] = []
    const options = { timeoutMs: 7_200_000, visibilityTimeoutMs: 600_000 }
    await client.queue('q').consume((message) => seen.push(message) > 1 || never(), options)
    await client.queue('q').send(1)
    await mesh.advance(7_199_000)
    expect(seen.map(({ signal }) => signal.aborted)).toEqual([false])
    await mesh.advance(1_000)
    expect(seen[0]!.signal.reason.code).toBe('Timeout')
  })

  it('is refused for a loop, and for a value out of range', async () => {
    expect(() => client.queue('q').consume({ timeoutMs: 5 })).toThrow('a loop has none')
    for (const timeoutMs of [0, -1, Number.NaN, 86_400_001, '5' as never]) {
      await expect(client.subscribe('a', () => {}, { timeoutMs })).rejects.toThrow(/^timeoutMs must be/)
    }
  })
})

describe.each([
  ['at once', Job],
  ['later', Job.refine(async () => true)],
])('a schema that answers %s', (_when, schema) => {
  it('fails a whole transaction with an invalid body for a queue', async () => {
    const jobs = client.queue('q', schema)
    await jobs.send({ n: 1 })
    const [first] = await jobs.receive()
    const forward = (n: number) =>
      client.transaction((tx) => {
        tx.ack(first!)
        tx.send(jobs, { n })
      })
    await expect(forward('two' as never)).rejects.toThrow(
      "the message to the queue 'q' does not fit its schema: body.n",
    )
    expect(await stats()).toMatchObject({ ready: 0, unsettled: 1 })
    await forward(2)
    expect(await stats()).toMatchObject({ ready: 1, unsettled: 0 })
  })

  it('validates a reply at the responder', async () => {
    await client.respond(topic('echo', undefined, schema), ({ body }) => reply(body, { headers: { a: 1 } }))
    expect(await client.request('echo', { n: 1 })).toMatchObject({ body: { n: 1 }, headers: { a: 1 } })
    await expect(client.request('echo', { n: 'one' })).rejects.toMatchObject({
      code: 'Remote',
      message: expect.stringContaining("the reply to 'echo' does not fit its schema: body.n"),
    })
  })

  it("validates a reply at the requester, which gets the schema's output", async () => {
    const echo = topic(
      'echo',
      undefined,
      schema.transform(({ n }) => 2 * n),
    )
    await client.respond('echo', ({ body }) => body)
    expect((await client.request(echo, { n: 4 })).body).toBe(8)
    await expect(client.request(echo, {})).rejects.toMatchObject({ code: 'Validation', outcome: 'applied' })
  })
})

it('a request ends at its deadline if the schema of its reply never answers', async () => {
  await client.respond('echo', () => ({ n: 1 }))
  const failing = client.request(topic('echo', undefined, Job.refine(never)), 1, { timeoutMs: 500 }).catch((e) => e)
  await mesh.advance(500)
  expect(await failing).toMatchObject({ code: 'Timeout', outcome: 'applied' })
})

it('settings that are undefined count as absent, also within other settings', async () => {
  const settings = {
    ttlMs: undefined,
    retry: { initialMs: 5, maxMs: undefined },
    perKey: { concurrency: 2, rate: undefined },
  }
  await client.queue('q').declare(settings)
  await client.admin.setQueues('q', { ...settings, deadLetter: { exchange: '', key: undefined } })
  expect(await stats()).toMatchObject({ retry: { initialMs: 5 }, overridden: ['deadLetter', 'perKey', 'retry'] })
})

describe("the guide's table of backoffs", () => {
  type Row = [name: string, QueueOptions, SubscribeOptions['retry'], delaysMs: number[], hasJitter: boolean]
  it.each<Row>([
    ['nothing', {}, undefined, [0, 100, 200], false],
    ['maxAttempts', { maxAttempts: 9 }, undefined, [1_000, 2_000, 4_000], true],
    ["the queue's retry", { retry: { initialMs: 5_000, factor: 3 } }, undefined, [5_000, 15_000, 45_000], true],
    ['both', { maxAttempts: 9, retry: { initialMs: 5_000 } }, undefined, [5_000, 10_000, 20_000], true],
    ["the subscription's retry", { maxAttempts: 9, retry: {} }, { initialMs: 30 }, [0, 30, 60], false],
  ])('holds with %s', async (_name, settings, retry, delaysMs, hasJitter) => {
    await client.queue('q').declare(settings)
    const times: number[] = []
    const fail = () => {
      if (times.push(mesh.now.getTime()) <= delaysMs.length) throw new Error('again')
    }
    await client.queue('q').consume(fail, { retry })
    await client.queue('q').send(1)
    await mesh.advance(100_000)
    for (const [i, delayMs] of delaysMs.entries()) {
      expect(times[i + 1]! - times[i]!).toBeGreaterThanOrEqual(hasJitter ? delayMs / 2 : delayMs)
      expect(times[i + 1]! - times[i]!).toBeLessThanOrEqual(delayMs + 1)
    }
  })
})
