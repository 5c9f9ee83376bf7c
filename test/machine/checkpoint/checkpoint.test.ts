import { describe, expect, it } from 'vitest'
import { WORK_PER_ENTRY_MAX } from '../../../node/machine/base/constants.ts'
import { holdsRange } from '../../../node/machine/base/ranges.ts'
import { CheckpointReader, type Effect, IndexSet, type Machine } from '../../../node/machine/index.ts'
import { limits } from '../../../wire/limits.ts'
import { expectEqual } from '../../support/equal.ts'
import { fc, fewRuns } from '../../support/property.ts'
import type { Model } from '../model/model.ts'
import { isStore, lastsOf } from '../model/stream-keys.ts'
import { logAndUpgrades } from '../random/restarts.ts'
import { applyWithFewComparisons } from '../support/beside-model.ts'
import { bytesOf, hexOf, MirroredWorld, restoredFrom } from '../support/checkpoints.ts'
import type { TestFrame } from '../support/frames.ts'
import { valuesOfJobs } from '../support/results.ts'
import { type Client, deliveriesOf, messagesOf, World } from '../support/world.ts'

const NEVER_MS = limits.delayMsMax
const topics = (count: number) => new Array<string>(count).fill('a')

function publish(client: Client, count: number): void {
  for (let left = count; left > 0; left -= 8000) client.publish(...topics(Math.min(left, 8000)))
}

describe('a machine restored from a checkpoint', () => {
  it('has the state of the capture, whatever is applied between its chunks', () => {
    const world = new World()
    const client = world.open()
    client.queue('q', 'a')
    client.queue('other', 'a')
    const { consumer } = client.consume('q', limits.prefetchMax)
    // Many runs, so that there are many chunks: every second message is unroutable.
    for (let i = 0; i < 60; i++) client.publish(...new Array<string[]>(4000).fill(['a', 'b']).flat())
    client.settle(consumer, 1, 5000, 'released')
    client.control({ type: 'cancel', consumer })
    client.consume('other', 5000)
    const expected = hexOf(bytesOf(world.replica().checkpoint()))
    const snapshot = world.machine.checkpoint()
    const again = world.machine.checkpoint()
    const chunks: Uint8Array[] = []
    const late = client.consume('q', limits.prefetchMax).consumer
    let first = 1
    for (const chunk of snapshot.chunks()) {
      chunks.push(chunk)
      first += settleAll(client, late, first)
      publish(client, 500)
    }
    expect(chunks.length).toBeGreaterThan(5)
    expect(hexOf(chunks) === expected).toBe(true)
    expect(hexOf(bytesOf(again)) === expected).toBe(true)
  })

  it('serves an emptied queue from blocks that no capture reads', () => {
    const world = new World()
    const client = world.open()
    client.queue('q', 'a')
    client.publish('a', 'a', 'a')
    const expected = hexOf(bytesOf(world.replica().checkpoint()))
    const snapshot = world.machine.checkpoint()
    const { consumer } = client.consume('q')
    client.publish('a')
    client.settle(consumer, 1, 4)
    client.publish('a', 'a')
    expect(hexOf(bytesOf(snapshot))).toBe(expected)
  })

  it('is never the same state as the restored one', () => {
    const world = new World()
    const client = world.open()
    client.queue('q', 'a')
    client.publish('a', 'a')
    const twin = restoredFrom(bytesOf(world.machine.checkpoint()))
    const before = twin.stateHash()
    client.consume('q')
    expect(twin.stateHash()).toBe(before)
  })
})

/** Settles what a consumer has open, and lets it get more. */
function settleAll(client: Client, consumer: number, first: number): number {
  client.settle(consumer, first, limits.prefetchMax)
  return limits.prefetchMax
}

