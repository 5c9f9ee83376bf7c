/** Streams through the SDK, on the virtual clock. */
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import type { Client, ReadOptions, Stream, StreamGap, StreamMessage } from '../../client/index.ts'
import { StreamReads } from '../../node/gateway/reads/stream-reads.ts'
import { TestMesh } from '../../node/testing/index.ts'

const MINUTE = 60_000

let mesh: TestMesh
let client: Client
let orders: Stream

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
  orders = client.stream('orders')
})

afterEach(() => mesh.close())

async function readAll(options: ReadOptions = {}, stream = orders): Promise<StreamMessage[]> {
  const messages: StreamMessage[] = []
  for await (const message of stream.read({ follow: false, ...options })) messages.push(message)
  return messages
}

const bodies = async (options?: ReadOptions, stream?: Stream) =>
  (await readAll(options, stream)).map(({ body }) => body)
const upTo = (count: number, from = 0) => Array.from({ length: count }, (_, i) => from + i)
const appendAll = (numbers: number[]) => Promise.all(numbers.map((number) => orders.append('a', number)))

describe('a stream', () => {
  it('sends a small first page, and then ever larger ones', async () => {
    await orders.declare({ retention: 'forever' })
    await appendAll(upTo(10_000))
    const reads = vi.spyOn(StreamReads.prototype, 'read')
    onTestFinished(() => reads.mockRestore())
    expect(await bodies({ from: { offset: 500 } })).toEqual(upTo(9_500, 500))
    const pages = await Promise.all(reads.mock.results.map(async ({ value }) => (await value).messages.length))
    expect(pages[0]).toBeLessThan(100)
    expect(pages.length).toBeLessThan(7)
  })

  it('keeps appended and published messages in order, for any number of readers', async () => {
    await orders.declare({ bind: 'orders.#', retention: 'forever' })
    const first = await orders.append('other', { n: 1 }, { key: 'k', headers: { h: 1 } })
    const second = await client.publish('orders.paid', 'two', { requireQueue: true })
    await client.publish('unbound', 'three', { requireQueue: false })
    expect(first).toEqual({ id: expect.any(String), partition: 0, offset: 0 })
    for (const messages of [await readAll(), await readAll()]) {
      expect(messages).toMatchObject([
        { id: first.id, topic: 'other', body: { n: 1 }, key: 'k', headers: { h: 1 }, offset: 0, timestamp: mesh.now },
        { id: second.id, topic: 'orders.paid', body: 'two', key: undefined, partition: 0, offset: 1 },
      ])
    }
    expect(await orders.stats()).toMatchObject({
      retention: 'forever',
      segmentBytes: 128 * 1024 * 1024,
      bindings: ['orders.#'],
      messages: 2,
      oldest: mesh.now,
    })
  })

  it('shares an append with the queues and streams that are bound to its topic, each once', async () => {
    const audit = client.stream('audit')
    await audit.declare({ bind: '#', retention: 'forever' })
    await orders.declare({ bind: ['a', '*'], retention: 'forever' })
    await client.queue('jobs').declare()
    await client.queue('jobs').bind('a')
    const { id } = await orders.append('a', 1)
    expect([await bodies(), await bodies({}, audit)]).toEqual([[1], [1]])
    expect(await client.queue('jobs').peek()).toMatchObject([{ id, topic: 'a', body: 1 }])
    expect((await client.admin.route('a')).streams).toEqual([
      { stream: 'audit', patterns: ['#'] },
      { stream: 'orders', patterns: ['*', 'a'] },
    ])
  })

  it('gets nothing of an append that a full queue rejects', async () => {
    await orders.declare({ retention: 'forever' })
    await client.queue('jobs').declare({ maxLength: 1, overflow: 'reject' })
    await client.queue('jobs').bind('a')
    const results = await Promise.allSettled([orders.append('a', 0), orders.append('a', 1), orders.append('b', 2)])
    expect(results).toMatchObject([
      { value: { offset: 0 } },
      { reason: { code: 'QueueFull' } },
      { value: { offset: 1 } },
    ])
    expect(await bodies()).toEqual([0, 2])
  })

  it('tells each of many appends its offset, also if they alternate between streams and partitions', async () => {
    const wide = client.stream('wide')
    await orders.declare({ retention: 'forever' })
    await wide.declare({ retention: 'forever', partitions: 3 })
    const streamOf = (n: number) => (n % 2 === 0 || n > 9_000 ? orders : wide)
    const acks = await Promise.all(upTo(15_000).map((n) => streamOf(n).append(`t.${n % 3}`, n, { key: `k${n % 7}` })))
    const messages = [...(await readAll()), ...(await readAll({}, wide))].sort((a, b) => a.body - b.body)
    expect(messages.map(({ id, partition, offset }) => ({ id, partition, offset }))).toEqual(acks)
    expect(new Set(acks.map(({ partition }) => partition)).size).toBe(3)
  })

  it('stores a dedupId once, whatever the topic, until it is deleted', async () => {
    const other = client.stream('other')
    for (const stream of [orders, other]) await stream.declare({ retention: 'forever' })
    await appendAll([0])
    const { id } = await orders.append('a', 1, { dedupId: 'x' })
    await appendAll([0])
    expect(await orders.append('b', 2, { dedupId: 'x' })).toEqual({ id, duplicate: true, partition: 0, offset: 1 })
    expect(await other.append('a', 3, { dedupId: 'x' })).toMatchObject({ offset: 0 })
    await orders.delete()
    await orders.declare({ retention: 'forever' })
    expect(await orders.append('a', 4, { dedupId: 'x' })).toMatchObject({ offset: 0 })
  })

  it('counts as a taker for dedupId and requireQueue on a topic without a queue', async () => {
    await orders.declare({ bind: 'a', retention: 'forever' })
    const options = (dedupId: string) => ({ dedupId, requireQueue: true })
    for (let i = 0; i < 2; i++) {
      await client.publish('a', 1, options('x'))
      await client.transaction((tx) => tx.publish('a', 2, options('y')))
    }
    expect(await orders.stats({ consistent: true })).toMatchObject({ messages: 2 })
  })

  it('gets delayed and scheduled messages when they are due, and those of transactions', async () => {
    await orders.declare({ bind: 'a', retention: 'forever' })
    await client.publish('a', 'delayed', { delayMs: 2 * MINUTE })
    await client.publish('a', 'at', { deliverAt: Number(mesh.now) + MINUTE })
    await client.schedule('tick', { everyMs: 3 * MINUTE }, { topic: 'a', body: 'tick' })
    await client.transaction((tx) => tx.publish('a', 'in a transaction'))
    expect(await orders.stats()).toMatchObject({ messages: 1, delayed: 2 })
    await mesh.advance(3 * MINUTE)
    expect(await bodies()).toEqual(expect.arrayContaining(['tick']))
    expect((await bodies()).filter((body) => body !== 'tick')).toEqual(['in a transaction', 'at', 'delayed'])
  })

  it('is only extended by declare, and shortened by setRetention', async () => {
    await orders.declare({ bind: 'a', retention: { count: 5, ageMs: MINUTE }, partitions: 1 })
    await appendAll(upTo(8))
    await orders.declare({ bind: 'b', retention: { count: 2 } })
    expect(await orders.stats()).toMatchObject({ messages: 5, bindings: ['a', 'b'] })
    expect((await orders.stats()).retention).toEqual({ count: 5 })
    await orders.setRetention({ count: 2 })
    await orders.unbind('a')
    await orders.bind('c')
    expect(await bodies()).toEqual([6, 7])
    expect(await client.admin.streams()).toMatchObject([{ bindings: ['b', 'c'], partitions: [{ first: 6, next: 8 }] }])
  })

  it('removes old messages while nothing else happens, and continues its offsets', async () => {
    await orders.declare({ retention: { ageMs: 2 * MINUTE } })
    await orders.append('a', 0)
    await mesh.advance(MINUTE)
    await orders.append('a', 1)
    await mesh.advance(MINUTE + 1_000)
    expect(await bodies()).toEqual([1])
    await mesh.advance(MINUTE)
    expect(await orders.stats()).toMatchObject({ messages: 0, bytes: 0, oldest: undefined })
    expect(await orders.append('a', 2)).toMatchObject({ offset: 2 })
  })

  it('rejects bad input with an error that names the cause', async () => {
    await client.queue('jobs').declare()
    await orders.declare({ retention: 'forever' })
    await client.admin.setLimit('partitions', 1_000)
    const missing = client.stream('missing')
    const calls: [call: () => Promise<unknown>, code: string, message: RegExp][] = [
      [() => client.stream('jobs').declare({ retention: 'forever' }), 'Precondition', /name of a queue/],
      [() => client.queue('orders').declare(), 'Precondition', /name of a stream/],
      [() => client.stream('a b').declare({ retention: 'forever' }), 'Validation', /stream name/],
      [() => orders.declare(undefined as never), 'Validation', /retention must be/],
      [() => orders.declare({ retention: {} }), 'Validation', /retention must be/],
      [() => orders.declare({ retention: { count: 0 } }), 'Validation', /count must be/],
      [() => orders.declare({ retention: { days: 1 } as never }), 'Validation', /unknown limit/],
      [() => orders.declare({ retention: 'forever', partitions: 1_001 }), 'Validation', /partitions/],
      [() => missing.declare({ retention: 'forever', partitions: 1_000 }), 'LimitExceeded', /1000 partitions/],
      [() => orders.append('a', 1, { delayMs: 1 } as never), 'Validation', /delayMs/],
      [() => orders.append('a.*', 1), 'Validation', /topic/],
      [() => missing.append('a', 1), 'NotFound', /no stream 'missing'/],
      [() => missing.stats(), 'NotFound', /no stream/],
      [() => readAll({}, missing), 'NotFound', /no stream/],
      [() => readAll({ from: 'latest' as never }), 'Validation', /from must be/],
      [() => readAll({ from: { offset: 1 } }), 'Validation', /beyond the end/],
      [() => readAll({ from: { offset: [0, 0] } }), 'Validation', /1 partition, and 2 offsets/],
      [() => readAll({ from: { after: 'seven' } }), 'Validation', /position/],
    ]
    for (const [call, code, message] of calls) {
      await expect(call(), String(call)).rejects.toMatchObject({ code, message: expect.stringMatching(message) })
    }
  })
})

