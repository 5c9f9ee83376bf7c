// @needs simulation
/** A dry run copies only what its commands touch, and still decides as the cluster does. */
import { expect, it } from 'vitest'
import { type ControlCommand, isRemoval } from '../../wire/frames/control.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import { fc, runs } from '../support/property.ts'
import { dryRunOf } from './support/dry-run.ts'
import { World } from './support/world.ts'

const one = fc.constantFrom
const [queue, stream, exchange] = [one('a', 'b', 'c', 'v.q', 's.g'), one('s', 't', 'w.s'), one('x', 'auto')]
const target = fc.oneof(queue, stream)
const of = (type: string, fields: Record<string, fc.Arbitrary<unknown>>) =>
  fc.record({ type: one(type), ...fields }, { noNullPrototype: true })
const deadLetter = fc.oneof(one(null, { exchange: 'u.x' }), target)
const settings = fc.record({ deadLetter }, { requiredKeys: [], noNullPrototype: true })
const binding = { exchange: one('x', 'auto', 'amq.topic'), key: one('k', 'l'), queue: target }
const additions = [
  of('configureQueue', { queue, settings }),
  of('configureQueue', { queue, settings: one({}) }),
  of('bind', { queue, pattern: one('k', 's', 'm.#') }),
  of('declareStream', { stream, retention: one({}), partitions: one(1, 2, 3), bind: fc.subarray(['k', 'l']) }),
  of('declareStream', { stream, retention: one('latest'), maxKeys: one(10, 60) }),
  of('declareGroup', { stream: one('s'), queue: one('s.g', 's.h') }),
  of('declareExchange', { exchange: one('x'), kind: one('direct') }),
  of('declareExchange', { exchange: one('auto'), kind: one('fanout'), autoDelete: one(true) }),
  of('bindExchange', binding),
  of('bindExchange', { exchange, key: one(''), toExchange: exchange }),
]
const others = [
  of('overrideSettings', { queues: one('a', 's.*'), settings }),
  of('addVirtualHost', { virtualHost: one('u', 'v', 'w', 's') }),
  of('unbindExchange', binding),
  of('deleteQueue', { queue }),
  of('deleteStream', { stream }),
  of('deleteExchange', { exchange, ifUnused: one(true) }),
]
const commands = (from: fc.Arbitrary<object>[], length: number) =>
  fc.array(fc.oneof(...from), { minLength: length, maxLength: length }) as fc.Arbitrary<ControlCommand[]>
const restriction = one<object>(
  {},
  { quotas: { queues: 4 } },
  { quotas: { bindings: 3, streamBindings: 2 } },
  { quotas: { partitions: 4, keys: 100 } },
  { denied: { read: ['#stream:s'] } },
  { rights: { queues: [], read: ['a', 's.*'], configure: ['#'], write: ['#'] } },
)
const limit = one<object>(
  { limit: 'queues', value: 4 },
  { limit: 'partitions', value: 4 },
  { limit: 'streamBindings', value: 2 },
  { limit: 'storeKeys', value: 100 },
)

function scene() {
  const world = new World()
  world.machine.raise(MACHINE_VERSION)
  return { world, root: world.open() }
}

it('A dry run rejects the commands that the cluster rejects, with the same errors', async () => {
  const seen = new Set<string>()
  const drawn = [commands(additions, 25), restriction, limit, commands([...additions, ...others], 25)] as const
  const property = fc.property(...drawn, (setup, restricted, lowered, tried) => {
    const { world, root } = scene()
    const rights = { admin: true, manage: true, queues: ['#'], publish: ['#'], subscribe: ['#'] }
    root.control({ type: 'setUser', user: 'ann', tokens: { main: '1'.repeat(64) }, rights })
    const ann = world.open({ user: 'ann' })
    for (const command of setup) ann.control(command)
    root.control({ type: 'setUser', user: 'ann', ...restricted })
    root.control({ type: 'setLimit', ...lowered } as ControlCommand)
    const hash = world.machine.stateHash()
    const { apply } = dryRunOf(world, ann)
    const predicted = tried.map((command) => apply(command)?.message)
    expect(world.machine.stateHash()).toBe(hash)
    for (const [i, command] of tried.entries()) {
      const { outcome } = ann.control(command).find((each) => each.type === 'outcome')!
      const isRejected = outcome.code !== undefined && !(outcome.code === 'NotFound' && isRemoval(command.type))
      expect([command, predicted[i]]).toEqual([command, isRejected ? outcome.message : undefined])
      if (isRejected) seen.add(outcome.code!)
    }
  })
  await fc.assert(property, { numRuns: runs(3000), endOnFailure: true })
  expect([...seen]).toEqual(expect.arrayContaining(['Forbidden', 'LimitExceeded', 'NotFound', 'Precondition']))
})

it('A change or a pruning among many queues and streams copies as much as one among few', () => {
  const bytesAmong = (count: number) => {
    const { world, root } = scene()
    root.control({ type: 'declareQueue', queue: 'dead' })
    for (let i = 0; i < count; i++) {
      root.control({ type: 'configureQueue', queue: `q${i}`, settings: { deadLetter: 'dead' } })
      root.control({ type: 'bind', queue: `q${i}`, pattern: `to.${i}` })
      root.control({ type: 'bindExchange', exchange: 'amq.direct', key: 'k', queue: `q${i}` })
      root.control({ type: 'declareStream', stream: `s${i}`, retention: {}, partitions: 2 })
    }
    const { run, apply } = dryRunOf(world, root)
    const tried: ControlCommand[] = [
      { type: 'configureQueue', queue: 'q0', settings: { maxAttempts: 3 } },
      { type: 'declareStream', stream: 's0', retention: {}, partitions: 3 },
      { type: 'overrideSettings', queues: '#', settings: { ttlMs: 1000 } },
      { type: 'addVirtualHost', virtualHost: 'shop' },
      { type: 'deleteQueue', queue: 'q1', strict: true },
      { type: 'deleteStream', stream: 's1', strict: true },
    ]
    expect(tried.flatMap((command) => apply(command) ?? [])).toEqual([])
    return run.bytes
  }
  expect(bytesAmong(300)).toBe(bytesAmong(3))
})

it('A prune looks at the other queues once, and still finds those that lead to a pruned one', () => {
  const world = new World()
  world.machine.raise(MACHINE_VERSION)
  const client = world.open()
  const pruned = Array.from({ length: 30 }, (_, i) => `old.${i}`)
  for (const name of [...pruned, 'dead']) client.queue(name, name)
  client.control({ type: 'configureQueue', queue: 'kept', settings: { deadLetter: { topic: 'dead' } } })
  let reads = 0
  world.machine.inspect(({ queues }) => {
    const { settings } = queues.get('kept')!
    Object.defineProperty(queues.get('kept'), 'settings', { get: () => ++reads && settings })
  })
  const { run, apply } = dryRunOf(world, client)
  for (const name of pruned) expect(apply({ type: 'deleteQueue', queue: name, strict: true })).toBeUndefined()
  expect([reads < pruned.length, run.danglingRoute()]).toEqual([true, undefined])
  apply({ type: 'deleteQueue', queue: 'dead', strict: true })
  expect(run.danglingRoute()).toContain("the dead letters of the queue 'kept'")
})
