/** Groups through the SDK, on the virtual clock: once from the tail of their stream, and once from its segments. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { Client, Group, Message, Stream } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

let mesh: TestMesh
let client: Client
let orders: Stream
let group: Group

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
  orders = client.stream('orders')
  group = orders.group('g')
})

afterEach(() => mesh.close())

const upTo = (count: number, from = 0) => Array.from({ length: count }, (_, i) => from + i)
const bodiesOf = (messages: readonly Message[]) => messages.map(({ body }) => body)

/** Receives and acknowledges until the group is empty. */
async function drain(from = group): Promise<Message[]> {
  const all: Message[] = []
  for (
    let messages = await from.receive({ max: 500 });
    messages.length > 0;
    messages = await from.receive({ max: 500 })
  ) {
    all.push(...messages)
    await Promise.all(messages.map((message) => message.ack()))
  }
  return all
}

describe.each(['the tail', 'segments'])('a group that reads from %s', (source) => {
  beforeEach(() => orders.declare({ retention: 'forever', ...(source === 'segments' && { segmentBytes: 16_384 }) }))

  /** A large message on another topic makes the stream seal all before it. */
  async function append(numbers: readonly number[], keyOf?: (n: number) => string) {
    const acks = await Promise.all(numbers.map((n) => orders.append('a', n, { key: keyOf?.(n) })))
    await orders.append('filler', 'x'.repeat(200_000))
    return acks
  }

  it('gets the partition and offset of each message, also after a removal, a retry and a redrive', async () => {
    await orders.declare({ retention: 'forever', partitions: 3 })
    const acks = await append(upTo(3_000), (n) => `key${n % 700}`)
    await group.declare({ match: 'a' })
    await group.remove(acks.splice(5, 1)[0]!.id)
    const [retried, rejected] = await group.receive({ max: 2 })
    await Promise.all([retried!.nack(), rejected!.reject()])
    await client.queue('meshmq.dead-letters').redrive()
    const messages = (await drain()).sort((a, b) => Number(a.body) - Number(b.body))
    expect(messages.map(({ id, partition, offset }) => ({ id, partition, offset }))).toEqual(acks)
  })

  it('gets each message once, with its id and time, whatever other groups do', async () => {
    const acks = await append(upTo(3_000))
    const published = mesh.now
    await mesh.advance(5_000)
    const other = orders.group('other')
    await Promise.all([group.declare({ match: 'a' }), other.declare({ start: { offset: 2_999 } })])
    expect(await group.lag()).toEqual({ messages: 3_000, ms: 5_000, missed: 0 })
    const messages = await drain()
    expect(bodiesOf(messages)).toEqual(upTo(3_000))
    expect(messages.map(({ id }) => id)).toEqual(acks.map(({ id }) => id))
    expect(messages[0]).toMatchObject({ topic: 'a', timestamp: published })
    expect((await drain(other)).map(({ topic }) => topic)).toEqual(['a', 'filler'])
    expect(await group.lag()).toEqual({ messages: 0, ms: 0, missed: 0 })
  })

  it('keeps the order of keys, retries, and dead-letters messages that the retention has removed', async () => {
    const acks = await append(upTo(4), (n) => `key ${n % 2}`)
    await group.declare({ match: 'a', maxAttempts: 2, retry: { initialMs: 1_000 } })
    const [first, second] = await group.receive({ max: 10 })
    expect([first, second]).toMatchObject([{ body: 0, key: 'key 0' }, { body: 1 }])
    await orders.setRetention({ count: 1 })
    await Promise.all([first!.nack({ delayMs: 1_000 }), second!.reject()])
    expect(await group.get(acks[2]!.id)).toMatchObject({ body: 2 })
    expect(bodiesOf(await drain())).toEqual([3])
    await mesh.advance(1_000)
    expect(await drain()).toMatchObject([{ body: 0, attempt: 2 }, { body: 2 }])
    expect(await client.queue('meshmq.dead-letters').redrive()).toBe(1)
    expect(await drain()).toMatchObject([{ id: acks[1]!.id, body: 1 }])
  })

  it('seeks, which ends the deliveries in flight, and a dry run changes nothing', async () => {
    await append(upTo(5))
    await mesh.advance(1_000)
    const time = mesh.now
    await append(upTo(5, 5))
    await group.declare({ match: 'a', start: { time } })
    const [held] = await group.receive()
    expect(await group.seek({ offset: 3 }, { dryRun: true })).toMatchObject({ after: 9 })
    expect(held).toMatchObject({ body: 5, signal: { aborted: false } })
    await group.seek({ offset: 3 })
    expect(held!.signal.aborted).toBe(true)
    await held!.nack()
    expect(bodiesOf(await drain())).toEqual(upTo(7, 3))
    expect(await group.seek('first')).toEqual({ before: 0, after: 12 })
    await mesh.advance(0)
    expect(await group.purge()).toEqual({ ready: 10, delayed: 0 })
    expect(await drain()).toEqual([])
  })

  it('counts what the retention removes before it is taken', async () => {
    await group.declare({ match: 'a' })
    await append(upTo(10))
    await orders.setRetention({ count: 4 })
    expect(await group.lag()).toMatchObject({ messages: 3, missed: 7 })
    await expect(group.seek({ offset: 2 })).rejects.toMatchObject({ code: 'OffsetGone' })
    await group.declare({ start: { offset: 99 } })
    expect(bodiesOf(await drain())).toEqual([7, 8, 9])
    expect(await group.lag()).toMatchObject({ messages: 0, missed: 7 })
  })

  it('stays behind at its length limit, and drops nothing', async () => {
    await append(upTo(20), () => 'one key')
    await group.declare({ match: 'a', maxLength: 5, overflow: 'drop-oldest' })
    const [held] = await group.receive()
    expect(await group.receive()).toEqual([])
    const stats = await group.stats()
    expect([stats.ready - stats.group!.unread![0]!, stats.group]).toMatchObject([5, { isBlocked: true, offsets: [6] }])
    await held!.ack()
    expect(bodiesOf(await drain())).toEqual(upTo(19, 1))
  })
})

it('A consumer of a group gets new messages of all partitions, until the stream is deleted', async () => {
  await orders.declare({ bind: 'orders.#', retention: 'forever', partitions: 2 })
  await client.publish('orders.old', -1)
  await group.declare({ start: 'new' })
  const seen: unknown[] = []
  const { closed } = await group.consume(({ body }) => void seen.push(body))
  await orders.declare({ retention: 'forever', partitions: 5 })
  await Promise.all(upTo(50).map((n) => client.publish('orders.new', n, { key: `${n}` })))
  await mesh.advance(0)
  expect(seen.toSorted()).toEqual(upTo(50).toSorted())
  const ending = expect(closed).rejects.toMatchObject({ code: 'Cancelled' })
  await orders.delete()
  await ending
})

it('A group needs its stream, and a name that no other queue has', async () => {
  await expect(group.declare()).rejects.toMatchObject({ code: 'NotFound' })
  await orders.declare({ retention: 'forever' })
  await client.queue('orders.g').declare()
  for (const call of [() => group.declare(), () => group.seek('first'), () => group.lag()]) {
    await expect(call()).rejects.toMatchObject({ code: 'Precondition' })
  }
})
