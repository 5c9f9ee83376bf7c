// @needs large-state
// @isolated
/**
 * Fills the machine up to the highest value of each limit that operators can set. The next item must be refused, also
 * after a checkpoint was restored, and the estimate of an item's memory must be near the measured value.
 */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, it, vi } from 'vitest'
import { CheckpointReader, type Effect, Machine } from '../../node/machine/index.ts'
import { viewOf } from '../../wire/frame.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'
import { clusterLimits, type LimitName } from '../../wire/model/cluster-limits.ts'
import type { Operation } from '../../wire/redis/operations.ts'
import { flowFrame } from './flows/frames.ts'
import { producerScene } from './kafka/producers/scene.ts'
import { pipelineFrame } from './redis/client.ts'
import { encodeFrame, entryOf, type TestFrame } from './support/frames.ts'
import { World } from './support/world.ts'

vi.setConfig({ testTimeout: 900_000 })
setFlagsFromString('--expose-gc')
const collectGarbage = runInNewContext('gc') as () => void

/** Keeps no entries, so that only the machine uses memory. */
class ForgetfulWorld extends World {
  override applyBytes(entry: Uint8Array): Effect[] {
    return this.machine.apply(this.machine.appliedIndex + 1, 1, entry)
  }
}

function highestScene(...raised: LimitName[]) {
  const made = producerScene({}, new ForgetfulWorld())
  const { world, client } = made
  for (const limit of raised) client.control({ type: 'setLimit', limit, value: clusterLimits[limit].highest })
  const apply = (...frames: TestFrame[]) => {
    const effects = world.apply(...frames)
    client.seen = client.sequence - 1
    return effects
  }
  return {
    ...made,
    apply,
    commands: (commands: ControlCommand[]) => apply(...commands.map((each) => client.controlFrame(each))),
    redis(operations: Operation[]) {
      const frame = pipelineFrame(client, [{ operations }])
      client.sequence += frame.topics.length
      return apply(frame)
    },
    used: (limit: LimitName) => world.machine.limits().find(({ name }) => name === limit)!.used,
    /** Replaces the state by one from its checkpoint. Only one of the two is in memory at a time. */
    restore() {
      const restore = (chunks: Iterable<Uint8Array>) => {
        const reader = new CheckpointReader()
        for (const chunk of chunks) reader.push(chunk)
        world.machine.restore(reader.finish())
      }
      const chunks = [...world.machine.checkpoint().chunks()]
      restore(new Machine().checkpoint().chunks())
      restore(chunks)
    },
  }
}

type Scene = ReturnType<typeof highestScene>

/** A name of 20 characters. The memory for an item depends on the length of its name. */
const nameOf = (i: number) => `an-item-${100_000_000_000 + i}`

interface Filler {
  readonly perEntry: number
  prepare?(scene: Scene): unknown
  /** Applies an entry that adds the items with these numbers. */
  add(scene: Scene, items: number[]): readonly Effect[]
}

const declaration = (stream: string, more = {}) => ({ type: 'declareStream', stream, retention: {}, ...more }) as const
const commit = (group: string, partitions: number[]): ControlCommand => {
  const offsets = partitions.map((partition) => ({ stream: 's', partition, offset: 1, metadata: '' }))
  return { type: 'commitOffsets', group, member: '', generation: -1, offsets }
}