describe('a machine restored in the middle of work', () => {
  it('continues requeues, with the deliveries held meanwhile, and the deletion of their queue', () => {
    const world = new MirroredWorld()
    const client = world.open({ leaseMs: NEVER_MS })
    client.queue('q', 'a')
    const consumers = [1, 2, 3, 4, 5, 6].map(() => client.consume('q', 5000, NEVER_MS).consumer)
    publish(client, 30_000)
    world.finish()
    const held = [{ consumer: consumers[5]!, runs: [[2, 3] as const, [4000, 2] as const] }]
    const other = world.open({ node: 'n2' })
    other.consume('q', 1000)
    client.attach(held)
    expect(world.machine.nextTimerMs()).toBe(world.machine.timeMs)
    client.control({ type: 'cancel', consumer: consumers[5]! })
    client.control({ type: 'closeSession' })
    other.control({ type: 'deleteQueue', queue: 'q' })
    world.finish()
    world.advance(NEVER_MS)
  })

  it('continues to detach an ended boot, and accepts sessions that reattach to it', () => {
    const world = new MirroredWorld()
    const sessions = Array.from({ length: 5 }, () => openMany(world, 4000)).flat()
    world.node({ type: 'nodeLost', node: 'n1', bootId: 1 })
    expect(world.machine.nextTimerMs()).toBe(world.machine.timeMs)
    const attach = { type: 'attach', nonce: 1, connection: 2, held: [], node: 'n1', bootId: 1 } as const
    world.node({ ...attach, session: sessions.at(-1)! })
    world.node({ type: 'nodeStarted', node: 'n1', bootId: 2 })
    world.finish()
  })

  it('continues to detach two ended boots of one node', () => {
    const world = new MirroredWorld()
    for (let i = 0; i < 5; i++) openMany(world, 4000)
    const open = { type: 'openSession', nonce: 1, connection: 1, leaseMs: 9, detachGraceMs: 0, name: '' } as const
    world.apply(
      { kind: 'node', command: { type: 'nodeLost', node: 'n1', bootId: 1 } },
      { kind: 'node', command: { ...open, node: 'n1', bootId: 2 } },
      { kind: 'node', command: { type: 'nodeStarted', node: 'n1', bootId: 3 } },
    )
    world.finish()
  })

  it('continues to cancel the consumers of a deleted queue', () => {
    const world = new MirroredWorld()
    const clients = Array.from({ length: 18 }, () => world.open({ leaseMs: NEVER_MS }))
    clients[0]!.queue('q', 'a')
    const consume = { type: 'consume', queue: 'q', prefetch: 1, visibilityTimeoutMs: NEVER_MS } as const
    applyInFullEntries(
      world,
      clients.flatMap((client) => Array.from({ length: 1000 }, () => client.controlFrame(consume))),
    )
    expect(world.machine.queues.stats('q')!.consumers).toBe(18_000)
    clients[0]!.publish(...topics(3000))
    clients[1]!.control({ type: 'deleteQueue', queue: 'q' })
    expect(world.machine.nextTimerMs()).toBe(world.machine.timeMs)
    clients[17]!.control({ type: 'declareQueue', queue: 'q', exclusive: true })
    world.finish()
  })

  it('continues to delete the exclusive queues of ended sessions', () => {
    const world = new MirroredWorld()
    const clients = Array.from({ length: 17 }, () => world.open())
    const declarations = clients.flatMap((client, n) => {
      const declare = (i: number) => client.controlFrame({ type: 'declareQueue', queue: `q${n}.${i}`, exclusive: true })
      return Array.from({ length: 1000 }, (_, i) => declare(i))
    })
    applyInFullEntries(world, declarations)
    world.apply(...clients.map((client) => client.controlFrame({ type: 'closeSession' })))
    const left = world.machine.queues.names()
    expect(left.length).toBe(17_000 - WORK_PER_ENTRY_MAX)
    world.open().control({ type: 'deleteQueue', queue: left[0]! })
    world.finish()
  })

  it('continues to release due messages, and to dispatch from several queues', () => {
    const world = new MirroredWorld()
    const client = world.open({ leaseMs: NEVER_MS })
    for (const queue of ['p', 'q', 'r']) client.queue(queue, 'a')
    const consumers = ['p', 'p', 'q', 'q', 'r'].map((queue) => client.consume(queue, 10_000, NEVER_MS).consumer)
    publish(client, 20_000)
    expect(world.machine.nextTimerMs()).toBeDefined()
    world.finish()
    for (const consumer of consumers) client.settle(consumer, 1, 10_000, 'released', 700)
    world.advance(700)
    expect(world.machine.nextTimerMs()).toBe(world.machine.timeMs)
    client.control({ type: 'deleteQueue', queue: 'p' })
    world.finish()
  })

  it('dispatches from dirty queues in their order, a deleted one among them', () => {
    const world = new MirroredWorld()
    const client = world.open()
    for (const queue of ['p', 'q', 'r', 's']) {
      client.queue(queue, 'a')
      for (let i = 0; i < 4; i++) client.consume(queue, 10_000, NEVER_MS)
    }
    // One entry makes all four queues dirty, with more messages than it may deliver.
    const frames: TestFrame[] = Array.from({ length: 5 }, () => client.publishFrame(...topics(8000)))
    expect(messagesOf(world.apply(...frames)).length).toBe(32_768)
    client.control({ type: 'deleteQueue', queue: 'r' })
    const { effects } = world.finish()
    expect(deliveriesOf(effects).length).toBeGreaterThan(0)
  })
})

