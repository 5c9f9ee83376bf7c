/** Tests each cell of the guide's table "Ways into a queue": every way by which a message can enter, against every rule. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { Client, MeshError, PublishOptions, QueueOptions } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'
import { tableRows } from '../tidy/documents.ts'
import { readText } from '../tidy/sources.ts'

type Sent = readonly [body: unknown, options?: PublishOptions]

let mesh: TestMesh
let client: Client

beforeEach(async () => {
  mesh = await TestMesh.start()
  client = await mesh.connect({ logger: false })
})

afterEach(() => mesh.close())

const queue = (name = 'q') => client.queue(name)
const ready = async (name = 'q') => (await queue(name).stats({ consistent: true })).ready

async function send(name: string, messages: readonly Sent[]) {
  for (const [body, options] of messages) await queue(name).send(body, options)
}

/** Settles the messages one by one, as they come. Returns their bodies. */
async function drain(name = 'q', how: 'ack' | 'reject' = 'ack') {
  const bodies: unknown[] = []
  for (let [message] = await queue(name).receive(); message; [message] = await queue(name).receive()) {
    bodies.push(message.body)
    await message[how]()
  }
  return bodies
}

/** The messages pass through a queue in which all have the same priority, so that they leave it in their order. */
async function throughSource(messages: readonly Sent[], settings: QueueOptions = {}) {
  await queue('source').declare({ maxPriority: 0, ...settings })
  await send('source', messages)
}

interface Way {
  /** Brings the messages into the queue `q`. */
  readonly enter: (messages: readonly Sent[]) => Promise<unknown>
  /** How many of three messages enter a queue that refuses the third. */
  readonly entering: number
  readonly keepsOwnTtl?: true
  /** The queue from which the messages come as dead letters. */
  readonly diedIn?: string
  readonly isDeadLetter?: true
}

const ways: Readonly<Record<string, Way>> = {
  'publish, send': { enter: (messages) => send('q', messages), entering: 2, keepsOwnTtl: true },
  transaction: {
    enter: (messages) =>
      client.transaction((tx) => {
        for (const [body, options] of messages) tx.send('q', body, options)
      }),
    entering: 0,
    keepsOwnTtl: true,
  },
  'delay, `deliverAt`': {
    async enter(messages) {
      await send(
        'q',
        messages.map(([body, options]) => [body, { ...options, delayMs: 50_000 }]),
      )
      await mesh.advance(50_000)
    },
    entering: 3,
    keepsOwnTtl: true,
  },
  retry: {
    async enter(messages) {
      for (const message of messages) {
        await send('q', [message])
        for (const each of await queue().receive()) await each.nack({ delayMs: 1 })
      }
      await mesh.advance(1)
    },
    entering: 3,
    keepsOwnTtl: true,
  },
  'dead letter': {
    enter: (messages) => throughSource(messages, { deadLetter: 'q' }).then(() => drain('source', 'reject')),
    entering: 3,
    diedIn: 'source',
    isDeadLetter: true,
  },
  'dead letter through a topic or exchange': {
    async enter(messages) {
      await queue().bind('failed')
      await throughSource(messages, { deadLetter: { topic: 'failed' } })
      await drain('source', 'reject')
    },
    entering: 3,
    diedIn: 'source',
  },
  move: { enter: (messages) => throughSource(messages).then(() => queue('source').move({ to: 'q' })), entering: 2 },
  redrive: {
    async enter(messages) {
      await throughSource(messages)
      await drain('source', 'reject')
      await queue('meshmq.dead-letters').redrive({ to: 'q' })
    },
    entering: 2,
    diedIn: 'source',
  },
}

it('The reference lists the same ways', () => {
  expect(tableRows(readText('docs/reference/queues.md'), 'Way')!.map(([way]) => way)).toEqual(
    Object.keys(ways).map((way) => expect.stringContaining(way.slice(0, 5))),
  )
})

