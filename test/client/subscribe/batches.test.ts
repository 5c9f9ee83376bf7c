import { expect, it } from 'vitest'
import {
  type MeshError,
  type Message,
  PermanentError,
  type QueueOptions,
  RetryAfterError,
} from '../../../client/index.ts'
import { never, services } from '../request/services.ts'

async function filled(count: number, options: QueueOptions = {}) {
  const scene = await services()
  const queue = scene.service.queue<number>('rows')
  await queue.declare(options)
  const send = (from: number, to: number) =>
    queue.sendBatch(Array.from({ length: to - from }, (_, i) => ({ body: from + i })))
  const sent = count === 0 ? [] : await send(0, count)
  const batches: number[][] = []
  const note = (messages: Message<number>[]) => void batches.push(messages.map(({ body }) => body))
  const deadBodies = async () =>
    (await scene.caller.queue('meshmq.dead-letters').peek({ max: 10 })).map(({ body }) => body)
  return { ...scene, queue, send, sent, batches, note, deadBodies }
}

it('a batch starts when it is full, or when its first message has waited', async () => {
  const { mesh, queue, send, batches, note } = await filled(4)
  await queue.consume(note, { batch: { max: 3, waitMs: 100 } })
  await mesh.advance(60)
  await send(4, 5)
  await mesh.advance(30)
  expect(batches).toEqual([[0, 1, 2]])
  await mesh.advance(20)
  expect(batches.slice(1)).toEqual([[3, 4]])
  expect(await queue.stats({ consistent: true })).toMatchObject({ ready: 0, unsettled: 0 })
})

it('`concurrency` counts batches, whose leases are renewed', async () => {
  const { mesh, queue, take, batches, note } = await filled(6)
  const handler = (messages: Message<number>[]) => take(5_000).then(() => note(messages))
  await queue.consume(handler, { batch: { max: 2 }, concurrency: 2, prefetch: 6, visibilityTimeoutMs: 1_000 })
  await mesh.advance(5_100)
  expect(batches.flat()).toEqual([0, 1, 2, 3])
  await mesh.advance(20_000)
  expect(batches.slice(2)).toEqual([[4, 5]])
})

it.each([Error, PermanentError])('only the message that causes a batch to throw %o is given up', async (Thrown) => {
  const { mesh, queue, batches, note, deadBodies } = await filled(3, { maxAttempts: 2 })
  const handler = (messages: Message<number>[]) => {
    note(messages)
    if (messages.some(({ body }) => body === 1)) throw new Thrown('bad row')
  }
  await queue.consume(handler, { batch: { max: 3 }, retry: { initialMs: 0 } })
  await mesh.advance(10_000)
  expect([batches[0], batches.slice(1).sort()]).toEqual([
    [0, 1, 2],
    [[0], [1], [2]],
  ])
  expect(await deadBodies()).toEqual([1])
})

it('each message gets the outcome that the handler returns for it, or sets itself', async () => {
  const { mesh, queue, sent, batches, note, deadBodies } = await filled(4, { results: { ttlMs: 60_000 } })
  const store = async (message: Message<number>) => {
    if (message.body === 1) throw new PermanentError('bad row')
    if (message.body === 2 && message.attempt === 1) throw new RetryAfterError(500)
    return message.body === 3 ? await message.reject() : `stored ${message.body}`
  }
  const handler = (messages: Message<number>[]) => {
    note(messages)
    return Promise.allSettled(messages.map(store))
  }
  await queue.consume(handler, { batch: { max: 4 } })
  await mesh.advance(1_000)
  expect(batches).toEqual([[0, 1, 2, 3], [2]])
  expect((await deadBodies()).sort()).toEqual([1, 3])
  expect([await queue.result(sent[0]!.id!), await queue.result(sent[2]!.id!)]).toEqual(['stored 0', 'stored 2'])
})

it('too few outcomes acknowledge nothing', async () => {
  const { mesh, queue, deadBodies } = await filled(2, { maxAttempts: 1 })
  await queue.consume(() => Promise.allSettled([1]), { batch: { max: 2 } })
  await mesh.advance(100)
  expect(await deadBodies()).toHaveLength(2)
})

it('`timeoutMs` ends a batch, and aborts the signal of each message', async () => {
  const { mesh, queue } = await filled(3, { maxAttempts: 1 })
  const got: Message[] = []
  await queue.consume((messages) => got.push(...messages) && never(), { batch: { max: 2 }, timeoutMs: 100 })
  await mesh.advance(1_000)
  expect(got.map(({ signal }) => (signal.reason as MeshError).code)).toEqual(['Timeout', 'Timeout', 'Timeout'])
})

it('`drain` waits for a running batch, and requeues one that has not started', async () => {
  const { mesh, service, caller, queue, take, batches, note } = await filled(3, { maxAttempts: 1 })
  const handler = (messages: Message<number>[]) => take(500).then(() => note(messages))
  await queue.consume(handler, { batch: { max: 2, waitMs: 100 }, concurrency: 2 })
  await mesh.advance(10)
  const draining = service.drain()
  await mesh.advance(1_000)
  expect([await draining, batches]).toEqual([{ unfinished: 0 }, [[0, 1]]])
  expect(await caller.queue('rows').receive({ max: 3 })).toMatchObject([{ body: 2 }])
})

it('a handler may close its own subscription', async () => {
  const { mesh, queue } = await filled(2)
  let hasClosed = false
  const handler = async () => {
    await subscription.close()
    hasClosed = true
  }
  const subscription = await queue.consume(handler, { batch: { max: 2 } })
  await mesh.advance(100)
  expect(hasClosed).toBe(true)
  expect(await queue.stats({ consistent: true })).toMatchObject({ ready: 0, unsettled: 0 })
})

it.each([
  [{ batch: {} }, 'batch.max'],
  [{ batch: 10 }, 'batch'],
  [{ batch: { max: 2, wait: 1 } }, 'wait'],
  [{ batch: { max: 10 }, prefetch: 5 }, 'prefetch'],
  [{ batch: { max: 5_000 }, concurrency: 3 }, 'concurrency'],
])('refuses %j', async (options, name) => {
  const { queue } = await filled(0)
  const message = expect.stringContaining(name)
  await expect(queue.consume(() => {}, options as never)).rejects.toMatchObject({ code: 'Validation', message })
})
