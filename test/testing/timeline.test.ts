/** `client.timeline` and the publisher in `find`: what they tell, and to whom. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { Client, Queue, Timeline, UserRights } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'

const START = new Date('2027-03-01T09:00:00Z')
const DEAD = 'meshmq.dead-letters'

let mesh: TestMesh
let shop: Client
let worker: Client
let operator: Client
let orders: Queue

const named = (name: string, more = {}) => mesh.connect({ name, logger: false, ...more })
const next = async (queue = orders) => (await queue.receive({ visibilityTimeoutMs: 5_000, autoExtend: false }))[0]!
/** For each message, its stays as `QUEUE END`. */
const staysOf = ({ messages }: Timeline) => messages.map(({ copies }) => copies.map((c) => `${c.queue} ${c.end}`))
const stays = async (text: string, client = operator) => staysOf(await client.timeline(text))

beforeEach(async () => {
  mesh = await TestMesh.start({ now: START })
  shop = await named('shop')
  worker = await named('worker')
  operator = await named('operator')
  orders = worker.queue('orders')
  await orders.declare()
  await orders.bind('orders.*')
})

afterEach(() => mesh.close())

describe('a timeline', () => {
  it('has the publisher, each attempt with its consumer, times and error, and the end', async () => {
    await mesh.advance(1_000)
    const { id } = await shop.publish('orders.created', 'the body', { correlationId: 'order-1', headers: { a: 'pin' } })
    const first = await next()
    await mesh.advance(2_000)
    await first.nack({ delayMs: 0, error: new RangeError('card declined') })
    await next()
    await mesh.advance(60_000)
    await (await next()).ack()

    const timeline = await operator.timeline('order-1')
    const consumer = { name: 'worker' }
    const times = { startedAt: expect.any(Date), endedAt: expect.any(Date) }
    const attempts = [
      { attempt: 1, consumer, ...times, outcome: 'failed', error: 'RangeError: card declined' },
      { attempt: 2, consumer, ...times, outcome: 'timeout' },
      { attempt: 3, consumer, ...times, outcome: 'acknowledged' },
    ]
    const copy = { queue: 'orders', attempts, end: 'acknowledged', endedAt: expect.any(Date), by: consumer }
    const about = { id, topic: 'orders.created', timestamp: first.timestamp, publisher: { name: 'shop' } }
    expect(timeline).toEqual({
      messages: [{ ...about, matchedBy: 'correlationId', streams: [], copies: [copy] }],
      since: expect.any(Date),
      gaps: [],
      isTruncated: false,
      node: (await operator.admin.cluster()).node,
    })
    const seconds = timeline.messages[0]!.copies[0]!.attempts.map((a) =>
      Math.round((+a.endedAt! - +a.startedAt) / 1_000),
    )
    expect(seconds).toEqual([2, 5, 0])
    expect(+timeline.since).toBeGreaterThanOrEqual(+START)
    expect(+timeline.since).toBeLessThan(+first.timestamp)
  })

  it('is found by each kind of id, and an id leads to the messages with its correlation id', async () => {
    const { id } = await shop.publish('orders.a', 1, { correlationId: 'München-7', dedupId: 'once', key: 'ann' })
    const other = await shop.queue('orders').send(2, { correlationId: 'München-7' })
    const reply = await shop.publish('orders.c', 3, { correlationId: id })
    await shop.publish('orders.d', 4, { correlationId: 'München-70', key: 'Ann' })
    const matches = async (text: string) =>
      (await operator.timeline(text)).messages.map(({ id, topic, matchedBy }) => [id, topic, matchedBy])
    const related = [other.id, 'orders', 'correlationId']
    expect(await matches('München-7')).toEqual([[id, 'orders.a', 'correlationId'], related])
    expect(await matches('once')).toEqual([[id, 'orders.a', 'dedupId']])
    expect(await matches('ann')).toEqual([[id, 'orders.a', 'key']])
    expect(await matches(id)).toEqual([[id, 'orders.a', 'id'], related, [reply.id, 'orders.c', 'correlationId']])
    for (const text of ['2027-7002', `${id}999`, `${id.slice(0, -1)}9999999999999999`])
      expect(await matches(text)).toEqual([])
  })

  it('shows the running attempt, under its number', async () => {
    await shop.publish('orders.a', 1, { key: 'k' })
    await (await next()).nack({ delayMs: 0 })
    await next()
    const [copy] = (await operator.timeline('k')).messages[0]!.copies
    expect(copy!.end).toBe('queued')
    const running = { attempt: 2, consumer: { name: 'worker' }, startedAt: expect.any(Date), outcome: 'running' }
    expect(copy!.attempts[1]).toEqual(running)
  })

  it('follows a message through the dead-letter queue, a redrive, a move and a removal', async () => {
    const { id } = await shop.publish('orders.a', 1)
    await (await next()).reject({ error: 'no such article' })
    await operator.queue(DEAD).redrive()
    await operator.queue('parked').declare()
    await operator.queue('orders').move({ to: 'parked' })
    await operator.queue('parked').remove(id)
    const timeline = await operator.timeline(id)
    expect(staysOf(timeline)).toEqual([['orders dead', `${DEAD} moved`, 'orders moved', 'parked removed']])
    const [dead, , , removed] = timeline.messages[0]!.copies
    expect(dead).toMatchObject({ reason: 'rejected', attempts: [{ outcome: 'rejected' }] })
    expect(dead!.attempts[0]!.error).toContain('no such article')
    expect(removed!.by).toEqual({ name: 'operator' })
  })

  it('tells the end of each copy, in queues and in the groups of a stream', async () => {
    for (const name of ['purged', 'deleted']) {
      await worker.queue(name).declare()
      await worker.queue(name).bind('orders.*')
    }
    await worker.stream('log').declare({ retention: 'forever', bind: 'orders.*' })
    const { id } = await shop.publish('orders.a', 1, { ttlMs: 10_000 })
    await operator.queue('purged').purge()
    await operator.queue('deleted').delete()
    const group = worker.stream('log').group('g')
    await group.declare({ start: 'first' })
    await (await group.receive({ waitMs: 0 }))[0]!.ack()
    await mesh.advance(20_000)
    const timeline = await operator.timeline(id)
    expect(timeline.messages[0]!.streams).toEqual(['log'])
    expect(staysOf(timeline)[0]!.sort()).toEqual(
      ['deleted purged', 'log.g acknowledged', `${DEAD} queued`, 'orders expired', 'purged purged'].sort(),
    )
  })

  it("has at most 100 messages, and one publisher's flood does not hide the others", async () => {
    const { id } = await shop.publish('orders.a', 1, { correlationId: 'order-1' })
    const batch = Array.from({ length: 300 }, () => ({ topic: 'orders.b', body: 0, correlationId: 'order-1' }))
    await (await named('flood')).publishBatch(batch)
    const { messages, isTruncated } = await operator.timeline('order-1')
    expect([messages.length, isTruncated, messages[0]!.id]).toEqual([100, true, id])
  })

  it('refuses what is no text', async () => {
    const ack = await shop.publish('orders.a', 1)
    await expect(operator.timeline(ack as never)).rejects.toThrow("not the whole object: pass its 'id'")
    for (const text of ['', 4711, undefined, '\ud83d', 'x'.repeat(70_000)])
      await expect(operator.timeline(text as string)).rejects.toMatchObject({ code: 'Validation' })
    await expect(operator.timeline('a', { max: 1 } as never)).rejects.toMatchObject({ code: 'Validation' })
    await expect(operator.timeline('a', { signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'Aborted' })
  })
})

it('find names the publisher, also after its session has ended', async () => {
  const { id } = await shop.publish('orders.a', 1)
  expect((await operator.find(id)).publisher).toEqual({ name: 'shop' })
  await shop.close()
  await mesh.advance(3_600_000)
  expect((await operator.find(id)).publisher).toEqual({ name: 'shop' })
})

describe('permissions', () => {
  async function userWith(user: string, rights: UserRights, more = {}): Promise<Client> {
    await operator.admin.setUser(user, { rights, ...more })
    return await named(`client-of-${user}`, { user })
  }

  it('show a user only its queues, and no related messages of an id that it may not see', async () => {
    await worker.queue('mail').declare()
    await worker.queue('mail').bind('*.shared')
    const sender = await userWith('sender', { publish: ['#'] })
    const publish = (topic: string) => sender.publish(topic, 1, { correlationId: 'c', requireQueue: false })
    const hidden = await publish('orders.secret')
    const shared = await publish('orders.shared')
    await publish('unrouted')
    const mailer = await userWith('mailer', { read: ['mail'] })
    expect(await stays('c', mailer)).toEqual([['mail queued']])
    expect(await stays(hidden.id, mailer)).toEqual([])
    expect((await mailer.timeline(shared.id)).messages[0]!.publisher).toEqual({ name: 'client-of-sender' })
    expect((await mailer.find(shared.id)).publisher).toEqual({ name: 'client-of-sender' })
    expect(await mailer.find(hidden.id)).not.toHaveProperty('publisher')

    const observer = await userWith('observer', { read: ['#'], observe: true })
    const { messages } = await observer.timeline('c')
    expect(messages.map(({ publisher }) => publisher!.user)).toEqual(['sender', 'sender'])
    expect((await stays('c')).at(-1)).toEqual([])
    for (const client of [sender, await userWith('watcher', { observe: true })])
      await expect(client.timeline('c')).rejects.toThrow("lacks the right 'read'")
  })

  it('apply before the messages are counted', async () => {
    await worker.queue('mail').declare()
    await shop.queue('mail').send(1, { key: 'k' })
    await shop.queue('orders').sendBatch(Array.from({ length: 200 }, () => ({ body: 0, key: 'k' })))
    const timeline = await (await userWith('mailer', { read: ['mail'] })).timeline('k')
    expect([staysOf(timeline), timeline.isTruncated]).toEqual([[['mail queued']], false])
  })

  it("show a user its own dead letters in the shared queue, and not another queue's", async () => {
    await worker.queue('mail').declare()
    await worker.queue('mail').bind('orders.*')
    const { id } = await shop.publish('orders.a', 1)
    await (await next()).reject({ error: 'the secret of billing' })
    await (await next(worker.queue('mail'))).reject()
    const timeline = await (await userWith('mailer', { read: ['mail'] })).timeline(id)
    expect(staysOf(timeline)).toEqual([['mail dead', `${DEAD} queued`]])
    expect(JSON.stringify(timeline)).not.toContain('secret')
  })

  it("hide an exclusive queue from other users' patterns, also once it is deleted", async () => {
    const ann = await userWith('ann', { subscribe: ['news'], read: ['own'] })
    const bob = await userWith('bob', { read: ['#'] })
    const subscription = await ann.subscribe('news', () => {})
    const { id } = await shop.publish('news', 1)
    await mesh.settled()
    const ends = () => Promise.all([ann, bob, operator].map(async (client) => (await stays(id, client)).length))
    expect(await ends()).toEqual([1, 0, 1])
    await subscription.close()
    await mesh.advance(60_000)
    expect(await ends()).toEqual([1, 0, 1])
  })

  it('hide a denied stream and its groups, also once they are deleted', async () => {
    const stream = worker.stream('salaries')
    await stream.declare({ retention: 'forever' })
    await stream.group('g').declare()
    const { id } = await stream.append('salaries', 1)
    await (await stream.group('g').receive())[0]!.ack()
    const denied = await userWith('denied', { read: ['#'] }, { denied: { read: ['salaries'] } })
    const reader = await userWith('reader', { read: ['salaries'] })
    expect(await stays(id, denied)).toEqual([])
    expect((await reader.timeline(id)).messages).toMatchObject([{ streams: ['salaries'] }])
    await stream.delete()
    expect(await stays(id, denied)).toEqual([])
  })

  it("hide the dead letters of a denied stream's group, also once the group is deleted", async () => {
    const stream = worker.stream('salaries')
    await stream.declare({ retention: 'forever' })
    await stream.group('g').declare()
    const { id } = await stream.append('salaries', 1)
    await (await stream.group('g').receive())[0]!.reject()
    await stream.group('g').delete()
    const denied = await userWith('denied', { read: ['*.g'] }, { denied: { read: ['salaries'] } })
    expect((await stays(id))[0]).toContain(`${DEAD} queued`)
    expect(await stays(id, denied)).toEqual([])
  })

  it("hide the errors of a dead-letter queue's handler from those who may not read that queue", async () => {
    await worker.queue('failures').declare()
    await worker.queue('mail').declare({ deadLetter: 'failures' })
    const { id } = await shop.queue('mail').send(1)
    await (await next(worker.queue('mail'))).reject({ error: 'no such address' })
    await (await next(worker.queue('failures'))).reject({ error: 'db-7.internal is down' })
    const errors = async (client: Client) =>
      (await client.timeline(id)).messages[0]!.copies.flatMap(({ attempts }) => attempts.map(({ error }) => error))
    const [own, foreign] = [expect.stringContaining('address'), expect.stringContaining('db-7')]
    expect(await errors(operator)).toEqual([own, foreign])
    expect(await errors(await userWith('mailer', { read: ['mail'] }))).toEqual([own, undefined])
  })

  it("keep a service's latest error from customers, although they may call it and observe", async () => {
    await worker.respond('price', ({ body }) => Promise.reject(new Error(`no price for ${body}`)))
    const rights = { observe: true, publish: ['price'], read: ['inbox.{{sub}}'] }
    await operator.admin.setUser('customer', { rights, trust: { 'shop:aud=web': true } })
    const page = (sub: string) => named('page', { user: 'customer', claims: { sub } })
    await expect((await page('ann')).request('price', "ann's medicine")).rejects.toThrow()
    expect(JSON.stringify(await operator.admin.services())).toContain('medicine')
    expect(JSON.stringify(await (await page('bob')).admin.services())).not.toContain('medicine')
  })

  it("give a customer no names but its own, and nothing of the backend's queues", async () => {
    const rights = { read: ['inbox.{{sub}}'], write: ['orders', 'inbox.{{sub}}'] }
    await operator.admin.setUser('customer', { rights, trust: { 'shop:aud=web': true } })
    const ann = await named('page', { user: 'customer', claims: { sub: 'ann' } })
    await worker.queue('inbox.ann').declare()
    await ann.queue('orders').send(1, { correlationId: 'c' })
    await (await next()).nack({ error: 'db-7.internal is down' })
    const { id } = await shop.queue('inbox.ann').send(2, { correlationId: 'c' })
    expect(await ann.find(id)).not.toHaveProperty('publisher')
    await operator.queue('inbox.ann').remove(id)
    await ann.queue('inbox.ann').send(3, { correlationId: 'c' })
    const timeline = await ann.timeline('c')
    expect(staysOf(timeline)).toEqual([['inbox.ann removed'], ['inbox.ann queued']])
    expect(timeline.messages.map(({ publisher }) => publisher)).toEqual([undefined, { name: 'page' }])
    expect(JSON.stringify(timeline)).not.toMatch(/shop|worker|operator|internal/)
  })
})
