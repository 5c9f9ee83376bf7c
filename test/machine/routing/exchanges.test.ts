import { describe, expect, it } from 'vitest'
import type { ControlCommand, ExchangeBinding } from '../../../wire/frames/control.ts'
import { headersText } from '../../../wire/message/header-text.ts'
import { exchangeDestination } from '../../../wire/model/destination.ts'
import type { ExchangeKind, ExchangeSettings } from '../../../wire/model/exchange.ts'
import { brokenInvariants } from '../invariants/invariants.ts'
import { newestWorld, publishAttributed } from '../support/attributed.ts'
import { bytesOf, hexOf, restoredFrom } from '../support/checkpoints.ts'
import { encodeFrame, entryOf } from '../support/frames.ts'
import { type Client, codeOf, type World } from '../support/world.ts'

/** Queues `a` to `d`, whose messages are counted. */
class Exchanges {
  readonly world: World = newestWorld()
  readonly client: Client = this.world.open()

  constructor() {
    for (const queue of ['a', 'b', 'c', 'd']) this.client.control({ type: 'declareQueue', queue })
  }

  declare(exchange: string, kind: ExchangeKind, settings: Omit<ExchangeSettings, 'kind'> = {}): string {
    return this.do({ type: 'declareExchange', exchange, kind, ...settings })
  }

  /** `to` is a queue, or `*` and an exchange. */
  bind(exchange: string, to: string, key = '', headers?: Readonly<Record<string, unknown>>): string {
    return this.do({ type: 'bindExchange', ...bindingOf(exchange, to, key, headers) })
  }

  unbind(exchange: string, to: string, key = '', headers?: Readonly<Record<string, unknown>>): string {
    return this.do({ type: 'unbindExchange', ...bindingOf(exchange, to, key, headers) })
  }

  do(command: ControlCommand): string {
    return codeOf(this.client.control(command))
  }

  /** Publishes a message. Returns the queues that got it, or the code of the rejection. */
  publish(exchange: string, keys: string | readonly string[], headers?: Readonly<Record<string, unknown>>): string {
    const all = typeof keys === 'string' ? [keys] : keys
    const text = headers && headersText(headers)
    return this.publishTo(exchangeDestination({ exchange, keys: all, headers: text }))
  }

  publishTo(destination: string): string {
    const before = this.#lengths()
    const code = codeOf(this.client.publish(destination))
    const after = this.#lengths()
    if (code !== 'none') return code
    return Object.keys(after)
      .flatMap((queue) => Array<string>(after[queue]! - before[queue]!).fill(queue))
      .join('')
  }

  #lengths(): Record<string, number> {
    const { machine } = this.world
    return Object.fromEntries(['a', 'b', 'c', 'd'].map((name) => [name, machine.queues.stats(name)?.ready ?? 0]))
  }
}

function bindingOf(
  exchange: string,
  to: string,
  key: string,
  headers?: Readonly<Record<string, unknown>>,
): ExchangeBinding {
  const target = to.startsWith('*') ? { toExchange: to.slice(1) } : { queue: to }
  return { exchange, key, ...target, ...(headers && { arguments: headersText(headers) }) }
}

it('Headers with integers beyond the range of floats are told apart', () => {
  expect(headersText({ a: 10n ** 400n })).not.toBe(headersText({ a: 1n }))
})

