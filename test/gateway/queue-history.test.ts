/** Tests the history of single queues, and what a user with few permissions gets of the lists. */
import { afterEach, beforeEach, expect, it } from 'vitest'
import type { Client } from '../../client/index.ts'
import { QUEUE_HISTORIES_MAX } from '../../node/gateway/queries/queue-histories.ts'
import { TestMesh } from '../../node/testing/index.ts'

let mesh: TestMesh
let client: Client

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
})

afterEach(() => mesh.close())

const historyOf = (queue: string) => client.admin.history({ queue })
const send = (queue: string, count: number) =>
  client.queue(queue).sendBatch(Array.from({ length: count }, (_, body) => ({ body })))

it('Each queue has its own rates and depths, also after an idle time, until it is deleted', async () => {
  for (const name of ['busy', 'other']) await client.queue(name).declare()
  await mesh.advance(5_000)
  await send('busy', 10)
  await send('other', 5)
  await (await client.queue('busy').receive())[0]!.reject()
  await mesh.advance(5_000)
  const rates = { published: 2, delivered: 0.2, settled: 0.2, deadLettered: 0.2 }
  expect(await historyOf('busy')).toMatchObject([{ ...rates, ready: 9 }])
  expect(await historyOf('other')).toMatchObject([{ published: 1, delivered: 0, ready: 5 }])

  await mesh.advance(3_600_000)
  // A query may wake the sampler, which goes idle again.
  await historyOf('busy')
  await mesh.advance(20_000)
  expect((await historyOf('busy')).at(-1)).toMatchObject({ at: mesh.now, published: 0, ready: 9 })
  await send('busy', 10)
  await mesh.advance(5_000)
  expect((await historyOf('busy')).at(-1)).toMatchObject({ published: 2, ready: 19 })

  await client.queue('busy').delete()
  await expect(historyOf('busy')).rejects.toMatchObject({ code: 'NotFound' })
  await client.queue('busy').declare()
  expect(await historyOf('busy')).toMatchObject([{ published: 0, ready: 0 }])
})

it('Among too many queues, those with traffic and those that are asked about get a history', async () => {
  const idle = Array.from({ length: QUEUE_HISTORIES_MAX }, (_, i) => `idle-${i}`)
  await Promise.all([...idle, 'busy', 'watched'].map((name) => client.queue(name).declare()))
  await mesh.advance(5_000)
  for (let sample = 0; sample < 3; sample++) {
    await send('busy', 5)
    await mesh.advance(5_000)
  }
  expect(await historyOf('busy')).toMatchObject([{ ready: 10 }, { ready: 15 }])
  // It had no history so far.
  expect(await historyOf('watched')).toHaveLength(1)
  for (let sample = 0; sample < 2; sample++) {
    await send('busy', 5)
    await mesh.advance(5_000)
  }
  expect(await historyOf('watched')).toHaveLength(2)
  expect(await historyOf('busy')).toHaveLength(4)
})

it('A user without the permission observe gets its own queues, their history, and its permissions', async () => {
  for (const name of ['own.a', 'own.denied', 'foreign']) await client.queue(name).declare()
  await client.admin.setUser('root', {
    tokens: { main: 'the-token-of-the-first-admin-of-all' },
    rights: { admin: true },
  })
  const permissions = { rights: { queues: ['own.*'] }, denied: { queues: ['own.denied'] } }
  const root = await mesh.connect({ token: 'the-token-of-the-first-admin-of-all' })
  await root.admin.setUser('worker', { tokens: { main: 'the-token-of-a-worker-with-few-rights' }, ...permissions })
  const { admin } = await mesh.connect({ token: 'the-token-of-a-worker-with-few-rights' })

  expect(await admin.queuePage()).toMatchObject({ total: 1, queues: [{ queue: 'own.a' }] })
  expect(await admin.queuePage({ queue: 'foreign' })).toEqual({ total: 0, queues: [] })
  expect(await admin.history({ queue: 'own.a' })).toMatchObject([{ ready: 0 }])
  for (const options of [{ queue: 'foreign' }, { queue: 'own.denied' }, {}]) {
    await expect(admin.history(options)).rejects.toMatchObject({ code: 'Forbidden' })
  }
  expect((await admin.cluster()).permissions).toMatchObject(permissions)
})
