import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type Client, type Message, PermanentError } from '../../client/index.ts'
import { limits } from '../../wire/limits.ts'
import { expectBetween } from '../support/between.ts'
import { eventually } from '../support/eventually.ts'
import { Held } from '../support/held.ts'
import { LoopbackMesh } from './mesh.ts'

let mesh: LoopbackMesh
let names = 0
/** Returns a word that no other test uses, since all tests share one mesh. */
const fresh = (word: string) => `${word}${++names}`

beforeAll(async () => {
  mesh = await LoopbackMesh.start()
})

afterAll(() => mesh.close())

async function declare(client: Client, name: string, ...patterns: string[]): Promise<void> {
  await client.queue(name).declare()
  for (const pattern of patterns) await client.queue(name).bind(pattern)
}

async function publishAll(client: Client, topic: string, from: number, to: number): Promise<void> {
  const numbers = Array.from({ length: to - from + 1 }, (_, i) => from + i)
  await Promise.all(numbers.map((n) => client.publish(topic, n)))
}

describe('a message', () => {
  it.each([
    ['n1', 'n2'],
    ['n2', 'n3'],
    ['n3', 'n1'],
    ['n2', 'n2'],
  ])('published on %s reaches a consumer on %s unchanged', async (from, to) => {
    const topic = fresh('orders')
    const consumer = await mesh.client(to)
    const received: Message[] = []
    await consumer.subscribe(`${topic}.*`, (message) => void received.push(message), { queue: fresh('billing') })
    const publisher = await mesh.client(from)
    const body = { id: 1, text: 'ünïcode', list: [1, 2.5, null, true], bytes: Uint8Array.of(1, 2, 3) }
    const beforeMs = Date.now()
    const ack = await publisher.publish(`${topic}.created`, body, { headers: { tenant: 'acme' }, correlationId: 'c-1' })
    await eventually(() => received.length === 1)
    const [message] = received
    expect(message).toMatchObject({ id: ack.id, topic: `${topic}.created`, attempt: 1, correlationId: 'c-1' })
    expect(message!.headers).toEqual({ tenant: 'acme' })
    expect(message!.body).toMatchObject({ ...body, bytes: expect.anything() })
    expect([...(message!.body as typeof body).bytes]).toEqual([1, 2, 3])
    expectBetween(Number(message!.timestamp), beforeMs, Date.now(), 10_000)
  })

  it('of 1 MiB arrives in order with small ones', async () => {
    const topic = fresh('large')
    const queue = fresh('queue')
    const held = new Held()
    const publisher = await mesh.client('n1')
    const consumer = await mesh.client('n3')
    await declare(publisher, queue, topic)
    const largest = new Uint8Array(limits.messageBytesMax - 16).fill(7)
    const sent = ['small', largest, 'small again', largest, largest, 'last']
    await Promise.all(sent.map((body) => publisher.publish(topic, body)))
    await consumer.subscribe(topic, held.handler, { queue })
    await eventually(() => held.messages.length === sent.length)
    const sizes = held.bodies.map((body) => (typeof body === 'string' ? body : (body as Uint8Array).length))
    expect(sizes).toEqual(sent.map((body) => (typeof body === 'string' ? body : body.length)))
    expect((held.bodies[3] as Uint8Array).every((byte) => byte === 7)).toBe(true)
  })

  it('above the limit is refused with PayloadTooLarge, and its neighbours arrive', async () => {
    const topic = fresh('large')
    const queue = fresh('queue')
    const client = await mesh.client('n2')
    await declare(client, queue, topic)
    const before = client.publish(topic, 1)
    const tooLarge = client.publish(topic, new Uint8Array(limits.messageBytesMax + 1))
    const after = client.publish(topic, 2)
    await expect(tooLarge).rejects.toMatchObject({ code: 'PayloadTooLarge', outcome: 'not-applied' })
    await Promise.all([before, after])
    expect(await client.queue(queue).stats({ consistent: true })).toMatchObject({ ready: 2 })
  })

  it('on a forbidden topic is refused with Validation', async () => {
    const client = await mesh.client('n2')
    for (const topic of ['', 'a..b', 'a.*', '#', 'a b', 'x'.repeat(256)]) {
      await expect(client.publish(topic, 1)).rejects.toMatchObject({ code: 'Validation', outcome: 'not-applied' })
    }
  })

  it('on a topic that no queue is bound to is confirmed and dropped', async () => {
    const topic = fresh('nowhere')
    const client = await mesh.client('n1')
    await client.publish(topic, 'gone', { requireQueue: false })
    const queue = fresh('late')
    await declare(client, queue, topic)
    expect(await client.queue(queue).stats({ consistent: true })).toMatchObject({ ready: 0, unsettled: 0 })
  })
})

