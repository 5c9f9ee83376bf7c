/** One rule for the signals of all calls: the waiting ends, and the error says whether the call may have taken effect. */
import { describe, expect, it } from 'vitest'
import type { Client } from '../../../client/index.ts'
import { Held } from '../../support/held.ts'
import { consuming } from '../support/consuming.ts'
import { connected, lose, watched } from '../support/scene.ts'

type Call = (client: Client, signal: AbortSignal) => Promise<unknown>

const changes: readonly [string, Call][] = [
  ['publish', (client, signal) => client.publish('a', 1, { signal })],
  ['send', (client, signal) => client.queue('q').send(1, { signal })],
  ['declare', (client, signal) => client.queue('q').declare({}, { signal })],
  ['bind', (client, signal) => client.queue('q').bind('a', { signal })],
  ['unbind', (client, signal) => client.queue('q').unbind('a', { signal })],
  ['delete', (client, signal) => client.queue('q').delete({ signal })],
  ['admin.setQueues', (client, signal) => client.admin.setQueues('q', { visibilityTimeoutMs: 9 }, { signal })],
  ['admin.unsetQueues', (client, signal) => client.admin.unsetQueues('q', undefined, { signal })],
  ['receive', (client, signal) => client.queue('q').receive({ signal })],
  ['request', (client, signal) => client.request('a', 1, { signal })],
  ['respond', (client, signal) => client.respond('a', () => 1, { signal })],
  ['subscribe', (client, signal) => client.subscribe('a', () => {}, { queue: 'q', signal })],
  ['subscribe to a queue of its own', (client, signal) => client.subscribe('a', () => {}, { signal })],
  ['consume', (client, signal) => client.queue('q').consume(() => {}, { signal })],
]
const queries: readonly [string, Call][] = [
  ['stats', (client, signal) => client.queue('q').stats({ signal })],
  ['admin.queues', (client, signal) => client.admin.queues({ signal })],
  ['admin.queueOverrides', (client, signal) => client.admin.queueOverrides({ signal })],
  ['admin.cluster', (client, signal) => client.admin.cluster({ signal })],
]

/** A node that answers nothing. */
const silent = () =>
  connected({}, (node) => {
    node.auto.control = false
  })

describe('an aborted signal', () => {
  it.each([...changes, ...queries])('ends %s before it begins', async (_name, call) => {
    const { node, clock, client } = await silent()
    const called = watched(call(client, AbortSignal.abort('over')))
    await clock.settle()
    expect(called.error).toMatchObject({ code: 'Aborted', outcome: 'not-applied', cause: 'over' })
    const sent = node.commands.filter((command) => command !== 'deleteQueue')
    expect([sent, node.publishes, node.requests, node.queries]).toEqual([[], [], [], []])
  })

  it.each(changes)('ends %s while it waits, and says that it may have taken effect', async (_name, call) => {
    const { clock, client } = await silent()
    const controller = new AbortController()
    const called = watched(call(client, controller.signal))
    await clock.settle()
    expect(called.isSettled).toBe(false)
    controller.abort()
    await clock.settle()
    expect(called.error).toMatchObject({ code: 'Aborted', outcome: 'unknown' })
  })

  it.each(queries)('ends %s while it waits, and says that nothing has changed', async (_name, call) => {
    const { clock, client } = await silent()
    const controller = new AbortController()
    const called = watched(call(client, controller.signal))
    await clock.settle()
    controller.abort()
    await clock.settle()
    expect(called.error).toMatchObject({ code: 'Aborted', outcome: 'not-applied' })
  })

  it.each([...changes, ...queries])('withdraws %s that was not sent yet', async (_name, call) => {
    const scene = await silent()
    await lose(scene)
    const controller = new AbortController()
    const called = watched(call(scene.client, controller.signal))
    await scene.clock.settle()
    controller.abort()
    await scene.clock.settle()
    expect(called.error).toMatchObject({ code: 'Aborted', outcome: 'not-applied' })
  })

  it('ends the waiting for a settled message, which stays settled', async () => {
    const { node, clock, held, consumer } = await consuming()
    node.auto.settle = false
    node.socket.deliver(consumer, 1, ['a', 'b', 'c', 'd'])
    await clock.settle()
    const controller = new AbortController()
    const { signal } = controller
    const [a, b, c, d] = held.messages
    const calls = [a!.ack({ signal }), b!.nack({ signal }), c!.reject({ signal }), d!.extend(9_000, { signal })]
    const settled = calls.map(watched)
    await clock.settle()
    controller.abort()
    await clock.settle()
    for (const { error } of settled) expect(error).toMatchObject({ code: 'Aborted', outcome: 'unknown' })
    await expect(a!.ack()).rejects.toThrow(/was settled before/)
    await expect(d!.ack({ signal })).rejects.toMatchObject({ code: 'Aborted', outcome: 'not-applied' })
    expect(watched(d!.ack()).error).toBeUndefined()
  })
})

describe('a signal that is aborted later', () => {
  it('closes what it was given to', async () => {
    const { node, clock, client } = await connected()
    const controller = new AbortController()
    const { signal } = controller
    const held = new Held()
    const making = [
      client.subscribe('a', held.handler, { queue: 'q', signal }),
      client.queue('q').consume(held.handler, { signal }),
      client.respond('a', () => 1, { signal }),
    ]
    const loop = client.subscribe('a', { queue: 'q', signal })
    await clock.settle()
    const subscriptions = await Promise.all([...making, loop])
    const next = watched(loop.next())
    controller.abort()
    const closed = subscriptions.map(({ closed }) => watched(closed))
    await clock.settle()
    expect(closed.map(({ isSettled, error }) => [isSettled, error])).toEqual(closed.map(() => [true, undefined]))
    expect(next.value).toEqual({ done: true, value: undefined })
    expect(node.commands.filter((command) => command === 'cancel' || command === 'unlisten')).toHaveLength(4)
  })

  it('cancels the consumer of a receive that is still waiting', async () => {
    const { node, clock, client } = await connected()
    const controller = new AbortController()
    const receiving = watched(client.queue('q').receive({ waitMs: 60_000, signal: controller.signal }))
    await clock.settle()
    controller.abort()
    await clock.settle()
    expect(receiving.error).toMatchObject({ code: 'Aborted', outcome: 'unknown' })
    expect(node.commands).toEqual(['receive', 'cancel'])
  })
})

describe('ack as a callback', () => {
  it('ignores the value that it gets in place of options', async () => {
    const { clock, held, consumer, node } = await consuming()
    node.socket.deliver(consumer, 1, ['a'])
    await clock.settle()
    const [message] = held.messages
    const acked = watched(Promise.resolve({ rows: 1 }).then(message!.ack.bind(message)))
    await clock.settle()
    expect(acked).toMatchObject({ isSettled: true, error: undefined })
  })
})
