/** Job results and progress through the SDK, on the virtual clock. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { type Client, type MeshError, PermanentError, type Queue, RetryAfterError } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

const HOUR = 3_600_000
const results = { ttlMs: HOUR }

let mesh: TestMesh
let client: Client
let jobs: Queue

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
  jobs = client.queue('jobs')
  await jobs.declare({ results })
})

afterEach(() => mesh.close())

const errorOf = (promise: Promise<unknown>) =>
  promise.then(
    () => expect.unreachable(),
    (error: MeshError) => error,
  )
const send = async (body: unknown = 1) => (await jobs.send(body)).id
const take = async (queue = jobs) => (await queue.receive())[0]!
const upTo = (count: number) => Array.from({ length: count }, (_, i) => i)

async function complete(result: unknown): Promise<string> {
  const id = await send()
  await (await take()).ack({ result })
  return id
}

describe('queue.result', () => {
  it('returns what the handler returned, to those who wait and to those who ask later', async () => {
    const values = [{ at: new Date(5), bytes: Buffer.of(1) }, 0, null, '', undefined]
    const ids = await Promise.all(values.map((_, i) => send(i)))
    const waiting = Promise.all(ids.map((id) => jobs.result(id)))
    await mesh.advance(100)
    await jobs.consume(({ body }) => (body % 2 === 0 ? values[body] : Promise.resolve(values[body])))
    expect(await waiting).toEqual(values)
    expect(await jobs.result(ids[0]!)).toEqual(values[0])
    expect(await jobs.job(ids[1]!)).toEqual({
      id: ids[1],
      state: 'completed',
      attempt: 1,
      timestamp: mesh.now,
      result: 0,
    })
    expect(await jobs.stats()).toMatchObject({ results, storedResults: 5 })
  })

  it('waits for longer than a query lasts, and times out or is aborted', async () => {
    const { id } = await jobs.send(1, { delayMs: 60_000 })
    await jobs.consume(() => 'late')
    const controller = new AbortController()
    const patient = jobs.result(id, { timeoutMs: Infinity })
    const hasty = errorOf(jobs.result(id, { timeoutMs: 59_000 }))
    const aborted = errorOf(jobs.result(id, { timeoutMs: HOUR, signal: controller.signal }))
    await mesh.advance(10_000)
    controller.abort()
    await mesh.advance(50_000)
    expect([await patient, (await hasty).code, (await aborted).code]).toEqual(['late', 'Timeout', 'Aborted'])
  })

  it('ends when its client closes', async () => {
    const waiting = errorOf(jobs.result(await send(), { timeoutMs: Infinity }))
    await mesh.advance(1)
    await client.close()
    expect((await waiting).code).toBe('Closed')
  })

  it('has more waits than a session may have queries, and leaves room for those', async () => {
    const ids = await Promise.all(upTo(1100).map(send))
    const waiting = Promise.all(ids.map((id) => jobs.result(id)))
    await mesh.advance(1)
    expect((await jobs.stats()).ready).toBe(1100)
    await jobs.consume(({ body }) => body)
    expect(await waiting).toEqual(upTo(1100))
  })

  it('waits through retries, and has the error of the last attempt only', async () => {
    await jobs.declare({ maxAttempts: 2, retry: { initialMs: 100 } })
    await jobs.consume(({ body, attempt }) => {
      if (body === 'permanent') throw new PermanentError('no such user')
      if (body === 'postponed' && attempt < 4) throw new RetryAfterError(10)
      if (body === 'always' || attempt === 1) throw new TypeError(`attempt ${attempt}`)
      return attempt
    })
    const [once, postponed, always, permanent] = await Promise.all(
      ['once', 'postponed', 'always', 'permanent'].map(send),
    )
    const outcomes = [
      jobs.result(once!),
      jobs.result(postponed!),
      errorOf(jobs.result(always!)),
      errorOf(jobs.result(permanent!)),
    ]
    await mesh.advance(1000)
    expect(await Promise.all(outcomes)).toMatchObject([
      2,
      4,
      {
        code: 'Remote',
        cause: { name: 'TypeError', message: 'attempt 2', stack: expect.stringContaining('results.test') },
      },
      { code: 'Remote', message: expect.stringContaining('was rejected in attempt 1: no such user') },
    ])
    const letters = await client.queue('meshmq.dead-letters').peek({ max: 5 })
    expect(letters.map(({ deadLetters }) => deadLetters[0]!.error)).toEqual(['no such user', 'attempt 2'])
  })

  it('fails when the last attempt ends by its visibility timeout', async () => {
    await jobs.declare({ maxAttempts: 1, visibilityTimeoutMs: 1000 })
    const id = await send()
    await jobs.receive({ autoExtend: false })
    await mesh.advance(2000)
    expect(await errorOf(jobs.result(id))).toMatchObject({
      code: 'Remote',
      message: expect.stringContaining('has failed'),
    })
  })

  it('waits for the new run of a dead letter that was redriven', async () => {
    const id = await send()
    await (await take()).reject({ error: 'not yet' })
    expect(await jobs.job(id)).toMatchObject({ state: 'rejected', error: 'not yet' })
    await client.queue('meshmq.dead-letters').redrive()
    expect(await jobs.job(id)).toBeUndefined()
    const waiting = jobs.result(id)
    await jobs.consume(() => 'now')
    expect(await waiting).toBe('now')
  })

  it('has a result for each queue that got the message, and one for all publishes with a dedupId', async () => {
    await client.queue('other').declare({ results })
    for (const queue of ['jobs', 'other']) await client.subscribe('work', () => queue, { queue })
    const { id } = await client.publish('work', 1, { dedupId: 'a', key: 'k' })
    const again = await client.publish('work', 1, { dedupId: 'a', key: 'k' })
    expect([await jobs.result(id), await client.queue('other').result(again.id)]).toEqual(['jobs', 'other'])
  })

  it('has results from a consumer that began before the setting', async () => {
    const plain = client.queue('plain')
    await plain.declare()
    await plain.consume(({ body }) => body)
    const early = await plain.send('early')
    await mesh.advance(1)
    expect((await errorOf(plain.result(early.id))).code).toBe('Precondition')
    await client.admin.setQueues('plain', { results })
    expect(await plain.result((await plain.send('late')).id)).toBe('late')
    expect(await plain.job(early.id)).toBeUndefined()
  })

  it('names what is wrong with its arguments', async () => {
    const id = await send()
    const calls = [
      jobs.result('x'),
      jobs.result(id.replace(/\d+$/, '9'.repeat(16))),
      jobs.result(id, { timeoutMs: 0 }),
      jobs.jobs({ max: 101 }),
    ]
    for (const error of await Promise.all(calls.map(errorOf))) expect(error.code).toBe('Validation')
    expect((await errorOf(client.queue('none').result(id))).code).toBe('NotFound')
    for (const wrong of [{}, true, { ttlMs: 0 }, { ttlMs: 1, max: 500_001 }, { ttlMs: 1, other: 1 }]) {
      expect((await errorOf(jobs.declare({ results: wrong as never }))).code).toBe('Validation')
    }
  })
})

describe('a result that cannot be stored', () => {
  it.each([
    ['too-large', new Uint8Array(65_536)],
    ['not-encodable', { callback() {} }],
  ])('does not hold up the acknowledgement: %s', async (omitted, value) => {
    await jobs.consume(() => value)
    const id = await send()
    expect(await errorOf(jobs.result(id))).toMatchObject({ code: 'ResultOmitted', outcome: 'applied' })
    expect(await jobs.job(id)).toMatchObject({ state: 'completed', omitted })
    expect(await jobs.stats()).toMatchObject({ delivered: 1, settled: 1, unsettled: 0 })
  })

  it('is not caused by many large results that end together', async () => {
    const ids = await Promise.all(upTo(40).map(send))
    await jobs.consume(({ body }) => new Uint8Array(65_000).fill(body))
    const values = await Promise.all(ids.map((id) => jobs.result<Uint8Array>(id)))
    expect(values.map((bytes) => bytes.at(-1))).toEqual(upTo(40))
    expect((await jobs.jobs({ max: 40 })).length).toBeLessThan(20)
  })
})

describe('a transaction', () => {
  it('stores the results of the messages that it settles', async () => {
    const ids = await Promise.all(upTo(3).map(send))
    const [first, second, third] = await jobs.receive({ max: 3 })
    await client.transaction((tx) => {
      tx.ack(first!, { result: 'done' })
      tx.ack(second!)
      tx.reject(third!, { error: 'bad' })
    })
    expect(await Promise.all(ids.map((id) => jobs.job(id)))).toMatchObject([
      { state: 'completed', result: 'done' },
      { state: 'completed' },
      { state: 'rejected', error: 'bad' },
    ])
  })

  it('stores nothing if it is rejected', async () => {
    const id = await send()
    const message = await take()
    const rejected = client.transaction((tx) => {
      tx.ack(message, { result: 'never' })
      tx.send('none', 1)
    })
    expect((await errorOf(rejected)).code).toBe('NotFound')
    expect(await jobs.job(id)).toEqual({ id, state: 'running', attempt: 1, timestamp: mesh.now })
    await message.ack()
    expect(await jobs.result(id)).toBeUndefined()
  })
})

describe('progress', () => {
  it('is that of the open delivery', async () => {
    const done = await complete('done')
    const id = await send()
    expect(await jobs.job(id)).toBeUndefined()
    const message = await take()
    await message.progress!({ percent: 40 })
    expect(await jobs.jobs()).toMatchObject([
      { id, state: 'running', progress: { percent: 40 } },
      { id: done, result: 'done' },
    ])
    expect((await errorOf(message.progress!(() => {}))).code).toBe('Validation')
    expect((await errorOf(message.progress!(new Uint8Array(70_000)))).code).toBe('PayloadTooLarge')
    await message.nack({ delayMs: 0 })
    expect(await errorOf(message.progress!(1))).toBeInstanceOf(TypeError)
    expect(await jobs.job(id)).toBeUndefined()
    await take()
    await mesh.advance(1)
    expect(await jobs.job(id)).toEqual({ id, state: 'running', attempt: 2, timestamp: expect.any(Date) })
  })

  it('keeps the latest of many reports, and does not disturb the acknowledgement', async () => {
    const id = await send()
    const message = await take()
    const reports = upTo(1000).map((i) => message.progress!(i))
    await Promise.all(reports)
    expect((await jobs.job(id))!.progress).toBe(999)
    await Promise.all([message.progress!(1), message.progress!(2), message.ack({ result: 3 })])
    expect(await jobs.result(id)).toBe(3)
  })
})

describe('stored results', () => {
  const stored = async () => (await jobs.jobs()).map(({ result }) => result)

  it('expire, and follow changes of the setting', async () => {
    await jobs.declare({ results: { ttlMs: HOUR, max: 3 } })
    for (const value of upTo(4)) await complete(value)
    expect(await stored()).toEqual([3, 2, 1])
    await jobs.declare({ results: { ttlMs: 10_000, max: 2 } })
    await mesh.advance(9_000)
    expect(await stored()).toEqual([3, 2])
    await jobs.declare({ results: { ttlMs: 10_000 } })
    await complete(4)
    await mesh.advance(2_000)
    expect(await stored()).toEqual([4])
    await jobs.declare({ results: null })
    await jobs.declare({ results })
    expect(await stored()).toEqual([])
  })

  it('outlast a purge, and go with their queue', async () => {
    await complete('kept')
    const waiting = errorOf(jobs.result(await send(), { timeoutMs: HOUR }))
    await jobs.purge()
    expect(await stored()).toEqual(['kept'])
    await jobs.delete()
    await mesh.advance(5_000)
    expect((await waiting).code).toBe('NotFound')
    await jobs.declare({ results })
    expect(await stored()).toEqual([])
  })

  it('have their setting in the definitions', async () => {
    const definitions = await client.admin.exportDefinitions()
    await jobs.delete()
    await client.admin.importDefinitions(definitions)
    expect((await jobs.stats()).results).toEqual(results)
  })
})
