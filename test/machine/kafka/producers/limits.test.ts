// @needs large-state
// @isolated
/** The limits of producers, and the bounds on the work that they cause in one entry. */

import { afterEach, expect, it } from 'vitest'
import {
  PRODUCER_EPOCH_MAX,
  PRODUCER_KEPT_MS,
  PRODUCER_KEPT_MS_MIN,
  ROUTING_PER_ENTRY_MAX,
  TOMBSTONES_EXTRA,
  WORK_PER_ENTRY_MAX,
} from '../../../../node/machine/base/constants.ts'
import { limits } from '../../../../wire/limits.ts'
import { brokenInvariants } from '../../invariants/invariants.ts'
import { quotaScene } from '../../quotas/scene.ts'
import { codeOf, resultOf, typesOf, World } from '../../support/world.ts'
import { DELETION } from './client.ts'
import { offsetOf, plain, producerScene } from './scene.ts'

const defaults = { ...limits }
afterEach(() => void Object.assign(limits, defaults))

/** Millions of rows would take minutes to fill. */
function lower(lowered: { readonly [Name in keyof typeof limits]?: number }): void {
  Object.assign(limits, lowered)
}

function keys(count: number): string[] {
  return Array.from({ length: count }, (_, i) => `${i}`)
}

function withQueues(count: number) {
  const made = producerScene({}, new World())
  for (let i = 0; i < count; i++) made.client.queue(`q.${i}`, 's')
  return made
}

it.each([
  [6, 65_535],
  [7, 131_072],
])('In machine version %i, a batch has at most %i messages', (version, most) => {
  const { send } = producerScene({}, new World(), version)
  expect([send(most), send(1), send(most + 1)]).toEqual([0, most, 'Protocol'])
})

it('10,000 records with keys are too large for 200 queues and stored nowhere, and without keys they fit', () => {
  const { world, send, ready } = withQueues(200)
  expect([send(keys(10_000)), ready('q.0', 'q.199')]).toEqual(['PayloadTooLarge', [0, 0]])
  expect(world.machine.lastWork!.routing).toBeLessThan(ROUTING_PER_ENTRY_MAX)
  expect([send(10_000), ready('q.0', 'q.199')]).toEqual([0, [10_000, 10_000]])
})

it('The copies of keyed records in queues use up the routing budget', () => {
  const { world, frameOf, ready } = withQueues(200)
  expect(typesOf(world.apply(frameOf(keys(320)), frameOf(keys(1))))).toContain('gap')
  expect(ready('q.0')).toEqual([320])
})

it('A batch that finds the routing budget used up is left over as a whole, and is stored when it comes again', () => {
  const { world, frameOf, transactional, offsets } = withQueues(200)
  const { add, next } = transactional()
  add()
  const frames = [0, 1, 2].map(() => frameOf(keys(3000), { producer: next(3000) }))
  expect([typesOf(world.apply(...frames)).includes('gap'), offsets().next]).toEqual([true, 6000])
  expect([offsetOf(world.apply(frames[2]!)), offsets().next]).toEqual([6000, 9000])
})

it('A large commit reaches its queues over several entries, and no later batch overtakes it', () => {
  const { world, transactional, frameOf, ready } = withQueues(20)
  const producer = transactional()
  producer.send(keys(5000))
  producer.end(true)
  const later = frameOf(['4999'])
  expect(typesOf(world.apply(later))).toContain('gap')
  expect(world.machine.lastWork!.background).toBeLessThan(WORK_PER_ENTRY_MAX + 100)
  expect(world.machine.lastWork!.routing).toBeLessThan(1.01 * ROUTING_PER_ENTRY_MAX)
  expect(ready('q.19')[0]).toBeLessThan(5000)
  for (let resends = 0; resends < 10 && typesOf(world.apply(later)).includes('gap'); resends++);
  expect([ready('q.0', 'q.19'), world.machine.inspect(brokenInvariants)]).toEqual([[5001, 5001], []])
})

it('In machine version 5, a large commit compacts its partition over several entries, and its rows cost routing work', () => {
  const { world, transactional, runTimers } = producerScene({ compacted: true }, new World(), 5)
  const values = () => world.machine.streams.info('s')!.partitions[0]!.count
  const producer = transactional()
  producer.send(keys(20_000))
  expect(world.machine.lastWork!.routing).toBeGreaterThanOrEqual(20_000)
  producer.end(true)
  world.advance(0)
  expect(values()).toBeLessThan(WORK_PER_ENTRY_MAX + 100)
  runTimers(world.timeMs + 100)
  expect([values(), world.machine.inspect(brokenInvariants)]).toEqual([20_000, []])
})

it('Many producers are forgotten over several entries', () => {
  const { world, client, runTimers } = producerScene({}, new World())
  for (let i = 0; i < 20; i++) {
    client.seen = client.sequence - 1
    world.apply(...keys(1000).map(() => client.controlFrame({ type: 'initProducer' })))
  }
  world.advance(PRODUCER_KEPT_MS)
  expect(world.machine.lastWork!.background).toBeLessThan(WORK_PER_ENTRY_MAX + 100)
  expect([runTimers(), world.machine.nextTimerMs()]).toEqual([1, undefined])
})

