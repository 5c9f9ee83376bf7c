import { expect, it } from 'vitest'
import { z } from 'zod'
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

it('messages that died in a batch come back one at a time, and share a batch in the dead-letter queue', async () => {
  const { mesh, caller, queue, batches, note, deadBodies } = await filled(3, { maxAttempts: 1 })
  const handler = (messages: Message<number>[]) => {
    note(messages)
    if (messages.some(({ body }) => body === 1)) throw new Error('bad row')
  }
  await queue.consume(handler, { batch: { max: 3 } })
  await mesh.advance(100)
  const looked: number[] = []
  const look = (messages: Message[]) => {
    looked.push(messages.length)
    throw new RetryAfterError(1)
  }
  const inspector = await caller.queue('meshmq.dead-letters').consume(look, { batch: { max: 3 } })
  await mesh.advance(0)
  await inspector.close()
  await mesh.advance(100)
  expect(looked).toEqual([3])
  await queue.redrive({ own: true })
  await mesh.advance(100)
  expect(batches).toEqual([[0, 1, 2], [0], [1], [2]])
  expect(await deadBodies()).toEqual([1])
})

it('each message gets the outcome that the handler sets for it, and the others are acknowledged', async () => {
  const { mesh, queue, sent, batches, note, deadBodies } = await filled(4, { results: { ttlMs: 60_000 } })
  const handler = async (messages: Message<number>[]) => {
    note(messages)
    for (const message of messages.reverse()) {
      if (message.body === 0) await message.ack({ result: 'stored' })
      if (message.body === 1) await message.reject({ error: 'bad row' })
      if (message.body === 2 && message.attempt === 1) await message.nack({ error: 'locked' })
    }
  }
  await queue.consume(handler, { batch: { max: 4 } })
  await mesh.advance(1_000)
  expect([batches, await deadBodies()]).toEqual([[[0, 1, 2, 3], [2]], [1]])
  expect([await queue.result(sent[0]!.id!), await queue.result(sent[3]!.id!)]).toEqual(['stored', undefined])
})

const store = async ({ body }: Message<number>) => (body === 0 ? Promise.reject(new Error('bad row')) : body)

it.each<[string, (messages: Message<number>[]) => unknown, number[]]>([
  ['outcomes in another order', (messages) => Promise.allSettled(messages.toReversed().map(store)), [0]],
  ['promises', (messages) => messages.map(store), [0]],
  ['errors', (messages) => Promise.all(messages.map((each) => store(each).catch((error) => error))), [0]],
  ['rows that look like outcomes', () => [{ id: 7, status: 'rejected', reason: 'fraud' }], []],
])('no failure is lost or misplaced if the handler returns %s', async (_, handler, dead) => {
  const { mesh, queue, deadBodies } = await filled(3, { maxAttempts: 2 })
  await queue.consume(handler, { batch: { max: 3 }, retry: { initialMs: 0 } })
  await mesh.advance(10_000)
  expect(await deadBodies()).toEqual(dead)
  expect(await queue.stats({ consistent: true })).toMatchObject({ ready: 0, unsettled: 0 })
})

it('messages that come again without having failed share a batch', async () => {
  const { mesh, queue, batches, note } = await filled(3)
  const first = await queue.consume(note, { batch: { max: 4, waitMs: 1_000 } })
  await mesh.advance(10)
  await first.close()
  const handler = (messages: Message<number>[]) => {
    note(messages)
    if (batches.length === 1) throw new RetryAfterError(100)
  }
  await queue.consume(handler, { batch: { max: 4 } })
  await mesh.advance(1_000)
  expect(batches.map(String)).toEqual(['0,1,2', '0,1,2'])
})

it('messages that arrive one by one while the handler runs form one batch', async () => {
  const { mesh, queue, send, take, batches, note } = await filled(0)
  await queue.consume((messages) => take(1_000).then(() => note(messages)), { batch: { max: 4 } })
  for (let i = 0; i < 13; i++) {
    await send(i, i + 1)
    await mesh.advance(10)
  }
  await mesh.advance(20_000)
  expect(batches.map(({ length }) => length)).toEqual([1, 4, 4, 4])
})

it('a hung handler takes no further messages, so none of them fails', async () => {
  const { mesh, queue, caller, send, batches, note, deadBodies } = await filled(1, { maxAttempts: 1 })
  await queue.consume(never, { batch: { max: 10 }, visibilityTimeoutMs: 1_000, autoExtend: false })
  await mesh.advance(10)
  await send(1, 4)
  await caller.queue<number>('rows').consume(note, { batch: { max: 10 } })
  await mesh.advance(20_000)
  expect([batches.flat().sort(), await deadBodies()]).toEqual([[1, 2, 3], [0]])
})

it('a batch starts before leases that are not renewed end', async () => {
  const { mesh, queue, deadBodies } = await filled(2, { maxAttempts: 1 })
  const aborted: boolean[] = []
  const options = { batch: { max: 3, waitMs: 5_000 }, visibilityTimeoutMs: 1_000, autoExtend: false } as const
  await queue.consume((messages) => void aborted.push(...messages.map(({ signal }) => signal.aborted)), options)
  await mesh.advance(10_000)
  expect([aborted, await deadBodies()]).toEqual([[false, false], []])
})

it('a slow schema neither reorders nor splits a batch', async () => {
  const { mesh, service, take, batches, note } = await filled(4)
  const schema = z.number().refine((body) => take(body === 0 ? 100 : 10).then(() => true))
  await service.queue('rows', schema).consume(note, { batch: { max: 10 } })
  await mesh.advance(1_000)
  expect(batches).toEqual([[0, 1, 2, 3]])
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
  [{ batch: null }, 'batch.max'],
  [{ batch: 10 }, 'batch'],
  [{ batch: { max: 2, wait: 1 } }, 'wait'],
  [{ batch: { max: 10 }, prefetch: 5 }, 'prefetch'],
  [{ batch: { max: 5_000 }, concurrency: 3 }, 'concurrency'],
])('refuses %j', async (options, name) => {
  const { queue } = await filled(0)
  const message = expect.stringContaining(name)
  await expect(queue.consume(() => {}, options as never)).rejects.toMatchObject({ code: 'Validation', message })
})
