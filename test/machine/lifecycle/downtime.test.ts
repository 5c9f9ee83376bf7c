/** TTLs count the time in which the cluster had no leader. */
import { expect, it } from 'vitest'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { SettingChanges } from '../../../wire/model/queue-settings.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { World } from '../support/world.ts'

const HOUR_MS = 3_600_000
const START_MS = 1_800_000_000_000

/** Each queue has one message, and a TTL of an hour. */
function begin(first: World = new MirroredWorld(), version = MACHINE_VERSION) {
  let world = first
  if (world instanceof MirroredWorld) world.raise(version)
  else world.machine.raise(version)
  const client = world.open({ leaseMs: HOUR_MS })
  const queues: Record<string, SettingChanges> = {
    dead: {},
    jobs: { deadLetter: 'dead' },
    sqs: { protocol: { name: 'sqs', values: {} } },
  }
  for (const [queue, settings] of Object.entries(queues)) {
    client.queue(queue, 'a')
    client.control({ type: 'configureQueue', queue, settings: { ...settings, ttlMs: HOUR_MS } })
  }
  client.publish('a')
  /** The clocks are given by how far they are ahead of machine time. */
  const report = (isNewLeader: boolean, earliest: number, latest = earliest) => {
    const nowMs = START_MS + Math.floor(world.machine.timeMs)
    world.node({ type: 'clocksRead', earliestMs: nowMs + earliest, latestMs: nowMs + latest, isNewLeader })
    world.advance(1)
  }
  const ready = () => Object.keys(queues).map((queue) => world.machine.queues.stats(queue)!.ready)
  const restore = () => {
    world.machine.leaveCluster(world.machine.appliedIndex + 2 ** 30)
    world = Object.assign(new World(world.machine), { timeMs: world.timeMs })
  }
  return { client, report, ready, restore, world }
}

it('An outage expires messages, also in a queue that could get dead letters, but none that SQS retains', () => {
  const { client, report, ready } = begin()
  report(true, 0)
  report(true, HOUR_MS / 2)
  expect(ready()).toEqual([1, 1, 1])
  client.publish('a')
  report(true, HOUR_MS + 1_000)
  expect(ready()).toEqual([2, 1, 2])
})

it('Clocks that are set under one leader expire nothing, also after the next election', () => {
  const { report, ready } = begin()
  report(true, 0)
  report(false, 2 * HOUR_MS)
  report(true, 2 * HOUR_MS + 1_000)
  expect(ready()).toEqual([1, 1, 1])
})

it('One wrong clock expires nothing, whether it is behind before the outage or ahead after it', () => {
  const { report, ready } = begin()
  report(true, -2 * HOUR_MS, 0)
  report(true, 1_000, 2 * HOUR_MS)
  expect(ready()).toEqual([1, 1, 1])
})

it.each([
  [10, [1, 0, 1]],
  [MACHINE_VERSION, [1, 1, 1]],
])('After a start with a clock that is behind, the right clock leaves in version %i: %j', (version, left) => {
  const { report, ready } = begin(new MirroredWorld(), version)
  report(true, 0)
  report(true, -2 * HOUR_MS)
  report(true, -3 * HOUR_MS)
  report(true, 1_000)
  expect(ready()).toEqual(left)
  report(true, HOUR_MS + 1_000)
  expect(ready()).toEqual([1, 0, 1])
})

it('A clock that was ahead hides outages for a day, and each later clock for a day of its own', () => {
  const { report, world } = begin(new World())
  const counted = () => world.machine.inspect(({ downtime }) => downtime.keysMs)
  report(true, 1_000 * HOUR_MS)
  report(false, 0)
  world.advance(23 * HOUR_MS)
  report(true, HOUR_MS)
  report(true, -500 * HOUR_MS)
  expect(counted()).toBe(0)
  world.advance(3 * HOUR_MS)
  report(true, 3 * HOUR_MS)
  expect(counted()).toBe(2 * HOUR_MS)
})

