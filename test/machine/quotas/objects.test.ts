/** The quotas for objects that count toward a fixed limit of the cluster. The machine is restored after every entry. */

import { expect, it, onTestFinished } from 'vitest'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { limits } from '../../../wire/limits.ts'
import type { Quota } from '../../../wire/model/quotas.ts'
import { DEAD_LETTERS } from '../support/scene.ts'
import { type Client, codeOf } from '../support/world.ts'
import { quotaScene, refusalsIn, SIZE, USAGE } from './scene.ts'

it.each<[Quota, string, (queue: string, name: string) => ControlCommand, ControlCommand]>([
  [
    'exchanges',
    'a declaration',
    (_, exchange) => ({ type: 'declareExchange', exchange, kind: 'direct' }),
    { type: 'deleteExchange', exchange: 'one' },
  ],
  [
    'bindings',
    'a binding to a topic',
    (queue, pattern) => ({ type: 'bind', queue, pattern }),
    { type: 'unbind', queue: 'a', pattern: 'one' },
  ],
  [
    'bindings',
    'a binding from an exchange',
    (queue, key) => ({ type: 'bindExchange', exchange: 'amq.direct', queue, key }),
    { type: 'deleteQueue', queue: 'a' },
  ],
  [
    'consumers',
    'a consumer',
    (queue) => ({ type: 'consume', queue, prefetch: 1, visibilityTimeoutMs: 60_000 }),
    { type: 'closeSession' },
  ],
  [
    'consumers',
    'an SQS receive',
    (queue) => ({ type: 'take', queue, max: 1, waitMs: 0, visibilityTimeoutMs: 60_000 }),
    { type: 'deleteQueue', queue: 'a' },
  ],
  ['responders', 'a responder', (_, pattern) => ({ type: 'listen', pattern }), { type: 'closeSession' }],
])('%s refuses %s of its user alone', (quota, _, add, remove) => {
  const { ann, bob, used, publish } = quotaScene({ [quota]: 1 })
  ann.control({ type: 'declareQueue', queue: 'a' })
  bob.control({ type: 'declareQueue', queue: 'b' })
  publish('#a', 2)
  const effects = [ann.control(add('a', 'one')), ann.control(add('a', 'two')), bob.control(add('b', 'two'))]
  expect([...effects.map((each) => codeOf(each)), used(quota)]).toEqual(['ok', 'LimitExceeded', 'ok', 1])
  ann.control(remove)
  expect(used(quota)).toBe(0)
})

it('queuedMessages counts each copy, also those that an open transaction will add', () => {
  const { ann, bob, client, publish, redis, transactional, used } = quotaScene({ queuedMessages: 5 })
  for (const queue of ['a', 'b']) client.queue(queue, 's')
  const producer = transactional('a', 60_000, ann)
  expect([producer.send(1), publish('s', 3), producer.send(1), publish('s', 3, {}, bob)]).toEqual([
    0,
    2,
    'LimitExceeded',
    0,
  ])
  expect(redis(ann, { type: 'push', name: 'l', count: 2, end: 'right' })).toContain('5 for messages in queues')
  producer.end(false)
  ann.control({ type: 'purgeQueue', queue: 'a' })
  expect(used('queuedMessages')).toBe(1)
})

it('delayedMessages counts for the publisher in each stream, until the messages are due', () => {
  const { ann, bob, declare, publish, used, world } = quotaScene({ delayedMessages: 5 })
  declare('copy', { bind: ['s'] })
  const attributes = { delayMs: 500 }
  expect(refusalsIn(world.apply({ ...ann.publishFrame('s', 's', 's'), attributes, acks: [] }))).toHaveLength(1)
  expect([publish('s', 3, attributes), publish('s', 3), publish('s', 3, attributes, bob)]).toEqual([1, 0, 0])
  ann.control({ type: 'deleteStream', stream: 'copy' })
  expect(used('delayedMessages')).toBe(2)
  world.advance(600)
  expect(used('delayedMessages')).toBe(0)
})

