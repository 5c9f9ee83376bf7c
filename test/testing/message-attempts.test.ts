/** The option `maxAttempts` of a single message, on the virtual clock. */
import { afterEach, beforeEach, expect, it } from 'vitest'
import type { Client, Queue } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

let mesh: TestMesh
let client: Client
let queue: Queue
let attempts: Record<string, number>

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
  queue = client.queue('q')
  attempts = {}
  await queue.declare()
  await queue.consume(({ body }) => {
    attempts[String(body)] = (attempts[String(body)] ?? 0) + 1
    throw new Error('failed')
  })
})

afterEach(() => mesh.close())

it("replaces the queue's limit in every kind of call, also after a delay and a redrive", async () => {
  await queue.declare({ maxAttempts: 3 })
  await queue.bind('t')
  await queue.sendBatch([{ body: 'default' }, { body: 'fewer', maxAttempts: 1 }])
  await client.publish('t', 'more', { maxAttempts: 5, key: 'k', delayMs: 10 })
  await client.transaction((tx) => tx.publish('t', 'atomic', { maxAttempts: 2 }))
  await mesh.advance(60_000)
  expect(attempts).toEqual({ default: 3, fewer: 1, more: 5, atomic: 2 })
  expect(await client.queue('meshmq.dead-letters').redrive()).toBe(4)
  await mesh.advance(60_000)
  expect(attempts).toEqual({ default: 6, fewer: 2, more: 10, atomic: 4 })
})

it('applies to the jobs of a flow', async () => {
  const children = [{ queue, body: 'child', maxAttempts: 2 }]
  await client.flow({ queue, body: 'parent', maxAttempts: 3, onChildFailure: 'continue', children })
  await mesh.advance(60_000)
  expect(attempts).toEqual({ child: 2, parent: 3 })
})

it('uses the default backoff, and keeps the failed message even if the queue deletes dead letters', async () => {
  await queue.declare({ deadLetter: false })
  await queue.send('a', { maxAttempts: 2 })
  await mesh.advance(400)
  expect(attempts).toEqual({ a: 1 })
  await mesh.advance(60_000)
  expect(await client.queue('meshmq.dead-letters').peek()).toMatchObject([{ deadLetters: [{ attempts: 2 }] }])
})

it("does not exceed an operator's override", async () => {
  await client.admin.setQueues('q', { maxAttempts: 2 })
  await Promise.all([queue.send('a', { maxAttempts: 1 }), queue.send('b', { maxAttempts: 5 })])
  await mesh.advance(60_000)
  expect(attempts).toEqual({ a: 1, b: 2 })
})

it.each([0, 1.5, 10_001])('rejects %d', async (maxAttempts) => {
  await expect(queue.send('a', { maxAttempts })).rejects.toThrow('maxAttempts must')
})
