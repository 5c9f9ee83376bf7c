// @needs simulation
import { describe, expect, it } from 'vitest'
import { holdsRange } from '../../../node/machine/base/ranges.ts'
import { CheckpointReader, type Effect, IndexSet, type Machine } from '../../../node/machine/index.ts'
import { limits } from '../../../wire/limits.ts'
import { expectEqual } from '../../support/equal.ts'
import { fc, fewRuns } from '../../support/property.ts'
import type { Model } from '../model/model.ts'
import { isStore, lastsOf } from '../model/stream-keys.ts'
import { logAndUpgrades } from '../random/restarts.ts'
import { applyWithFewComparisons } from '../support/beside-model.ts'
import { NEVER_MS, publish, topics } from '../support/bulk.ts'
import { bytesOf, hexOf, restoredFrom } from '../support/checkpoints.ts'
import { valuesOfJobs } from '../support/results.ts'
import { type Client, deliveriesOf, World } from '../support/world.ts'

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
  it('are the entries of all messages, errors and values of jobs that are left', async () => {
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
    await fc.assert(property, { numRuns: fewRuns(60), endOnFailure: true })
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
  it('holds what a set of numbers would, in ascending order', async () => {
    const index = fc.oneof(
      fc.nat({ max: 200 }),
      fc.nat({ max: 2 ** 17 }),
      fc.integer({ min: 2 ** 40, max: 2 ** 40 + 99 }),
    )
    await fc.assert(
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
  it('reports the state of each session, and its unacked deliveries', async () => {
    const property = fc.property(logAndUpgrades, ({ log, upgrades }) => {
      applyWithFewComparisons(log, expectResumed, upgrades)
    })
    await fc.assert(property, { numRuns: fewRuns(60) })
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