it('The keys of a restored backup of version 9 count its age', () => {
  const { report, ready, restore, world } = begin(new World(), 9)
  world.clockMs = START_MS + world.timeMs
  world.advance(0)
  restore()
  world.machine.raise(10)
  report(true, 2 * HOUR_MS)
  expect(world.machine.inspect(({ downtime }) => downtime.keysMs)).toBe(2 * HOUR_MS)
  expect(ready()).toEqual([1, 1, 1])
})

it('A restored backup keeps its messages, and counts only later outages', () => {
  const { report, ready, restore } = begin(new World())
  report(true, 0)
  restore()
  report(true, 2 * HOUR_MS)
  expect(ready()).toEqual([1, 1, 1])
  report(true, 4 * HOUR_MS)
  expect(ready()).toEqual([1, 0, 1])
})

it.each([
  ['the default exchange', { exchange: '', key: 'parked' }],
  ['a key of the route', { exchange: 'dlx', key: 'k' }],
  ["the message's own key", { exchange: 'dlx' }],
  ['an alternate exchange', { exchange: 'front' }],
  ['a topic', { topic: 'dead' }],
])('An outage spares the dead letters that are routed by %s', (_, deadLetter) => {
  const { client, report, world } = begin()
  client.queue('parked', 'dead')
  client.control({ type: 'configureQueue', queue: 'parked', settings: { ttlMs: HOUR_MS } })
  client.control({ type: 'declareExchange', exchange: 'dlx', kind: 'fanout' })
  client.control({ type: 'declareExchange', exchange: 'front', kind: 'direct', alternate: 'dlx' })
  client.control({ type: 'bindExchange', exchange: 'dlx', queue: 'parked', key: '' })
  client.control({ type: 'configureQueue', queue: 'work', settings: { deadLetter, ttlMs: 1 } })
  client.publish('#work')
  world.advance(2)
  report(true, 0)
  expect(world.machine.queues.stats('parked')!.ready).toBe(1)
  report(true, 2 * HOUR_MS)
  expect(['parked', 'jobs'].map((queue) => world.machine.queues.stats(queue)!.ready)).toEqual([1, 0])
})

it("An outage ends a message's own TTL, also behind a dead letter", () => {
  const { client, report, world } = begin()
  client.control({ type: 'configureQueue', queue: 'codes', settings: { ttlMs: HOUR_MS } })
  client.control({ type: 'configureQueue', queue: 'retry', settings: { deadLetter: 'codes', ttlMs: 1 } })
  client.publish('#retry')
  world.advance(2)
  world.apply({ ...client.publishFrame('#codes'), attributes: [{ ttlMs: 60_000 }] })
  report(true, 0)
  expect(world.machine.queues.stats('codes')!.ready).toBe(2)
  report(true, 2 * HOUR_MS)
  expect(world.machine.queues.stats('codes')!.ready).toBe(1)
})

it.each(['ready', 'in flight', 'waiting for a retry'])(
  'An outage spares a dead letter behind another message: %s',
  (state) => {
    const { client, report, world } = begin()
    client.settle(client.receive('jobs').consumer, 1, 1, 'rejected')
    const consumer = state === 'ready' ? 0 : client.receive('dead', 2).consumer
    if (state === 'waiting for a retry') client.settle(consumer, 1, 2, 'released', 10)
    report(true, 0)
    report(true, 2 * HOUR_MS)
    if (state === 'in flight') client.settle(consumer, 1, 2, 'released')
    world.advance(10)
    expect(world.machine.queues.stats('dead')!.ready).toBe(2)
  },
)

it('An outage counts again once the last dead letter has left the queue', () => {
  const { client, report, world } = begin()
  client.settle(client.receive('jobs').consumer, 1, 1, 'rejected')
  client.publish('#dead')
  client.settle(client.receive('dead', 2).consumer, 1, 2)
  report(true, 0)
  expect(world.machine.queues.stats('dead')!.ready).toBe(1)
  report(true, 2 * HOUR_MS)
  expect(world.machine.queues.stats('dead')!.ready).toBe(0)
})
