/** RabbitMQ's policies. Unless a test needs a large state, a twin is restored from a checkpoint after each entry. */
import { describe, expect, it, onTestFinished } from 'vitest'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { limits } from '../../../wire/limits.ts'
import { exchangeDestination } from '../../../wire/model/destination.ts'
import type { Policy, PolicyDefinition } from '../../../wire/model/policies/policy.ts'
import { SLOW_PATTERN, slowName } from '../random/policies.ts'
import type { MirroredWorld } from '../support/checkpoints.ts'
import { DEAD_LETTERS, scene } from '../support/scene.ts'
import { codeOf, World } from '../support/world.ts'

const classic = { amqp: {}, deadLetter: { drop: true } } as const
const quorum = { ...classic, amqp: { 'x-queue-type': 'quorum' } }

function policed(world?: World, version?: number) {
  const all = scene(world, version)
  const { client } = all
  return {
    ...all,
    put: (policy: string, pattern: string, definition: PolicyDefinition, fields: Partial<Policy> = {}, by = client) =>
      codeOf(by.control({ type: 'setPolicy', policy, pattern, definition, amqpOnly: false, ...fields })),
    remove: (policy: string) => codeOf(client.control({ type: 'removePolicy', policy })),
    stats: (queue: string) => all.world.machine.queues.stats(queue)!,
  }
}