describe('fan-out', () => {
  it('gives every bound queue one copy, on whichever node its consumer is, even if two patterns match', async () => {
    const root = fresh('fan')
    const patterns = [[`${root}.#`], [`${root}.*.eu`], [`${root}.a.*`, `${root}.#`], [`${root}.other`]]
    const queues = patterns.map(() => fresh('copy'))
    const received = new Map<string, unknown[]>()
    for (const [i, queue] of queues.entries()) {
      const consumer = await mesh.client(mesh.ids[i % 3]!)
      await declare(consumer, queue, ...patterns[i]!)
      received.set(queue, [])
      await consumer.subscribe(patterns[i]![0]!, ({ body }) => void received.get(queue)!.push(body), { queue })
    }
    const publisher = await mesh.client('n2')
    await publisher.publish(`${root}.a.eu`, 'both')
    await publisher.publish(`${root}.b.us`, 'one')
    await publisher.publish(root, 'root')
    await publisher.publish(`${root}.end`, 'end')
    await eventually(() => received.get(queues[0]!)!.length === 4 && received.get(queues[2]!)!.length === 4)
    expect([...received.values()]).toEqual([
      ['both', 'one', 'root', 'end'],
      ['both'],
      ['both', 'one', 'root', 'end'],
      [],
    ])
  })

  it('stops for a queue when it is unbound, and the queue keeps its messages', async () => {
    const topic = fresh('topic')
    const name = fresh('queue')
    const client = await mesh.client('n3')
    await declare(client, name, topic)
    await client.publish(topic, 1)
    await client.queue(name).unbind(topic)
    await client.publish(topic, 2, { requireQueue: false })
    expect(await client.queue(name).stats({ consistent: true })).toMatchObject({ ready: 1, bindings: [] })
  })
})

describe('competing consumers', () => {
  it('of one queue share its messages fairly, each message once, across nodes', async () => {
    const topic = fresh('work')
    const queue = fresh('queue')
    const shares = new Map<string, unknown[]>()
    for (const id of mesh.ids) {
      const share: unknown[] = []
      shares.set(id, share)
      await (await mesh.client(id)).subscribe(topic, ({ body }) => void share.push(body), { queue, prefetch: 10 })
    }
    const publisher = await mesh.client('n1')
    await publishAll(publisher, topic, 1, 300)
    const all = () => [...shares.values()].flat()
    await eventually(() => all().length === 300)
    expect(new Set(all()).size).toBe(300)
    // The consumers have equal prefetch and equal work, so each gets its share.
    for (const share of shares.values()) expect(share.length).toBeGreaterThanOrEqual(50)
  })

  it('of one client get the messages of several publishers in the order of the queue', async () => {
    const [topic, other, queue] = [fresh('work'), fresh('other'), fresh('queue')]
    const [consumer, one, two] = [await mesh.client('n2'), await mesh.client('n1'), await mesh.client('n3')]
    const got: unknown[] = []
    const options = { queue, concurrency: 1, prefetch: 10 }
    await consumer.subscribe(topic, ({ body }) => void got.push(body), options)
    await consumer.subscribe(other, () => {}, options)
    for (let i = 0; i < 4; i++) await publishAll(i % 2 === 0 ? one : two, topic, 25 * i, 25 * i + 24)
    await eventually(() => got.length === 100)
    expect(got).toEqual(Array.from({ length: 100 }, (_, i) => i))
  })

  it('hold no more messages than their prefetch, and the others wait in the queue', async () => {
    const topic = fresh('work')
    const queue = fresh('queue')
    const held = new Held()
    const client = await mesh.client('n2')
    await declare(client, queue, topic)
    await publishAll(client, topic, 1, 10)
    await client.subscribe(topic, held.handler, { queue, prefetch: 3 })
    await eventually(() => held.messages.length === 3)
    expect(await client.queue(queue).stats({ consistent: true })).toMatchObject({ ready: 7, unsettled: 3 })
    held.finish(1)
    await eventually(() => held.messages.length === 4)
    expect(await client.queue(queue).stats({ consistent: true })).toMatchObject({ ready: 6, unsettled: 3 })
    expect(held.bodies).toEqual([1, 2, 3, 4])
  })

  it('get all messages except those that a stuck consumer already holds', async () => {
    const topic = fresh('work')
    const queue = fresh('queue')
    const stuck = new Held()
    await (await mesh.client('n1')).subscribe(topic, stuck.handler, { queue, prefetch: 2 })
    const done: unknown[] = []
    await (await mesh.client('n2')).subscribe(topic, ({ body }) => void done.push(body), { queue, prefetch: 2 })
    await publishAll(await mesh.client('n3'), topic, 1, 100)
    await eventually(() => done.length === 98)
    expect(stuck.messages).toHaveLength(2)
  })
})

