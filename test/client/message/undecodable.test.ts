/** Messages that arrive and cannot be decoded: no handler gets a wrong value, and none of them is lost. */
import { inspect } from 'node:util'
import { describe, expect, it } from 'vitest'
import type { Message } from '../../../client/index.ts'
import { encodeChecked } from '../../../client/message/encode.ts'
import { FrameKind } from '../../../wire/frame.ts'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { decodeMessage, encodeMessage } from '../../../wire/message/message.ts'
import { consuming, settlesOf } from '../support/consuming.ts'
import { connected, watched } from '../support/scene.ts'

const { accepted, failed } = SettleOutcome
/** A string that is cut short, and properties that are not an object. */
const corrupt = [Uint8Array.of(0, 0xd9), Uint8Array.of(1, 1, 0, 0, 0, 5, 1)]

async function logging() {
  const lines: unknown[] = []
  const log = (message: string, fields?: object) => void lines.push({ message, ...fields })
  return { lines, ...(await connected({ logger: { debug: log, info: log, warn: log, error: log } })) }
}

describe('a message that cannot be decoded', () => {
  it('is requeued with exponential backoff, while its handler gets the others', async () => {
    const { node, clock, client, lines } = await logging()
    const bodies: unknown[] = []
    const handler = ({ body }: Message) => void bodies.push(body)
    const subscribing = client.subscribe('orders.*', handler, { queue: 'q', concurrency: 1, retry: { initialMs: 0 } })
    await clock.settle()
    await subscribing
    node.socket.deliver(node.lastId, 1, ['x'], { message: corrupt[0]! })
    node.socket.deliver(node.lastId, 2, ['x'], { message: corrupt[1]!, attempt: 4 })
    node.socket.deliver(node.lastId, 3, ['x'], { message: corrupt[0]!, attempt: 900 })
    node.socket.deliver(node.lastId, 4, ['good'])
    await clock.settle()
    expect(bodies).toEqual(['good'])
    expect(settlesOf(node)).toEqual([
      [accepted, 4, 1],
      [failed, 1, 1],
      [failed, 2, 1],
      [failed, 3, 1],
    ])
    expect(node.settles.flatMap(({ items }) => items.map(({ ms }) => ms))).toEqual([0, 100, 800, 30_000])
    expect(lines).toContainEqual(
      expect.objectContaining({
        message: 'a message cannot be decoded and goes back to its queue',
        id: '0-8192-1',
        topic: 'orders.created',
      }),
    )
  })

  it('does not end the loop over a subscription', async () => {
    const { node, clock, client } = await connected()
    const subscription = client.subscribe('orders.*', { queue: 'q', concurrency: 1 })
    const next = watched(subscription.next())
    await clock.settle()
    for (let i = 1; i <= 50; i++) node.socket.deliver(node.lastId, i, ['x'], { message: corrupt[i % 2]! })
    node.socket.deliver(node.lastId, 51, ['good'])
    await clock.settle()
    expect(next.value?.value.body).toBe('good')
    expect(settlesOf(node)).toEqual(Array.from({ length: 50 }, (_, i) => [failed, i + 1, 1]))
  })

  it('is returned by a receive, so that an application can inspect its bytes and reject it', async () => {
    const { node, clock, client } = await connected()
    const receiving = watched(client.queue('q').receive())
    await clock.settle()
    node.socket.deliver(node.lastId, 1, ['x'], { message: corrupt[0]! })
    node.socket.say(FrameKind.received, { consumer: node.lastId, count: 1 })
    await clock.settle()
    const [message] = receiving.value!
    expect([...message!.raw]).toEqual([0xd9])
    const problem = "message 0-8192-1 on 'orders.created' cannot be decoded: the value is cut short"
    expect(() => message!.body).toThrow(expect.objectContaining({ code: 'Protocol', message: problem }))
    expect(inspect(message)).toContain(problem)
    expect(JSON.stringify(message)).toContain('cannot be decoded')
  })

  it('is a failure for the requester, both as a request and as a reply', async () => {
    const { node, clock, client } = await connected()
    let calls = 0
    const responding = client.respond('t', () => ++calls)
    await clock.settle()
    await responding
    node.socket.requested([['token', 't', corrupt[0]!]])
    const asked = watched(client.request('t', 1))
    await clock.settle()
    expect(node.replies).toEqual([['token', null, 'the request cannot be decoded: the value is cut short']])
    expect(calls).toBe(0)
    node.socket.say(FrameKind.replied, [[node.requests[0]![0], corrupt[0]!]])
    await clock.settle()
    expect(asked.error).toMatchObject({ code: 'Protocol', outcome: 'applied' })
  })
})

