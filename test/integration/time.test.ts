/** Tests delays and times to live from end to end. */
import { expect, it } from 'vitest'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { startInMemory } from '../support/in-memory.ts'
import { LoopbackMesh } from './mesh.ts'

it('A delayed message is delivered after those published meanwhile, also if all nodes restart', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const client = await mesh.clientOf()
  const jobs = client.queue('jobs')
  await jobs.declare()
  await jobs.bind('job.*')
  await Promise.all([client.publish('job.late', 'late', { delayMs: 3_000 }), client.publish('job.now', 'now')])
  expect(await jobs.stats({ consistent: true })).toMatchObject({ ready: 1, delayed: 1 })
  await client.publish('job.now', 'meanwhile')
  await mesh.restart()
  await eventually(async () => (await jobs.stats({ consistent: true })).ready === 3)
  const messages = await jobs.receive({ max: 3, waitMs: 5_000 })
  expect(messages.map(({ body }) => body)).toEqual(['now', 'meanwhile', 'late'])
  await Promise.all(messages.map((message) => message.ack()))
})

it('A scheduled message is delivered at once when the whole cluster was down at its time', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const client = await mesh.clientOf()
  const jobs = client.queue('jobs')
  await jobs.declare()
  const dueMs = Date.now() + 1_500
  await jobs.send('soon', { deliverAt: dueMs })
  await jobs.send('next year', { deliverAt: new Date(dueMs + 360 * 24 * 3_600_000) })
  expect(await jobs.stats({ consistent: true })).toMatchObject({ ready: 0, delayed: 2 })
  for (const id of mesh.ids) await mesh.stopNode(id)
  await eventually(() => Date.now() > dueMs)
  await Promise.all(mesh.ids.map((id) => mesh.startNode(id)))
  await mesh.ready()
  const messages = await jobs.receive({ max: 2, waitMs: 5_000 })
  expect(messages.map(({ body }) => body)).toEqual(['soon'])
  await messages[0]!.ack()
  expect(await jobs.stats({ consistent: true })).toMatchObject({ ready: 0, delayed: 1 })
  const tooLate = { deliverAt: dueMs + 400 * 24 * 3_600_000 }
  await expect(jobs.send('too late', tooLate)).rejects.toThrow('deliverAt is more than a year ahead')
})

it('A full queue refuses messages, and a declaration with invalid limits is rejected', async () => {
  const mesh = await startInMemory()
  const client = await mesh.connect()
  const orders = client.queue('orders')
  await expect(orders.declare({ maxLength: 1 })).rejects.toThrow('maxLength needs overflow')
  await expect(orders.declare({ overflow: 'drop' as never })).rejects.toThrow("must be 'reject' or 'drop-oldest'")
  await orders.declare({ maxLength: 1, overflow: 'reject' })
  const results = await Promise.allSettled([orders.send(1), orders.send(2)])
  expect(results).toMatchObject([{ status: 'fulfilled' }, { reason: { code: 'QueueFull', retryable: true } }])
  await orders.declare({ overflow: 'drop-oldest' })
  await orders.send(3)
  expect((await orders.receive({ max: 2 })).map(({ body }) => body)).toEqual([3])
})

it('A message that is not consumed in time becomes a dead letter, by its own TTL or by that of the queue', async () => {
  const mesh = await startInMemory()
  const client = await mesh.connect()
  const offers = client.queue('offers')
  await offers.declare({ ttlMs: 60_000 })
  const results = await client.publishBatch([{ topic: 'nobody', body: 0, ttlMs: 1, requireQueue: false }])
  expect(results).toMatchObject([{ id: expect.any(String) }])
  await offers.send('short', { ttlMs: 20 })
  await offers.send('long')
  const dead = client.queue('meshmq.dead-letters')
  await mesh.advance(1_000)
  expect(await dead.stats({ consistent: true })).toMatchObject({ ready: 1 })
  const [short] = await dead.receive()
  expect(short).toMatchObject({ body: 'short', deadLetters: [{ queue: 'offers', reason: 'expired', attempts: 0 }] })
  expect(await offers.stats()).toMatchObject({ ready: 1, deadLettered: 1, ttlMs: 60_000 })
  await offers.declare({ ttlMs: 30 })
  await offers.send('by the queue')
  await mesh.advance(1_000)
  // The shorter TTL also applies to the message that was already waiting.
  expect(await offers.stats({ consistent: true })).toMatchObject({ ready: 0, deadLettered: 3 })
  expect((await dead.peek({ max: 9 })).map(({ body }) => body)).toEqual(['long', 'by the queue'])
})

it('Invalid times are refused before anything is sent', async () => {
  const mesh = await startInMemory()
  const client = await mesh.connect()
  await expect(client.publish('a', 1, { delayMs: -1 })).rejects.toThrow('delayMs must be from 0')
  await expect(client.publish('a', 1, { ttlMs: 0 })).rejects.toThrow('ttlMs must be a number above 0')
  await expect(client.publish('a', 1, { ttlMs: 1e12 })).rejects.toThrow('ttlMs must be from 0')
})
