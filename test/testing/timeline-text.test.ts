/** The words in which the CLI and the dashboard tell a timeline. */
import { beforeEach, expect, it } from 'vitest'
import type { Client, Queue } from '../../client/index.ts'
import { limitsOf, nothingFoundText, stepsOf } from '../../client/timeline-text.ts'
import { TestMesh } from '../../node/testing/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'

const START = new Date('2027-03-01T09:00:00Z')
const timeText = (at: Date) => at.toISOString().slice(11, 16)

let mesh: TestMesh
let shop: Client
let orders: Queue

beforeEach(async () => {
  mesh = closeAfterTest(await TestMesh.start({ now: START }))
  shop = await mesh.connect({ name: 'shop', logger: false })
  orders = shop.queue('orders')
  await orders.declare()
})

async function tell(id: string): Promise<string[]> {
  const { messages } = await shop.timeline(id)
  return messages[0]!.copies.flatMap((copy) => stepsOf(copy, timeText).map(({ text }) => text))
}

it('says until when a message is delayed, also after a failure', async () => {
  const { id } = await orders.send(1, { delayMs: 3_600_000 })
  expect(await tell(id)).toEqual(['delayed until 10:00'])
  await orders.promote(id)
  expect(await tell(id)).toEqual(['queued'])
  await (await orders.receive())[0]!.nack({ delayMs: 600_000 })
  expect(await tell(id)).toEqual(['attempt 1 by shop failed', 'delayed until 09:10'])
})

it('says that a parent waits for its children', async () => {
  const { id } = await shop.flow({ queue: 'orders', body: 0, children: [{ queue: 'orders', body: 1 }] })
  expect(await tell(id)).toEqual(['blocked by its children'])
})

it("tells a purge from the queue's deletion", async () => {
  const purged = await orders.send(1)
  await orders.purge()
  const deleted = await orders.send(2)
  await orders.delete()
  expect([await tell(purged.id), await tell(deleted.id)]).toEqual([
    ['purged by shop'],
    ['deleted with its queue by shop'],
  ])
})

it('names the user of a redrive and of a move', async () => {
  await shop.admin.setUser('ann', { rights: { queues: ['#'] } })
  await shop.queue('parked').declare()
  const ann = await mesh.connect({ user: 'ann', logger: false })
  const { id } = await orders.send(1)
  await (await orders.receive())[0]!.reject()
  await ann.queue('orders').redrive({ own: true })
  await ann.queue('orders').move({ to: 'parked' })
  expect((await tell(id)).slice(2)).toEqual(['moved by a redrive (user ann)', 'moved by a move (user ann)', 'queued'])
})

it('marks an error that is cut', async () => {
  const { id } = await orders.send(1)
  for (const length of [256, 257]) await (await orders.receive())[0]!.nack({ delayMs: 0, error: 'x'.repeat(length) })
  const { attempts } = (await shop.timeline(id)).messages[0]!.copies[0]!
  expect(attempts.map(({ error }) => error)).toEqual(['x'.repeat(256), `${'x'.repeat(256)}…`])
})

it('says what an answer may lack', async () => {
  const timeline = await shop.timeline('order-1')
  expect(nothingFoundText('order-1', timeline)).toContain("Bodies, headers, AMQP's message_id and BullMQ's job ids")
  const gaps = [{ from: START, to: START, lacks: 'ids' as const }]
  expect(limitsOf({ ...timeline, gaps, isTruncated: true }, timeText)).toEqual([
    'More messages match. These are the newest of each publisher.',
    expect.stringContaining('since 09:00'),
    'From 09:00 to 09:00 it finds some messages only by their message ids.',
  ])
})