it('At the limit of producers, new ones wait until others have been idle for 15 minutes', () => {
  lower({ producerRowsMax: 5 })
  const { world, client, newProducer, send } = producerScene({ partitions: 2 })
  const [idle, active] = [newProducer(), newProducer()]
  for (const id of [idle, active]) send(1, { producer: plain(id, 0) })
  newProducer()
  world.advance(PRODUCER_KEPT_MS_MIN - 1)
  const others = () => [
    codeOf(client.control({ type: 'initProducer' })),
    send(1, { partition: 1, producer: plain(active, 0) }),
  ]
  expect([send(1, { producer: plain(active, 1) }), ...others()]).toEqual([2, 'Overloaded', 'Overloaded'])
  world.advance(1)
  expect([...others(), send(1, { producer: plain(active, 1) })]).toEqual(['ok', 0, 2])
})

it('An idle producer is evicted although an older one is in a long transaction', () => {
  const { world, client, transactional } = producerScene()
  client.control({ type: 'setLimit', limit: 'transactionMs', value: 2 * PRODUCER_KEPT_MS_MIN })
  transactional('long', 2 * PRODUCER_KEPT_MS_MIN).add()
  transactional('idle')
  client.control({ type: 'setLimit', limit: 'producers', value: 2 })
  world.advance(PRODUCER_KEPT_MS_MIN)
  expect(codeOf(client.control({ type: 'initProducer' }))).toBe('ok')
})

it('A transaction has a limited number of partitions', () => {
  lower({ transactionPartitionsMax: 2 })
  const { add } = producerScene({ partitions: 3 }).transactional()
  expect([0, 1, 2, 1].map((partition) => add('s', partition))).toEqual(['ok', 'ok', 'LimitExceeded', 'ok'])
})

it("Stores without a reservation keep no more history together than the cluster's limit of keys", () => {
  lower({ keysMax: 1_000 })
  const { world, client, declare, send } = producerScene({}, new World())
  for (const stream of ['a', 'b', 'c']) {
    declare(stream, { latest: true })
    for (const key of keys(1_000)) send([key, { key, keyWrite: DELETION }], { stream })
  }
  const rows = world.machine.inspect(({ streams }) =>
    ['a', 'b', 'c'].map((each) => streams.get(each)!.compacted!.rows.size),
  )
  expect(rows).toEqual([1_000, TOMBSTONES_EXTRA, TOMBSTONES_EXTRA])
  expect([
    codeOf(client.control({ type: 'deleteStream', stream: 'a' })),
    world.machine.inspect(brokenInvariants),
  ]).toEqual(['ok', []])
})

it('A producer that writes to one short-lived stream after the other does not use up the rows', () => {
  lower({ producerRowsMax: 10, partitionsMax: 3 })
  const { client, declare, newProducer, send } = producerScene()
  client.control({ type: 'setLimit', limit: 'partitions', value: 3 })
  const producer = plain(newProducer(), 0)
  send(1, { producer })
  for (const stream of keys(12)) {
    declare(stream)
    expect(send(1, { stream, producer })).toBe(0)
    client.control({ type: 'deleteStream', stream })
  }
  expect(send(1, { producer })).toBe(0)
})

it('A producer gets a new id before its epoch exceeds 16 bits', () => {
  const { world, client, transactional } = producerScene({}, new World())
  const init = { type: 'initProducer', name: 'a', timeoutMs: 1 } as const
  const { producer } = transactional().named
  for (let left = PRODUCER_EPOCH_MAX - 2; left > 0; left -= 1000) {
    client.seen = client.sequence - 1
    world.apply(...keys(Math.min(left, 1000)).map(() => client.controlFrame(init)))
  }
  expect(resultOf(client.control(init))).toEqual({ producer, epoch: PRODUCER_EPOCH_MAX - 1 })
  expect(resultOf(client.control(init))).toEqual({ producer: expect.toSatisfy((id) => id > producer), epoch: 0 })
})

it('Open transactions have a limited number of partitions, offsets and runs for queues', () => {
  lower({ transactionRowsMax: 5 })
  const { client, transactional } = producerScene({ partitions: 2 })
  client.queue('q', 's')
  const { named, send, add, end } = transactional()
  const commit = (metadata: string) => {
    const offsets = [{ stream: 's', partition: 0, offset: 1, metadata }]
    return codeOf(
      client.control({ type: 'commitInTransaction', ...named, group: 'g', member: '', generation: -1, offsets }),
    )
  }
  client.control({ type: 'addToTransaction', ...named, group: 'g' })
  expect([send(keys(4)), send(keys(1))]).toEqual(['LimitExceeded', 0])
  expect([512, 511, 300].map((length) => commit('m'.repeat(length)))).toEqual(['LimitExceeded', 'ok', 'ok'])
  expect([add('s', 1), end(false), add('s', 1)]).toEqual(['LimitExceeded', 'ok', 'ok'])
})

