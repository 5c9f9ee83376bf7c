/** Groups in the listings and the history that the dashboard, `top` and `check` show. */
import { expect, it } from 'vitest'
import { TestMesh } from '../../node/testing/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'

async function setUp() {
  const mesh = closeAfterTest(await TestMesh.start())
  const client = await mesh.connect()
  const stream = client.stream('s')
  await stream.declare({ retention: 'forever' })
  return { mesh, client, stream }
}

it('Groups are sorted among the queues by the age of their unread messages, on every page', async () => {
  const { mesh, client, stream } = await setUp()
  const names = ['x1', 's.x2', 'x3', 'x4', 's.x5', 'x6', 'x7']
  for (const name of names) {
    if (name.startsWith('s.')) {
      await stream.group(name.slice(2)).declare({ start: 'new' })
      await stream.append('s', 0)
    } else {
      await client.queue(name).declare()
      await client.queue(name).send(0)
    }
    await mesh.advance(1000)
  }
  for (const descending of [true, false]) {
    for (let offset = 0; offset < 10; offset++) {
      const { queues, total } = await client.admin.queuePage({ search: 'x', sort: 'age', descending, offset, limit: 2 })
      const expected = (descending ? names : names.toReversed()).slice(offset, offset + 2)
      expect([total, queues.map(({ queue }) => queue)]).toEqual([7, expected])
    }
  }
  expect((await client.admin.queuePage({ search: 'x2' })).queues).toMatchObject([{ ready: 2, oldestAgeMs: 6000 }])
})

it("The history has a group's backlog, and only its rejected messages as dead letters", async () => {
  const { mesh, client, stream } = await setUp()
  await stream.group('g').declare({ maxAttempts: 1 })
  await Promise.all(Array.from({ length: 50 }, (_, i) => stream.append('s', i)))
  await mesh.advance(20_000)
  expect((await client.admin.history()).at(-1)!.ready).toBe(50)
  const messages = await stream.group('g').receive({ max: 50 })
  await Promise.all(messages.map((message, i) => (i < 10 ? message.reject() : message.ack())))
  await mesh.advance(20_000)
  expect((await client.admin.history()).reduce((sum, { deadLettered }) => sum + 5 * deadLettered, 0)).toBe(10)
})
