import { afterEach, describe, expect, it, vi } from 'vitest'
import type { Message, Subscription } from '../../client/index.ts'
import { SettleOutcome } from '../../wire/frames/settle.ts'
import { encodeMessage } from '../../wire/message/message.ts'
import { importFreshCopy } from '../support/fresh-copy.ts'
import { settlesOf } from './support/consuming.ts'
import { connected, type Scene, watched } from './support/scene.ts'

const { accepted } = SettleOutcome

/** Delivers a message to the consumer that was made last. */
function deliver({ node }: Scene, number = 1): void {
  node.socket.deliver(node.lastId, number, [number])
}

/** Yields to the event loop, like a handler that does some work before it closes something. */
const work = () => new Promise((resolve) => setImmediate(resolve))

describe('a handler', () => {
  it.each([
    ['its subscription', (_: Scene, subscription: Subscription) => subscription.close()],
    ['the client after a drain', ({ client }: Scene) => client.drain().then(() => client.close())],
    ['the client', ({ client }: Scene) => client.close()],
  ])('that closes %s goes on at once, and its message is acknowledged', async (_, close) => {
    const scene = await connected()
    const { node, clock, client } = scene
    let hasClosed = false
    const subscribing = client.subscribe('orders.*', async () => {
      await work()
      await close(scene, await subscribing)
      hasClosed = true
    })
    await clock.settle()
    deliver(scene)
    for (let i = 0; i < 5; i++) await clock.settle()
    expect(hasClosed).toBe(true)
    expect(settlesOf(node)).toEqual([[accepted, 1, 1]])
    await (await subscribing).closed
    expect(node.order.lastIndexOf('settle')).toBeLessThan(node.order.lastIndexOf('control'))
  })

  it('that closes its subscription waits for the other handlers alone, while any other caller waits for all', async () => {
    const scene = await connected()
    const { clock, client } = scene
    const finish: (() => void)[] = []
    const ended: number[] = []
    const subscribing = client.subscribe('orders.*', async ({ body }: Message<number>) => {
      if (body === 1) await (await subscribing).close()
      else await new Promise<void>((resolve) => finish.push(resolve))
      ended.push(body)
    })
    await clock.settle()
    for (const number of [1, 2]) deliver(scene, number)
    await clock.settle()
    const draining = watched(client.drain())
    await clock.settle()
    expect([ended, draining.isSettled]).toEqual([[], false])
    finish[0]!()
    await clock.settle()
    expect([ended.sort(), draining.value]).toEqual([[1, 2], { unfinished: 0 }])
  })

  it('and another one may close each other’s subscriptions', async () => {
    const scene = await connected()
    const { clock, client } = scene
    const subscriptions: Subscription[] = []
    const consumers: number[] = []
    let closed = 0
    for (const other of [1, 0]) {
      const subscribing = client.subscribe('orders.*', async () => {
        await work()
        await subscriptions[other]!.close()
        closed++
      })
      await clock.settle()
      subscriptions.push(await subscribing)
      consumers.push(scene.node.lastId)
    }
    for (const consumer of consumers) scene.node.socket.deliver(consumer, 1, ['x'])
    for (let i = 0; i < 5; i++) await clock.settle()
    expect(closed).toBe(2)
  })

  it('of requests may drain the client, and its reply is sent', async () => {
    const { node, clock, client } = await connected()
    void client.respond('a', async () => {
      await work()
      await client.drain()
      return 'done'
    })
    await clock.settle()
    node.socket.requested([['t', 'a', encodeMessage(1, undefined)]])
    for (let i = 0; i < 5; i++) await clock.settle()
    expect(node.replies).toHaveLength(1)
  })
})

