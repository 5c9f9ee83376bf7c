/** The calls on single messages, for messages that a group has not taken from its stream yet. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { Client, Group, Stream } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

let mesh: TestMesh
let client: Client
let stream: Stream
let group: Group
let ids: string[]

afterEach(() => mesh.close())

const bodiesOf = (messages: readonly { body: unknown }[]) => messages.map(({ body }) => body)

async function drain(from = group): Promise<unknown[]> {
  const bodies: unknown[] = []
  const worker = await from.consume(({ body }) => void bodies.push(body))
  await mesh.advance(1_000)
  await worker.close()
  return bodies
}

describe.each([
  ['the tail', {}],
  ['a segment', { segmentBytes: 16_384 }],
  ['one of several partitions', { partitions: 3 }],
])('an unread message in %s', (_, settings) => {
  beforeEach(async () => {
    mesh = await TestMesh.start()
    client = await mesh.connect({ logger: false })
    stream = client.stream('s')
    group = stream.group('g')
    await stream.declare({ retention: 'forever', bind: 'a', ...settings })
    for (const name of ['g', 'other']) await stream.group(name).declare({ match: 'a' })
    ids = (await Promise.all([0, 1, 2, 3, 4].map((n) => stream.append('a', n)))).map(({ id }) => id)
    ids.push((await stream.append('filler', 'x'.repeat(50_000))).id)
  })

  it('is removed once, and from this group alone', async () => {
    for (const n of [4, 0]) expect(await group.remove(ids[n]!)).toBe(true)
    expect(await Promise.all([2, 2, 5].map((n) => group.remove(ids[n]!)))).toEqual([true, false, false])
    expect((await group.lag()).messages).toBe(2)
    expect((await client.find(ids[2]!)).copies).toMatchObject([{ queue: 's.other', state: 'waiting' }])
    expect([await drain(), await drain(stream.group('other'))]).toEqual([
      [1, 3],
      [0, 1, 2, 3, 4],
    ])
    expect([await group.remove(ids[1]!), (await client.find(ids[1]!)).state]).toEqual([false, 'gone'])
    await group.seek('first')
    expect(await drain()).toEqual([0, 1, 2, 3, 4])
  })

  it('is removed while the group takes it', async () => {
    const [isRemoved, [first]] = await Promise.all([group.remove(ids[3]!), group.receive()])
    expect([isRemoved, first!.body, await drain()]).toEqual([true, 0, [1, 2, 4]])
  })

  it.each(['delayMs', 'deliverAt'])('is removed while it waits for its %s', async (option) => {
    const dueAt = new Date(mesh.now.getTime() + 60_000)
    const delay = option === 'delayMs' ? { delayMs: 60_000 } : { deliverAt: dueAt }
    const { id } = (await Promise.all([5, 6, 7].map((n) => client.publish('a', n, delay))))[1]!
    await client.publish('a', 8, { ...delay, dedupId: 'trial' })
    expect(await group.get(id)).toMatchObject({ body: 6, state: 'delayed', dueAt })
    await expect(group.promote(id)).rejects.toMatchObject({ code: 'Precondition' })
    expect([await group.remove(id), await group.remove({ dedupId: 'trial' }), await group.remove(id)]).toEqual([
      true,
      true,
      false,
    ])
    await mesh.advance(60_000)
    expect(await drain()).toEqual([0, 1, 2, 3, 4, 5, 7])
  })

  it.each([
    ['without a consumer', async () => {}],
    ['after a consumer has passed it', drain],
    ['after a seek', () => group.seek('new')],
    ['after another removal', async () => group.remove((await stream.append('a', 5)).id)],
  ])('is not missed if it was removed before retention took it, %s', async (_, then) => {
    await group.remove(ids[1]!)
    await stream.setRetention({ count: 1 })
    await then()
    expect([(await group.lag()).missed, (await stream.group('other').lag()).missed]).toEqual([4, 5])
  })

  it('is shown by get, peek and list, after the messages that the group has taken', async () => {
    expect(await group.get(ids[3]!)).toMatchObject({ id: ids[3], body: 3, state: 'ready', attempt: 1 })
    expect(await group.promote(ids[3]!)).toBe(false)
    await group.declare({ maxLength: 2, overflow: 'reject' })
    await group.receive()
    await group.remove(ids[3]!)
    expect(bodiesOf(await group.peek({ max: 10 }))).toEqual([1, 2, 4])
    const first = await group.list({ max: 2 })
    const second = await group.list({ after: first.next })
    expect([bodiesOf(first.messages), bodiesOf(second.messages), second.next]).toEqual([[1, 2], [4], undefined])
    expect((await group.list({ origin: 'jobs' })).messages).toEqual([])
  })
})