const fillers = {
  queues: {
    perEntry: 100,
    add: ({ commands }, items) => commands(items.map((i) => ({ type: 'declareQueue', queue: nameOf(i) }))),
  },
  // Each partition is a stream of its own with one message, which takes the most memory.
  partitions: {
    perEntry: 100,
    add({ client, commands, apply }, items) {
      const effects = commands(items.map((i) => declaration(nameOf(i))))
      apply({ ...client.publishFrame(...items.map(() => 't')), attributes: items.map((i) => ({ stream: nameOf(i) })) })
      return effects
    },
  },
  streamBindings: {
    perEntry: 1_000,
    add: ({ commands }, items) => commands([declaration(nameOf(items[0]!), { bind: items.map(nameOf) })]),
  },
  redisGroups: {
    perEntry: 100,
    add: ({ redis }, items) =>
      redis(
        items.map((i) => ({ type: 'createGroup', name: `r${Math.floor(i / 500)}`, group: nameOf(i), creates: true })),
      ),
  },
  redisPendingEntries: {
    perEntry: 4_000,
    prepare: ({ redis }) => redis([{ type: 'createGroup', name: 's', group: 'g', creates: false }]),
    add({ redis, send }, { length }) {
      send(length)
      return redis([{ type: 'take', name: 's', group: 'g', consumer: 'ann', max: length, holds: true }])
    },
  },
  dedupIds: {
    perEntry: 4_000,
    prepare: ({ client }) => client.queue('q', 'topic'),
    add({ client, apply }, items) {
      const attributes = items.map((i) => ({ dedupId: nameOf(i), dedupMs: 60_000 }))
      return apply({ ...client.publishFrame(...items.map(() => 'topic')), attributes })
    },
  },
  flowJobs: {
    perEntry: 100,
    prepare: ({ client }) => client.queue('q', 'topic'),
    add: ({ client, apply }, { length }) => apply(flowFrame(client, 'q', Array(length - 1).fill('q'))),
  },
  consumerGroups: {
    perEntry: 100,
    add: ({ commands }, items) => commands(items.map((i) => commit(nameOf(i), [0]))),
  },
  committedOffsets: {
    perEntry: 1_000,
    prepare: ({ commands }) => commands([declaration('s', { partitions: 1_000 })]),
    add: ({ commands }, items) => commands([commit(nameOf(items[0]!), [...items.keys()])]),
  },
  // Half of the items are producers, and the other half are the partitions that they have written to.
  producers: {
    perEntry: 1_000,
    prepare: ({ commands }) => commands([{ type: 'setRetention', stream: 's', retention: { count: 1 } }]),
    add({ apply, frameOf }, items) {
      const ids = items.filter((i) => i % 2 === 0)
      return apply(
        ...ids.map((i) => frameOf(1, { producer: { id: 1 + i, epoch: 0, sequence: 0, isTransactional: false } })),
      )
    },
  },
} satisfies Partial<Record<LimitName, Filler>>

const adviceIn = (effects: readonly Effect[]) =>
  /'meshmq limit set (\w+)'/.exec(JSON.stringify(effects, (_, value) => (typeof value === 'bigint' ? 0 : value)))?.[1]

