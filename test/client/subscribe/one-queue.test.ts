import { describe, expect, it } from 'vitest'
import type { Logger, SubscribeOptions } from '../../../client/index.ts'
import { FrameKind } from '../../../wire/frame.ts'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { Held } from '../../support/held.ts'
import { settlesOf } from '../support/consuming.ts'
import { connected, type Scene, watched } from '../support/scene.ts'

const { accepted, postponed } = SettleOutcome

/** Subscriptions of one client on the queue `shop`, and the messages that each got. */
async function sharing(patterns: readonly (readonly [string, SubscribeOptions?])[], logger?: Logger) {
  const scene = await connected(logger === undefined ? {} : { logger })
  const subscribed = []
  for (const [pattern, options] of patterns) {
    const held = new Held()
    const subscribing = scene.client.subscribe(pattern, held.handler, { queue: 'shop', ...options })
    await scene.clock.settle()
    subscribed.push({ held, consumer: scene.node.lastId, subscription: await subscribing })
  }
  return { ...scene, subscribed }
}

function deliver({ node }: Scene, consumer: number, number: number, topic: string, fields = {}): void {
  node.socket.deliver(consumer, number, [`${topic} ${number}`], { topic, ...fields })
}

function listening() {
  const warnings: string[] = []
  const errors: string[] = []
  const logger: Logger = {
    debug() {},
    info() {},
    warn: (message) => void warnings.push(message),
    error: (message) => void errors.push(message),
  }
  return { logger, warnings, errors }
}

/** Responds to the latest query about the queue. */
function reportStats({ node }: Scene, stats: { ready?: number; consumers?: number; bindings?: string[] }): void {
  const { id } = node.queries.at(-1)!
  const value = { queue: 'shop', durable: true, exclusive: false, ready: 0, consumers: 1, bindings: [], ...stats }
  node.socket.say(FrameKind.answer, { id, value })
}

describe('subscriptions of one client on one queue', () => {
  it('get the messages that match their patterns, whichever consumer these came through', async () => {
    const scene = await sharing([['shop.created'], ['shop.cancelled']])
    const [created, cancelled] = scene.subscribed
    deliver(scene, created!.consumer, 1, 'shop.cancelled')
    deliver(scene, cancelled!.consumer, 1, 'shop.created')
    await scene.clock.settle()
    expect([created!.held.bodies, cancelled!.held.bodies]).toEqual([['shop.created 1'], ['shop.cancelled 1']])
    created!.held.finish(0)
    await scene.clock.settle()
    expect(scene.node.settles[0]!.items).toMatchObject([{ consumer: cancelled!.consumer, outcome: accepted }])
  })

  it.each([
    ['equal patterns', 'shop.*', 'shop.*'],
    ['patterns that overlap', 'shop.#', 'shop.created'],
  ])('share messages in round-robin order when several match: %s', async (_, one, other) => {
    const scene = await sharing([[one], [other]])
    for (let i = 1; i <= 6; i++) deliver(scene, scene.subscribed[0]!.consumer, i, 'shop.created')
    await scene.clock.settle()
    expect(scene.subscribed.map(({ held }) => held.bodies.length)).toEqual([3, 3])
  })

  it('get messages in the order of the queue, though these come through two consumers', async () => {
    const scene = await sharing([
      ['shop.created', { concurrency: 1, prefetch: 5 }],
      ['shop.cancelled', { prefetch: 5 }],
    ])
    const [{ held, consumer }, other] = scene.subscribed as [(typeof scene.subscribed)[0], (typeof scene.subscribed)[0]]
    deliver(scene, consumer, 1, 'shop.created', { sequence: 1 })
    deliver(scene, consumer, 2, 'shop.created', { sequence: 3 })
    deliver(scene, other.consumer, 1, 'shop.created', { sequence: 2 })
    for (let i = 0; i < 3; i++) {
      await scene.clock.settle()
      held.finish(i)
    }
    await scene.clock.settle()
    expect(held.messages.map(({ id }) => id)).toEqual(['0-8192-1', '0-8192-2', '0-8192-3'])
  })

  it('hold no more than their own prefetch, though they share their credit', async () => {
    const scene = await sharing([['shop.created', { prefetch: 1, concurrency: 9 }], ['shop.cancelled']])
    for (let i = 1; i <= 3; i++) deliver(scene, scene.subscribed[1]!.consumer, i, 'shop.created')
    await scene.clock.settle()
    expect(scene.subscribed[0]!.held.bodies).toEqual(['shop.created 1'])
  })

  it('share with a loop', async () => {
    const scene = await sharing([['shop.created']])
    const messages = scene.client.subscribe('shop.cancelled', { queue: 'shop' })
    await scene.clock.settle()
    deliver(scene, scene.subscribed[0]!.consumer, 1, 'shop.cancelled')
    expect((await messages.next()).value).toMatchObject({ topic: 'shop.cancelled' })
  })

  it('keep a message as long as their own options say', async () => {
    const scene = await sharing([
      ['shop.created', { visibilityTimeoutMs: 300, autoExtend: false }],
      ['shop.cancelled', { visibilityTimeoutMs: 9_000 }],
    ])
    deliver(scene, scene.subscribed[0]!.consumer, 1, 'shop.cancelled')
    await scene.clock.advance(3_000)
    const [message] = scene.subscribed[1]!.held.messages
    expect(message!.signal.aborted).toBe(false)
    expect(scene.node.settles[0]!.items).toMatchObject([{ outcome: SettleOutcome.extended, ms: 9_000 }])
  })
})