describe('a reader', () => {
  beforeEach(() => orders.declare({ retention: 'forever' }))

  it('begins at an offset, at a time, or after a position', async () => {
    await appendAll([0, 1, 2])
    await mesh.advance(MINUTE)
    await appendAll([3, 4])
    expect(await bodies({ from: { offset: 1 } })).toEqual([1, 2, 3, 4])
    expect(await bodies({ from: { offset: 5 } })).toEqual([])
    expect(await bodies({ from: { time: Number(mesh.now) - 1 } })).toEqual([3, 4])
    expect(await bodies({ from: { time: new Date(Number(mesh.now) + 1) } })).toEqual([])
    expect(await bodies({ from: { after: (await readAll())[1]!.position } })).toEqual([2, 3, 4])
  })

  it('continues after any position in all partitions, also in those that were added since', async () => {
    await orders.declare({ retention: 'forever', partitions: 3 })
    await Promise.all(upTo(20).map((n) => orders.append('a', n, { key: `k${n % 6}` })))
    const messages = await readAll()
    await orders.declare({ retention: 'forever', partitions: 5 })
    await Promise.all(upTo(20, 20).map((n) => orders.append('a', n, { key: `k${n}` })))
    for (const { body, position } of messages) {
      expect(await bodies({ from: { after: position } })).toEqual(upTo(39 - body, body + 1))
    }
  })

  it('without follow ends at the messages that existed when it began', async () => {
    await Promise.all(upTo(3).map((n) => orders.append('a', new Uint8Array(400_000).fill(n))))
    const seen: number[] = []
    for await (const { body } of orders.read({ follow: false })) {
      seen.push(body[0])
      await orders.append('a', Uint8Array.of(9))
    }
    expect(seen).toEqual([0, 1, 2])
  })

  it('that follows gets a new message without a delay, however long it has waited', async () => {
    await orders.append('a', 'old')
    const reader = orders.read({ from: 'new' })
    const start = await reader.position()
    const next = reader.next()
    await mesh.advance(MINUTE + 1)
    await orders.append('a', 'new')
    const { value } = await next
    expect([value.body, await reader.position()]).toEqual(['new', value.position])
    expect(await bodies({ from: { after: start } })).toEqual(['new'])
    await reader.return!()
  })

  it('fails when retention overtakes it, unless it has onGap', async () => {
    await appendAll(upTo(10))
    await orders.setRetention({ count: 3 })
    const from = { offset: 2 }
    await expect(readAll({ from })).rejects.toMatchObject({
      code: 'OffsetGone',
      message: expect.stringMatching(/2 to 6/),
    })
    const gaps: StreamGap[] = []
    expect(await bodies({ from, onGap: (gap) => gaps.push(gap) })).toEqual([7, 8, 9])
    expect(gaps).toEqual([{ partition: 0, offset: 2, count: 5 }])
  })

  it("from 'first' begins at what is left when it reads, and misses nothing silently after that", async () => {
    await orders.setRetention({ count: 2 })
    await appendAll([0, 1])
    let missed = 0
    const reader = orders.read({ onGap: ({ count }) => (missed += count) })
    await orders.stats({ consistent: true })
    await appendAll([2, 3])
    const seen = [(await reader.next()).value.body]
    await appendAll(upTo(10, 4))
    for await (const { body } of reader) if (seen.push(body) && body === 13) break
    expect([seen, missed]).toEqual([[2, 3, 12, 13], 8])
  })

  it('fails when its stream is deleted, and a position does not fit a new stream of that name', async () => {
    await orders.append('a', 1)
    const reader = orders.read()
    const { position } = (await reader.next()).value
    const waiting = expect(reader.next()).rejects.toMatchObject({ code: 'NotFound' })
    await orders.delete()
    await waiting
    await orders.declare({ retention: 'forever' })
    await appendAll([1, 2])
    await expect(readAll({ from: { after: position } })).rejects.toMatchObject({ code: 'Precondition' })
  })

  it('that follows ends at its signal and when the client closes, and one that does not follow fails', async () => {
    await appendAll([0, 1])
    const stop = new AbortController()
    const [following, finite] = [true, false].map((follow) => orders.read({ follow, signal: stop.signal }))
    await Promise.all([following!.next(), finite!.next()])
    stop.abort()
    expect(await following!.next()).toMatchObject({ done: true })
    await expect(finite!.next()).rejects.toMatchObject({ code: 'Aborted' })

    const last = orders.read({ from: 'new' })
    await last.position()
    const waiting = last.next()
    await client.close()
    expect(await waiting).toMatchObject({ done: true })
  })
})

