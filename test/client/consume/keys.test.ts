import { describe, expect, it } from 'vitest'
import { limits } from '../../../wire/limits.ts'
import { consuming } from '../support/consuming.ts'
import { connected } from '../support/scene.ts'
import type { ScriptedNode } from '../support/scripted-node.ts'

const confirming = (node: ScriptedNode) => {
  node.auto.confirm = true
}

describe('a key and a priority', () => {
  it('travel with a publish, a send and the messages of a batch', async () => {
    const { node, clock, client } = await connected({}, confirming)
    const calls = [
      client.publish('a', 0, { key: 'acme', priority: 9 }),
      client.queue('jobs').send(1, { key: 'acme', delayMs: 5 }),
      client.publishBatch([{ topic: 'a', body: 2, priority: 0 }]),
      client.publish('a', 3, { delayMs: 0 }),
    ]
    await clock.settle()
    await Promise.all(calls)
    expect(node.publishes.flatMap(({ attributes }) => attributes)).toEqual([
      { key: 'acme', priority: 9 },
      { key: 'acme', delayMs: 5 },
      { priority: 0 },
      {},
    ])
  })

  it.each<[object, string]>([
    [{ key: '' }, 'key is empty'],
    [{ key: 7 }, 'key must be a string, not number'],
    [{ key: null }, 'key must be a string, not null'],
    [{ key: 'ü'.repeat(limits.nameBytesMax / 2 + 1) }, 'has 256 bytes in UTF-8; at most 255 are allowed'],
    [{ key: '👍'.slice(0, 1) }, 'key has half of a character'],
    [{ priority: 256 }, 'priority must be a whole number from 0 to 255, not 256'],
    [{ priority: -1 }, 'priority must be a whole number from 0 to 255, not -1'],
    [{ priority: '9' }, 'priority must be a whole number from 0 to 255, not a string'],
  ])('are rejected with the reason: %j', async (options, reason) => {
    const { client } = await connected({}, confirming)
    const error = { code: 'Validation', message: expect.stringContaining(reason) }
    await expect(client.publish('a', 0, options)).rejects.toMatchObject(error)
    await expect(client.queue('jobs').send(0, options)).rejects.toMatchObject(error)
    await expect(client.publishBatch([{ topic: 'a', body: 0, ...options }])).rejects.toMatchObject(error)
  })

  it('reach the handler with the fencing token, and have defaults', async () => {
    const { node, clock, held, consumer } = await consuming()
    node.socket.deliver(consumer, 1, ['a'], { key: 'acme', priority: 9, fence: 77 })
    node.socket.deliver(consumer, 2, ['b'])
    await clock.settle()
    expect(held.messages.map(({ key, priority, fencingToken }) => [key, priority, fencingToken])).toEqual([
      ['acme', 9, 77],
      [undefined, 4, undefined],
    ])
  })
})

describe('messages that are buffered for a busy handler', () => {
  /** Dispatches all messages one after the other, and returns their bodies in this order. */
  async function orderOf(messages: readonly (readonly [body: string, fields: object])[]): Promise<unknown[]> {
    const { node, clock, held, consumer } = await consuming({ concurrency: 1, prefetch: 20 })
    node.socket.deliver(consumer, 1, ['busy'])
    for (const [i, [body, fields]] of messages.entries()) node.socket.deliver(consumer, i + 2, [body], fields)
    for (let i = 0; i <= messages.length; i++) {
      await clock.settle()
      held.finish(i)
    }
    return held.bodies.slice(1)
  }

  it('are dispatched by priority, but never within a key', async () => {
    const order = await orderOf([
      ['plain', { wallMs: 1 }],
      ['first of acme', { wallMs: 2, key: 'acme' }],
      ['urgent of acme', { wallMs: 3, key: 'acme', priority: 9 }],
      ['urgent', { wallMs: 4, priority: 9 }],
    ])
    expect(order).toEqual(['urgent', 'plain', 'first of acme', 'urgent of acme'])
  })

  it('keep the order of arrival across keys, so that old messages of one key do not overtake those of others', async () => {
    const order = await orderOf([
      ['young', { wallMs: 100, key: 'small' }],
      ['old', { wallMs: 1, key: 'large' }],
    ])
    expect(order).toEqual(['young', 'old'])
  })

  it('keep the order of the queue if they have no key, also with other keys between them', async () => {
    const order = await orderOf([
      ['second', { wallMs: 2 }],
      ['of acme', { wallMs: 3, key: 'acme' }],
      ['first, which came back', { wallMs: 1, sequence: 0 }],
    ])
    expect(order).toEqual(['first, which came back', 'second', 'of acme'])
  })
})
