// @needs large-state
/** WATCH of a missing key, which must notice that the key was created even if it is missing again. */
import { expect, it } from 'vitest'
import { Machine } from '../../../node/machine/index.ts'
import { KeyCreations, wideHashOf } from '../../../node/machine/state/key-creations.ts'
import { storeDestination } from '../../../wire/model/stream.ts'
import { type Operation, VALUE_STORE } from '../../../wire/redis/operations.ts'
import { drawCommand } from '../../redis-keyspace/draw.ts'
import { expectEqual } from '../../support/equal.ts'
import { runs } from '../../support/property.ts'
import { Chooser } from '../random/draws.ts'
import { bytesOf, restoredFrom } from '../support/checkpoints.ts'
import { World } from '../support/world.ts'
import { call, multi, script } from './resident/commands.ts'
import { residentScene } from './resident/scene.ts'

type Scene = ReturnType<typeof residentScene>

/** Watches a missing key. The result tells whether an EXEC would pass, while the key is missing again. */
function watch({ machine, pipeline }: Scene, name = 'k'): () => boolean {
  expect(machine.redis.describe(name).version).toBe('')
  const conditions = [{ name, version: '', missingAt: machine.appliedIndex }]
  return () => {
    expect(machine.redis.describe(name).version).toBe('')
    return pipeline({ operations: [], conditions }).stop === undefined
  }
}

const apply = ({ send }: Scene, ...operations: Operation[]) => send({ operations })
const del = { type: 'delete', name: 'k' } as const
const push = { type: 'push', name: 'k', end: 'left', count: 1 } as const
const pop = { type: 'pop', name: 'k', end: 'right', max: 1 } as const
const publish = ({ world, client }: Scene, to: string, attributes = {}) =>
  world.apply({ ...client.publishFrame(to), attributes: [attributes] })

const lives: Record<string, (scene: Scene) => unknown> = {
  'a string in two entries': ({ run }) => [run('SET k 1'), run('DEL k')],
  'a set in two entries': ({ run }) => [run('SADD k a'), run('SREM k a')],
  'a hash in one transaction': ({ run }) => run('HSET k f v', 'HDEL k f'),
  'a string in one batch': ({ pipeline }) => pipeline(multi('SET k 1'), multi('DEL k')),
  'a list in one script': ({ run }) => run(script(call('RPUSH k a'), call('LPOP k'))),
  'the target of a rename': ({ run }) => run('SET a 1', 'RENAME a k', 'RENAME k b'),
  'an expired string': ({ run, world }) => [run('SET k 1 PX 10'), world.advance(20)],
  'a value on disk': (scene) => apply(scene, { type: 'put', name: 'k', count: 1 }, del),
  'a list on disk': (scene) => apply(scene, push, pop),
  'the target of a move': (scene) =>
    apply(scene, { ...push, name: 'a' }, { ...pop, name: 'a', to: { name: 'k', end: 'left' } }, pop),
  'a stream on disk': (scene) => apply(scene, { type: 'append', name: 'k', count: 1, creates: true }, del),
  'a value of the SDK': (scene) => [publish(scene, storeDestination(VALUE_STORE), { key: 'k' }), scene.run('DEL k')],
  'a declared stream': ({ client }) => [
    client.control({ type: 'declareStream', stream: 'k', retention: {} }),
    client.control({ type: 'deleteStream', stream: 'k' }),
  ],
  'a message that a consumer gets at once': (scene) => [
    scene.configure('k'),
    scene.client.consume('k'),
    publish(scene, '#k'),
  ],
}

it.for(Object.keys(lives))('WATCH notices %s from version 9 on, and a later WATCH passes', (name) => {
  const passes = [8, 9].map((version) => {
    const scene = residentScene(undefined, version)
    scene.run('SET first 1')
    const [watched, other] = [watch(scene), watch(scene, 'other')]
    lives[name]!(scene)
    return [watched(), other(), watch(scene)()]
  })
  expect(passes).toEqual([
    [true, true, true],
    [false, true, true],
  ])
})

it.for([0, 50])('WATCH notices a message that returns after %i ms, and is delivered again', (ms) => {
  const scene = residentScene()
  scene.configure('k')
  const { consumer } = scene.client.consume('k')
  publish(scene, '#k')
  const passes = watch(scene)
  scene.client.settle(consumer, 1, 1, 'released', ms)
  scene.world.advance(ms)
  expect(passes()).toBe(false)
})