describe("a reader from 'first'", () => {
  it.each([
    ['the stream was empty', 0, false],
    ['it has told its position', 1, true],
  ])('is told what the retention has removed since %s', async (_, before, asksPosition) => {
    await orders.declare({ retention: { count: 10 } })
    await appendAll(upTo(before))
    const reader = orders.read()
    await (asksPosition ? reader.position() : orders.stats({ consistent: true }))
    await appendAll(upTo(12, before))
    await expect(reader.next()).rejects.toMatchObject({ code: 'OffsetGone' })
  })
})

it('The handle of a group deletes no ordinary queue', async () => {
  await client.queue('orders.billing').declare()
  await expect(orders.group('billing').delete()).rejects.toMatchObject({ code: 'Precondition' })
  await orders.group('absent').delete()
  expect(await client.queue('orders.billing').stats()).toMatchObject({ ready: 0 })
})

it('hundreds of waiting readers do not delay the other queries of their client', async () => {
  await orders.declare({ retention: 'forever' })
  const reads = upTo(600).map(async () => {
    for await (const { body } of orders.read()) return body
  })
  await mesh.advance(1)
  let isAnswered = false
  void orders.stats().then(() => {
    isAnswered = true
  })
  await mesh.advance(1)
  expect(isAnswered).toBe(true)
  await orders.append('a', 7)
  expect(new Set(await Promise.all(reads))).toEqual(new Set([7]))
})