/** A mirrored world writes and reads the whole state after each entry, so a large state is built with few entries. */
function applyInFullEntries(world: World, frames: readonly TestFrame[]): void {
  for (let at = 0; at < frames.length; at += limits.entryFramesMax) {
    world.apply(...frames.slice(at, at + limits.entryFramesMax))
  }
}

/** Sessions that are opened by one entry, on boot 1 of n1. */
function openMany(world: World, count: number): number[] {
  const command = { type: 'openSession', connection: 1, leaseMs: NEVER_MS, detachGraceMs: 0, name: 's' } as const
  const base = world.entries.length * 10_000
  const frames = Array.from({ length: count }, (_, i): TestFrame => {
    return { kind: 'node', command: { ...command, nonce: base + i, node: 'n1', bootId: 1 } }
  })
  return world.apply(...frames).flatMap((effect) => (effect.type === 'attached' ? [effect.to.session] : []))
}

describe('the bytes of a checkpoint', () => {
  it('are equal for equal states, whatever the order of past operations on heaps and sets', () => {
    const reach = (act: (client: Client, consumer: number) => void) => {
      const world = new World()
      const client = world.open()
      client.queue('q', 'a.#')
      const { consumer } = client.consume('q', 5)
      client.publish('a', 'a', 'a', 'a', 'a', 'a')
      act(client, consumer)
      return hexOf(bytesOf(world.machine.checkpoint()))
    }
    const release = (order: readonly number[]) =>
      reach((client, consumer) => {
        for (const delivery of order) client.settle(consumer, delivery, 1, 'released', 500)
      })
    expect(release([1, 2, 3, 4])).toBe(release([4, 2, 1, 3]))
    expect(release([1, 2, 3, 4])).not.toBe(release([1, 2, 3, 5]))
    const bind = (patterns: readonly string[]) =>
      reach((client) => {
        for (const pattern of patterns) client.control({ type: 'bind', queue: 'q', pattern })
      })
    expect(bind(['x', 'y', 'b'])).toBe(bind(['b', 'y', 'x']))
  })

  it('are few for a backlog that was published in frames, in chunks of at most 256 KiB', () => {
    const world = new World()
    const client = world.open()
    client.queue('q', 'a')
    for (let i = 0; i < 2000; i++) client.publish(...topics(100))
    const chunks = bytesOf(world.machine.checkpoint())
    expect(chunks.reduce((sum, chunk) => sum + chunk.length, 0)).toBeLessThan(8000)
    // One run each: every second message is unroutable.
    for (let i = 0; i < 50; i++) client.publish(...new Array<string[]>(4000).fill(['a', 'b']).flat())
    const many = bytesOf(world.machine.checkpoint())
    expect(many.length).toBeGreaterThan(3)
    for (const chunk of many) expect(chunk.length).toBeLessThanOrEqual(256 * 1024)
  })
})

