/** Groups together with the features of queues, on the virtual clock: from the tail of their stream, and from its segments. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { Client, Group, GroupOptions, Message, PublishOptions, Queue, Stream } from '../../client/index.ts'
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

const bodiesOf = (messages: readonly { readonly body: unknown }[]) => messages.map(({ body }) => body)
const deadLetters = () => client.queue('meshmq.dead-letters')

/** Receives and settles until the queue is empty. */
async function drain(from: Queue = group, how: 'ack' | 'reject' = 'ack'): Promise<Message[]> {
  const all: Message[] = []
  for (let [message] = await from.receive(); message !== undefined; [message] = await from.receive()) {
    all.push(message)
    await message[how]()
  }
  return all
}

describe.each(['the tail', 'segments'])('a group that reads from %s', (source) => {
  beforeEach(() => {
    return orders.declare({ bind: 'a', retention: 'forever', ...(source === 'segments' && { segmentBytes: 16_384 }) })
  })

  /** Publishes 0, 1, 2, … with these options, and declares the group. A large message makes the stream seal them. */
  async function fill(options: readonly PublishOptions[], settings: GroupOptions = {}): Promise<string[]> {
    const acks = await Promise.all(options.map((each, n) => client.publish('a', n, each)))
    await orders.append('filler', 'x'.repeat(10_000))
    await group.declare({ match: 'a', ...settings })
    return acks.map(({ id }) => id)
  }

  it('delivers what a queue on the same topic delivers', async () => {
    const twin = client.queue('twin')
    await twin.declare()
    await twin.bind('a')
    await client.schedule('tick', { everyMs: 1_000 }, { topic: 'a', body: 'tick' })
    await mesh.advance(1_000)
    await fill([{ headers: { tenant: 'é' } }, { key: '🔑' }, { dedupId: 'once' }, { dedupId: 'once' }])
    const seenIn = async (queue: Queue) =>
      (await drain(queue)).map(({ id, topic, key, headers, timestamp, body, attempt, scheduledFor }) => {
        return { id, topic, key, headers, timestamp, body, attempt, scheduledFor }
      })
    const expected = await seenIn(twin)
    expect(expected).toHaveLength(4)
    expect(await seenIn(group)).toEqual(expected)
  })

  it.each([
    [undefined, [2, 1, 3, 0]],
    [5, [2, 3, 0, 1]],
  ])('orders by priority, with maxPriority %s', async (maxPriority, order) => {
    await fill([{ priority: 1 }, {}, { priority: 7 }, { priority: 3 }], { maxPriority })
    expect(bodiesOf(await drain())).toEqual(order)
  })

  it('gives each key to as many handlers as perKey allows', async () => {
    await fill([{ key: 'x' }, { key: 'x' }, { key: 'x' }, { key: 'y' }], { perKey: { concurrency: 2 } })
    const held = await group.receive({ max: 10 })
    expect(bodiesOf(held).toSorted()).toEqual([0, 1, 3])
    expect(await group.receive()).toEqual([])
    await held[0]!.ack()
    expect(bodiesOf(await drain())).toEqual([2])
  })

  it('counts its own TTL from when it takes a message, and ignores that of the message', async () => {
    await fill([{ ttlMs: 10 }, {}], { ttlMs: 1_000 })
    await mesh.advance(5_000)
    expect(bodiesOf(await group.receive())).toEqual([0])
    await mesh.advance(1_000)
    expect(await deadLetters().peek()).toMatchObject([{ body: 1, deadLetters: [{ reason: 'expired' }] }])
  })

  it.each(['its own', 'an override'])('takes nothing while its consumer is busy, with a TTL by %s', async (by) => {
    await fill([{}, {}, {}, {}, {}], { maxLength: 2, overflow: 'reject', ...(by === 'its own' && { ttlMs: 1_000 }) })
    if (by === 'an override') await client.admin.setQueues('#', { ttlMs: 1_000 })
    const [held] = await group.receive({ visibilityTimeoutMs: 60_000 })
    await mesh.advance(5_000)
    await held!.ack()
    expect(bodiesOf([held!, ...(await drain())])).toEqual([0, 2, 3, 4])
  })

  it('keeps to its rate', async () => {
    await fill([{}, {}, {}, {}, {}], { rate: { count: 2, perMs: 1_000 } })
    const seen: unknown[] = []
    await group.consume(({ body }) => void seen.push(body))
    await mesh.advance(900)
    expect(seen).toEqual([0, 1])
    await mesh.advance(1_200)
    expect(seen).toEqual([0, 1, 2, 3, 4])
  })

  it('serves a single active consumer, and the next one goes on where it stopped', async () => {
    await fill([{}, {}, {}], { singleActive: true })
    const [first, second]: unknown[][] = [[], []]
    const active = await group.consume(({ body }) => void first!.push(body), { prefetch: 1 })
    await group.consume(({ body }) => void second!.push(body), { prefetch: 1 })
    await mesh.advance(100)
    await active.close()
    await group.seek({ offset: 1 })
    await mesh.advance(100)
    expect([first, second]).toEqual([
      [0, 1, 2],
      [1, 2],
    ])
  })

  it('takes nothing while it is paused, and goes on by itself', async () => {
    await fill([{}, {}])
    await group.pause({ forMs: 500 })
    const seen: unknown[] = []
    await group.consume(({ body }) => void seen.push(body))
    expect(await group.receive()).toEqual([])
    expect(await group.stats()).toMatchObject({ ready: 2, group: { offsets: [0], unread: [2] } })
    await mesh.advance(500)
    expect(seen).toEqual([0, 1])
  })

  it.each([
    ['a queue', 'failed'],
    ['a topic', { topic: 'failures' }],
    ['an exchange, with the topic as the key', { exchange: 'amq.topic' }],
  ])('sends dead letters to %s, and not to the stream again', async (_, deadLetter) => {
    const failed = client.queue('failed')
    await failed.declare()
    const ids = await fill([{ key: 'x' }, {}], { deadLetter })
    await failed.bind(typeof deadLetter === 'object' && 'topic' in deadLetter ? deadLetter.topic : 'a')
    expect(await drain(group, 'reject')).toHaveLength(2)
    const death = { queue: 'orders.g', reason: 'rejected' }
    expect(await failed.peek({ max: 5 })).toMatchObject(ids.map((id, body) => ({ id, body, deadLetters: [death] })))
    if (typeof deadLetter !== 'string') return
    expect(await failed.redrive()).toBe(2)
    expect(await drain()).toMatchObject([{ body: 0, key: 'x' }, { body: 1 }])
  })

  it('moves what it has taken, and the messages outlive the stream', async () => {
    const ids = await fill([{}, {}, {}])
    const other = client.queue('other')
    await other.declare()
    expect(await group.move({ to: 'other' })).toBe(0)
    await (await group.receive())[0]!.ack()
    expect(await group.move({ to: 'other' })).toBe(2)
    await orders.delete()
    expect(await drain(other)).toMatchObject([1, 2].map((body) => ({ id: ids[body], body })))
  })

  it('moves its unread messages on request, also while it is paused, and only those that match', async () => {
    await fill([{}, { key: 'x' }, {}, {}, {}])
    const other = client.queue('other')
    await other.declare()
    await (await group.receive())[0]!.ack()
    await group.seek('first')
    await group.pause()
    await group.declare({ ttlMs: 1_000 })
    await expect(group.move({ to: 'other', unread: true })).rejects.toMatchObject({ code: 'Precondition' })
    await group.declare({ ttlMs: null })
    const move = async (options: object) => {
      const moving = group.move({ to: 'other', unread: true, ...options })
      await mesh.advance(5_000)
      return await moving
    }
    expect([await move({ max: 2, perSecond: 1 }), (await other.stats()).ready]).toEqual([2, 2])
    expect([await move({}), (await group.stats()).ready]).toEqual([3, 0])
    expect(bodiesOf(await drain(other))).toEqual([0, 1, 2, 3, 4])
  })

  it('acknowledges in a transaction, which fails as a whole after a seek', async () => {
    await fill([{}, {}])
    const paid = client.queue('paid')
    await paid.declare()
    const pay = (message: Message) =>
      client.transaction((tx) => {
        tx.ack(message)
        tx.send('paid', message.body)
      })
    const [first, second] = await group.receive({ max: 2 })
    await pay(first!)
    await group.seek({ offset: 1 })
    await expect(pay(second!)).rejects.toMatchObject({ code: 'LeaseLost' })
    expect([bodiesOf(await drain(paid)), bodiesOf(await drain())]).toEqual([[0], [1]])
  })

  it('keeps the results of jobs under the ids of their publishes, and a replay replaces them', async () => {
    const ids = await fill([{}, {}], { results: { ttlMs: 60_000 } })
    let factor = 10
    await group.consume(({ body }) => factor + body)
    await mesh.advance(100)
    expect(await Promise.all(ids.map((id) => group.result(id)))).toEqual([10, 11])
    factor = 20
    await group.seek({ offset: 1 })
    await mesh.advance(100)
    expect(await Promise.all(ids.map((id) => group.result(id)))).toEqual([10, 21])
  })

  it('forgets the failure of a job that a seek repeats', async () => {
    const ids = await fill([{}, {}], { results: { ttlMs: 60_000 } })
    const [done, failed] = await group.receive({ max: 2 })
    await Promise.all([done!.ack(), failed!.reject()])
    const states = () => Promise.all(ids.map(async (id) => (await group.job(id))?.state))
    expect(await states()).toEqual(['completed', 'rejected'])
    await group.seek('first')
    await group.receive()
    expect(await states()).toEqual(['completed', undefined])
  })

  it('is one of several in which a message is found', async () => {
    const twin = client.queue('twin')
    await Promise.all([twin.declare(), twin.bind('a')])
    const [, id] = await fill([{}, {}])
    const [second, third] = [orders.group('second'), orders.group('third')]
    await Promise.all([second.declare(), third.declare()])
    await group.receive()
    await second.receive({ max: 2 })
    await drain(third, 'reject')
    const { copies } = await client.find(id!)
    expect(copies.map(({ queue, state }) => `${queue} ${state}`).toSorted()).toEqual([
      'meshmq.dead-letters waiting',
      'orders.g waiting',
      'orders.second held',
      'twin waiting',
    ])
  })

  it('finds, gets and removes by id what it has taken', async () => {
    const ids = await fill([{}, {}, {}, {}])
    // The publisher has long since seen its confirms.
    await client.publish('a', 'later')
    expect(await drain()).toHaveLength(5)
    await group.seek('first')
    expect(await group.get(ids[1]!)).toMatchObject({ body: 1, state: 'ready' })
    const [held] = await group.receive()
    for (const [body, id] of ids.entries()) expect(await group.get(id)).toMatchObject({ id, body })
    expect(await client.find(ids[2]!)).toMatchObject({ topic: 'a', copies: [{ queue: 'orders.g' }] })
    expect([await group.remove(ids[0]!), await group.remove(ids[2]!)]).toEqual([true, true])
    expect(held!.signal.aborted).toBe(true)
    expect(bodiesOf(await drain())).toEqual([1, 3, 'later'])
  })

  it.each([0, 60])('leaves dead letters that are all found by id, among %i others', async (others) => {
    const dead = deadLetters()
    const twin = client.queue('twin')
    await Promise.all([twin.declare(), twin.bind('a')])
    const ids = await fill([{}, {}])
    const second = orders.group('second')
    await second.declare({ match: 'a' })
    for (const queue of [twin, group, second]) {
      await drain(queue, 'reject')
      // The copies are too far apart in the log for one read.
      for (let i = 0; i < 2; i++) await client.publish('other', new Uint8Array(600_000), { requireQueue: false })
    }
    await Promise.all(Array.from({ length: others }, () => twin.send('other')))
    await drain(twin, 'reject')
    expect(await dead.get(ids[0]!, { origin: second.name })).toMatchObject({ body: 0 })
    expect([await dead.redrive({ ids: [ids[0]!] }), await dead.remove(ids[1]!)]).toEqual([3, true])
    expect(await dead.stats({ consistent: true })).toMatchObject({ ready: others })
  })

  it('follows settings by pattern, and is not dropped by their length limit', async () => {
    await client.admin.setQueues('orders.*', { maxAttempts: 1, maxLength: 1, overflow: 'drop-oldest' })
    await fill([{}, {}, {}])
    await (await group.receive())[0]!.nack()
    expect([bodiesOf(await drain()), bodiesOf(await deadLetters().peek())]).toEqual([[1, 2], [0]])
  })
})

