/** Tests keys, priorities and dispatch policies from end to end, on real nodes. */
import { afterAll, beforeAll, expect, it } from 'vitest'
import type { Client } from '../../client/index.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { Held } from '../support/held.ts'
import { LoopbackMesh } from './mesh.ts'

let shared: LoopbackMesh

beforeAll(async () => {
  shared = await LoopbackMesh.start()
})

afterAll(() => shared.close())

/** Three clients, each of another node. */
const clients = (): Promise<Client[]> => Promise.all(shared.ids.map((id) => shared.client(id, { logger: false })))

it('A key and a priority are delivered and peeked, also after a restart of all nodes', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start())
  const client = await mesh.clientOf(undefined, { logger: false })
  const jobs = client.queue('jobs')
  await jobs.declare()
  await jobs.bind('work.*')
  await client.publish('work.a', 'plain')
  await jobs.send('with both', { key: 'acme', priority: 9 })
  await client.publishBatch([{ topic: 'work.a', body: 'with a key', key: 'ü' }])
  const expected = new Map<unknown, unknown>([
    ['plain', [undefined, 4]],
    ['with both', ['acme', 9]],
    ['with a key', ['ü', 4]],
  ])

  await mesh.restart()
  const shown = await jobs.peek({ max: 10 })
  expect(new Map(shown.map(({ body, key, priority }) => [body, [key, priority]]))).toEqual(expected)
  const received = await jobs.receive({ max: 10, waitMs: 5_000 })
  expect(new Map(received.map(({ body, key, priority }) => [body, [key, priority]]))).toEqual(expected)
  expect(received[0]!.fencingToken).toBeUndefined()
  await Promise.all(received.map((message) => message.ack()))
})

it('Messages with the same key are handled one after the other by all clients, and others beside them', async () => {
  const [one, ...others] = await clients()
  await one!.queue('orders').declare()
  const inFlight = new Map<string, number>()
  const handled = new Map<string, unknown[]>()
  let mostAtOnce = 0
  for (const client of others) {
    await client.queue('orders').consume(async ({ key, body, attempt }) => {
      expect(inFlight.get(key!) ?? 0).toBe(0)
      inFlight.set(key!, 1)
      mostAtOnce = Math.max(mostAtOnce, [...inFlight.values()].filter(Boolean).length)
      await new Promise((resolve) => setImmediate(resolve))
      inFlight.set(key!, 0)
      // A message that failed holds back its key.
      if (body === 3 && attempt === 1) throw new Error('again')
      handled.set(key!, [...(handled.get(key!) ?? []), body])
    })
  }
  const keys = Array.from({ length: 20 }, (_, i) => `customer ${i}`)
  const numbers = Array.from({ length: 10 }, (_, i) => i)
  await Promise.all(numbers.flatMap((n) => keys.map((key) => one!.queue('orders').send(n, { key }))))
  await eventually(() => keys.every((key) => handled.get(key)?.length === 10), { what: 'all are handled' })
  for (const key of keys) expect(handled.get(key)).toEqual(numbers)
  expect(mostAtOnce).toBeGreaterThan(1)
})

it('Keys are served round robin by their priorities, so a long backlog of one key delays no other', async () => {
  const [one, two] = await clients()
  const jobs = one!.queue('jobs')
  await jobs.declare()
  await Promise.all(Array.from({ length: 500 }, () => jobs.send('large', { key: 'large' })))
  for (const key of ['a', 'b', 'c']) await jobs.send(key, { key })
  await jobs.send('urgent', { priority: 9 })
  const order: unknown[] = []
  await two!.queue('jobs').consume(({ body }) => void order.push(body), { concurrency: 1 })
  await eventually(() => ['a', 'b', 'c'].every((key) => order.includes(key)), { what: 'all keys were served' })
  expect(order[0]).toBe('urgent')
  expect(order.indexOf('c')).toBeLessThan(10)
})

it('perKey lets a key have more messages in flight', async () => {
  const [one, two] = await clients()
  const exports = one!.queue('exports')
  await exports.declare({ perKey: { concurrency: 2 } })
  for (const n of [1, 2, 3]) await exports.send(n, { key: 'acme' })
  await exports.send('other', { key: 'other' })
  const held = new Held()
  await two!.queue('exports').consume(held.handler)
  await eventually(() => held.bodies.includes('other'), { what: 'the other key is served' })
  expect(held.bodies.filter((body) => body !== 'other')).toEqual([1, 2])
  held.finish(held.bodies.indexOf(1))
  await eventually(() => held.bodies.includes(3), { what: 'the next message of the key' })
})

it('A rate holds for all consumers of a queue together, and a rate of each key for that key alone', async () => {
  const [one, two, three] = await clients()
  const perMs = 300
  await one!.queue('calls').declare({ rate: { count: 5, perMs } })
  await one!.queue('hooks').declare({ perKey: { concurrency: 10, rate: { count: 5, perMs } } })
  const calls: number[] = []
  const hooks: Record<string, number[]> = { a: [], b: [] }
  for (const client of [two!, three!]) {
    await client.queue('calls').consume(() => void calls.push(performance.now()))
    await client.queue('hooks').consume(({ key }) => void hooks[key!]!.push(performance.now()))
  }
  for (let i = 0; i < 11; i++) {
    await one!.queue('calls').send(i)
    for (const key in hooks) await one!.queue('hooks').send(i, { key })
  }
  await eventually(() => [calls, hooks.a!, hooks.b!].every(({ length }) => length === 11), { what: 'all came' })
  // The latency to the handler varies between messages, so this allows for some milliseconds.
  for (const times of [calls, hooks.a!, hooks.b!]) expect(times[10]! - times[0]!).toBeGreaterThan(2 * perMs - 100)
})

it('A queue with singleActive has one consumer at a time, and each has a higher fencing token', async () => {
  const [one, two, three] = await clients()
  const ledger = one!.queue('ledger')
  await ledger.declare({ singleActive: true })
  const [first, second] = [new Held(), new Held()]
  await two!.queue('ledger').consume(first.handler)
  await three!.queue('ledger').consume(second.handler)
  for (let i = 0; i < 10; i++) await ledger.send(i)
  await eventually(() => first.messages.length === 10, { what: 'the first consumer has all messages' })
  expect(second.messages).toEqual([])
  await two!.close()
  await eventually(() => second.messages.length === 10, { what: 'the second consumer takes over' })
  const tokens = [first, second].map(({ messages }) => new Set(messages.map(({ fencingToken }) => fencingToken)))
  expect(tokens.map(({ size }) => size)).toEqual([1, 1])
  expect([...tokens[1]!][0]!).toBeGreaterThan([...tokens[0]!][0]!)
})
