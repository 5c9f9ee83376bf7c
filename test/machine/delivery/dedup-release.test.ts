// @needs large-state
/** The dedup ids of a deleted queue stop counting at once, and their memory is reclaimed in bounded steps. */
import { expect, it } from 'vitest'
import { RELEASED } from '../../../node/machine/state/dedup/accounts.ts'
import { DedupIds, type IdsSnapshot } from '../../../node/machine/state/dedup/ids.ts'
import { DedupKey, nameText } from '../../../node/machine/state/dedup/key.ts'
import { limits } from '../../../wire/limits.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { fc, runs } from '../../support/property.ts'
import { type Attributed, publishAttributed } from '../support/attributed.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { codeOf, World } from '../support/world.ts'

const once = (destination: string, id: number): Attributed => [destination, { dedupId: `${id}`, dedupMs: 600_000 }]

function rowsOf(snapshot: IdsSnapshot) {
  return Array.from({ length: snapshot.left }, () => snapshot.next()).map((row) => ({
    ...row,
    name: nameText(row.name),
  }))
}

function restored(ids: DedupIds, nowMs: number): DedupIds {
  const twin = new DedupIds()
  for (const { name, untilMs, user, isReleased, ...first } of rowsOf(ids.snapshot())) {
    const key = new DedupKey(name)
    twin.add(key, first, untilMs, nowMs, isReleased ? RELEASED : twin.accounts.open(user, key.queue))
  }
  twin.sweep = ids.sweep
  return twin
}

it('A sweep keeps every id that counts, leaves captures alone, and continues identically after a restore', async () => {
  const step = fc.record({
    added: fc.array(fc.tuple(fc.nat(2), fc.constantFrom('ann', 'bob'), fc.constantFrom(900, 4_000, 1e6)), {
      maxLength: 150,
      size: 'max',
    }),
    deleted: fc.nat(3),
    most: fc.nat(120),
    passMs: fc.nat(700),
  })
  let sweeps = 0
  const property = fc.property(fc.array(step, { minLength: 10, maxLength: 15 }), (steps) => {
    const ids = new DedupIds()
    const queues = [1, 2, 3]
    let known: { name: string; queue: number; user: string; sequence: number; untilMs: number }[] = []
    let [nowMs, sequence] = [0, 0]
    const snapshots: [IdsSnapshot, unknown][] = []
    for (const { added, deleted, most, passMs } of steps) {
      const twin = restored(ids, nowMs)
      for (const [slot, user, forMs] of added) {
        const row = {
          name: `#${queues[slot]} ${++sequence}`,
          queue: queues[slot]!,
          user,
          sequence,
          untilMs: nowMs + forMs,
        }
        known.push(row)
        for (const each of [ids, twin])
          each.add(
            new DedupKey(row.name),
            { session: 7, sequence },
            row.untilMs,
            nowMs,
            each.accounts.open(user, row.queue),
          )
      }
      snapshots.push([ids.snapshot(), rowsOf(ids.snapshot())])
      if (deleted < queues.length) {
        for (const each of [ids, twin]) each.release(queues[deleted]!)
        known = known.filter(({ queue }) => queue !== queues[deleted])
        queues[deleted]! += queues.length
      }
      nowMs += passMs
      const visited = ids.forget(nowMs, most)
      expect(visited).toBeLessThanOrEqual(most)
      expect([twin.forget(nowMs, most), twin.sweep, twin.dueMs]).toEqual([visited, ids.sweep, ids.dueMs])
      const rows = rowsOf(ids.snapshot())
      expect(rowsOf(twin.snapshot())).toEqual(rows)
      if (ids.sweep !== undefined) sweeps++
      const valid = known.filter(({ untilMs }) => untilMs > nowMs)
      expect(valid.map(({ name }) => ids.find(new DedupKey(name), nowMs)?.sequence)).toEqual(
        valid.map((row) => row.sequence),
      )
      expect(ids.accounts.idsByUser.of('ann')).toBe(rows.filter(({ user }) => user === 'ann').length)
      expect(rows.filter((row) => !row.isReleased && row.untilMs > nowMs)).toHaveLength(valid.length)
    }
    while (ids.dueMs <= nowMs) ids.forget(nowMs, 100)
    expect(2 * ids.accounts.released.ids).toBeLessThanOrEqual(ids.size)
    for (const [snapshot, expected] of snapshots) expect(rowsOf(snapshot)).toEqual(expected)
  })
  await fc.assert(property, { numRuns: runs(100) })
  expect(sweeps).toBeGreaterThan(0)
})

