// @isolated
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import type { Logger } from '../../../client/index.ts'
import { FrameKind } from '../../../wire/frame.ts'
import { Held } from '../../support/held.ts'
import { connected } from '../support/scene.ts'

/** The rejections that would end the process. */
const unhandled: unknown[] = []
const onUnhandled = (error: unknown) => void unhandled.push(error)
let former: NodeJS.UnhandledRejectionListener[] = []

beforeEach(() => {
  unhandled.length = 0
  former = process.listeners('unhandledRejection')
  process.removeAllListeners('unhandledRejection')
  process.on('unhandledRejection', onUnhandled)
})

afterEach(() => {
  process.removeListener('unhandledRejection', onUnhandled)
  for (const listener of former) process.on('unhandledRejection', listener)
})

/** A subscription with `count` messages in its handlers, and the warnings that its logger got. */
async function holding(count: number) {
  const warnings: { message: string; count?: unknown; error?: unknown }[] = []
  const warn: Logger['warn'] = (message, fields) => void warnings.push({ message, ...fields })
  const scene = await connected({ logger: { debug() {}, info() {}, warn, error() {} } })
  const { node, clock, client } = scene
  const held = new Held()
  const subscribing = client.subscribe('orders.*', held.handler, { queue: 'q', prefetch: count })
  await clock.settle()
  await subscribing
  const consumer = node.lastId
  node.socket.deliver(consumer, 1, Array(count).fill('x'))
  await clock.settle()
  node.auto.settle = false
  /** Makes the node report all the messages as stale. */
  const lose = async () => {
    await clock.settle()
    node.socket.say(FrameKind.settled, { tag: node.settles.at(-1)!.sequence, stale: [[consumer, 1, count]] })
    await clock.settle()
  }
  return { ...scene, held, warnings, consumer, lose }
}

describe('an unawaited promise', () => {
  it.each(['ack', 'nack', 'reject', 'extend'] as const)(
    'of %s on a lost lease ends no process, and the logger gets the failure',
    async (call) => {
      const { held, warnings, lose, clock } = await holding(1)
      void (held.messages[0]![call] as (ms: number) => Promise<void>)(5)
      if (call === 'nack') void held.messages[0]!.nack()
      await lose()
      // The message is lost or settled by now, so each of these calls fails at once.
      for (const again of ['ack', 'nack', 'reject'] as const) void held.messages[0]![again]()
      void held.messages[0]!.extend(Number.NaN)
      await clock.settle()
      expect(unhandled).toEqual([])
      expect(warnings.filter(({ message }) => message === `${call} failed, and nobody awaited it`)).not.toEqual([])
    },
  )

  it('is logged in one line with a thousand others of its kind', async () => {
    const { held, warnings, lose } = await holding(1_000)
    for (const message of held.messages) void message.ack()
    await lose()
    expect(unhandled).toEqual([])
    expect(warnings).toMatchObject([
      { message: 'ack failed, and nobody awaited it', count: 1_000, error: { code: 'LeaseLost' } },
    ])
  })

  it('and belongs to a change of a queue is reported to the logger', async () => {
    const { client, warnings, clock } = await holding(1)
    const queue = client.queue('no good')
    void queue.declare()
    void queue.bind('a')
    void queue.unbind('a')
    void queue.delete()
    await clock.settle()
    expect(unhandled).toEqual([])
    expect(warnings.map(({ message }) => message.split(' ')[0]).sort()).toEqual(['bind', 'declare', 'delete', 'unbind'])
  })

  it('and belongs to a subscription still ends the process, unless the client was closed', async () => {
    const { client, clock, warnings } = await holding(1)
    void client.subscribe('..', () => {})
    await clock.settle()
    expect(unhandled).toMatchObject([{ code: 'Validation' }])
    const closing = client.close()
    void client.subscribe('a', () => {})
    void client.respond('a', () => {})
    await clock.advance(2_000)
    await closing
    expect(unhandled).toHaveLength(1)
    expect(warnings.map(({ message }) => message.split(' ')[0])).toEqual(
      expect.arrayContaining(['subscribe', 'respond']),
    )
  })
})

describe('an awaited promise', () => {
  it('rejects, however it is awaited, and nothing is logged', async () => {
    const { held, warnings, lose } = await holding(4)
    const [a, b, c, d] = held.messages.map((message) => message.ack())
    const caught: unknown[] = []
    const awaiting = (async () => {
      await a
    })().catch((error) => void caught.push(error))
    b!.catch((error) => void caught.push(error))
    c!.then(undefined, (error) => void caught.push(error))
    const all = Promise.all([d]).catch((error) => void caught.push(error))
    await lose()
    await Promise.all([awaiting, all])
    expect(caught).toMatchObject(Array(4).fill({ code: 'LeaseLost', outcome: 'unknown' }))
    expect(warnings).toEqual([])
    expect(unhandled).toEqual([])
  })
})

describe('leases that are lost together', () => {
  it('are reported in one status and one log line, before anything else happens', async () => {
    const { client, node, clock, consumer, warnings, held } = await holding(1_000)
    const statuses = client.status()
    node.socket.say(FrameKind.cancelled, { consumer, reason: 'the queue was deleted' })
    await clock.settle()
    const { id } = held.messages[0]!
    expect((await statuses.next()).value).toEqual({ type: 'leaseLost', topic: 'orders.created', id, count: 1_000 })
    expect((await statuses.next()).value).toMatchObject({ type: 'subscriptionEnded' })
    expect(warnings).toMatchObject([{ count: 1_000 }])
  })
})