describe('a group gets messages only from its stream', () => {
  const refusal = { code: 'Precondition', message: expect.stringContaining("'orders.g' is a group") }
  const byDefaultExchange = { exchange: '', key: 'orders.g' }

  beforeEach(() => orders.declare({ retention: 'forever' }))

  it('and is refused as any other target', async () => {
    const other = client.queue('other')
    await Promise.all([group.declare(), other.declare()])
    const { id } = await other.send('dead')
    await drain(other, 'reject')
    await other.send('ready')
    for (const call of [
      () => group.send(1),
      () => client.transaction((tx) => tx.send('orders.g', 1)),
      () => other.move({ to: 'orders.g' }),
      () => other.declare({ deadLetter: 'orders.g' }),
      () => other.declare({ deadLetter: byDefaultExchange }),
      () => client.admin.setQueues('other', { deadLetter: 'orders.g' }),
      () => client.schedule('tick', { everyMs: 1_000 }, { queue: 'orders.g', body: 1 }),
      () => deadLetters().redrive({ to: 'orders.g' }),
      () => deadLetters().redrive({ to: 'orders.g', ids: [id] }),
    ]) {
      await expect(call()).rejects.toMatchObject(refusal)
    }
    expect([await drain(), bodiesOf(await drain(other))]).toEqual([[], ['ready']])
  })

  it('even if a schedule or a route for dead letters has named it before it existed', async () => {
    const other = client.queue('other')
    await other.declare({ deadLetter: byDefaultExchange })
    await client.schedule('tick', { everyMs: 1_000 }, { queue: 'orders.g', body: 1 })
    await group.declare()
    await other.send('dead')
    await drain(other, 'reject')
    await mesh.advance(1_000)
    expect([await drain(), bodiesOf(await deadLetters().peek())]).toEqual([[], ['dead']])
    expect(await client.schedules()).toMatchObject([{ skipped: 1, problem: { message: refusal.message } }])
  })

  it('and its own dead letters', async () => {
    await group.declare()
    const { id } = await orders.append('a', 1)
    for (const options of [{}, { ids: [id] }, { origin: 'orders.g', to: 'orders.g' }]) {
      await drain(group, 'reject')
      expect(await deadLetters().redrive(options)).toBe(1)
    }
    expect(bodiesOf(await drain())).toEqual([1])
  })
})