describe('a policy', () => {
  it('applies to present and later queues, follows its changes, and leaves nothing behind', () => {
    const { configure, put, remove, send, ready, stats } = policed()
    configure('orders.a', classic)
    const declared = stats('orders.a')
    send('orders.a', {}, {}, {})
    put('short', '^orders\\.', { 'max-length': 2 })
    configure('orders.b', classic)
    configure('other', classic)
    for (const queue of ['orders.b', 'other']) send(queue, {}, {}, {})
    expect(ready('orders.a', 'orders.b', 'other')).toEqual([2, 2, 3])
    put('short', 'b$', { 'max-length': 1 })
    send('orders.a', {})
    expect(ready('orders.a', 'orders.b')).toEqual([3, 1])
    expect([remove('short'), remove('short')]).toEqual(['ok', 'NotFound'])
    expect(Object.keys(stats('orders.b'))).toEqual(Object.keys(declared))
  })

  it('is the only one that applies: that of the highest priority which suits the queue, on a tie the first by name', () => {
    const { configure, put, stats } = policed()
    configure('c', classic)
    configure('q', quorum)
    put('low', '', { 'message-ttl': 5 }, { priority: -1 })
    put('b', '', { 'max-length': 2 })
    put('a', '', { 'max-length': 1 })
    put('exchanges', '', { 'max-length': 3 }, { priority: 9, applyTo: 'exchanges' })
    put('attempts', '', { 'delivery-limit': 3 }, { priority: 1 })
    expect(stats('c').policies).toMatchObject({ policy: 'a' })
    expect(stats('c').ttlMs).toBeUndefined()
    expect(stats('q')).toMatchObject({ maxAttempts: 4, policies: { policy: 'attempts' } })
  })

  it('yields to lower limits, to arguments and to overrides, and says which values it sets', () => {
    const { configure, put, set, stats } = policed()
    const deadLetter = { exchange: 'own' }
    configure('q', { amqp: { 'x-overflow': 'reject-publish' }, ttlMs: 5000, expiresMs: 90_000, deadLetter })
    const forwarding = { 'dead-letter-exchange': 'x', 'dead-letter-routing-key': 'k', overflow: 'drop-head' }
    put('p', 'q', { 'message-ttl': 6000, expires: 80_000, 'max-length': 9, 'max-length-bytes': 900, ...forwarding })
    put('cap', 'q', { 'max-length': 8, expires: 85_000 }, { operator: true })
    set('q', { maxBytes: 1000, overflow: 'reject' })
    expect(stats('q')).toMatchObject({
      ...{ ttlMs: 5000, expiresMs: 80_000, maxLength: 8, maxBytes: 1000, overflow: 'reject' },
      deadLetter: { exchange: 'own', key: 'k' },
      overridden: ['maxBytes', 'overflow'],
    })
    expect(stats('q').policies!.setBy).toEqual({
      expiresMs: 'policy',
      maxLength: 'operatorPolicy',
      deadLetter: 'policy',
    })
    set('q', null)
    expect(stats('q')).toMatchObject({ maxBytes: 900, overflow: 'reject' })
  })

  it.each([
    [{}, { 'dead-letter-exchange': 'x' }, 21],
    [{ maxAttempts: 21 }, { 'delivery-limit': 50 }, 51],
    [{ maxAttempts: 21 }, { 'delivery-limit': -1 }, undefined],
    [{ maxAttempts: 21, amqp: { ...quorum.amqp, 'x-delivery-limit': 20 } }, { 'delivery-limit': 50 }, 21],
    [{ amqp: { ...quorum.amqp, 'x-delivery-limit': -1 } }, { 'dead-letter-exchange': 'x' }, undefined],
  ])('gives a quorum queue with %j and %j its delivery limit', (declared, definition, maxAttempts) => {
    const { configure, put, stats } = policed()
    configure('q', { ...quorum, ...declared })
    put('p', '', definition)
    expect(stats('q').maxAttempts).toBe(maxAttempts)
  })

  it.each([true, false])("limits a message's own maxAttempts only if it is an operator's: %s", (operator) => {
    const { client, configure, put, send, stats } = policed()
    configure('q', quorum)
    put('p', '', { 'delivery-limit': 0 }, { operator })
    send('q', { maxAttempts: 5 })
    const { consumer } = client.consume('q')
    client.settleItems({ consumer, firstDelivery: 1, count: 1, outcome: SettleOutcome.failed, ms: 0 })
    expect(stats('q').delayed).toBe(operator ? 0 : 1)
  })

  it('keeps the dead letters of messages whose routing keys were not stored before it', () => {
    const { configure, put, send, ready, client } = policed()
    configure('q', classic)
    configure('kept')
    client.control({ type: 'bindExchange', exchange: 'amq.direct', queue: 'kept', key: 'q' })
    send('q', {})
    put('p', '^q', { 'dead-letter-exchange': 'amq.direct', 'max-length': 1 })
    send('q', {}, {})
    expect(ready('q', 'kept', DEAD_LETTERS)).toEqual([1, 1, 1])
  })

  it('gives an exchange an alternate and a stream a retention, but changes no definition', () => {
    const { world, client, configure, put, remove, ready } = policed()
    configure('kept')
    client.control({ type: 'bindExchange', exchange: 'amq.fanout', queue: 'kept', key: '' })
    client.control({ type: 'declareExchange', exchange: 'x', kind: 'direct' })
    const publish = () => client.publish(exchangeDestination({ exchange: 'x', keys: ['k'] }))
    publish()
    put('p', '^[xs]', { 'alternate-exchange': 'amq.fanout', 'max-age': '2s' })
    publish()
    client.control({ type: 'declareStream', stream: 's', retention: { ageMs: 1000 }, bind: ['t'] })
    client.publish('t')
    const first = (ms: number) => world.advance(ms) && world.machine.streams.info('s')!.partitions[0]!.first
    expect([first(1500), first(1500)]).toEqual([0, 1])
    const { streams, exchanges } = world.machine.definitions('', 10)
    expect([streams![0]!.retention, exchanges![0]!.alternate]).toEqual([{ ageMs: 1000 }, undefined])
    remove('p')
    publish()
    expect(ready('kept')).toEqual([1])
  })

  it("stays in its virtual host, and spares the cluster's own objects, and by default those of other protocols", () => {
    const { world, client, configure, put, stats } = policed()
    put('root', '', { 'max-length-bytes': 9 })
    client.control({ type: 'declareStream', stream: 'store', retention: {}, latest: true })
    client.control({ type: 'declareStream', stream: 's', retention: {} })
    client.control({ type: 'declareGroup', stream: 's', queue: 's.g' })
    const queues = ['sdk', 'shop.a', 'shop.b', 'amq.rabbitmq.reply-to.1']
    for (const queue of queues) configure(queue, queue === 'shop.a' ? classic : {})
    client.control({ type: 'addVirtualHost', virtualHost: 'shop', adopt: true })
    put('shop', '^[ab]$', { 'max-length': 1 }, { virtualHost: 'shop', amqpOnly: undefined })
    const names = [...queues, 's.g', DEAD_LETTERS].map((queue) => stats(queue).policies?.policy)
    expect(names).toEqual(['root', 'shop', undefined, undefined, undefined, undefined])
    expect(world.machine.streams.info('store')!.policies).toBeUndefined()
    expect(codeOf(client.control({ type: 'removeVirtualHost', virtualHost: 'shop', keep: true }))).toBe('Precondition')
    for (const queue of ['shop.a', 'shop.b']) client.control({ type: 'deleteQueue', queue })
    client.control({ type: 'removeVirtualHost', virtualHost: 'shop' })
    expect(world.machine.queues.policies().map(({ policy }) => policy)).toEqual(['root'])
  })

  it('keeps a new virtual host from taking over the target of its dead letters', () => {
    const { client, put } = policed()
    put('p', '', { 'dead-letter-exchange': 'shop.dead' })
    expect(codeOf(client.control({ type: 'addVirtualHost', virtualHost: 'shop' }))).toBe('Precondition')
  })

  it('needs machine version 6', () => {
    expect(policed(undefined, 5).put('p', '', {})).toBe('Validation')
  })
})

