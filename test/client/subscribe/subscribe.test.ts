import { describe, expect, it } from 'vitest'
import type { Client, SubscribeOptions } from '../../../client/index.ts'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { settlesOf } from '../support/consuming.ts'
import { connected, watched } from '../support/scene.ts'

describe('subscribing', () => {
  it('declares the queue, consumes and binds it at once, and resolves when all three are done', async () => {
    const { node, clock, client } = await connected({}, (n) => {
      n.auto.control = false
    })
    const subscribing = watched(
      client.subscribe('orders.*', () => {}, { queue: 'q', prefetch: 7, visibilityTimeoutMs: 9_000 }),
    )
    for (let sequence = 1; sequence <= 3; sequence++) {
      await clock.settle()
      expect(subscribing.isSettled).toBe(false)
      node.socket.outcome(sequence !== 2 ? { sequence } : { sequence, result: { consumer: 77 } })
    }
    await clock.settle()
    expect(subscribing.isSettled).toBe(true)
    expect(node.controls.map(({ command }) => command)).toEqual([
      { type: 'declareQueue', queue: 'q' },
      { type: 'consume', queue: 'q', prefetch: 7, visibilityTimeoutMs: 9_000, reportsStarts: true },
      { type: 'bind', queue: 'q', pattern: 'orders.*' },
    ])
  })

  it.each<[string, SubscribeOptions, number]>([
    ['100 messages by default', { queue: 'q' }, 100],
    ['as many messages as it handles at a time, since others share the queue', { queue: 'q', concurrency: 1 }, 1],
    ['as many as it handles at a time, however many', { queue: 'q', concurrency: 250 }, 250],
    ['as many messages as the option says', { queue: 'q', concurrency: 1, prefetch: 20 }, 20],
    ['100 messages of a private queue, though it handles one at a time', { concurrency: 1 }, 100],
  ])('prefetches %s', async (_, options, prefetch) => {
    const { node, clock, client } = await connected()
    const subscribing = client.subscribe('orders.*', () => {}, options)
    await clock.settle()
    await subscribing
    expect(node.controls[1]!.command).toMatchObject({ type: 'consume', prefetch })
  })

  it('without a queue creates a private one, which is deleted with the subscription', async () => {
    const { node, clock, client } = await connected()
    const subscribing = client.subscribe('orders.*', () => {})
    await clock.settle()
    const [declare, consume, bind] = node.controls.map(({ command }) => command)
    expect(declare).toMatchObject({ type: 'declareQueue', durable: false, exclusive: true })
    const { queue } = declare as { queue: string }
    expect([consume, bind]).toMatchObject([{ queue }, { queue }])
    const closing = (await subscribing).close()
    await clock.settle()
    await closing
    expect(node.commands.slice(3)).toEqual(['cancel', 'deleteQueue'])
  })

  it('takes deliveries that come right after the outcome of consume, in the same read', async () => {
    const { node, clock, client } = await connected({}, (n) => {
      n.auto.control = false
    })
    const bodies: unknown[] = []
    const subscribing = client.subscribe('orders.*', ({ body }) => void bodies.push(body), { queue: 'q' })
    await clock.settle()
    node.socket.outcome({ sequence: 1 })
    node.socket.outcome({ sequence: 2, result: { consumer: 77 } })
    node.socket.deliver(77, 1, ['at once'])
    await clock.settle()
    expect(bodies).toEqual([])
    node.socket.outcome({ sequence: 3 })
    await clock.settle()
    await subscribing
    expect(bodies).toEqual(['at once'])
  })

  it('rejects with the error of the cluster, and leaves nothing behind', async () => {
    const { node, clock, client } = await connected({}, (n) => {
      n.auto.control = false
    })
    const subscribing = watched(client.subscribe('orders.*', () => {}, { queue: 'q' }))
    await clock.settle()
    const message = `the queue 'q' is exclusive to another session`
    for (const sequence of [1, 2, 3]) node.socket.outcome({ sequence, code: 'Precondition', message })
    await clock.settle()
    expect(subscribing.error).toMatchObject({ code: 'Precondition', message, outcome: 'not-applied' })
    expect(node.commands).toHaveLength(3)
  })

  it('cancels its consumer when the binding is rejected', async () => {
    const { node, clock, client } = await connected({}, (n) => {
      n.auto.control = false
    })
    const subscribing = watched(client.subscribe('orders.*', () => {}, { queue: 'q' }))
    await clock.settle()
    node.socket.outcome({ sequence: 1 })
    node.socket.outcome({ sequence: 2, result: { consumer: 77 } })
    node.socket.outcome({ sequence: 3, code: 'LimitExceeded' })
    await clock.settle()
    expect(subscribing.error).toMatchObject({ code: 'LimitExceeded' })
    expect(node.controls.slice(3).map(({ command }) => command)).toMatchObject([{ type: 'cancel', consumer: 77 }])
  })

  it('cancels a consumer that was created after the call had timed out', async () => {
    const { node, clock, client } = await connected({ publishTimeoutMs: 300 }, (n) => {
      n.auto.control = false
    })
    const subscribing = watched(client.subscribe('orders.*', () => {}, { queue: 'q' }))
    await clock.settle()
    node.socket.outcome({ sequence: 1 })
    await clock.advance(300)
    expect(subscribing.error).toMatchObject({ code: 'NoQuorum', outcome: 'unknown' })
    node.socket.outcome({ sequence: 2, result: { consumer: 77 } })
    await clock.settle()
    expect(node.controls.at(-1)!.command).toMatchObject({ type: 'cancel', consumer: 77 })
  })

  it.each([
    [{ prefech: 3 }, `subscribe has no option 'prefech'; it has queue, prefetch,`],
    [{ retry: { initialMS: 3 } }, `retry has no option 'initialMS'`],
    [{ autoExtend: { max: 3 } }, `autoExtend has no option 'max'`],
    ['billing', 'subscribe takes'],
  ])('rejects the options %j and names what is wrong', async (options, problem) => {
    const { client } = await connected()
    const rejection = { code: 'Validation', message: expect.stringContaining(problem) }
    await expect(client.subscribe('a', () => {}, options as SubscribeOptions)).rejects.toMatchObject(rejection)
    expect(() => client.subscribe('a', options as SubscribeOptions)).toThrow(expect.objectContaining(rejection))
  })

  it('rejects options before the handler, which would never be called', async () => {
    const { client } = await connected()
    const swapped = [{ queue: 'q' }, () => {}] as unknown as [() => void, SubscribeOptions]
    expect(() => client.subscribe('a', ...swapped)).toThrow('the handler before the options')
  })

  it.each([
    ['a..b', {}],
    ['a', { queue: 'a.*' }],
    ['a', { prefetch: 0 }],
    ['a', { prefetch: 10_001 }],
    ['a', { concurrency: 0.5 }],
    ['a', { visibilityTimeoutMs: -1 }],
    ['a', { visibilityTimeoutMs: 2 ** 40 }],
    ['a', { autoExtend: { maxMs: 0 } }],
    ['a', { retry: { initialMs: -1 } }],
  ])('rejects %s with %j', async (pattern, options) => {
    const { node, client } = await connected()
    await expect(client.subscribe(pattern, () => {}, options)).rejects.toMatchObject({ code: 'Validation' })
    expect(() => client.subscribe(pattern, options)).toThrow(expect.objectContaining({ code: 'Validation' }))
    expect(node.controls).toEqual([])
  })
})

