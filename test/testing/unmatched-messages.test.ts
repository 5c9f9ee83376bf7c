/** A group without consumers does not count the messages that its `match` excludes. */
import { afterEach, beforeEach, expect, it } from 'vitest'
import type { Client, Group, Stream } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

let mesh: TestMesh
let client: Client
let stream: Stream
let group: Group

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
  stream = client.stream('s')
  group = stream.group('g')
  await stream.declare({ retention: 'forever', segmentBytes: 16_384, partitions: 2 })
})

afterEach(() => mesh.close())

/** Twenty of these messages fill a tail, so most of them are sealed in the entry that appends them. */
const append = (topic: string, count: number) =>
  Promise.all(Array.from({ length: count }, (_, i) => stream.append(topic, 'x'.repeat(200), { key: topic + i })))

it('has only the matching messages as backlog, with their age', async () => {
  await group.declare({ match: 'paid' })
  await append('created', 300)
  await mesh.advance(60_000)
  expect(await group.lag()).toEqual({ messages: 0, ms: 0, missed: 0 })
  await stream.append('paid', 1)
  await append('created', 3)
  await mesh.advance(1_000)
  expect(await group.lag()).toEqual({ messages: 1, ms: 1_000, missed: 0 })
  await append('created', 300)
  expect((await group.stats()).ready).toBe(1)
  expect((await group.receive({ max: 10 })).map(({ body }) => body)).toEqual([1])
})

it('misses only the matching messages that the retention removes', async () => {
  await group.declare({ match: 'paid' })
  await append('created', 100)
  await append('paid', 3)
  await append('created', 100)
  await stream.setRetention({ count: 30 })
  expect(await group.lag()).toMatchObject({ messages: 0, missed: 3 })
  expect(await group.receive()).toEqual([])
  expect(await group.lag()).toMatchObject({ messages: 0, missed: 3 })
})

it('does not miss unmatched messages that the retention removes in the entry that appends them', async () => {
  await stream.setRetention({ count: 3 })
  await group.declare({ match: 'paid' })
  await Promise.all([stream.append('paid', 1), ...[1, 2, 3, 4, 5, 6, 7, 8].map((n) => stream.append('created', n))])
  expect(await group.lag()).toMatchObject({ messages: 0, missed: 1 })
})

it('checks the tail at its creation and after a seek, and still gets these messages with a wider match', async () => {
  await Promise.all([append('created', 4), append('paid', 2)])
  await group.declare({ match: 'paid' })
  expect((await group.lag()).messages).toBe(2)
  await group.seek('first')
  expect((await group.lag()).messages).toBe(2)
  await group.declare({ match: ['paid', 'created'] })
  expect((await group.lag()).messages).toBe(6)
  expect(await group.receive({ max: 10 })).toHaveLength(6)
})

it.each([
  ['is created', async () => {}, () => group.declare({ match: 'paid' })],
  ['gets its match', () => group.declare(), () => group.declare({ match: 'paid' })],
  ['seeks back', () => group.declare({ match: 'paid' }), () => group.seek('first')],
])('leaves out what was sealed before the group %s', async (_, before, after) => {
  await before()
  await append('created', 5_000)
  await append('paid', 3)
  await append('created', 300)
  await after()
  await append('created', 2)
  await mesh.advance(0)
  expect((await group.lag()).messages).toBe(3)
  await group.declare({ match: [] })
  expect((await group.lag()).messages).toBe(5_305)
})

it('counts a removed message once if a new match excludes it too', async () => {
  await group.declare()
  const { id } = (await append('created', 300))[7]!
  await append('paid', 3)
  await group.remove(id)
  await group.declare({ match: 'paid' })
  await mesh.advance(0)
  expect((await group.lag()).messages).toBe(3)
})

it('answers a receive as soon as the last segment has turned out to have nothing for the group', async () => {
  await append('created', 300)
  await group.declare({ match: 'paid' })
  expect(await group.receive()).toEqual([])
})

it('checks more alternating topics than one report of the leader holds', async () => {
  await stream.declare({ retention: 'forever', segmentBytes: 4 * 1024 * 1024, partitions: 2 })
  const topics = Array.from({ length: 6_000 }, (_, i) => (i % 2 === 0 ? 'paid' : 'created'))
  await Promise.all(topics.map((topic) => stream.append(topic, 'x'.repeat(200), { key: 'one partition' })))
  await group.declare({ match: 'paid' })
  await mesh.advance(0)
  expect((await group.lag()).messages).toBe(3_000)
})