it('Messages of a queue that a value has hidden are no conflict, until a Redis command uses the queue', () => {
  const scene = residentScene()
  scene.run('SET k 1')
  scene.configure('k')
  scene.run('DEL k')
  const passes = watch(scene)
  publish(scene, '#k')
  expect(passes()).toBe(true)
  apply(scene, pop)
  expect(passes()).toBe(false)
})

it('A transaction that is undone is no conflict', () => {
  const scene = residentScene()
  const passes = watch(scene, 'own.k')
  expect(scene.login('ann').run('SET own.k 1', 'SET forbidden 1')).toMatchObject({ code: 'Forbidden' })
  expect(passes()).toBe(true)
})

it('A command that leaves a key missing is no conflict, so a client that polls cannot starve a WATCH', () => {
  const [random, scene] = [new Chooser(1), residentScene(new World(new Machine()))]
  const conflicts = new Set<string>()
  for (let step = 0; step < runs(30_000); step++) {
    const name = `k${step}`
    const passes = watch(scene, name)
    const args = drawCommand(random, {
      keys: Array(6).fill(name),
      nowMs: scene.machine.wallMs,
      ttlSeconds: [100],
      garbage: 0.05,
    })
    scene.run(args)
    if (scene.machine.redis.describe(name).version === '' && !passes()) conflicts.add(args.join(' '))
  }
  // These create the key with an expiry that has passed.
  expect([...conflicts].filter((command) => !/^(SET|MSETEX|HSETEX) .*XAT /i.test(command))).toEqual([])
})

it('100,000 watched keys have no conflict while 65,536 others are created, in a full table and after a checkpoint', () => {
  const scene = residentScene(new World(new Machine()))
  const create = (prefix: string, count: number) => {
    for (let i = 0; i < count; i += 4_096) {
      const keys = Array.from({ length: Math.min(4_096, count - i) }, (_, j) => `${prefix}:${i + j}`)
      scene.run(['MSET', ...keys.flatMap((key) => [key, '1'])])
    }
  }
  // With the store of the keys, these leave room for one name in the first generation.
  create('before', 65_534)
  const missingAt = scene.machine.appliedIndex
  const conflictsOf = (machine: Machine, prefix: string, count: number) =>
    machine.inspect(
      ({ keyCreations }) =>
        Array.from({ length: count }).filter((_, i) => keyCreations.mayHaveCreated(`${prefix}:${i}`, missingAt)).length,
    )
  create('job', 65_536)
  expect([conflictsOf(scene.machine, 'lock', 100_000), conflictsOf(scene.machine, 'job', 65_536)]).toEqual([0, 65_536])
  // This drops the generation that has the first job.
  create('last', 1)
  const restored = restoredFrom(bytesOf(scene.machine.checkpoint()))
  expect([scene.machine, restored].map((machine) => conflictsOf(machine, 'job', 65_536))).toEqual([65_536, 65_536])
})

it('The table is bounded, misses no creation, is exact for a generation of names, and is restored from its rows', () => {
  const [random, size, table] = [new Chooser(1), 5, new KeyCreations(5)]
  const names = Array.from({ length: 14 }, (_, i) => `job:${i}`)
  const createdAt = new Map<string, number>()
  let restored = new KeyCreations(size)
  for (let step = 0, index = 1; step < runs(2_000); step++) {
    if (random.chance(0.7)) index++
    const created = random.pick(names)
    createdAt.set(created, index)
    for (const each of [table, restored]) each.add(wideHashOf(created), index)
    const rows = [...table.rows()]
    expectEqual([[...restored.rows()], rows.length <= 2 * size], [rows, true])
    if (random.chance(0.1)) {
      restored = new KeyCreations(size)
      for (const row of rows) restored.add(row.hash, row.index)
    }
    for (let missingAt = Math.max(0, index - 20); missingAt <= index; missingAt++) {
      const since = names.filter((name) => (createdAt.get(name) ?? 0) > missingAt)
      const checked = since.length < size ? names : since
      expectEqual(
        checked.filter((name) => restored.mayHaveCreated(name, missingAt)),
        since,
      )
    }
  }
})