describe('a subscription that is closed while another one of its queue goes on', () => {
  it('keeps the messages that the other one is handling, and its consumer is cancelled when they are done', async () => {
    const scene = await sharing([['shop.created'], ['shop.cancelled']])
    const { node, clock } = scene
    const [created, cancelled] = scene.subscribed
    deliver(scene, created!.consumer, 1, 'shop.cancelled')
    await clock.settle()
    const closing = watched(created!.subscription.close())
    await clock.settle()
    expect(closing.isSettled).toBe(true)
    expect(node.commands).not.toContain('cancel')
    expect(cancelled!.held.messages[0]!.signal.aborted).toBe(false)
    cancelled!.held.finish(0)
    await clock.settle()
    expect(settlesOf(node)).toEqual([[accepted, 1, 1]])
    expect(node.controls.at(-1)!.command).toMatchObject({ type: 'cancel', consumer: created!.consumer })
  })

  it('requeues at its deadline the messages that the other one’s consumer delivered', async () => {
    const scene = await sharing([['shop.created'], ['shop.cancelled']])
    const [created, cancelled] = scene.subscribed
    deliver(scene, cancelled!.consumer, 1, 'shop.created')
    await scene.clock.settle()
    const closing = watched(created!.subscription.close({ timeoutMs: 100 }))
    await scene.clock.advance(100)
    expect(closing.isSettled).toBe(true)
    expect(created!.held.messages[0]!.signal.reason).toMatchObject({ code: 'Closed' })
    expect(settlesOf(scene.node)).toEqual([[postponed, 1, 1]])
    expect(scene.node.controls.at(-1)!.command).toMatchObject({ type: 'cancel', consumer: created!.consumer })
  })
})