describe.each(Object.entries(ways))('%s', (name, way) => {
  const three: Sent[] = ['a', 'b', 'c'].map((letter) => [letter.repeat(1000)])

  it.each([{ maxLength: 2 }, { maxBytes: 2500 }])('meets a queue that rejects above %o', async (limit) => {
    await queue().declare({ ...limit, overflow: 'reject' })
    const error = await way.enter(three).then(
      () => undefined,
      (error: MeshError) => error,
    )
    expect([await ready(), error?.code]).toEqual([way.entering, way.entering < 3 ? 'QueueFull' : undefined])
    if (name !== 'move' && name !== 'redrive') return
    expect(error).toMatchObject({ moved: 2, outcome: 'applied', message: expect.stringContaining("'q' is full") })
    expect(await ready(name === 'move' ? 'source' : 'meshmq.dead-letters')).toBe(1)
  })

  it.each([{ maxLength: 2 }, { maxBytes: 2500 }])('meets a queue that drops the oldest above %o', async (limit) => {
    await queue().declare({ ...limit, overflow: 'drop-oldest', deadLetter: false })
    await way.enter(three)
    expect(await drain()).toEqual(three.slice(name === 'retry' ? 0 : 1).map(([body]) => body))
  })

  it.each([undefined, 9])('keeps priorities, with maxPriority %s', async (maxPriority) => {
    await queue().declare(maxPriority === undefined ? {} : { maxPriority })
    await way.enter([0, 3, 4, 5].map((priority) => [priority, { priority }]))
    if (way.isDeadLetter) {
      expect((await queue().peek({ max: 4 })).map(({ body }) => body)).toEqual([0, 3, 4, 5])
      await queue('work').declare({ maxPriority: 9 })
      await queue().redrive({ to: 'work' })
    }
    expect(await drain(way.isDeadLetter ? 'work' : 'q')).toEqual([5, 4, 3, 0])
  })

  it('keeps the order of a key', async () => {
    await queue().declare()
    await way.enter([1, 2, 3].map((step) => [step, { key: 'account', priority: step }]))
    const held = await queue().receive({ max: 3 })
    expect(held.map(({ body }) => body)).toEqual(way.isDeadLetter ? [1, 2, 3] : [1])
    for (const message of held) await message.ack()
    expect(await drain()).toEqual(way.isDeadLetter ? [] : [2, 3])
  })

  it('applies the TTL of the queue, also a changed one', async () => {
    await queue().declare({ ttlMs: 1000 })
    await way.enter([['plain'], ['own', { ttlMs: 2000 }]])
    await mesh.advance(900)
    await queue().declare({ ttlMs: 3000 })
    await mesh.advance(1000)
    expect(await ready()).toBe(2)
    await mesh.advance(1000)
    expect(await ready()).toBe(way.keepsOwnTtl ? 1 : 2)
    await mesh.advance(200)
    expect(await ready()).toBe(0)
  })

  it('brings a message with a dedupId once', async () => {
    await queue().declare()
    await way.enter([1, 2].map((body) => [body, { dedupId: 'same' }]))
    expect(await drain()).toEqual([1])
  })

  it('records the origin of a dead letter, and reaches a subscription', async () => {
    await queue().declare()
    await way.enter([['body']])
    expect(await queue().deadLetterCounts()).toHaveLength(way.isDeadLetter ? 1 : 0)
    await queue().unbind('failed')
    const origins: string[][] = []
    await client.subscribe(
      'other.topic',
      ({ deadLetters }) => void origins.push(deadLetters.map((each) => each.queue)),
      { queue: 'q' },
    )
    await mesh.advance(5000)
    expect(origins).toEqual([way.diedIn === undefined ? [] : [way.diedIn]])
  })
})

it.each(['move', 'redrive', 'dead letter'])(
  'maxBytes holds for a %s of messages that are older than the limit',
  async (way) => {
    await queue().declare()
    await send(
      'q',
      Array.from({ length: 10 }, () => ['x'.repeat(1000)]),
    )
    if (way === 'redrive') await drain('q', 'reject')
    await queue('small').declare({ maxBytes: 3500, overflow: way === 'dead letter' ? 'drop-oldest' : 'reject' })
    await queue().declare({ deadLetter: 'small' })
    if (way === 'dead letter') await drain('q', 'reject')
    else {
      const moving =
        way === 'move' ? queue().move({ to: 'small' }) : queue('meshmq.dead-letters').redrive({ to: 'small' })
      await expect(moving).rejects.toMatchObject({ code: 'QueueFull', moved: 3 })
    }
    expect(await ready('small')).toBe(3)
  },
)

