/** The quotas for objects that count toward a fixed limit of the cluster. The machine is restored after every entry. */
import { expect, it } from 'vitest'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import type { Quota } from '../../../wire/model/quotas.ts'
import { type Client, codeOf } from '../support/world.ts'
import { CHARGE, quotaScene, refusalsIn, SIZE } from './scene.ts'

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
  const { ann, client, declare, transactional, publish, used, world } = quotaScene({ diskBytes: 6 * CHARGE })
  for (const queue of ['a', 'b', 'c', 'd']) client.queue(queue, 's')
  declare('narrow')
  const producer = transactional('a', 60_000, ann)
  const offsets = ['s', 'narrow', 'narrow'].map((stream) => producer.send(1, { stream, size: SIZE }))
  expect([...offsets, publish('#a')]).toEqual([0, 0, 'LimitExceeded', 1])
  producer.end(true)
  world.finish()
  expect(used()).toBe(6 * CHARGE)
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
