import { describe, expect, it } from 'vitest'
import { Held } from '../../support/held.ts'
import { connected, lose, reopen, type Scene, watched } from '../support/scene.ts'

function confirming(): Promise<Scene> {
  return connected({}, (node) => {
    node.auto.confirm = true
  })
}

describe('send', () => {
  it('puts a message into one queue, in the order of all publishes', async () => {
    const { node, clock, client } = await confirming()
    const calls = [
      client.publish('a', 1),
      client.queue('jobs').send(2, { headers: { x: 'y' } }),
      client.publish('a', 3),
    ]
    await clock.settle()
    expect((await Promise.all(calls)).map(({ id }) => id)).toEqual(['0-4096-1', '0-4096-2', '0-4096-3'])
    expect(node.publishes).toMatchObject([{ topics: ['a', '#jobs', 'a'], bodies: [1, 2, 3] }])
    expect(node.queries).toEqual([])
  })

  it('is waited for by close', async () => {
    const scene = await confirming()
    const sent = watched(scene.client.queue('jobs').send(1))
    const closed = scene.client.close()
    await scene.clock.settle()
    await closed
    expect(sent.value).toEqual({ id: '0-4096-1' })
  })

  it('rejects a bad name, an unknown option and a closed client', async () => {
    const { client, clock } = await confirming()
    await expect(client.queue('a..b').send(1)).rejects.toMatchObject({ code: 'Validation' })
    const message = /^send has no option 'ttl'; it has /
    await expect(client.queue('a').send(1, { ttl: 5 } as object)).rejects.toThrow(message)
    const closing = client.close()
    await expect(client.queue('a').send(1)).rejects.toMatchObject({ code: 'Closed' })
    await clock.settle()
    await closing
  })
})

describe('declare', () => {
  it('sends only the settings that the application gave', async () => {
    const { node, clock, client } = await confirming()
    const declared = [client.queue('a').declare(), client.queue('b').declare({ durable: false, exclusive: undefined })]
    await clock.settle()
    await Promise.all(declared)
    expect(node.controls.map(({ command }) => command)).toEqual([
      { type: 'configureQueue', queue: 'a', settings: {} },
      { type: 'configureQueue', queue: 'b', settings: { durable: false } },
    ])
  })
})

describe('purge', () => {
  it('says how many messages it has deleted', async () => {
    const { node, clock, client } = await confirming()
    node.auto.control = false
    const purged = watched(client.queue('jobs').purge())
    await clock.settle()
    expect(node.commands).toEqual(['purgeQueue'])
    node.socket.outcome({ sequence: 1, result: { ready: 5, delayed: 2 } })
    await clock.settle()
    expect(purged.value).toEqual({ ready: 5, delayed: 2 })
  })
})

describe('consume', () => {
  async function consuming() {
    const scene = await confirming()
    const held = new Held()
    const consuming = scene.client.queue('jobs').consume(held.handler, { concurrency: 2 })
    await scene.clock.settle()
    return { ...scene, held, subscription: await consuming, consumer: scene.node.lastId }
  }

  it('takes every message of the queue, and neither makes nor binds the queue', async () => {
    const { node, clock, held, consumer } = await consuming()
    expect(node.controls.map(({ command }) => command)).toMatchObject([{ type: 'consume', queue: 'jobs', prefetch: 2 }])
    node.socket.deliver(consumer, 1, ['sent'], { topic: 'jobs' })
    node.socket.deliver(consumer, 2, ['published'], { topic: 'orders.created' })
    await clock.settle()
    expect(held.bodies).toEqual(['sent', 'published'])
  })

  it('begins again after a lost session, and ends if the queue is gone', async () => {
    const scene = await consuming()
    const closed = watched(scene.subscription.closed)
    scene.node.auto.control = false
    await lose(scene)
    await reopen(scene)
    scene.node.socket.fault('SessionLost')
    await scene.clock.settle()
    await reopen(scene)
    scene.node.socket.welcome({ session: 8192 })
    await scene.clock.settle()
    expect(scene.node.commands).toEqual(['consume', 'consume'])
    scene.node.socket.outcome({ sequence: 1, code: 'NotFound', message: 'there is no such queue' })
    await scene.clock.settle()
    expect(closed.error).toMatchObject({ code: 'NotFound' })
  })

  it('without a handler gives an iterator', async () => {
    const { node, clock, client } = await confirming()
    const jobs = client.queue('jobs').consume()
    await clock.settle()
    const next = watched(jobs.next())
    node.socket.deliver(node.lastId, 1, ['a'])
    await clock.settle()
    expect(next.value).toMatchObject({ done: false, value: { body: 'a' } })
  })

  it('rejects a pattern in place of a handler, and options that only subscribe has', async () => {
    const { client } = await confirming()
    const queue = client.queue('jobs')
    await expect(queue.consume(() => {}, { queue: 'x' } as object)).rejects.toThrow("consume has no option 'queue'")
    expect(() => queue.consume('orders.*' as never)).toThrow('consume takes an object with its options, not a string')
  })

  it('shares the messages of the queue with subscriptions of the same client, which also get what was sent', async () => {
    const { node, clock, client } = await confirming()
    const held = new Held()
    const subscribing = client.subscribe('orders.*', held.handler, { queue: 'jobs' })
    await clock.settle()
    await subscribing
    node.socket.deliver(node.lastId, 1, ['sent'], { topic: 'jobs' })
    await clock.settle()
    expect(held.bodies).toEqual(['sent'])
  })
})