describe('settling', () => {
  it('requeues a nacked message at its old position, with a higher attempt', async () => {
    const topic = fresh('work')
    const queue = fresh('queue')
    const held = new Held()
    const client = await mesh.client('n1')
    await declare(client, queue, topic)
    await publishAll(client, topic, 1, 6)
    await client.subscribe(topic, held.handler, { queue, prefetch: 1 })
    await eventually(() => held.messages.length === 1)
    await held.messages[0]!.nack()
    await eventually(() => held.messages.length === 2)
    await held.messages[1]!.nack({ delayMs: 0 })
    await eventually(() => held.messages.length === 3)
    await held.messages[2]!.ack()
    await eventually(() => held.messages.length === 4)
    expect(held.deliveries).toEqual(['1 1', '1 2', '1 3', '2 1'])
  })

  it('delivers other messages first while a nacked message is delayed', async () => {
    const topic = fresh('work')
    const queue = fresh('queue')
    const held = new Held()
    const client = await mesh.client('n2')
    await declare(client, queue, topic)
    await publishAll(client, topic, 1, 3)
    await client.subscribe(topic, held.handler, { queue, prefetch: 1 })
    await eventually(() => held.messages.length === 1)
    await held.messages[0]!.nack({ delayMs: 3_600_000 })
    await eventually(() => held.messages.length === 2)
    expect(held.bodies).toEqual([1, 2])
    await held.messages[1]!.ack()
    await eventually(() => held.messages.length === 3)
    const nackedMs = performance.now()
    await held.messages[2]!.nack({ delayMs: 300 })
    await eventually(() => held.messages.length === 4)
    expect(performance.now() - nackedMs).toBeGreaterThanOrEqual(290)
    expect(held.deliveries).toEqual(['1 1', '2 1', '3 1', '3 2'])
  })

  it('acks a message when its handler returns, nacks it after an error, rejects it after PermanentError', async () => {
    const topic = fresh('work')
    const queue = fresh('queue')
    const client = await mesh.client('n3')
    const seen: string[] = []
    const handler = ({ body, attempt }: Message) => {
      seen.push(`${body} ${attempt}`)
      if (body === 'fails once' && attempt === 1) throw new Error('try again')
      if (body === 'hopeless') throw new PermanentError('never')
    }
    await client.subscribe(topic, handler, { queue, prefetch: 1 })
    for (const body of ['fine', 'fails once', 'hopeless', 'last']) await client.publish(topic, body)
    await eventually(async () => {
      const { ready, unsettled } = await client.queue(queue).stats({ consistent: true })
      return seen.includes('last 1') && ready + unsettled === 0
    })
    expect(seen.filter((each) => !each.startsWith('last'))).toEqual([
      'fine 1',
      'fails once 1',
      'fails once 2',
      'hopeless 1',
    ])
  })

  it('fails with LeaseLost after the visibility timeout, and another consumer gets the message', async () => {
    const topic = fresh('work')
    const queue = fresh('queue')
    const owner = await mesh.client('n1')
    await declare(owner, queue, topic)
    await owner.publish(topic, 'slow')
    const slow = owner.subscribe(topic, { queue, visibilityTimeoutMs: 200, autoExtend: false })
    const first = (await slow[Symbol.asyncIterator]().next()).value as Message
    const held = new Held()
    await (await mesh.client('n2')).subscribe(topic, held.handler, { queue })
    await eventually(() => held.messages.length === 1)
    expect(held.bodies).toEqual(['slow'])
    // The first consumer has credit too. So it may have got the message more than once, and lost it again.
    expect(held.messages[0]!.attempt).toBeGreaterThan(1)
    await expect(first.ack()).rejects.toMatchObject({ code: 'LeaseLost' })
    held.finish(0)
  })
})

describe('a queue', () => {
  it('has consistent stats on every node as soon as another node has confirmed a publish', async () => {
    const topic = fresh('topic')
    const name = fresh('queue')
    const publisher = await mesh.client('n1')
    await declare(publisher, name, topic)
    const requesters = await Promise.all(mesh.ids.map((id) => mesh.client(id)))
    for (let n = 1; n <= 20; n++) {
      await publisher.publish(topic, n)
      // A consistent read that starts after a publish was confirmed sees that publish, on any node.
      for (const requester of requesters) {
        expect(await requester.queue(name).stats({ consistent: true })).toMatchObject({
          queue: name,
          ready: n,
          bindings: [topic],
        })
      }
    }
  })

  it('is deleted with its messages, and its consumers are cancelled', async () => {
    const topic = fresh('topic')
    const name = fresh('queue')
    const owner = await mesh.client('n1')
    const consumer = await mesh.client('n2')
    const subscription = await consumer.subscribe(topic, () => {}, { queue: name })
    await owner.queue(name).delete()
    await expect(subscription.closed).rejects.toMatchObject({ code: 'Cancelled' })
    await expect(owner.queue(name).stats({ consistent: true })).rejects.toMatchObject({ code: 'NotFound' })
  })
})
