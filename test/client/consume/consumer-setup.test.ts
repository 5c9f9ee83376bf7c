import { describe, expect, it } from 'vitest'
import type { ErrorCode } from '../../../wire/errors.ts'
import { FrameKind } from '../../../wire/frame.ts'
import { connected, lose, reopen, type Scene, watched } from '../support/scene.ts'

const settled = { code: 'Precondition', message: 'it exists with other settings' } as const

async function byHand(): Promise<Scene> {
  return connected({}, (node) => {
    node.auto.control = false
  })
}

/** Answers the latest declaration, consume and binding, each with an error code, a consumer or plain success. */
async function answer({ node, clock }: Scene, ...answers: ({ code: ErrorCode } | number | undefined)[]): Promise<void> {
  const first = node.controls.length - answers.length
  for (const [i, each] of answers.entries()) {
    const { sequence } = node.controls[first + i]!
    node.socket.outcome({ sequence, ...(typeof each === 'number' ? { result: { consumer: each } } : each) })
  }
  await clock.settle()
}

describe('a queue that another client has declared with other settings', () => {
  it('is subscribed to as it is', async () => {
    const scene = await byHand()
    const subscribing = watched(scene.client.subscribe('a', () => {}, { queue: 'q' }))
    await scene.clock.settle()
    await answer(scene, settled, 77, undefined)
    expect(subscribing).toMatchObject({ isSettled: true, error: undefined })
  })

  it('is declared with the same settings after a lost session', async () => {
    const scene = await byHand()
    const { node, clock, client } = scene
    void client.subscribe('a', () => {}, { queue: 'q' })
    await clock.settle()
    await answer(scene, settled, 77, undefined)
    const { id } = node.queries.at(-1)!
    node.socket.say(FrameKind.answer, { id, value: { queue: 'q', durable: true, exclusive: true, ready: 0 } })
    await lose(scene)
    await reopen(scene)
    Object.assign(node.auto, { open: true, welcome: true })
    node.socket.fault('SessionLost')
    await clock.settle()
    const declared = node.controls.at(-3)!.command
    expect(declared).toEqual({ type: 'declareQueue', queue: 'q', durable: true, exclusive: true })
  })

  it('is not replaced by another kind of queue if its settings are unknown, so the subscription ends', async () => {
    const scene = await byHand()
    const { node, clock, client } = scene
    const subscribing = client.subscribe('a', () => {}, { queue: 'q' })
    await clock.settle()
    await answer(scene, settled, 77, undefined)
    await lose(scene)
    await reopen(scene)
    Object.assign(node.auto, { open: true, welcome: true })
    node.socket.fault('SessionLost')
    await clock.settle()
    expect(node.commands.slice(3)).toEqual(['consume', 'bind'])
    await answer(scene, { code: 'NotFound' }, { code: 'NotFound' })
    await expect((await subscribing).closed).rejects.toMatchObject({ code: 'NotFound' })
  })
})

describe('a queue that is deleted while it is subscribed to', () => {
  it.each([
    ['before the consumer', [undefined, { code: 'NotFound' }, { code: 'NotFound' }]],
    ['between the consumer and the binding', [undefined, 77, { code: 'NotFound' }]],
  ] as const)('%s is declared again', async (_, answers) => {
    const scene = await byHand()
    const subscribing = watched(scene.client.subscribe('a', () => {}, { queue: 'q' }))
    await scene.clock.settle()
    await answer(scene, ...answers)
    expect(subscribing.isSettled).toBe(false)
    await answer(scene, undefined, 78, undefined)
    expect(subscribing).toMatchObject({ isSettled: true, error: undefined })
  })

  it('and declared again by another client is subscribed to again', async () => {
    const scene = await byHand()
    const { node, clock, client } = scene
    const subscribing = watched(client.subscribe('a', () => {}, { queue: 'q' }))
    await clock.settle()
    const [declare, consume, bind] = node.controls.map(({ sequence }) => sequence)
    node.socket.outcome({ sequence: declare! })
    node.socket.outcome({ sequence: consume!, result: { consumer: 77 } })
    node.socket.say(FrameKind.cancelled, { consumer: 77, reason: 'the queue was deleted' })
    node.socket.outcome({ sequence: bind! })
    await clock.settle()
    expect(subscribing.isSettled).toBe(false)
    await answer(scene, undefined, 78, undefined)
    expect(subscribing).toMatchObject({ isSettled: true, error: undefined })
  })

  it('repeatedly fails the subscription in the end', async () => {
    const { node, clock, client } = await connected()
    node.auto.control = false
    const subscribing = watched(client.subscribe('a', () => {}, { queue: 'q' }))
    for (let attempt = 0; attempt < 5; attempt++) {
      await clock.settle()
      await answer({ node, clock, client }, undefined, { code: 'NotFound' }, { code: 'NotFound' })
    }
    expect(subscribing.error).toMatchObject({ code: 'NotFound' })
  })
})

describe('messages that a client publishes after its subscribe', () => {
  it('are sent after the binding', async () => {
    const { node, clock, client } = await connected()
    const messages = client.subscribe('a')
    void client.publish('a', 1)
    await clock.settle()
    expect(node.order.slice(1)).toEqual(['control', 'control', 'control', 'publish'])
    await messages.ready
  })
})

describe('a handler', () => {
  it('can use the subscription that its caller awaits', async () => {
    const { node, clock, client } = await connected({}, (n) => {
      n.auto.control = false
    })
    const seen: unknown[] = []
    const subscribe = async () => client.subscribe('a', () => void seen.push(subscription), { queue: 'q' })
    let subscription: unknown
    void (async () => {
      subscription = await subscribe()
    })()
    await clock.settle()
    node.socket.outcome({ sequence: 1 })
    node.socket.outcome({ sequence: 2, result: { consumer: 77 } })
    node.socket.outcome({ sequence: 3 })
    node.socket.deliver(77, 1, ['x'], { topic: 'a' })
    await clock.settle()
    expect(seen).toEqual([subscription])
    expect(subscription).toBeDefined()
  })
})
