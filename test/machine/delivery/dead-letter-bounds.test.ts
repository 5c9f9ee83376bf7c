// @needs large-state
/** Dead letters neither multiply without bound nor cycle for ever, whatever the settings of the queues are. */
import { expect, it } from 'vitest'
import { DEAD_LETTER_COPIES_MAX } from '../../../node/machine/base/constants.ts'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { restoredFrom } from '../support/checkpoints.ts'
import { DEAD_LETTERS, scene } from '../support/scene.ts'
import { deliveriesOf, World } from '../support/world.ts'

const names = (count: number) => Array.from({ length: count }, (_, i) => `q${i}`)
/** Shorter than the TTL of the default dead-letter queue. */
const DAY_MS = 24 * 60 * 60 * 1000

it.each([
  ['expire', { ttlMs: 100 }],
  ['may not wait', { ttlMs: 0 }],
  ['are too many', { maxLength: 0, overflow: 'drop-oldest' }],
] as const)(
  'Messages that %s in twelve queues that dead-letter to each other become few copies, which are kept',
  (_, settings) => {
    const { world, client, configure, ready, runTimers } = scene(new World())
    for (const queue of names(12)) {
      configure(queue, { ...settings, deadLetter: { topic: `orders.${queue}` } })
      client.control({ type: 'bind', queue, pattern: 'orders.*' })
    }
    client.publish('orders.created')
    expect(runTimers(DAY_MS, 20)).toBeLessThan(20)
    expect(ready(DEAD_LETTERS)).toEqual([12 * 11 * 10])
    expect(world.machine.totals.joined).toBeLessThan(12 * DEAD_LETTER_COPIES_MAX)
  },
)

it.each([
  ['publish theirs too', { ttlMs: 100, deadLetter: { topic: 'orders.expired' } }, [0, 300]],
  ['only listen', {}, [2, 0]],
  ['delete theirs', { deadLetter: { drop: true } }, [2, 0]],
] as const)(
  'Dead letters on a topic that 300 queues are bound to, which %s, are no more than the queues',
  (_, settings, expected) => {
    const { client, configure, ready, runTimers } = scene(new World())
    for (const queue of names(300)) {
      configure(queue, settings)
      client.control({ type: 'bind', queue, pattern: 'orders.*' })
    }
    configure('q0', { ttlMs: 100, deadLetter: { topic: 'orders.expired' } })
    client.publish('orders.created')
    runTimers(DAY_MS)
    expect(ready('q1', DEAD_LETTERS)).toEqual(expected)
  },
)

it('A cycle that results from unsetting an override ends in the default dead-letter queue', () => {
  const { configure, set, send, ready, runTimers } = scene()
  configure('b', { ttlMs: 10 })
  configure('a', { ttlMs: 10, deadLetter: 'b' })
  set('a', { deadLetter: DEAD_LETTERS })
  configure('b', { deadLetter: 'a' })
  set('a', null)
  send('a', {})
  expect(runTimers(DAY_MS, 10)).toBe(2)
  expect(ready('a', 'b', DEAD_LETTERS)).toEqual([0, 0, 1])
})

it('A cycle with more queues than a message records ends there too', () => {
  const { configure, send, ready, runTimers } = scene(new World())
  for (const [i, queue] of names(70).entries())
    configure(queue, { ttlMs: 1, deadLetter: { exchange: '', key: `q${(i + 1) % 70}` } })
  send('q0', {})
  expect(runTimers(DAY_MS, 200)).toBe(63)
  expect(ready(DEAD_LETTERS)).toEqual([1])
})

it('A redriven message passes the same queues again, which does not count as a cycle', () => {
  const { client, configure, send, ready, runTimers } = scene()
  configure('b', { ttlMs: 10 })
  configure('a', { ttlMs: 10, deadLetter: { exchange: '', key: 'b' } })
  send('a', {})
  runTimers(DAY_MS)
  client.control({ type: 'redrive', queue: DEAD_LETTERS, to: 'a' })
  runTimers(DAY_MS)
  expect(deliveriesOf(client.receive(DEAD_LETTERS).effects)[0]?.deaths?.[0]).toMatchObject([
    { queue: 'b', count: 2 },
    { queue: 'a', count: 2 },
  ])
  expect(ready('a', 'b')).toEqual([0, 0])
})

it('A retry loop with a second queue beside it continues as long as a consumer rejects', () => {
  const { world, client, configure, send, ready } = scene()
  configure('work', { deadLetter: { topic: 'failed' } })
  configure('retry', { ttlMs: 10, deadLetter: { exchange: '', key: 'work' } })
  configure('audit')
  for (const queue of ['retry', 'audit']) client.control({ type: 'bind', queue, pattern: 'failed' })
  send('work', {})
  const { consumer } = client.consume('work')
  for (let round = 1; round <= 12; round++) {
    client.settle(consumer, round, 1, 'rejected')
    world.advance(10)
  }
  expect(ready('audit', DEAD_LETTERS)).toEqual([12, 0])
})

it('Dead letters that one entry cannot route arrive later and in order, despite a delete, a purge and a restart', () => {
  const { world, client, configure, send, ready } = scene(new World())
  const targets = names(100)
  for (const queue of targets) client.queue(queue, 'failed')
  configure('work', { maxPriority: 9, deadLetter: { topic: 'failed' } })
  const [alone, together] = [1500, 2000]
  const first = world.entries.length + 1
  for (let i = 0; i < alone; i++) send('work', {})
  send('work', ...Array(together).fill({}))
  const count = alone + together
  const { consumer } = client.consume('work', count)
  world.apply(
    client.settleFrame({ consumer, firstDelivery: 1, count, outcome: SettleOutcome.rejected, ms: 0 }),
    client.controlFrame({ type: 'deleteQueue', queue: 'work' }),
    client.controlFrame({ type: 'purgeQueue', queue: DEAD_LETTERS }),
  )
  const twin = restoredFrom(world.machine.checkpoint().chunks())
  let entries = 0
  for (; world.machine.queues.stats(DEAD_LETTERS)!.delayed > 0 && entries < 20; entries++) {
    world.advance(1)
    twin.apply(world.entries.length, 1, world.entries.at(-1)!)
    expect(twin.queues.stats('q7')).toEqual(world.machine.queues.stats('q7'))
  }
  expect(entries).toBeGreaterThan(1)
  expect(twin.stateHash()).toBe(world.machine.stateHash())
  expect(ready(DEAD_LETTERS, ...targets)).toEqual([0, ...targets.map(() => count)])
  const { indexes } = deliveriesOf(client.consume('q7', count).effects)[0]!
  expect(indexes).toEqual(Array.from({ length: count }, (_, i) => first + Math.min(i, alone)))
})

it('The sources that a deletion names count as work of its entry, also those that do not exist', () => {
  const { world, client, configure } = scene(new World())
  const workWith = (sources: string[]) => {
    configure('dead')
    client.control({ type: 'deleteQueue', queue: 'dead', sources })
    return world.machine.lastWork!.commands
  }
  expect(workWith(names(500)) - workWith([])).toBeGreaterThanOrEqual(500)
})