describe('an exchange', () => {
  it('passes messages on by the equal key, to all, or by a pattern, each queue once', () => {
    const it = new Exchanges()
    it.declare('x', 'direct')
    it.bind('x', 'a', 'one')
    it.bind('x', 'a', 'two')
    it.bind('x', 'b', 'two')
    it.bind('x', 'c')
    expect([it.publish('x', 'one'), it.publish('x', 'two'), it.publish('x', ''), it.publish('x', 'on')]).toEqual([
      'a',
      'ab',
      'c',
      '',
    ])
    expect(it.publish('x', ['one', 'two', ''])).toBe('abc')
    it.declare('f', 'fanout')
    for (const key of ['', 'ignored']) it.bind('f', 'a', key)
    it.bind('f', 'd', 'x')
    expect([it.publish('f', ''), it.publish('f', 'else')]).toEqual(['ad', 'ad'])
  })

  it('treats empty keys and empty words of patterns as RabbitMQ does', () => {
    const it = new Exchanges()
    it.declare('t', 'topic')
    it.bind('t', 'a', '#')
    it.bind('t', 'b', '*')
    it.bind('t', 'c', '*.#.*')
    it.bind('t', 'd')
    const keys = ['', 'x', '.', 'x.', 'x.y.z', '*', 'a b']
    expect(keys.map((key) => it.publish('t', key))).toEqual(['ad', 'ab', 'ac', 'ac', 'ac', 'ab', 'ab'])
  })

  it('compares headers by their values, as x-match says', () => {
    const it = new Exchanges()
    it.declare('h', 'headers')
    it.bind('h', 'a', '', { 'x-match': 'all', format: 'pdf', pages: 3 })
    it.bind('h', 'b', '', { 'x-match': 'any', format: 'pdf', pages: 3, 'x-internal': true })
    it.bind('h', 'c', '', { 'x-match': 'any-with-x', 'x-internal': true, pages: undefined })
    it.bind('h', 'd', '', { 'x-match': 'all-with-x', format: 'pdf', 'x-internal': true })
    expect(it.publish('h', '', { format: 'pdf', pages: 3n, more: [1] })).toBe('abc')
    expect(it.publish('h', '', { format: new TextEncoder().encode('pdf') })).toBe('b')
    expect(it.publish('h', '', { 'x-internal': true })).toBe('c')
    expect(it.publish('h', '', { pages: '3' })).toBe('c')
    expect(it.publish('h', '', { format: 'pdf', 'x-internal': true })).toBe('bcd')
    expect(it.publish('h', '', {})).toBe('')
    expect(it.publish('h', '')).toBe('HeadersNeeded')
  })
})

describe('exchanges that are bound to exchanges', () => {
  it('pass messages on once, even in a cycle', () => {
    const it = new Exchanges()
    it.declare('x', 'fanout')
    it.declare('y', 'topic')
    it.bind('x', '*y')
    it.bind('x', 'a')
    it.bind('y', '*x', '#')
    it.bind('y', '*y', '#')
    it.bind('y', 'a', 'k')
    it.bind('y', 'b', 'k')
    expect([it.publish('x', 'k'), it.publish('y', 'k'), it.publish('y', 'l')]).toEqual(['ab', 'ab', 'a'])
  })

  it('give what matches no binding to the alternate exchange, which may come later', () => {
    const it = new Exchanges()
    it.declare('x', 'direct', { alternate: 'rest' })
    it.bind('x', 'a', 'k')
    expect(it.publish('x', 'l')).toBe('')
    it.declare('rest', 'fanout', { alternate: 'x' })
    expect(it.publish('x', 'l')).toBe('')
    it.bind('rest', 'b')
    expect([it.publish('x', 'l'), it.publish('x', 'k')]).toEqual(['b', 'a'])
  })
})

describe('amq.topic', () => {
  it('shares the bindings of topics, in both directions', () => {
    const it = new Exchanges()
    it.client.control({ type: 'bind', queue: 'a', pattern: 'orders.*' })
    it.bind('amq.topic', 'b', 'orders.#')
    expect(it.world.machine.queues.stats('b')!.bindings).toEqual(['orders.#'])
    expect([it.publish('amq.topic', 'orders.new'), it.publishTo('orders.new')]).toEqual(['ab', 'ab'])
    it.declare('x', 'fanout')
    it.bind('amq.topic', '*x', 'orders.new')
    it.bind('amq.topic', 'd', 'orders..new')
    it.bind('x', 'c')
    expect([it.publish('amq.topic', 'orders.new'), it.publishTo('orders.new')]).toEqual(['abc', 'abc'])
    expect(it.publish('amq.topic', 'orders..new')).toBe('bd')
    it.unbind('amq.topic', 'a', 'orders.*')
    expect(it.publishTo('orders.new')).toBe('bc')
  })

  it('gets messages from other exchanges, for those who subscribe to topics', () => {
    const it = new Exchanges()
    it.declare('x', 'direct')
    it.bind('x', '*amq.topic', 'orders.new')
    it.client.control({ type: 'bind', queue: 'a', pattern: '#' })
    expect([it.publish('x', 'orders.new'), it.publish('x', 'orders.old')]).toEqual(['a', ''])
  })
})