describe('a loop', () => {
  it.each([
    ['drains the client', ({ client }: Scene) => client.drain()],
    ['closes its subscription', (_: Scene, subscription: Subscription) => subscription.close()],
  ])('that %s goes on at once, and may still acknowledge', async (_, close) => {
    const scene = await connected()
    const { node, clock, client } = scene
    const messages = client.subscribe('orders.*', { queue: 'q' })
    const loop = watched(
      (async () => {
        for await (const message of messages) {
          await work()
          await close(scene, messages)
          void message.ack()
        }
      })(),
    )
    await clock.settle()
    deliver(scene)
    for (let i = 0; i < 5; i++) await clock.settle()
    expect(loop).toMatchObject({ isSettled: true, error: undefined })
    expect(settlesOf(node)).toEqual([[accepted, 1, 1]])
    expect(node.commands.at(-1)).toBe('cancel')
  })

  it('that closes the client ends the session at once, and its message is requeued', async () => {
    const scene = await connected()
    const messages = scene.client.subscribe('orders.*', { queue: 'q' })[Symbol.asyncIterator]()
    const next = watched(messages.next().then(() => scene.client.close()))
    await scene.clock.settle()
    deliver(scene)
    for (let i = 0; i < 5; i++) await scene.clock.settle()
    expect(next.isSettled).toBe(true)
    expect(scene.node.commands.at(-1)).toBe('closeSession')
  })

  it('that closes its subscription and leaves waits for nothing', async () => {
    const scene = await connected()
    const messages = scene.client.subscribe('orders.*', { queue: 'q' })
    const loop = watched(
      (async () => {
        for await (const _ of messages) {
          await messages.close()
          break
        }
      })(),
    )
    await scene.clock.settle()
    deliver(scene)
    for (let i = 0; i < 5; i++) await scene.clock.settle()
    expect(loop.isSettled).toBe(true)
    expect(scene.node.commands.at(-1)).toBe('cancel')
  })

  it('that has ended no longer counts as the caller, so a drain after it waits for other handlers', async () => {
    const scene = await connected()
    const { clock, client } = scene
    void client.subscribe('orders.*', () => new Promise(() => {}), { queue: 'busy' })
    await clock.settle()
    deliver(scene)
    const messages = client.subscribe('orders.*', { queue: 'q' })
    let draining: ReturnType<typeof watched> | undefined
    void (async () => {
      for await (const _ of messages) break
      draining = watched(client.drain())
    })()
    await clock.settle()
    deliver(scene)
    for (let i = 0; i < 5; i++) await clock.settle()
    expect(draining?.isSettled).toBe(false)
  })

  it('that settles no message causes a warning that explains the stall', async () => {
    const warnings: string[] = []
    const warn = (message: string) => void warnings.push(message)
    const scene = await connected({ logger: { debug() {}, info() {}, warn, error() {} } })
    const messages = scene.client.subscribe('orders.*', { queue: 'q', concurrency: 2 })
    await scene.clock.settle()
    for (const number of [1, 2, 3]) deliver(scene, number)
    for (let i = 0; i < 2; i++) await messages.next()
    void messages.next()
    await scene.clock.advance(60_000)
    expect(warnings).toEqual([expect.stringContaining(`2 messages of the subscription to 'orders.*' are open`)])
  })
})

describe('without AsyncLocalStorage, as in a browser,', () => {
  afterEach(() => {
    vi.unstubAllGlobals()
  })

  it('a handler and a loop may close what they belong to before their first await', async () => {
    vi.stubGlobal('process', { ...process, getBuiltinModule: undefined })
    const { connected: connectedAnew } =
      await importFreshCopy<typeof import('./support/scene.ts')>('test/client/support/scene.ts')
    const scene = await connectedAnew()
    const { clock, client, node } = scene
    let closed = 0
    const subscribing = client.subscribe('orders.*', async () => {
      await subscription.close()
      closed++
    })
    await clock.settle()
    const subscription = await subscribing
    deliver(scene)
    await clock.settle()
    const loop = (async () => {
      for await (const message of client.subscribe('orders.*', { queue: 'q' })) {
        await client.drain()
        closed++
        void message.ack()
      }
    })()
    await clock.settle()
    deliver(scene)
    for (let i = 0; i < 5; i++) await clock.settle()
    await loop
    expect(closed).toBe(2)
    expect(settlesOf(node)).toHaveLength(2)
  })
})