describe('a message that matches no subscription of the client', () => {
  it('is requeued with exponential backoff, and a warning names its binding once', async () => {
    const { logger, warnings } = listening()
    const scene = await sharing([['shop.created']], logger)
    const [{ consumer, held }] = scene.subscribed as [(typeof scene.subscribed)[0]]
    await scene.clock.advance(2_000)
    for (const attempt of [1, 2, 4, 20]) deliver(scene, consumer, attempt, 'shop.cancelled', { attempt, sequence: 1 })
    await scene.clock.settle()
    expect(held.bodies).toEqual([])
    const items = scene.node.settles.flatMap((settle) => settle.items)
    expect(items.map(({ outcome, ms }) => [outcome, ms]).sort((a, b) => a[1]! - b[1]!)).toEqual([
      [postponed, 0],
      [postponed, 75],
      [postponed, 300],
      // Another client may be there to take it.
      [postponed, 1_500],
    ])
    reportStats(scene, { bindings: ['shop.created', 'shop.c*', 'shop.cancelled', '*.cancelled'] })
    await scene.clock.settle()
    deliver(scene, consumer, 30, 'shop.cancelled', { attempt: 20 })
    await scene.clock.settle()
    expect(scene.node.settles.at(-1)!.items).toMatchObject([{ outcome: postponed, ms: 7_500 }])
    expect(warnings).toHaveLength(1)
    expect(warnings[0]).toContain(`client.queue('shop').unbind('shop.cancelled')`)
    expect(warnings[0]).toContain(`client.queue('shop').unbind('*.cancelled')`)
    expect(warnings[0]).not.toContain(`unbind('shop.created')`)
  })

  it('is requeued at once or with a backoff, at random, while others consume the queue', async () => {
    const scene = await sharing([['shop.created']])
    const [{ consumer }] = scene.subscribed as [(typeof scene.subscribed)[0]]
    await scene.clock.advance(2_000)
    const backoffOf = async (attempt: number, ...rolls: number[]) => {
      scene.clock.rolls.push(...rolls)
      deliver(scene, consumer, attempt, 'shop.cancelled', { attempt })
      await scene.clock.settle()
      return scene.node.settles.at(-1)!.items[0]!.ms
    }
    expect(await backoffOf(2, 0.4)).toBe(0)
    expect(await backoffOf(3, 0.6)).toBe(150)
    expect(await backoffOf(4, 0.4)).toBe(0)
    reportStats(scene, { bindings: ['shop.cancelled'], consumers: 1 })
    await scene.clock.settle()
    expect(await backoffOf(6)).toBe(1_200)
    expect(await backoffOf(20)).toBe(7_500)
    // Another client may have come back since.
    await scene.clock.advance(2_000)
    expect(await backoffOf(21)).toBe(1_500)
  })

  it('goes to the client’s subscription if the client itself bound the queue to it, and a warning names that binding', async () => {
    const { logger, warnings } = listening()
    const scene = await sharing([['shop.created']], logger)
    const [{ consumer, held }] = scene.subscribed as [(typeof scene.subscribed)[0]]
    void scene.client.queue('shop').bind('shop.*')
    await scene.clock.settle()
    deliver(scene, consumer, 1, 'shop.cancelled')
    deliver(scene, consumer, 2, 'shop.created')
    deliver(scene, consumer, 3, 'other.topic')
    await scene.clock.settle()
    expect(held.bodies).toEqual(['shop.cancelled 1', 'shop.created 2'])
    expect(warnings).toEqual([expect.stringContaining(`client.queue('shop').unbind('shop.*')`)])
  })

  it.for([
    [['Forbidden'], false],
    [['Forbidden', 'Forbidden'], false],
    [['Aborted'], true],
    [[undefined, 'Forbidden'], true],
    [['Forbidden', undefined], true],
  ] as const)('after binds that ended with %j, goes to the client’s subscription: %s', async ([codes, isAdopted]) => {
    const scene = await sharing([['shop.created']])
    const [{ consumer, held }] = scene.subscribed as [(typeof scene.subscribed)[0]]
    scene.node.auto.control = false
    const controller = new AbortController()
    const binds = codes.map(() => watched(scene.client.queue('shop').bind('shop.*', { signal: controller.signal })))
    await scene.clock.settle()
    for (const [i, { sequence }] of scene.node.controls.slice(-codes.length).entries()) {
      const code = codes[i]
      if (code === 'Aborted') controller.abort()
      else scene.node.socket.outcome({ sequence, ...(code && { code, message: 'said the node' }) })
    }
    await scene.clock.settle()
    expect(binds).toMatchObject(codes.map((code) => ({ isSettled: true, error: code && { code } })))
    deliver(scene, consumer, 1, 'shop.cancelled')
    await scene.clock.settle()
    expect(held.bodies).toEqual(isAdopted ? ['shop.cancelled 1'] : [])
  })

  it('goes to the client’s subscription if a bind follows an unbind that is still in flight', async () => {
    const scene = await sharing([['shop.created']])
    const [{ consumer, held }] = scene.subscribed as [(typeof scene.subscribed)[0]]
    const queue = scene.client.queue('shop')
    const calls = [queue.bind('shop.*'), queue.unbind('shop.*'), queue.bind('shop.*')].map(watched)
    await scene.clock.settle()
    expect(calls.map(({ isSettled }) => isSettled)).toEqual([true, true, true])
    deliver(scene, consumer, 1, 'shop.cancelled')
    await scene.clock.settle()
    expect(held.bodies).toEqual(['shop.cancelled 1'])
  })

  it('waits for a subscription that is made right after the first one, as at the start of a service', async () => {
    const scene = await sharing([['shop.created']])
    deliver(scene, scene.subscribed[0]!.consumer, 1, 'shop.cancelled')
    await scene.clock.advance(500)
    expect(scene.node.settles).toEqual([])
    const held = new Held()
    void scene.client.subscribe('shop.cancelled', held.handler, { queue: 'shop' })
    await scene.clock.settle()
    expect(held.bodies).toEqual(['shop.cancelled 1'])
  })
})

describe('a subscription that makes no progress', () => {
  it('lets the messages of others pass when its own take up the credit', async () => {
    const scene = await sharing([
      ['shop.created', { concurrency: 1 }],
      ['shop.cancelled', { concurrency: 1 }],
    ])
    const [created, cancelled] = scene.subscribed
    deliver(scene, created!.consumer, 1, 'shop.created')
    deliver(scene, cancelled!.consumer, 1, 'shop.created')
    await scene.clock.advance(3_000)
    reportStats(scene, { ready: 7 })
    await scene.clock.settle()
    expect(settlesOf(scene.node)).toContainEqual([postponed, 1, 1])
    deliver(scene, cancelled!.consumer, 2, 'shop.created')
    deliver(scene, cancelled!.consumer, 3, 'shop.cancelled')
    await scene.clock.settle()
    expect(cancelled!.held.bodies).toEqual(['shop.cancelled 3'])
    expect(settlesOf(scene.node)).toContainEqual([postponed, 2, 1])
  })

  it('keeps its messages if the queue has nothing else', async () => {
    const scene = await sharing([['shop.created', { concurrency: 1 }], ['shop.cancelled']])
    for (let i = 1; i <= 2; i++) deliver(scene, scene.subscribed[1]!.consumer, i, 'shop.created')
    await scene.clock.advance(3_000)
    reportStats(scene, { ready: 0 })
    await scene.clock.settle()
    expect(settlesOf(scene.node).filter(([outcome]) => outcome === postponed)).toEqual([])
  })
})