it('redisConsumers refuses a new consumer, while the known one goes on reading', () => {
  const { ann, redis, publish } = quotaScene({ redisConsumers: 1 })
  const group = { name: 's', group: 'g' }
  redis(ann, { type: 'createGroup', ...group, creates: false })
  publish('s', 3)
  const take = (consumer: string) => redis(ann, { type: 'take', ...group, consumer, max: 1, holds: true })
  const one = [{ ranges: [{ count: 1 }] }]
  expect(['a', 'b', 'a'].map(take)).toMatchObject([one, expect.stringContaining('1 for consumers of Redis'), one])
  redis(ann, { type: 'deleteConsumer', ...group, consumer: 'a' })
  expect(take('b')).toMatchObject(one)
})

it("transactionBatches counts aborted batches for the stream's creator, until they are trimmed", () => {
  const { ann, transactional, used } = quotaScene({ transactionBatches: 1 })
  ann.control({ type: 'declareStream', stream: 'own', retention: {} })
  const producer = transactional('a', 60_000, ann)
  producer.send(1, { stream: 'own' })
  producer.end(false)
  expect([producer.send(1, { stream: 'own' }), producer.send(1)]).toEqual(['LimitExceeded', 0])
  ann.control({ type: 'trimStream', stream: 'own', partition: 0 })
  expect(used('transactionBatches')).toBe(0)
})

it('a transaction reserves its copies, so that neither other topics nor other publishes take their room', () => {
  const { ann, client, declare, transactional, publish, used, world } = quotaScene({ diskBytes: 6 * USAGE })
  for (const queue of ['a', 'b', 'c', 'd']) client.queue(queue, 's')
  declare('narrow')
  const producer = transactional('a', 60_000, ann)
  const offsets = ['s', 'narrow', 'narrow'].map((stream) => producer.send(1, { stream, size: SIZE }))
  expect([...offsets, publish('#a')]).toEqual([0, 0, 'LimitExceeded', 1])
  producer.end(true)
  world.finish()
  expect(used()).toBe(6 * USAGE)
})

const declareKeyed = (from: Client, stream: string, more = {}) =>
  codeOf(from.control({ type: 'declareStream', stream, retention: {}, bind: [stream], keys: true, ...more }))

it('a stream with keys reserves only a maxKeys that its declaration names', () => {
  const { ann, used } = quotaScene({})
  for (let i = 0; i < 21; i++) expect(declareKeyed(ann, `k${i}`)).toBe('ok')
  declareKeyed(ann, 'named', { maxKeys: 7 })
  expect(used('keys')).toBe(7)
})

it('a stream with keys counts those that it holds, and a trim releases them', () => {
  const { ann, used, publish, world } = quotaScene({ keys: 100 })
  declareKeyed(ann, 'k')
  const attributes = Array.from({ length: 101 }, (_, i) => ({ key: `${i}` }))
  expect(refusalsIn(world.apply({ ...ann.publishFrame(...attributes.map(() => 'k')), attributes }))).toHaveLength(1)
  expect([publish('k', 1, { key: '0' }), used('keys')]).toEqual([0, 100])
  ann.control({ type: 'trimStream', stream: 'k', partition: 0 })
  world.advance(1)
  expect(used('keys')).toBe(0)
})

it('scheduleBytes refuses growth, and lets a schedule shrink above a lowered quota', () => {
  const { ann, bob, limit, used } = quotaScene({ scheduleBytes: 9 })
  const set = (schedule: string, bytes: number, from = ann) => {
    const message = Buffer.alloc(bytes).toString('base64')
    return codeOf(from.control({ type: 'setSchedule', schedule, everyMs: 1000, topic: 's', message }))
  }
  expect([set('a', 6), set('a', 9), set('b', 12, bob)]).toEqual(['ok', 'ok', 'ok'])
  expect([set('a', 12), set('b', 3), set('c', 3)]).toEqual(Array(3).fill('LimitExceeded'))
  limit({ scheduleBytes: 0 })
  expect([set('a', 3), used('scheduleBytes')]).toEqual(['ok', 3])
})