describe('the references of a checkpoint', () => {
  it('are the entries of all messages, errors and values of jobs that are left', () => {
    const check = (machine: Machine, model: Model) => {
      const needed = model.messages.flatMap(({ index, lastError, deaths }) => [
        index,
        lastError?.index,
        ...deaths.map(({ error }) => error?.index),
      ])
      for (const stream of model.streams) {
        const { name, partitions, delayed } = stream
        // The machine chooses when a message that has reached its age is removed.
        const stats = machine.streams.info(name)!.partitions
        const held = partitions.flatMap(({ messages, sealed }, number) =>
          isStore(stream)
            ? [...lastsOf(stream).values()].map(({ offset }) => messages[offset]!)
            : messages.slice(Math.max(sealed, stats[number]!.first)),
        )
        // The model knows only the number of the dead letters that wait for the stream.
        for (const { range } of machine.streams.deadLetters.of(stream.id)?.messages.snapshot()?.rows() ?? [])
          needed.push(range.index, ...range.metadata!.deaths.map(({ error }) => error?.index))
        needed.push(...held.map(({ index }) => index), ...delayed.map(({ message }) => message.index))
      }
      const values = valuesOfJobs(model)
      needed.push(...values.map(({ index }) => index))
      const snapshot = machine.checkpoint()
      bytesOf(snapshot)
      // A store keeps replaced and expired values for a while, and the machine chooses when it drops them.
      const stored = model.streams.filter(isStore).flatMap(({ partitions }) => partitions[0]!.messages)
      needed.push(...[...snapshot.references()].filter((entry) => stored.some(({ index }) => index === entry)))
      const expected = [...new Set(needed.filter((each) => each !== undefined))].sort((a, b) => a - b)
      expectEqual([...snapshot.references()], expected)
      expectEqual(snapshot.references().size, expected.length)
      for (const { index, position } of values)
        expectEqual(holdsRange(snapshot.references().messages(index), position), true)
    }
    const property = fc.property(logAndUpgrades, ({ log, upgrades }) => {
      applyWithFewComparisons(log, check, upgrades)
    })
    fc.assert(property, { numRuns: fewRuns(60), endOnFailure: true })
  })

  it('are known to the restored state too, those of pending requeues included', () => {
    const world = new World()
    const client = world.open()
    client.queue('q', 'a')
    for (let i = 0; i < 4; i++) client.consume('q', 10_000, NEVER_MS)
    publish(client, 40_000)
    world.finish()
    client.detach()
    world.advance(1000)
    expect(world.machine.nextTimerMs()).toBe(world.machine.timeMs)
    const snapshot = world.machine.checkpoint()
    publish(world.open({ node: 'n2' }), 1)
    const reader = new CheckpointReader()
    const again = world.machine.checkpoint()
    for (const chunk of again.chunks()) reader.push(chunk)
    expect([...again.references()]).toHaveLength(6)
    expect([...reader.finish().references()]).toEqual([...again.references()])
    // What came later is not among those of the first snapshot.
    bytesOf(snapshot)
    expect([...snapshot.references()]).toEqual([...again.references()].slice(0, 5))
  })

  it('are those of the restored state, wherever the messages are', () => {
    const world = new World()
    const client = world.open()
    client.queue('q', 'a')
    const { consumer } = client.consume('q', 3)
    for (let i = 0; i < 5; i++) client.publish('a')
    client.settle(consumer, 1, 1, 'released', 500)
    client.control({ type: 'cancel', consumer })
    client.consume('q', 1)
    const stats = world.machine.queues.stats('q')
    expect(stats).toMatchObject({ ready: 3, unsettled: 1, delayed: 1 })
    const reader = new CheckpointReader()
    for (const chunk of world.machine.checkpoint().chunks()) reader.push(chunk)
    expect([...reader.finish().references()]).toEqual([5, 6, 7, 8, 9])
  })

  it('are not available before the last chunk is written', () => {
    const snapshot = new World().machine.checkpoint()
    expect(() => snapshot.references()).toThrow('before the last chunk')
  })
})

