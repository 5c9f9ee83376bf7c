/** Tests retries and dead letters from end to end: handlers fail, and operators inspect and redrive the dead letters. */
import { expect, it } from 'vitest'
import { type Message, PermanentError, RetryAfterError } from '../../client/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { Held } from '../support/held.ts'
import { startInMemory } from '../support/in-memory.ts'
import { LoopbackMesh } from './mesh.ts'

const DEAD_LETTERS = 'meshmq.dead-letters'

it('A message that fails too often is kept with its errors, also over a restart, and comes back by a redrive', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const client = await mesh.clientOf(undefined, { logger: false })
  const mails = client.queue('mails')
  await mails.declare({ maxAttempts: 2, retry: { initialMs: 10 } })
  const attempts: number[] = []
  const failing = await mails.consume(({ body, attempt }) => {
    if (body === 'unreadable') throw new PermanentError('no address')
    attempts.push(attempt)
    if (attempt === 2) throw new RetryAfterError(10)
    throw new Error(`attempt ${attempt}`)
  })
  await mails.send('busy')
  await mails.send('unreadable')
  const dead = client.queue(DEAD_LETTERS)
  const count = async () => (await dead.stats({ consistent: true })).ready
  await eventually(async () => (await count()) === 2, { what: 'both are dead letters' })
  // The second attempt was no failure.
  expect(attempts).toEqual([1, 2, 3])
  await failing.close()

  await mesh.restart()
  expect(await dead.deadLetterCounts()).toEqual([
    { queue: 'mails', reason: 'rejected', messages: 1 },
    { queue: 'mails', reason: 'failed', messages: 1 },
  ])
  const [shown] = await dead.peek({ max: 10, reason: 'failed' })
  expect(shown).toMatchObject({ body: 'busy', topic: 'mails', attempt: 1 })
  expect(shown!.deadLetters).toMatchObject([{ queue: 'mails', reason: 'failed', attempts: 3, error: 'attempt 3' }])
  expect(await dead.redrive({ origin: 'mails' })).toBe(2)
  expect(await count()).toBe(0)

  const again = await mails.receive({ max: 2, waitMs: 5_000 })
  expect(again.map(({ body }) => body).sort()).toEqual(['busy', 'unreadable'])
  const busy = again.find(({ body }) => body === 'busy')!
  expect(busy.deadLetters).toMatchObject([{ error: 'attempt 3' }])
  await Promise.all(again.map((message) => message.ack()))
})

it('Five deployments of a busy worker count no attempts of messages that never reached a handler', async () => {
  const mesh = await startInMemory()
  const client = await mesh.connect()
  const jobs = client.queue('jobs')
  await jobs.declare()
  for (let i = 0; i < 8; i++) await jobs.send(i)
  for (let deployment = 1; deployment <= 5; deployment++) {
    const worker = await mesh.connect()
    const held = new Held()
    await worker.queue('jobs').consume(held.handler, { concurrency: 1, prefetch: 8 })
    await eventually(() => held.messages.length === 1, { what: 'the worker is busy' })
    expect(held.messages[0]).toMatchObject({ body: 0, attempt: deployment })
    if (deployment % 2 === 0) await Promise.all([worker.drain({ timeoutMs: 10 }), mesh.advance(10)])
    await worker.close()
  }
  const left: Message[] = await jobs.receive({ max: 8, waitMs: 5_000 })
  expect(left.map(({ body, attempt }) => [body, attempt])).toEqual([
    [0, 6],
    ...[1, 2, 3, 4, 5, 6, 7].map((i) => [i, 1]),
  ])
})

it('A redrive moves messages at its rate, and an abort ends it', async () => {
  const mesh = await startInMemory()
  const client = await mesh.connect()
  const jobs = client.queue('jobs')
  await jobs.declare()
  await Promise.all(Array.from({ length: 100 }, (_, i) => jobs.send(i)))
  for (const message of await jobs.receive({ max: 100 })) void message.reject()
  const dead = client.queue(DEAD_LETTERS)
  await eventually(async () => (await dead.stats({ consistent: true })).ready === 100, { what: 'all are rejected' })
  const ending = new AbortController()
  const onProgress = () => ending.abort()
  const redriving = dead.redrive({ perSecond: 20, onProgress, signal: ending.signal })
  await Promise.all([expect(redriving).rejects.toMatchObject({ code: 'Aborted' }), mesh.advance(10_000)])
  const { ready, redrives } = await dead.stats({ consistent: true })
  expect(ready).toBeGreaterThan(50)
  expect(redrives).toMatchObject([{ isDone: true, moved: 100 - ready }])
})

it('A peek is limited in bytes, and still returns a message of full size', async () => {
  const mesh = await startInMemory()
  const client = await mesh.connect()
  const large = client.queue('large')
  await large.declare()
  expect(await large.peek()).toEqual([])
  for (const size of [1_040_000, 300_000, 300_000, 300_000, 300_000]) await large.send('x'.repeat(size))
  expect((await large.peek({ max: 100 })).map(({ body }) => body.length)).toEqual([1_040_000])
  const [first] = await large.receive()
  await first!.ack()
  expect(await large.peek({ max: 100 })).toHaveLength(3)
  expect(await large.stats()).toMatchObject({ ready: 4, delivered: 1 })
  await expect(client.queue('none').peek()).rejects.toMatchObject({ code: 'NotFound' })
})

it('The log names a queue whose messages fail without end, once in the whole cluster', async () => {
  const warnings: string[] = []
  const warn = (text: string) => void warnings.push(text)
  const mesh = closeAfterTest(await LoopbackMesh.start({ logger: { debug() {}, info() {}, warn, error: warn } }))
  const client = await mesh.clientOf(undefined, { logger: false })
  const jobs = client.queue('jobs')
  await jobs.declare()
  let failures = 0
  await jobs.consume((message) => {
    failures++
    return message.nack({ delayMs: 0 })
  })
  await jobs.send('broken')
  await eventually(() => failures > 25)
  const logged = warnings.filter((text) => text.includes("the queue 'jobs' have failed 20 times"))
  expect(logged).toHaveLength(1)
})