it('A sweep leaves an id whose time is over to the end of its second, as without a sweep', () => {
  const ids = new DedupIds()
  for (const queue of [1, 2]) {
    ids.add(new DedupKey(`#${queue} id`), { session: 7, sequence: queue }, 10, 0, ids.accounts.open('ann', queue))
  }
  ids.release(1)
  ids.forget(500, 100)
  expect([ids.size, ids.accounts.idsByUser.of('ann')]).toEqual([1, 1])
})

it('A sweep that takes several entries survives a checkpoint after each of them', () => {
  const world = new MirroredWorld()
  world.raise(MACHINE_VERSION)
  const client = world.open()
  for (const queue of ['gone', 'kept']) client.control({ type: 'declareQueue', queue })
  for (let from = 0; from < 24_000; from += 8_000) {
    const ids = Array.from({ length: 8_000 }, (_, i) => from + i)
    publishAttributed(world, client, ...ids.map((id) => once(id % 100 === 0 ? '#kept' : '#gone', id)))
  }
  client.control({ type: 'deleteQueue', queue: 'gone' })
  expect(world.finish().entries).toBeGreaterThan(0)
  expect(world.machine.nextTimerMs()).toBe(world.timeMs + 1)
  world.advance(1)
  expect(world.machine.nextTimerMs()).toBe(world.timeMs - 1 + 600_000)
  publishAttributed(world, client, once('#kept', 0), once('#kept', 23_900))
  expect(world.machine.totals.duplicates).toBe(2)
})

it.each([
  [4, 'LimitExceeded'],
  [5, 'none'],
])('In machine version %i, a new id after the deletion of the queue that filled the table gets %s', (version, code) => {
  const world = new World()
  world.machine.raise(version)
  const client = world.open()
  for (const queue of ['greedy', 'other']) client.control({ type: 'declareQueue', queue })
  for (let from = 0; from < limits.dedupIdsMax; from += 8_000) {
    publishAttributed(world, client, ...Array.from({ length: 8_000 }, (_, i) => once('#greedy', from + i)))
  }
  expect(codeOf(publishAttributed(world, client, once('#other', 1)))).toBe('LimitExceeded')
  client.control({ type: 'deleteQueue', queue: 'greedy' })
  expect(codeOf(publishAttributed(world, client, once('#other', 1)))).toBe(code)
})

it('An id that is released and used again many times names its last message, also after a restore', () => {
  const ids = new DedupIds()
  const name = new DedupKey('#1 a')
  // More rows than a bucket holds, and each expires before the previous one.
  for (let sequence = 1; sequence <= 40; sequence++) {
    ids.add(name, { session: 1, sequence }, 1e6 - 1000 * sequence, 0, ids.accounts.open('ann', 1))
    for (const each of [ids, restored(ids, 0)]) expect(each.find(name, 0)).toEqual({ session: 1, sequence })
    const before = ids.snapshot()
    ids.releaseOne(name, 0)
    expect(rowsOf(before).filter(({ isReleased }) => !isReleased)).toMatchObject([{ sequence, user: 'ann' }])
    expect([ids.find(name, 0), ids.accounts.idsByUser.of('ann')]).toEqual([undefined, 0])
  }
  ids.forget(0, 100)
  expect(ids.size).toBe(0)
})