describe('an operator policy for streams', () => {
  const cap = { 'max-length-bytes': 1000, 'max-age': '10s' }
  function capped(version?: number) {
    const all = policed(undefined, version)
    all.client.control({ type: 'declareStream', stream: 's', retention: { bytes: 100, ageMs: 60_000 } })
    all.put('cap', '', cap, { operator: true })
    return { ...all, info: () => all.world.machine.streams.info('s')! }
  }

  it('only lowers the declared retention, or that of the ordinary policy', () => {
    const { put, info } = capped()
    expect(info().retention).toEqual({ bytes: 100, ageMs: 10_000 })
    expect(info().policies!.setBy).toEqual({ ageMs: 'operatorPolicy' })
    put('more', '', { 'max-length-bytes': 500 })
    expect(info().retention.bytes).toBe(500)
    put('more', '', { 'max-length-bytes': 5000 })
    expect(info().retention.bytes).toBe(1000)
  })

  it('keeps the retention that it gave before the upgrade, until it is set again', () => {
    const { world, put, info } = capped(6)
    const listed = world.machine.queues.policies()
    ;(world as MirroredWorld).raise(7)
    put('other', '^none$', { 'max-length': 1 })
    expect(info().retention.bytes).toBe(1000)
    put('cap', '', cap, { operator: true })
    expect(info().retention.bytes).toBe(100)
    expect(world.machine.queues.policies()).toContainEqual(listed[0])
  })
})

describe('the permission for a policy', () => {
  function withUser(rights: object) {
    const all = policed()
    all.client.control({ type: 'addVirtualHost', virtualHost: 'shop' })
    all.client.control({ type: 'setUser', user: 'u', rights })
    const user = all.world.open({ user: 'u' })
    const attempt = (definition: PolicyDefinition, fields = {}) =>
      all.put('p', '', definition, { virtualHost: 'shop', ...fields }, user)
    return { ...all, user, attempt }
  }
  const shop = ['shop.#']

  it('is manage, and admin for an operator policy', () => {
    const { attempt, user } = withUser({ queues: ['#'], publish: ['#'] })
    expect([attempt({ expires: 9 }), codeOf(user.control({ type: 'removePolicy', policy: 'p' }))]).toEqual([
      'Forbidden',
      'Forbidden',
    ])
    const manager = withUser({ manage: true })
    expect([manager.attempt({ expires: 9 }), manager.attempt({ expires: 9 }, { operator: true })]).toEqual([
      'ok',
      'Forbidden',
    ])
  })

  it('is also policymaker, with configure for the whole virtual host', () => {
    const codesWith = (rights: object) => {
      const { attempt } = withUser(rights)
      return [{}, { virtualHost: '/' }, { operator: true }].map((fields) => attempt({ expires: 9 }, fields))
    }
    expect(codesWith({ policymaker: true, configure: ['#'] })).toEqual(['ok', 'ok', 'Forbidden'])
    expect(codesWith({ policymaker: true, configure: shop })).toEqual(['ok', 'Forbidden', 'Forbidden'])
    expect(codesWith({ policymaker: true, configure: ['shop.mine'], queues: shop })).not.toContain('ok')
    expect(codesWith({ configure: ['#'] })).not.toContain('ok')
  })

  it.each(['dead-letter-exchange', 'dead-letter-routing-key', 'alternate-exchange'])(
    'with %s includes reading and publishing in the whole virtual host',
    (key) => {
      const definition = { [key]: 'mine' }
      expect(withUser({ manage: true, queues: ['shop.mine'], publish: shop }).attempt(definition)).toBe('Forbidden')
      expect(withUser({ manage: true, queues: shop, publish: ['shop.mine'] }).attempt(definition)).toBe('Forbidden')
      const { attempt } = withUser({ manage: true, queues: shop, publish: shop })
      expect([attempt(definition), attempt(definition, { virtualHost: '/' })]).toEqual(['ok', 'Forbidden'])
    },
  )

  it('does not open the exclusive queues of others, unless an admin sets it', () => {
    const { attempt, configure, put, stats } = withUser({ manage: true, queues: shop, publish: shop })
    configure('shop.private', { ...classic, exclusive: true })
    attempt({ 'dead-letter-exchange': 'mine' })
    expect(stats('shop.private').deadLetter).toEqual({ drop: true })
    put('p', '', { 'dead-letter-exchange': 'mine' }, { virtualHost: 'shop' })
    expect(stats('shop.private').deadLetter).toEqual({ exchange: 'shop.mine' })
  })
})