describe('a message in a log', () => {
  it('shows id, topic, attempt, headers and body, both by console.log and by JSON.stringify', async () => {
    const { node, clock, held, consumer } = await consuming()
    const body = { total: 2n ** 60n, tags: new Set(['a']), at: new Date(0) }
    node.socket.deliver(consumer, 1, ['x'], { message: encodeMessage(body, { headers: { trace: 't1' } }) })
    await clock.settle()
    const [message] = held.messages
    for (const part of [
      'Message {',
      "id: '0-8192-1'",
      "topic: 'orders.created'",
      'attempt: 1',
      "trace: 't1'",
      '1152921504606846976n',
    ])
      expect(inspect(message)).toContain(part)
    expect(JSON.parse(JSON.stringify({ message }))).toEqual({
      message: {
        ...{ id: '0-8192-1', topic: 'orders.created', attempt: 1, headers: { trace: 't1' } },
        body: { total: '1152921504606846976', tags: ['a'], at: '1970-01-01T00:00:00.000Z' },
      },
    })
  })
})

describe('headers', () => {
  it('arrive as they were given, strings or not, without those that are undefined', async () => {
    const given = [
      [
        { count: 5, late: true, user: null, nested: { a: ['b'] }, left: undefined },
        { count: 5, late: true, user: null, nested: { a: ['b'] } },
      ],
      [new Map([['a', 'b']]), { a: 'b' }],
      [false, {}],
      ['', {}],
      [null, {}],
    ]
    for (const [headers, arriving] of given) {
      expect(decodeMessage(encodeChecked(1, { headers } as never)).properties?.headers ?? {}).toEqual(arriving)
    }
  })

  it('are rejected if they have no names, or hold a value that no message carries', () => {
    const encode = (headers: unknown) => () => encodeChecked(1, { headers } as never)
    expect(encode(['a'])).toThrow('options.headers must be an object with a value for each name')
    expect(encode({ done: () => {} })).toThrow(/headers.*done.* is a function/)
  })
})

describe('a message of release 0.1.0', () => {
  const [nil, no, zero, empty] = [0xc0, 0xc2, 0x00, 0xa0]

  it.each([
    ['null', nil],
    ['false', no],
    ['0', zero],
    ['an empty string', empty],
  ])('reaches its consumer when its publisher gave %s as options', async (_name, options) => {
    const { node, clock, held, consumer } = await consuming()
    node.socket.deliver(consumer, 1, ['x'], { message: Uint8Array.of(1, 1, 0, 0, 0, options, 7) })
    await clock.settle()
    expect(held.messages.map(({ body, headers, correlationId }) => [body, headers, correlationId])).toEqual([
      [7, {}, undefined],
    ])
  })

  it('reaches its consumer if its headers are not an object', async () => {
    const { node, clock, held, consumer } = await consuming()
    const properties = [0x81, 0xa7, ...Buffer.from('headers')]
    for (const [i, headers] of [nil, no, empty, 0x90].entries()) {
      const message = Uint8Array.of(1, properties.length + 1, 0, 0, 0, ...properties, headers, 7)
      node.socket.deliver(consumer, i + 1, ['x'], { message })
    }
    await clock.settle()
    expect(held.messages.map(({ body, headers }) => [body, headers])).toEqual([
      [7, {}],
      [7, {}],
      [7, {}],
      [7, []],
    ])
  })

  it('is no longer written: options that a condition left out add nothing to a message', () => {
    for (const options of [null, false, 0, '']) expect([...encodeChecked(7, options as never)]).toEqual([0, 7])
  })
})
