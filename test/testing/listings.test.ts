/** Tests the lists of queues and connections, and the history, on a node whose time the tests move. */
import { afterEach, beforeEach, expect, it } from 'vitest'
import type { Client } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

let mesh: TestMesh
let client: Client

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ name: 'billing' })
})

afterEach(() => mesh.close())

const namesOf = async (options: Parameters<Client['admin']['queuePage']>[0]) =>
  (await client.admin.queuePage(options)).queues.map(({ queue }) => queue)

async function queuesWith(counts: Readonly<Record<string, number>>) {
  for (const [name, count] of Object.entries(counts)) {
    await client.queue(name).declare()
    for (let i = 0; i < count; i++) await client.queue(name).send(i)
  }
}

it('queuePage searches, sorts and cuts the list of queues', async () => {
  await queuesWith({ 'mail.out': 2, 'Mail.in': 3, orders: 1, empty: 0 })
  expect(await client.admin.queuePage({ search: 'mail', sort: 'ready', descending: true })).toMatchObject({
    total: 2,
    queues: [
      { queue: 'Mail.in', ready: 3, consumers: 0 },
      { queue: 'mail.out', ready: 2 },
    ],
  })
  expect(await namesOf({ limit: 2, offset: 1 })).toEqual(['empty', 'mail.out'])
  expect(await namesOf({ limit: 1, descending: true })).toEqual(['orders'])
  expect(await namesOf({ queue: 'orders' })).toEqual(['orders'])
  expect(await namesOf({ queue: 'order' })).toEqual([])
  expect(await client.admin.queuePage({ search: 'nothing' })).toEqual({ total: 0, queues: [] })
})

it('queuePage reports the age of the oldest message, and sorts by that', async () => {
  await queuesWith({ old: 1 })
  await mesh.advance(60_000)
  await queuesWith({ young: 1, empty: 0 })
  await mesh.advance(1_000)
  const { queues } = await client.admin.queuePage({ sort: 'age', descending: true, limit: 2 })
  expect(queues).toMatchObject([
    { queue: 'old', oldestAgeMs: 61_000 },
    { queue: 'young', oldestAgeMs: 1_000 },
  ])
  expect((await client.admin.queuePage({ search: 'empty' })).queues[0]).not.toHaveProperty('oldestAgeMs')
})

it('The age of a dead letter counts from the time it was dead-lettered', async () => {
  await queuesWith({ work: 1 })
  await mesh.advance(60_000)
  const [message] = await client.queue('work').receive()
  await message!.reject({ error: 'broken' })
  await mesh.advance(2_000)
  const { queues } = await client.admin.queuePage({ search: 'dead-letters' })
  expect(queues).toMatchObject([{ ready: 1, oldestAgeMs: 2_000 }])
})

it('Rates and the history show the throughput of the last seconds', async () => {
  await queuesWith({ idle: 0, busy: 0 })
  expect((await client.admin.queuePage()).queues[0]).not.toHaveProperty('rates')
  await mesh.advance(5_000)
  for (let i = 0; i < 10; i++) await client.queue('busy').send(i)
  const [message] = await client.queue('busy').receive()
  await message!.reject({ error: 'broken' })
  await mesh.advance(5_000)
  const { queues } = await client.admin.queuePage({ sort: 'published', descending: true, limit: 1 })
  expect(queues).toMatchObject([{ queue: 'busy', rates: { published: 2, delivered: 0.2, settled: 0.2 } }])
  const history = await client.admin.history()
  expect(history.at(-1)).toMatchObject({ published: 2, delivered: 0.2, settled: 0.2, deadLettered: 0.2, ready: 10 })
  expect(history.at(-1)!.at.getTime()).toBeLessThanOrEqual(mesh.now.getTime())
  await mesh.advance(5_000)
  expect((await client.admin.history()).at(-1)).toMatchObject({ published: 0, ready: 10 })
  expect((await client.admin.queuePage({ search: 'busy' })).queues).toMatchObject([{ rates: { published: 0 } }])
  // The node takes no samples while it is idle. Later rates do not include the idle time.
  await mesh.advance(3_600_000)
  for (let i = 0; i < 10; i++) await client.queue('busy').send(i)
  await mesh.advance(5_000)
  expect((await client.admin.history()).at(-1)).toMatchObject({ published: 2, ready: 20 })
})

it('connections lists the clients of the cluster', async () => {
  const worker = await mesh.connect({ name: 'worker' })
  await queuesWith({ work: 2 })
  await worker.queue('work').receive({ max: 2 })
  expect(await client.admin.connections({ sort: 'unsettled', descending: true })).toMatchObject({
    total: 2,
    connections: [
      { client: 'worker', consumers: 1, unsettled: 2 },
      { client: 'billing', consumers: 0, unsettled: 0 },
    ],
  })
  expect(await client.admin.connections({ search: 'BILL' })).toMatchObject({ total: 1 })
})

it('consumers lists the subscriptions and receives of a queue', async () => {
  const worker = await mesh.connect({ name: 'worker' })
  await queuesWith({ work: 1 })
  await worker.queue('work').receive()
  await client.queue('work').consume(() => {}, { prefetch: 7 })
  expect(await client.queue('work').consumers()).toMatchObject([
    { client: 'worker', unsettled: 1, isReceive: true },
    { client: 'billing', unsettled: 0, prefetch: 7, isReceive: false },
  ])
  await expect(client.queue('gone').consumers()).rejects.toMatchObject({ code: 'NotFound' })
})

it('Invalid options are refused by name', async () => {
  await expect(client.admin.queuePage({ sort: 'size' as 'name' })).rejects.toThrow('sort must be one of name, ready')
  await expect(client.admin.queuePage({ limit: 501 })).rejects.toThrow('limit must be a whole number from 0 to 500')
  await expect(client.admin.connections({ page: 1 } as object)).rejects.toThrow("connections has no option 'page'")
})