describe('the work for policies', () => {
  it('is spread over entries and checkpoints, and a queue keeps its previous policy until its turn', () => {
    const { world, configure, put, stats, runTimers } = policed()
    const queues = Array.from({ length: 6 }, (_, i) => slowName(i))
    const lengths = () => queues.map((queue) => stats(queue).maxLength)
    put('p', '', { 'max-length': 1 })
    for (const queue of queues) configure(queue)
    put('p', SLOW_PATTERN, { 'max-length': 2 })
    expect(new Set(lengths())).toEqual(new Set([2, 1]))
    configure('later')
    expect(stats('later').maxLength).toBe(2)
    expect(runTimers(world.timeMs + 100)).toBeGreaterThan(0)
    expect(lengths()).toEqual(queues.map(() => 2))
  })

  it('takes a few hundred queues for each entry, and reaches all of them', () => {
    const { world, configure, put, stats, runTimers } = policed(new World())
    const queues = Array.from({ length: 1000 }, (_, i) => `q${i}`)
    for (const queue of queues) configure(queue)
    const updated = () => queues.filter((queue) => stats(queue).maxLength === 1).length
    put('p', '^q', { 'max-length': 1 })
    expect(updated()).toBeGreaterThan(100)
    expect(updated()).toBeLessThan(400)
    runTimers(world.timeMs + 100)
    expect(updated()).toBe(1000)
  })

  it('is limited by the size of the patterns in a virtual host', () => {
    const { put, client } = policed(new World())
    client.control({ type: 'addVirtualHost', virtualHost: 'other' })
    const codes = Array.from({ length: 9 }, (_, i) => put(`p${i}`, 'a{1000}', {}))
    expect(codes).toEqual([...Array(8).fill('ok'), 'LimitExceeded'])
    expect([put('p0', 'b{1000}', {}), put('p8', 'a{1000}', {}, { virtualHost: 'other' })]).toEqual(['ok', 'ok'])
  })

  it.each([
    ['number', {}, limits.policiesMax],
    ['size', { 'ha-params': 'x'.repeat(1810) }, 1000],
  ])('is limited by the %s of all policies', (_, definition, most) => {
    const { put, client } = policed(new World())
    const hosts = Array.from({ length: 50 }, (_, i) => `h${i}`)
    for (const virtualHost of hosts) client.control({ type: 'addVirtualHost', virtualHost })
    let count = 0
    while (count <= most + 10 && put(`${count}`, '', definition, { virtualHost: hosts[count % 50] }) === 'ok') count++
    expect(Math.abs(count - most)).toBeLessThan(10)
  })
})

it.each([{ policiesMax: 8 }, { policiesSizeMax: 17_000 }])(
  'A policymaker leaves room for other virtual hosts under %j',
  (lowered) => {
    const former = { ...limits }
    onTestFinished(() => void Object.assign(limits, former))
    Object.assign(limits, lowered)
    const { put, client, world } = policed()
    for (const virtualHost of ['a', 'b']) client.control({ type: 'addVirtualHost', virtualHost })
    client.control({ type: 'setUser', user: 'maker', rights: { policymaker: true, configure: ['#'] } })
    const maker = world.open({ user: 'maker' })
    const definition = { 'ha-params': 'x'.repeat(1810) }
    const fill = (virtualHost: string, pattern: string, by = maker) =>
      [...'123456'].filter((name) => put(name, pattern, definition, { virtualHost }, by) === 'ok').length
    expect([fill('a', 'x'), fill('b', 'x'), fill('a', 'y'), fill('a', 'y', client)]).toEqual([4, 2, 4, 6])
  },
)
