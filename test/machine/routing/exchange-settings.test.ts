/** What adapters need of exchanges: their own settings, bindings that replace others, and ids that belong to an exchange. */

import { describe, expect, it } from 'vitest'
import { limits } from '../../../wire/limits.ts'
import { exchangeDestination } from '../../../wire/model/destination.ts'
import type { ProtocolSettings } from '../../../wire/model/queue-settings.ts'
import { brokenInvariants } from '../invariants/invariants.ts'
import { scene } from '../support/scene.ts'
import { codeOf, World } from '../support/world.ts'

const declaration = { type: 'declareExchange', exchange: 'x', kind: 'direct' } as const
const one = { name: 'sns', values: { n: 1 } }
const two = { name: 'sns', values: { n: 2 } }

describe('the setting protocol', () => {
  it('is given to a new exchange, and then changes only by configureExchange, under its condition', () => {
    const { world, client } = scene()
    const change = (protocol: ProtocolSettings | null, ifProtocol: ProtocolSettings | null, exchange = 'x') =>
      codeOf(client.control({ type: 'configureExchange', exchange, protocol, ifProtocol }))
    expect([change(one, null), change(one, null, 'amq.direct')]).toEqual(['NotFound', 'Forbidden'])
    for (const protocol of [one, two]) client.control({ ...declaration, protocol })
    expect(world.machine.routing.exchangeProtocol('x')).toEqual(one)
    expect([change(two, null), change(two, two), change({ ...two, name: 'SNS' }, one), change(two, one)]).toEqual([
      'Conflict',
      'Conflict',
      'Validation',
      'ok',
    ])
    expect(world.machine.routing.exchangeProtocol('x')).toEqual(two)
    expect([change(null, two), world.machine.routing.exchangeProtocol('x')]).toEqual(['ok', undefined])
  })

  it('shares its limit with queues, and frees its share when the exchange goes with its last binding', () => {
    const { world, client, configure } = scene(new World())
    const { protocolSettingsBytesMax: most, protocolBytesFree: free, protocolBytesMax } = limits
    const protocol = { name: 'sns', values: { a: 'x'.repeat(most - 8) } }
    const declare = (exchange: string) =>
      codeOf(client.control({ ...declaration, exchange, protocol, autoDelete: true }))
    const names = Array.from({ length: Math.floor(protocolBytesMax / (most - free)) - 1 }, (_, i) => `x${i}`)
    world.apply(
      ...names.map((exchange) => client.controlFrame({ ...declaration, exchange, protocol, autoDelete: true })),
    )
    configure('q', { protocol })
    client.control(declaration)
    const grow = () => codeOf(client.control({ type: 'configureExchange', exchange: 'x', protocol }))
    expect([declare('y'), grow(), codeOf(configure('r', { protocol }))]).toEqual(Array(3).fill('LimitExceeded'))
    for (const type of ['bindExchange', 'unbindExchange'] as const)
      client.control({ type, exchange: 'x1', queue: 'q', key: '' })
    expect([grow(), world.machine.inspect(brokenInvariants)]).toEqual(['ok', []])
  })
})

it('A binding with ifArguments replaces the others of its key, also the last one of an auto-delete exchange', () => {
  const { world, client, configure } = scene()
  configure('q')
  client.control({ ...declaration, autoDelete: true })
  const bind = (values: string, ifArguments?: string | null) =>
    codeOf(
      client.control({
        type: 'bindExchange',
        exchange: 'x',
        queue: 'q',
        key: 'k',
        arguments: values,
        ...(ifArguments !== undefined && { ifArguments }),
      }),
    )
  const bound = () => world.machine.routing.bindingsFrom('x')?.map((binding) => binding.arguments)
  expect([bind('{"a":1}', '{}'), bind('{"a":1}', null), bind('{"a":2}', null)]).toEqual(['Conflict', 'ok', 'Conflict'])
  expect([bind('{"a":2}', '{"a":1}'), bound()]).toEqual(['ok', ['{"a":2}']])
  expect([bind('{"a":3}'), bound()]).toEqual(['ok', ['{"a":2}', '{"a":3}']])
  expect([bind('{"a":3}', '{"a":3}'), bound()]).toEqual(['ok', ['{"a":3}']])
})

it.each([
  [6, true],
  [5, false],
])('One entry has the budget to replace 600 bindings of one queue, in version %i: %s', (version, fits) => {
  const { world, client, configure } = scene(new World(), version)
  configure('q')
  client.control({ ...declaration, protocol: one })
  const bindings = (values: string) =>
    Array.from(
      { length: 600 },
      (_, i) => ({ type: 'bindExchange', exchange: 'x', queue: 'q', key: `${i}`, arguments: values }) as const,
    )
  for (const binding of bindings('{"a":1}')) client.control(binding)
  world.apply(...bindings('{"a":2}').map((binding) => client.controlFrame(binding)))
  const replaced = world.machine.routing.bindingsFrom('x')!.filter((each) => each.arguments === '{"a":2}')
  expect(replaced.length === 600).toBe(fits)
  expect(world.machine.routing.bindingsFrom('x')).toHaveLength(600)
})

describe('an exchange that deduplicates', () => {
  function topic(version?: number) {
    const it = scene(undefined, version)
    it.client.control({ ...declaration, deduplicates: true, protocol: one })
    for (const queue of ['a', 'b']) {
      it.configure(queue)
      it.client.control({ type: 'bindExchange', exchange: 'x', queue, key: queue })
    }
    const publish = (dedupId: string, keys: string[], more = {}) => {
      const frame = it.client.publishFrame(...keys.map((key) => exchangeDestination({ exchange: 'x', keys: [key] })))
      const effects = it.world.apply({ ...frame, attributes: keys.map(() => ({ dedupId, dedupMs: 1000 })), ...more })
      return effects.flatMap((each) => (each.type === 'outcome' ? [each.outcome.result] : []))
    }
    return { ...it, publish }
  }

  it.each([
    [5, [1, 0]],
    [4, [2, 1]],
  ])('retains ids whatever their keys, also of unroutable messages, if the version is 5: %i', (version, expected) => {
    const { publish, ready } = topic(version)
    publish('1', ['a', 'b'])
    publish('2', ['nowhere', 'a'])
    expect(ready('a', 'b')).toEqual(expected)
  })

  it('stores all messages of a transaction that share an id, or none, and reports the position of the first', () => {
    const { world, client, publish, ready } = topic()
    client.control({ type: 'reportPositions' })
    const [first, index] = [{ session: client.session, sequence: client.sequence }, world.entries.length + 1]
    expect(publish('1', ['a', 'b'], { acks: [] })).toEqual([{ index, position: 0 }])
    expect(publish('1', ['b', 'a'], { acks: [] })).toEqual([{ ...first, index: index + 1, position: 0 }, first])
    expect(ready('a', 'b')).toEqual([1, 1])
  })

  it('can be declared by a client that does not know the setting', () => {
    const { client } = topic()
    const codes = [{}, { deduplicates: false }].map((more) => codeOf(client.control({ ...declaration, ...more })))
    expect(codes).toEqual(['ok', 'Precondition'])
  })
})