describe('exchanges are created and deleted', () => {
  it('with their bindings, and an auto-delete exchange with its last outgoing binding', () => {
    const it = new Exchanges()
    it.declare('x', 'fanout', { autoDelete: true })
    it.declare('y', 'fanout', { autoDelete: true })
    it.bind('x', '*y')
    it.bind('y', 'a')
    it.bind('y', 'b')
    it.unbind('y', 'a')
    expect(it.publish('x', '')).toBe('b')
    // Deleting the queue deletes y, which deletes x.
    it.do({ type: 'deleteQueue', queue: 'b' })
    expect([it.publish('y', ''), it.publish('x', '')]).toEqual(['NotFound', 'NotFound'])
  })

  it('and reject what RabbitMQ rejects', () => {
    const it = new Exchanges()
    expect(it.declare('x', 'direct')).toBe('ok')
    expect([it.declare('x', 'direct'), it.declare('x', 'topic')]).toEqual(['ok', 'Precondition'])
    expect(it.declare('x', 'direct', { autoDelete: true })).toBe('Precondition')
    expect([it.declare('amq.topic', 'topic'), it.declare('amq.mine', 'topic')]).toEqual(['ok', 'Forbidden'])
    it.bind('x', 'a')
    expect(it.do({ type: 'deleteExchange', exchange: 'x', ifUnused: true })).toBe('Precondition')
    expect(it.do({ type: 'deleteExchange', exchange: 'x' })).toBe('ok')
    expect(it.do({ type: 'deleteExchange', exchange: 'x' })).toBe('NotFound')
    expect(it.do({ type: 'deleteExchange', exchange: 'amq.topic' })).toBe('Forbidden')
    expect([it.bind('x', 'a'), it.bind('amq.direct', 'none'), it.bind('amq.direct', '*x')]).toEqual([
      'NotFound',
      'NotFound',
      'NotFound',
    ])
    it.declare('i', 'fanout', { internal: true })
    it.bind('i', 'a')
    expect([it.publish('i', ''), it.publish('gone', '')]).toEqual(['Forbidden', 'NotFound'])
    it.bind('amq.fanout', '*i')
    expect(it.publish('amq.fanout', '')).toBe('a')
  })
})

describe('a message to an exchange', () => {
  it('goes to the queues that its keys name if the exchange has no name', () => {
    const it = new Exchanges()
    expect([it.publish('', 'a'), it.publish('', ['d', 'b', 'd', 'gone']), it.publish('', 'gone')]).toEqual([
      'a',
      'bd',
      '',
    ])
  })

  it('is rejected if it needs a queue and the exchange has none for it', () => {
    const it = new Exchanges()
    const destination = exchangeDestination({ exchange: 'amq.direct', keys: ['a key'] })
    const [effect] = publishAttributed(it.world, it.client, [destination, { requireQueue: 1 }])
    const message = "no queue gets messages with the key 'a key' from the exchange 'amq.direct'"
    expect(effect).toMatchObject({ outcome: { code: 'Unroutable', message } })
  })
})

describe('a checkpoint', () => {
  it('has the exchanges, and the restored machine routes alike', () => {
    const it = new Exchanges()
    it.declare('x', 'headers', { autoDelete: true, alternate: 'amq.fanout' })
    it.declare('y', 'topic', { internal: true, durable: false })
    it.bind('x', '*y', 'k', { 'x-match': 'any', n: 1 })
    it.bind('y', 'a', 'k.#')
    it.bind('amq.fanout', 'b')
    it.bind('amq.topic', '*x', 'k.l')
    const { machine } = it.world
    const restored = restoredFrom(bytesOf(machine.checkpoint()))
    expect(hexOf(bytesOf(restored.checkpoint()))).toBe(hexOf(bytesOf(machine.checkpoint())))
    const destination = exchangeDestination({ exchange: 'x', keys: ['k.l'], headers: headersText({ n: 1 }) })
    const frames = [it.client.publishFrame(destination, 'k.l')]
    const entry = entryOf(
      it.world.timeMs,
      frames.map((frame) => encodeFrame(frame)),
    )
    const index = machine.appliedIndex + 1
    expect(restored.apply(index, 1, entry)).toEqual(machine.apply(index, 1, entry))
    expect(restored.queues.stats('a')).toMatchObject({ ready: 1 })
    expect(restored.queues.stats('b')).toMatchObject({ ready: 1 })
    expect(restored.stateHash()).toBe(machine.stateHash())
    expect(restored.inspect(brokenInvariants)).toEqual([])
  })
})
