import { describe, expect, it } from 'vitest'
import { connectWith, type Message, type SubscribeOptions } from '../../../client/index.ts'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { consuming, settlesOf } from '../support/consuming.ts'
import { Leasing } from '../support/leasing.ts'
import { ManualClock } from '../support/manual-clock.ts'
import { connected, watched } from '../support/scene.ts'
import { ScriptedNode } from '../support/scripted-node.ts'

const { accepted, kept } = SettleOutcome
const TEN = Array.from({ length: 10 }, (_, i) => i)

/** A subscription whose handler takes `handlerMs` for each message, on a cluster model that expires leases. */
async function working(handlerMs: number, options: SubscribeOptions) {
  const { node, clock, client } = await connected()
  const handled: string[] = []
  const handler = ({ body, attempt }: Message) => {
    handled.push(`${body} ${attempt}`)
    return new Promise<void>((resolve) => clock.setTimer(handlerMs, resolve))
  }
  const subscribing = client.subscribe('orders.*', handler, { queue: 'q', ...options })
  await clock.settle()
  await subscribing
  return { handled, leasing: new Leasing(node, clock, node.lastId, options.visibilityTimeoutMs ?? 30_000) }
}

describe('messages with autoExtend off', () => {
  const options = { visibilityTimeoutMs: 3_000, autoExtend: false, concurrency: 1, prefetch: 100 } as const

  it.each([200, 900, 1_600, 2_700])(
    'are each handled once, on their first attempt, by a handler that takes %i of 3000 ms',
    async (ms) => {
      const { handled, leasing } = await working(ms, options)
      leasing.deliver(TEN)
      await leasing.pass(11 * (ms + 100))
      expect(handled).toEqual(TEN.map((body) => `${body} 1`))
      expect(leasing.open).toBe(0)
    },
  )

  it('are redelivered if their handler outlasts the lease, and the messages behind them go to others', async () => {
    const { node, clock, held, consumer, client } = await consuming(options)
    const statuses = client.status()
    const leasing = new Leasing(node, clock, consumer, 3_000)
    leasing.deliver(['slow', 'waiting'])
    await leasing.pass(2_900)
    expect(held.messages[0]!.signal.aborted).toBe(false)
    await leasing.pass(200)
    expect(held.messages[0]!.signal.reason).toMatchObject({ code: 'LeaseLost' })
    expect((await statuses.next()).value).toMatchObject({ type: 'leaseLost' })
    await leasing.pass(6_000)
    held.finish(0)
    await leasing.pass(100)
    // Both messages have been redelivered more than once. Only a delivery with a valid lease is dispatched.
    expect(held.deliveries).toHaveLength(2)
    expect(held.messages[1]!.attempt).toBeGreaterThan(1)
  })
})

describe('a lease that the application has chosen', () => {
  async function delivered(count: number, options: SubscribeOptions) {
    const { node, clock, client } = await connected({}, (node) => {
      node.welcomeFields = { heartbeatMs: 5_000 }
    })
    /** For each call of the handler, the items of each frame that was sent before. */
    const sent: string[][] = []
    const finishes: (() => void)[] = []
    const handler = () => {
      sent.push(
        node.settles.map(({ items }) => items.map((it) => `${it.outcome}:${it.firstDelivery}+${it.count}`).join()),
      )
      return new Promise<void>((resolve) => finishes.push(resolve))
    }
    const subscribing = client.subscribe('orders.*', handler, { queue: 'q', prefetch: 100, ...options })
    await clock.settle()
    await subscribing
    node.socket.deliver(node.lastId, 1, Array(count).fill('job'))
    await clock.settle()
    return { sent, finishes, clock }
  }

  it('is claimed before each handler runs, with few frames for a burst', async () => {
    const { sent } = await delivered(10, { visibilityTimeoutMs: 60_000 })
    expect(sent.map(({ length }) => length)).toEqual([1, 2, 2, 2, 2, 3, 3, 3, 3, 3])
    expect(sent.at(-1)).toEqual(['12:1+1', '12:2+4', '12:6+5'])
  })

  it.each([
    ['by default', {}],
    ['if it ends before the node would disconnect the client', { visibilityTimeoutMs: 10_000 }],
  ])('is not claimed %s', async (_, options) => {
    expect((await delivered(1, options)).sent).toEqual([[]])
  })

  it('is renewed before the handler runs, if the message has waited', async () => {
    const { sent, finishes, clock } = await delivered(2, { visibilityTimeoutMs: 9_000, concurrency: 1 })
    await clock.advance(1_000)
    finishes[0]!()
    await clock.settle()
    expect(sent).toEqual([[], [`${SettleOutcome.extended}:2+1,${accepted}:1+1`]])
  })
})

describe('an extension', () => {
  it('by the application is shortened neither by automatic renewals nor by a shorter one', async () => {
    const { node, clock, held, consumer } = await consuming({ visibilityTimeoutMs: 3_000 })
    const leasing = new Leasing(node, clock, consumer, 3_000)
    leasing.deliver(['x', 'y'])
    await leasing.pass(500)
    const extending = [watched(held.messages[0]!.extend(60_000)), watched(held.messages[0]!.extend(1))]
    await leasing.pass(40_000)
    expect(extending).toMatchObject([
      { isSettled: true, error: undefined },
      { isSettled: true, error: undefined },
    ])
    void held.messages[0]!.extend(10)
    await leasing.pass(40_000)
    expect(leasing.shortened).toBe(0)
    expect(held.deliveries).toEqual(['x 1', 'y 1'])
  })

  it('and an ack in one event-loop turn are applied in their order', async () => {
    const { node, clock, held, consumer } = await consuming()
    node.socket.deliver(consumer, 1, ['x'])
    await clock.settle()
    void held.messages[0]!.extend(60_000)
    const ack = held.messages[0]!.ack()
    await clock.settle()
    await ack
    expect(settlesOf(node)).toEqual([
      [kept, 1, 1],
      [accepted, 1, 1],
    ])
  })
})

/** Fires timers late, as browsers do in hidden tabs. */
class SleepyClock extends ManualClock {
  override setTimer(ms: number, callback: () => void): () => void {
    const atMs = Math.ceil((this.now() + ms) / 60_000) * 60_000
    return super.setTimer(atMs - this.now(), callback)
  }
}

describe('a client whose timers fire once a minute', () => {
  it.each([30_000, 12_000])(
    'keeps its connection, and its messages with a timeout of %i ms',
    async (visibilityTimeoutMs) => {
      const node = new ScriptedNode()
      node.heartbeatMs = 5_000
      const clock = new SleepyClock()
      const connecting = connectWith(node.openSocket, { servers: 'ws://a:1' }, clock)
      await clock.settle()
      const client = await connecting
      const handled: string[] = []
      const handler = ({ body, attempt }: Message) => {
        handled.push(`${body} ${attempt}`)
        return new Promise<void>(() => {})
      }
      const subscribing = client.subscribe('orders.*', handler, {
        queue: 'q',
        concurrency: 2,
        prefetch: 9,
        visibilityTimeoutMs,
      })
      await clock.settle()
      await subscribing
      const leasing = new Leasing(node, clock, node.lastId, visibilityTimeoutMs)
      leasing.deliver(['a', 'b', 'c'])
      await leasing.pass(300_000, 5_000)
      expect(handled).toEqual(['a 1', 'b 1'])
      expect(leasing.open).toBe(3)
      expect(node.sockets).toHaveLength(1)
      // A node disconnects a client that is silent for three heartbeats.
      expect(leasing.silenceMs).toBeLessThan(15_000)
    },
  )
})