describe('iterating', () => {
  function iterating(client: Client, options: SubscribeOptions = {}) {
    return client.subscribe('orders.*', { queue: 'q', ...options })
  }

  it('sets up its consumer at once, so that no message before the first call of next is missed', async () => {
    const { node, clock, client } = await connected()
    const messages = iterating(client)
    await clock.settle()
    expect(node.commands).toEqual(['declareQueue', 'consume', 'bind'])
    node.socket.deliver(node.lastId, 1, ['a', 'b'])
    await clock.settle()
    expect((await messages.next()).value.body).toBe('a')
    expect((await messages.next()).value.body).toBe('b')
  })

  it('throws the error of the cluster, and then ends', async () => {
    const { node, clock, client } = await connected({}, (n) => {
      n.auto.control = false
    })
    const messages = iterating(client)
    const next = watched(messages.next())
    await clock.settle()
    node.socket.outcome({ sequence: 1, code: 'LimitExceeded' })
    for (const sequence of [2, 3]) node.socket.outcome({ sequence, code: 'NotFound' })
    await clock.settle()
    expect(next.error).toMatchObject({ code: 'LimitExceeded' })
    expect(await messages.next()).toEqual({ done: true, value: undefined })
    await expect(messages.closed).rejects.toMatchObject({ code: 'LimitExceeded' })
  })

  it('left by a break sends the pending acks, and then requeues the rest', async () => {
    const { node, clock, client } = await connected()
    const got: unknown[] = []
    const loop = (async () => {
      for await (const message of iterating(client)) {
        got.push(message.body)
        void message.ack()
        if (got.length === 2) break
      }
    })()
    await clock.settle()
    node.socket.deliver(node.lastId, 1, ['a', 'b', 'c'])
    await clock.advance(0)
    await loop
    expect(got).toEqual(['a', 'b'])
    expect(settlesOf(node)).toEqual([[SettleOutcome.accepted, 1, 2]])
    expect(node.controls.at(-1)!.command).toMatchObject({ type: 'cancel', consumer: node.lastId })
    expect(node.order.indexOf('settle')).toBeLessThan(node.order.lastIndexOf('control'))
  })

  it('ends when the client drains or the subscription is closed, for callers that wait and for later ones', async () => {
    const { node, clock, client } = await connected()
    const messages = iterating(client)
    const waiting = [watched(messages.next()), watched(messages.next())]
    await clock.settle()
    const closing = watched(messages.close())
    await clock.settle()
    expect(waiting.map(({ value }) => value)).toEqual(Array(2).fill({ done: true, value: undefined }))
    expect(closing.isSettled).toBe(true)
    expect(await messages.next()).toEqual({ done: true, value: undefined })
    expect(node.commands.at(-1)).toBe('cancel')
  })

  it('dispatches no more messages than concurrency allows', async () => {
    const { node, clock, client } = await connected()
    const messages = iterating(client, { concurrency: 1 })
    const first = messages.next()
    const second = watched(messages.next())
    await clock.settle()
    node.socket.deliver(node.lastId, 1, ['a', 'b'])
    await clock.settle()
    expect(second.isSettled).toBe(false)
    void (await first).value.ack()
    await clock.settle()
    expect(second.value!.value.body).toBe('b')
  })
})