describe('a move', () => {
  it('reports the exact number when its target is deleted', async () => {
    await Promise.all([queue().declare(), queue('to').declare()])
    await send(
      'q',
      Array.from({ length: 20 }, (_, i) => [i]),
    )
    const moving = queue()
      .move({ to: 'to', perSecond: 2 })
      .catch((error: MeshError) => error)
    await mesh.advance(3200)
    await queue('to').delete()
    await mesh.advance(2000)
    expect(await moving).toMatchObject({
      code: 'NotFound',
      moved: 20 - (await ready()),
      message: expect.stringContaining("'to' was deleted"),
    })
    expect(await ready()).toBe(13)
  })

  it.each(['in flight', 'in backoff'])(
    'leaves a key whose first message is %s, and moves the others',
    async (state) => {
      await Promise.all([queue().declare(), queue('to').declare()])
      await send('q', [[1, { key: 'a' }], [2, { key: 'a' }], ['other', { key: 'b' }], ['plain']])
      const [first] = await queue().receive()
      if (state === 'in backoff') await first!.nack({ delayMs: 1000 })
      expect(await queue().move({ to: 'to' })).toBe(2)
      if (state === 'in flight') await first!.nack({ delayMs: 0 })
      await mesh.advance(1000)
      expect(await queue().move({ to: 'to' })).toBe(2)
      expect((await drain('to')).filter(Number.isInteger)).toEqual([1, 2])
    },
  )

  it('continues while consumers of the target free capacity', async () => {
    await Promise.all([queue().declare(), queue('to').declare({ maxLength: 2, overflow: 'reject' })])
    await send(
      'q',
      Array.from({ length: 10 }, (_, i) => [i]),
    )
    const seen: unknown[] = []
    await queue('to').consume(({ body }) => void seen.push(body))
    expect(await queue().move({ to: 'to' })).toBe(10)
    await mesh.advance(1)
    expect(seen).toHaveLength(10)
  })

  it('gives a message that returns to the subscription of its former topic', async () => {
    await queue('failed').declare()
    await queue('failed').bind('orders.failed')
    await queue().declare({ deadLetter: { topic: 'orders.failed' } })
    const seen: string[] = []
    for (const topic of ['orders.created', 'orders.cancelled']) {
      await client.subscribe(topic, (message) => (seen.push(topic) === 1 ? message.reject() : undefined), {
        queue: 'q',
      })
    }
    await client.publish('orders.cancelled', 1)
    await mesh.advance(1)
    await queue('failed').move({ to: 'q' })
    await mesh.advance(1)
    expect(seen).toEqual(['orders.cancelled', 'orders.cancelled'])
  })
})

describe('a redrive', () => {
  it('returns a message queue by queue, however often it was dead-lettered', async () => {
    await queue('third').declare()
    await queue('second').declare({ deadLetter: 'third' })
    await queue().declare({ deadLetter: 'second' })
    await send('q', [['job']])
    for (const name of ['q', 'second', 'third']) await drain(name, 'reject')
    expect(await queue('meshmq.dead-letters').redrive()).toBe(1)
    expect(await queue('third').redrive()).toBe(1)
    await drain('second', 'reject')
    for (const name of ['third', 'second']) expect(await queue(name).redrive()).toBe(1)
    expect(await queue().deadLetterCounts()).toEqual([])
    expect(await drain()).toEqual(['job'])
  })

  it('serves the other queues when one of them is full', async () => {
    for (const name of ['a', 'b']) {
      await queue(name).declare()
      await send(name, [[1], [2]])
      await drain(name, 'reject')
    }
    await queue('a').declare({ maxLength: 1, overflow: 'reject-dead-letter' })
    await expect(queue('meshmq.dead-letters').redrive()).rejects.toMatchObject({ code: 'QueueFull', moved: 3 })
    expect([await ready('a'), await ready('b'), await ready('meshmq.dead-letters')]).toEqual([1, 2, 1])
  })
})

it('A refused message with a dedupId leaves no copy, and one without becomes a dead letter', async () => {
  await queue().declare({ maxLength: 0, overflow: 'reject-dead-letter' })
  for (const options of [{ dedupId: 'payment' }, { dedupId: 'payment' }, {}]) {
    await expect(queue().send(options, options)).rejects.toMatchObject({ code: 'QueueFull' })
  }
  expect(await drain('meshmq.dead-letters')).toEqual([{}])
  await queue().declare({ maxLength: 1 })
  expect(await queue().send(1, { dedupId: 'payment' })).not.toMatchObject({ duplicate: true })
  expect(await ready()).toBe(1)
})