function memoryBytes(): number {
  // The second collection waits until the first one has freed its array buffers.
  collectGarbage()
  collectGarbage()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

/** Expects that the limit is used up, and that it still is after a restore. */
function expectFull(scene: Scene, name: LimitName, addOne: () => readonly Effect[]) {
  const expected = [name, clusterLimits[name].highest]
  expect([adviceIn(addOne()), scene.used(name)]).toEqual(expected)
  scene.restore()
  expect([adviceIn(addOne()), scene.used(name)]).toEqual(expected)
}

function fill(scene: Scene, name: LimitName, { add, perEntry }: Filler): void {
  const { highest, memoryEach } = clusterLimits[name]
  const [first, before] = [scene.used(name), memoryBytes()]
  for (let i = first; i < highest; i += perEntry)
    add(
      scene,
      Array.from({ length: Math.min(perEntry, highest - i) }, (_, k) => i + k),
    )
  const measured = (memoryBytes() - before) / (highest - first)
  expect.soft(memoryEach).toBeGreaterThan(0.8 * measured)
  expect.soft(memoryEach).toBeLessThan(1.5 * measured)
}

it.for(Object.entries(fillers) as [LimitName, Filler][])('The limit %s holds its highest value', ([name, filler]) => {
  const scene = highestScene(name)
  filler.prepare?.(scene)
  fill(scene, name, filler)
  expectFull(scene, name, () => filler.add(scene, [clusterLimits[name].highest]))
})

it('The limit redisKeys holds its highest value', () => {
  const scene = highestScene('redisKeys', 'redisBytes')
  const put = ({ redis }: Scene, items: number[]) =>
    redis(items.map((i) => ({ type: 'put', name: nameOf(i), count: 1 })))
  fill(scene, 'redisKeys', { perEntry: 1_000, add: put })
  expectFull(scene, 'redisKeys', () => put(scene, [clusterLimits.redisKeys.highest]))
})

// Redis's values are a store, so the previous test has filled a store with as many keys.
it('The limit storeKeys can be reserved up to its highest value', () => {
  const { highest, memoryEach } = clusterLimits.storeKeys
  const scene = highestScene('storeKeys')
  const addStore = (name: string, maxKeys: number) => scene.commands([declaration(name, { latest: true, maxKeys })])
  addStore('all', highest)
  expectFull(scene, 'storeKeys', () => addStore('more', 1))
  expect(clusterLimits.redisKeys).toMatchObject({ highest, memoryEach })
})

const VALUE_BYTES = 16 * 1024 * 1024
const KEY = 'key-0000'

it('The limit storeBytes holds its highest value', () => {
  const [name, settings] = ['storeBytes', { latest: true, maxKeys: 1, maxBytes: VALUE_BYTES }] as const
  const scene = highestScene(name)
  const { client, commands, apply, world } = scene
  const streams = Array.from({ length: clusterLimits[name].highest / VALUE_BYTES }, (_, i) => nameOf(i))
  const declare = (stream: string, topic: string) => commands([declaration(stream, { ...settings, bind: [topic] })])
  const publish = (topic: string, size: number) =>
    apply({ ...client.publishFrame(topic), sizes: [size], attributes: { key: KEY } })
  // All streams get the same message, so that the test need not encode that many bytes.
  for (const stream of streams) declare(stream, 'all')
  publish('all', VALUE_BYTES - KEY.length)
  expectFull(scene, name, () => [...declare('more', 'one'), ...publish('one', 1)])
  const bytes = streams.reduce((sum, stream) => sum + world.machine.streams.info(stream)!.partitions[0]!.bytes, 0)
  expect(bytes).toBe(clusterLimits[name].highest)
})

it('The limit redisBytes holds its highest value', () => {
  const scene = highestScene('storeBytes', 'redisBytes')
  const { client, world } = scene
  // One entry is encoded, and then applied again with other keys and sequence numbers.
  const put = (name: string) => ({ type: 'put', name, count: 1 }) as const
  const frame = encodeFrame(pipelineFrame(client, [{ operations: [put(KEY)] }], VALUE_BYTES - KEY.length))
  const entry = Buffer.from(entryOf(world.timeMs, [frame]))
  const sequenceAt = entry.indexOf(frame.subarray(0, 32)) + 24
  const keysAt = [entry.indexOf(KEY), entry.lastIndexOf(KEY)]
  for (let i = 0; i < clusterLimits.redisBytes.highest / VALUE_BYTES; i++) {
    for (const at of keysAt) entry.write(`key-${1_000 + i}`, at)
    viewOf(entry).setFloat64(sequenceAt, client.sequence++, true)
    world.applyBytes(entry)
  }
  expectFull(scene, 'redisBytes', () => scene.redis([put('more')]))
})

it('The limit transactionMs holds its highest value', () => {
  const scene = highestScene('transactionMs')
  const { client, world, transactional, read } = scene
  const { highest } = clusterLimits.transactionMs
  const producer = transactional('a', highest)
  producer.send(1)
  world.advance(highest - 1)
  scene.restore()
  expect(adviceIn(client.control({ type: 'initProducer', name: 'b', timeoutMs: highest + 1 }))).toBe('transactionMs')
  expect([scene.used('transactionMs'), producer.end(true), read()]).toEqual([highest - 1, 'ok', [0]])
})
