/** No application code starts on a message that the client may have lost (ADR 86). */
import { describe, expect, it } from 'vitest'
import type { Client, Message } from '../../../client/index.ts'
import { FrameKind } from '../../../wire/frame.ts'
import { settlesOf } from '../support/consuming.ts'
import { connected, lose, watched } from '../support/scene.ts'

const HOUR_MS = 3_600_000
const ALL_AT_ONCE = { prefetch: 10, concurrency: 10 }

/** Validates when the test says so. */
function slowSchema() {
  const gate = Promise.withResolvers<void>()
  const validate = (value: unknown) => gate.promise.then(() => ({ value }))
  return { schema: { '~standard': { version: 1, vendor: 'test', validate } } as const, finish: gate.resolve }
}

type Start = (message: Message) => void
type Consume = (client: Client, start: Start, options: { visibilityTimeoutMs?: number }) => unknown

async function consuming(consume: Consume, options = {}) {
  const scene = await connected({}, (node) => {
    node.heartbeatMs = 5_000
  })
  const { node, clock, client } = scene
  const started: unknown[] = []
  consume(client, ({ body }) => void started.push(body), options)
  await clock.settle()
  node.auto.settle = false
  const consumer = node.lastId
  let answered = 0
  return {
    ...scene,
    started,
    consumer,
    deliver(waitedMs?: number) {
      node.socket.deliver(consumer, 1, ['lost', 'held'], { waitedMs })
      if (node.commands.includes('receive')) node.socket.say(FrameKind.received, { consumer, count: 2 })
    },
    /** Answers as a cluster that has requeued the first delivery. */
    async answer() {
      await clock.settle()
      while (answered < node.settles.length) {
        node.socket.say(FrameKind.settled, { tag: node.settles[answered++]!.sequence, stale: [[consumer, 1, 1]] })
        await clock.settle()
      }
    },
    /** Lets time pass with the node's heartbeats. */
    async idle(heartbeats: number) {
      for (let i = 0; i < heartbeats; i++) {
        await clock.advance(5_000)
        node.socket.heartbeat()
      }
    },
  }
}

const handler: Consume = (client, start, options) => client.queue('q').consume(start, { ...ALL_AT_ONCE, ...options })
const ways: Record<string, Consume> = {
  handler,
  batch: (client, start, options) =>
    client.queue('q').consume((all) => all.forEach(start), { batch: { max: 2 }, ...options }),
  async loop(client, start, options) {
    for await (const message of client.queue('q').consume({ ...ALL_AT_ONCE, ...options })) start(message)
  },
  async receive(client, start, options) {
    for (const message of await client.queue('q').receive({ max: 2, waitMs: HOUR_MS, ...options })) start(message)
  },
}

describe.each(Object.entries(ways))('a %s', (_, consume) => {
  it.each([
    ['that is long against a short lease', 900, { visibilityTimeoutMs: 1_000 }],
    ['that outlasts the default lease', 36_000, {}],
    ['after which the node may have detached the client', 20_000, { visibilityTimeoutMs: HOUR_MS }],
  ])('gets only what the cluster confirms after a pause %s', async (_, ms, options) => {
    const { node, clock, started, deliver, answer } = await consuming(consume, options)
    clock.stall(ms)
    // Neither the timers nor an earlier frame make the waiting deliveries look new.
    node.socket.heartbeat()
    await clock.advance(0)
    deliver()
    await clock.settle()
    expect(started).toEqual([])
    await answer()
    expect(started).toEqual(['held'])
  })
})

it('an idle client starts a message without asking', async () => {
  const { node, clock, started, deliver, idle } = await consuming(handler)
  await idle(20)
  await clock.advance(4_000)
  deliver()
  expect([started, settlesOf(node)]).toEqual([['lost', 'held'], []])
})

it('one answer ends the doubts that a pause has caused', async () => {
  const { node, clock, started, consumer, deliver, answer } = await consuming(handler)
  clock.stall(36_000)
  deliver()
  await answer()
  node.socket.deliver(consumer, 3, ['new'])
  expect(started).toEqual(['held', 'new'])
})

it('short blocks add up while frames wait', async () => {
  const { node, clock, started, deliver, answer } = await consuming(handler)
  for (let i = 0; i < 5; i++) {
    clock.stall(8_000)
    node.socket.heartbeat()
    await clock.advance(0)
  }
  deliver()
  await answer()
  expect(started).toEqual(['held'])
})

it('the time that a delivery has waited in the node counts', async () => {
  const { started, deliver, answer, idle } = await consuming(handler)
  await idle(8)
  deliver(35_000)
  await answer()
  expect(started).toEqual(['held'])
})

it('a question without an answer confirms nothing', async () => {
  const { clock, started, deliver, answer, idle } = await consuming(handler, { visibilityTimeoutMs: HOUR_MS })
  clock.stall(20_000)
  deliver()
  await idle(20)
  expect(started).toEqual([])
  await answer()
  expect(started).toEqual(['held'])
})

it('a message starts even if each question takes most of its lease', async () => {
  const { clock, started, deliver, answer } = await consuming(handler, { visibilityTimeoutMs: 700 })
  clock.stall(900)
  deliver()
  await clock.settle()
  clock.stall(600)
  await answer()
  expect(started).toEqual(['held'])
})

it('nothing starts while an embedded node has no leader, even if it arrives only then', async () => {
  const { node, clock, started, deliver, answer } = await consuming(handler)
  node.socket.say(FrameKind.leader, { hasLeader: false })
  deliver()
  await clock.settle()
  node.socket.say(FrameKind.leader, { hasLeader: true })
  await answer()
  expect(started).toEqual(['held'])
})

describe('a batch that waits for more messages', () => {
  const waiting: Consume = (client, start) =>
    client.queue('q').consume((all) => all.forEach(start), { batch: { max: 3, waitMs: 100 } })

  it('is checked again after a pause', async () => {
    const { clock, started, deliver, answer } = await consuming(waiting)
    deliver()
    clock.stall(36_000)
    await clock.advance(0)
    await answer()
    expect(started).toEqual(['held'])
  })

  it('does not start while the client is disconnected', async () => {
    const scene = await consuming(waiting)
    scene.deliver()
    await lose(scene)
    await scene.clock.advance(200)
    expect(scene.started).toEqual([])
  })
})

describe('after a slow schema', () => {
  it.each(['consume', 'receive'])('%s checks its messages again', async (call) => {
    const { schema, finish } = slowSchema()
    const { clock, started, deliver, answer } = await consuming(async (client, start) => {
      const queue = client.queue('q', schema)
      if (call === 'consume') await queue.consume(start, ALL_AT_ONCE)
      else for (const message of await queue.receive({ max: 2 })) start(message)
    })
    deliver()
    clock.stall(36_000)
    finish()
    await answer()
    expect(started).toEqual(['held'])
  })

  it('a receive fails at its deadline if the client stays disconnected', async () => {
    const { schema, finish } = slowSchema()
    let receiving = { error: undefined as unknown }
    const scene = await consuming((client) => {
      receiving = watched(client.queue('q', schema).receive({ max: 2 }))
    })
    scene.deliver()
    await lose(scene)
    finish()
    await scene.clock.advance(60_000)
    expect(receiving.error).toMatchObject({ code: 'Connection', outcome: 'unknown' })
  })
})