it('attributeBytes counts queues and topics for their creator, whoever changes them', () => {
  const { ann, bob, used } = quotaScene({ attributeBytes: 1000 })
  const [protocol, larger] = [1492, 1493].map((size) => ({ name: 'sqs', values: { a: 'x'.repeat(size) } }))
  const create = (from: Client, name: string) => [
    codeOf(from.control({ type: 'configureQueue', queue: name, settings: { protocol: protocol! } })),
    codeOf(from.control({ type: 'declareExchange', exchange: name, kind: 'direct', protocol: protocol! })),
  ]
  expect([...create(ann, 'a'), ...create(bob, 'b')]).toEqual(Array(4).fill('ok'))
  expect([
    ...create(ann, 'c'),
    codeOf(bob.control({ type: 'configureQueue', queue: 'a', settings: { protocol: larger! } })),
    codeOf(bob.control({ type: 'configureExchange', exchange: 'a', protocol: larger! })),
  ]).toEqual(Array(4).fill('LimitExceeded'))
  ann.control({ type: 'deleteQueue', queue: 'a' })
  ann.control({ type: 'deleteExchange', exchange: 'a' })
  expect(used('attributeBytes')).toBe(0)
})

it("redrives counts moves and redrives of the user's own dead letters while they run", () => {
  const { ann, bob, client, publish, world } = quotaScene({ redrives: 1 })
  client.control({ type: 'setUser', user: 'ann', rights: { manage: false } })
  for (const queue of ['a', 'b']) ann.control({ type: 'declareQueue', queue })
  publish('#a', 3)
  const move = () => codeOf(ann.control({ type: 'move', queue: 'a', to: 'b', perSecond: 1 }))
  const redrive = (from: Client) => codeOf(from.control({ type: 'redrive', queue: DEAD_LETTERS }))
  expect([move(), move(), redrive(ann), redrive(bob)]).toEqual(['ok', 'LimitExceeded', 'LimitExceeded', 'ok'])
  for (let i = 0; i < 5; i++) world.advance(1000)
  expect(redrive(ann)).toBe('ok')
})

it('connections also bounds detached sessions, which can still reconnect', () => {
  const former = { ...limits }
  onTestFinished(() => void Object.assign(limits, former))
  Object.assign(limits, { sessionsBeyondQuotaMax: 2 })
  const { world } = quotaScene({ connections: 2 })
  const abandon = (user: string) => {
    const client = world.open({ user, node: 'n2' })
    world.node({ type: 'nodeLost', node: 'n2', bootId: 1 })
    return client
  }
  const [first] = ['ann', 'ann', 'ann', 'bob', 'bob', 'bob', 'bob'].map(abandon)
  expect(() => abandon('ann')).toThrow('not opened')
  expect(first!.attach([], { user: 'ann' }).at(-1)).toMatchObject({ type: 'attached' })
  first!.control({ type: 'closeSession' })
  expect(() => abandon('ann')).not.toThrow()
})

it('a commit reaches a queue that was bound during the transaction, and the copies then count', () => {
  const { ann, bob, client, transactional, publish, used, world } = quotaScene({ diskBytes: 2 * USAGE })
  client.queue('early', 's')
  const producer = transactional('a', 60_000, ann)
  producer.send(1, { size: SIZE })
  client.queue('late', 's')
  producer.end(true)
  world.finish()
  expect([used(), publish('s'), publish('s', 1, {}, bob)]).toEqual([3 * USAGE, 1, 0])
})

it('dead letters that exceed the length limit of their target stop their publisher at its quota', () => {
  const { ann, bob, publish, world } = quotaScene({ diskBytes: 3 * USAGE })
  ann.control({ type: 'configureQueue', queue: 'full', settings: { maxLength: 1, overflow: 'reject' } })
  ann.control({ type: 'configureQueue', queue: 'a', settings: { ttlMs: 0, deadLetter: 'full' } })
  expect(Array.from({ length: 4 }, () => publish('#a'))).toEqual([0, 0, 0, 1])
  expect([world.machine.queues.stats('full')!.ready, publish('s', 1, {}, bob)]).toEqual([3, 0])
})