it.each([{ consumerGroupsMax: 1 }, { committedOffsetsMax: 1 }, { consumerGroupCharactersMax: 3 }])(
  'Transactions cannot together exceed %j',
  (lowered) => {
    lower(lowered)
    const { client, transactional } = producerScene()
    const offsets = [{ stream: 's', partition: 0, offset: 1, metadata: 'mm' }]
    const producers = ['g', 'h'].map((group) => {
      const { named, end } = transactional(group)
      client.control({ type: 'addToTransaction', ...named, group })
      client.control({ type: 'commitInTransaction', ...named, group, member: '', generation: -1, offsets })
      return end
    })
    expect(producers.map((end) => end(true))).toEqual(['ok', 'LimitExceeded'])
  },
)

it('Open transactions hold no more messages than their queues have room for', () => {
  lower({ queueMessagesMax: 5 })
  const { client, transactional } = producerScene()
  client.queue('q', 's')
  const [a, b] = [transactional('a'), transactional('b')]
  expect([a.send(3), b.send(3), a.end(false), b.send(3)]).toEqual([0, 'QueueFull', 'ok', 4])
})

it('The batches of open and of aborted transactions are limited, until they are committed or removed', () => {
  lower({ openBatchesMax: 2, abortedBatchesMax: 3 })
  const { client, transactional } = producerScene()
  const [a, b] = [transactional('a'), transactional('b')]
  expect([a.send(1), a.send(1), b.send(1), a.send(1)]).toEqual([0, 1, 2, 'LimitExceeded'])
  for (const producer of [a, b]) producer.end(false)
  expect([a.send(1), b.send(1)]).toEqual([5, 'LimitExceeded'])
  client.control({ type: 'trimStream', stream: 's', partition: 0, offset: 2 })
  expect(b.send(1)).toBe(6)
})

it('In machine version 5, compacted streams share a limit of keys, at which values can still be replaced and deleted', () => {
  lower({ compactedKeysMax: 3 })
  const { declare, send } = producerScene({ compacted: true }, undefined, 5)
  declare('t', { compacted: true })
  const toOther = (...messages: string[]) => send(messages, { stream: 't' })
  expect([send(['a', 'b']), toOther('c', 'd'), toOther('c'), toOther('d')]).toEqual([
    0,
    'LimitExceeded',
    0,
    'LimitExceeded',
  ])
  expect([send(['a']), send([{ key: 'b', keyWrite: DELETION }]), toOther('d')]).toEqual([2, 3, 1])
})

it('In machine version 5, compacted streams share a limit of bytes', () => {
  lower({ compactedBytesMax: 200 })
  const { send } = producerScene({ compacted: true }, undefined, 5)
  const put = (key: string, size: number) => send([key], { size })
  expect([put('a', 99), put('b', 100), put('b', 99), put('a', 100), put('a', 9)]).toEqual([
    0,
    'LimitExceeded',
    1,
    'LimitExceeded',
    2,
  ])
})

it('In machine version 5, an open transaction cannot pile up deletions of one key', () => {
  lower({ compactedKeysMax: 2 })
  const { send, transactional } = producerScene({ compacted: true }, undefined, 5)
  send(['a'])
  const producer = transactional()
  const offsets = keys(5).map(() => producer.send([{ key: 'a', keyWrite: DELETION }]))
  expect(offsets).toEqual([1, 2, 3, 4, 'LimitExceeded'])
})

it("The records that a transaction holds back for other streams count toward its user's quota of producers", () => {
  const { ann, declare, transactional, used } = quotaScene({ producers: 6 })
  declare('copy', { bind: ['s'] })
  const { send, end } = transactional('a', 60_000, ann)
  expect([send(keys(4)), send(keys(3)), used('producers'), send(1)]).toEqual(['LimitExceeded', 0, 6, 'LimitExceeded'])
  expect([end(true), used('producers')]).toEqual(['ok', 2])
})

it('The groups of a user with a quota get half of the characters that the other groups have left', () => {
  lower({ consumerGroupCharactersMax: 100 })
  const { ann, bob } = quotaScene({ committedOffsets: 9 })
  const commit = (from: typeof ann, group: string, length: number) => {
    const offsets = [{ stream: 's', partition: 0, offset: 0, metadata: 'm'.repeat(length) }]
    return codeOf(from.control({ type: 'commitOffsets', group, member: '', generation: -1, offsets }))
  }
  expect([commit(bob, 'b', 60), commit(ann, 'a', 20), commit(ann, 'c', 1)]).toEqual(['ok', 'ok', 'LimitExceeded'])
  expect([commit(bob, 'b', 80), commit(ann, 'a', 20)]).toEqual(['ok', 'ok'])
})