describe('a set of entries', () => {
  it('holds what a set of numbers would, in ascending order', () => {
    const index = fc.oneof(
      fc.nat({ max: 200 }),
      fc.nat({ max: 2 ** 17 }),
      fc.integer({ min: 2 ** 40, max: 2 ** 40 + 99 }),
    )
    fc.assert(
      fc.property(fc.array(index, { maxLength: 200 }), fc.array(index), (indexes, others) => {
        const set = new IndexSet()
        for (const each of indexes) set.add(each)
        const expected = new Set(indexes)
        expect([...set]).toEqual([...expected].sort((a, b) => a - b))
        expect(set.size).toBe(expected.size)
        for (const each of [...indexes, ...others]) expect(set.has(each)).toBe(expected.has(each))
      }),
    )
  })
})

/** Sessions are resumed in the order in which they were attached, and their deliveries in the order of numbers. */
function expectResumed(machine: Machine, model: Model): void {
  for (const { node, bootId } of model.boots) {
    const effects = [...machine.resume(node, bootId)]
    const attached = model.sessions
      .filter(({ to }) => to?.node === node && to.bootId === bootId)
      .sort((a, b) => a.to!.epoch - b.to!.epoch)
    const consumersOf = (id: number) => model.consumers.filter(({ session }) => session.id === id)
    expectEqual(
      effects.filter(({ type }) => type === 'resumed'),
      attached.map(({ id, to, lastSequence, outcomes }) => ({
        type: 'resumed',
        to,
        lastSequence,
        outcomes: [...outcomes.values()],
        consumers: consumersOf(id).map((consumer) => consumer.id),
      })),
    )
    expectEqual(
      rowsOf(effects),
      attached.flatMap(({ id }) =>
        consumersOf(id).flatMap((consumer) =>
          model.openOf(consumer).map(({ index, position, attempts, deaths, state }) => ({
            consumer: consumer.id,
            delivery: state.delivery,
            place: [index, position],
            attempt: attempts + 1,
            deaths,
          })),
        ),
      ),
    )
    expectEqual([...machine.resume(node, bootId - 1), ...machine.resume('nowhere', bootId)], [])
  }
}

describe('resume', () => {
  it('reports the state of each session, and its unacked deliveries', () => {
    const property = fc.property(logAndUpgrades, ({ log, upgrades }) => {
      applyWithFewComparisons(log, expectResumed, upgrades)
    })
    fc.assert(property, { numRuns: fewRuns(60) })
  })

  it('leaves out deliveries that are being requeued, and consumers of a deleted queue', () => {
    const world = new World()
    const client = world.open({ leaseMs: NEVER_MS })
    client.queue('q', 'a')
    client.queue('gone', 'b')
    const consumers = [1, 2, 3, 4].map(() => client.consume('q', 10_000, NEVER_MS).consumer)
    publish(client, 40_000)
    world.finish()
    const last = consumers[3]!
    client.attach([{ consumer: last, runs: [[1, 2] as const, [9000, 1000] as const] }])
    expect(world.machine.nextTimerMs()).toBe(world.machine.timeMs)
    const rows = rowsOf([...world.machine.resume('n1', 1)])
    const ofLast = rows.filter(({ consumer }) => consumer === last).map(({ delivery }) => delivery)
    expect(ofLast).toEqual([1, 2, ...Array.from({ length: 1000 }, (_, i) => 9000 + i)])
    expect(rows.length).toBe(ofLast.length)
  })
})

/** The rows of deliver effects, one by one. */
function rowsOf(effects: readonly Effect[]) {
  return deliveriesOf(effects).flatMap(({ consumer, firstDelivery, indexes, positions, attempts, deaths }) =>
    indexes.map((index, i) => ({
      consumer,
      delivery: firstDelivery + i,
      place: [index, positions[i]!],
      attempt: attempts[i]!,
      deaths: deaths?.[i] ?? [],
    })),
  )
}