describe('the definitions', () => {
  it.each([{ maxPriority: 5 }, { durable: false }])('of a group with %o can be imported', async (settings) => {
    await orders.declare({ retention: 'forever' })
    await group.declare(settings)
    const definitions = await client.admin.exportDefinitions()
    await orders.delete()
    for (const _ of ['creates', 'changes nothing']) await client.admin.importDefinitions(definitions)
    expect(await client.admin.exportDefinitions()).toEqual(definitions)
  })

  it.each(['orders', 'orders.g'])('can be imported with a schedule that named %s before it existed', async (queue) => {
    await client.schedule('tick', { everyMs: 1_000 }, { queue, body: 1 })
    await orders.declare({ retention: 'forever' })
    await group.declare()
    const definitions = await client.admin.exportDefinitions()
    await Promise.all([orders.delete(), client.unschedule('tick')])
    await client.admin.importDefinitions(definitions)
    expect(await client.admin.exportDefinitions()).toEqual(definitions)
  })

  it('are not imported in part if they give keys to a stream that has had messages', async () => {
    await orders.declare({ retention: 'forever' })
    const streams = [
      { stream: 'new', retention: 'forever' },
      { stream: 'orders', retention: 'forever', maxKeys: 9 },
    ] as const
    await client.admin.importDefinitions({ streams }, { dryRun: true })
    await orders.append('a', 1)
    await expect(client.admin.importDefinitions({ streams })).rejects.toThrow('nothing was imported')
  })
})
