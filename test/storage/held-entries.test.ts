import { beforeEach, describe, expect, test } from 'vitest'
import type { GroupLog } from '../../node/storage/group/group-log.ts'
import { HeldEntries } from '../../node/storage/group/held-entries.ts'
import { RetainedTable } from '../../node/storage/group/retained-table.ts'
import { LogIndexTable, PlacementBuilder } from '../../node/storage/log/log-index.ts'
import { TermRanges } from '../../node/storage/log/term-ranges.ts'
import { type Entry, EntryType } from '../../raft/index.ts'
import { directory, group, World } from './support/world.ts'

function entry(index: number, term = 1): Entry {
  return { index, term, type: EntryType.command, data: Buffer.alloc(500, `body ${index};`) }
}

/** A log from 1 on, with ten entries in each segment. */
function heldUpTo(last: number): HeldEntries {
  const index = new LogIndexTable()
  const terms = new TermRanges()
  terms.push(1, 1)
  for (let i = 1; i <= last; i++) index.push(Math.ceil(i / 10), 512 + i, 500)
  return new HeldEntries(index, terms, new RetainedTable())
}

function heldOf(held: HeldEntries): number[] {
  const placement = new PlacementBuilder()
  held.collect(0, 1e9, placement)
  return placement.indexes
}

describe('a compaction that is in progress', () => {
  const need = { live: [new Set([5, 15])], keepFrom: 9 }
  let held: HeldEntries

  beforeEach(() => {
    held = heldUpTo(30)
    held.compact(21, 30, need)
  })

  const finish = () => {
    while (held.compactSome(1));
    return heldOf(held)
  }

  test('hides the unneeded entries before the tables are cleaned up', () => {
    const there = [4, 5, 6, 15, 20, 21].map((index) => held.has(index))
    expect(there).toEqual([false, true, false, true, false, true])
    const found = heldOf(held)
    expect(found).toEqual([5, 15, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30])
    expect(finish()).toEqual(found)
  })

  test('leaves entries that are retained meanwhile, though the plan does not know them', () => {
    held.put(entry(6), 9, 512)
    expect(held.has(6)).toBe(true)
    expect(finish()).toContain(6)
  })

  test('leaves entries that a reset of the log retains meanwhile', () => {
    held.reset({ index: 40, term: 2 }, 30)
    expect(finish()).toEqual([5, 15, 21, 22, 23, 24, 25, 26, 27, 28, 29, 30])
  })
})

test('a compaction leaves entries that were retained recently, but not the log’s own entries in the same segment', () => {
  const held = heldUpTo(30)
  held.put(entry(25), 3, 9_999)
  held.compact(31, 30, { live: [], keepFrom: 3 })
  while (held.compactSome(1));
  expect(heldOf(held)).toEqual([25])
})

describe('an entry that is both in the log and retained', () => {
  const inLog = { sequence: 1, offset: 515 }
  const beside = { sequence: 7, offset: 99 }
  let held: HeldEntries

  beforeEach(() => {
    held = heldUpTo(10)
    held.put(entry(3), beside.sequence, beside.offset)
  })

  const placeOf3 = () => {
    const placement = new PlacementBuilder()
    held.collect(3, 1, placement)
    const [index, sequence] = [placement.indexes[0], placement.sequences[0]]
    return index === 3 ? sequence : undefined
  }

  test('is held, and can be read, as long as one of the two copies is intact', () => {
    expect(placeOf3()).toBe(7)
    expect(held.markDamaged(3, beside)).toBe(true)
    expect([held.has(3), held.isDamaged(3), placeOf3()]).toEqual([true, false, 1])
    expect(held.hasCommitted(3, 2)).toBe(false)
    expect(held.markDamaged(3, inLog)).toBe(true)
    expect([held.has(3), held.isDamaged(3), placeOf3()]).toEqual([false, true, undefined])
  })

  test('stays readable when the copy in the log is damaged', () => {
    held.markDamaged(3, inLog)
    expect([held.has(3), held.isDamaged(3), placeOf3()]).toEqual([true, true, 7])
    held.reset({ index: 20, term: 2 }, 10)
    expect([held.has(3), placeOf3()]).toEqual([true, 7])
  })

  test('is retained from the log when the retained copy is damaged', () => {
    held.markDamaged(3, beside)
    held.reset({ index: 20, term: 2 }, 10)
    expect([held.has(3), placeOf3()]).toEqual([true, 1])
  })

  test('does not count as damaged because of a location that is not used any more', () => {
    expect(held.markDamaged(3, { sequence: 5, offset: 99 })).toBe(false)
    expect(held.markDamaged(3, beside)).toBe(true)
    expect(held.markDamaged(3, beside)).toBe(false)
    held.put(entry(3), 9, 1)
    expect(held.markDamaged(3, beside)).toBe(false)
    expect(placeOf3()).toBe(9)
  })
})

test('a copy with messages cut out does not take the place of a damaged entry in the log, which sends whole entries', () => {
  const index = new LogIndexTable()
  for (let i = 1; i <= 3; i++) index.push(1, 100 * i, 50)
  const terms = new TermRanges(0)
  terms.push(1, 1)
  const held = new HeldEntries(index, terms, new RetainedTable())
  held.markDamaged(2, { sequence: 1, offset: 200 })
  const whole = { index: 2, term: 1, type: EntryType.command, data: Buffer.alloc(50) }
  held.put({ ...whole, data: whole.data.subarray(0, 20) }, 9, 512)
  expect([held.has(2), held.isDamaged(2), held.index.sequenceOf(2)]).toEqual([true, true, 1])
  held.put(whole, 9, 1024)
  expect([held.has(2), held.isDamaged(2), held.index.sequenceOf(2)]).toEqual([true, false, 9])
})

describe('a read with locations that are out of date', () => {
  const corrupt = (world: World, text: string) => {
    const bytes = world.files.contents(`${directory}/0000000000000001.wal`)
    const at = Buffer.from(bytes).indexOf(text)
    bytes[at] = (bytes[at] as number) ^ 1
  }

  const placeOf = (log: GroupLog, index: number) => {
    const placement = new PlacementBuilder()
    log.held.collect(index, 1, placement)
    return placement
  }

  test('does not mistake a repaired entry for a damaged one', async () => {
    const world = new World(5)
    const log = (await world.open()).group(group)
    await world.settle(log.retain([entry(3)]))
    const before = placeOf(log, 3)
    corrupt(world, 'body 3;')
    const damaged: number[] = []
    log.onDamaged = (index) => damaged.push(index)
    await world.settle(log.readHeld(3, 1))
    expect([log.holds(3), damaged]).toEqual([false, [3]])
    await world.settle(log.retain([entry(3)]))
    expect(log.holds(3)).toBe(true)
    await world.settle(log.rewrite(before))
    expect([log.holds(3), damaged]).toEqual([true, [3]])
  })

  test('returns the copy in the log when the retained one is damaged, above the checkpoint too', async () => {
    const world = new World(5)
    const log = (await world.open()).group(group)
    await world.settle(log.retain([entry(1)]))
    corrupt(world, 'body 1;')
    await world.settle(log.append({ entries: [entry(1), entry(2)] }))
    log.onDamaged = () => expect.unreachable('it is held in the log')
    const found = await world.settle(log.readHeld(1, 1))
    expect(found.map(({ index }) => index)).toEqual([1])
    expect(log.holds(1)).toBe(true)
  })
})

test('a read that stops at its byte limit does not jump to the small entries that are not synced yet', async () => {
  const world = new World(5)
  const log = (await world.open()).group(group)
  await world.settle(log.append({ entries: [entry(1), entry(2)] }))
  const appended = log.append({ entries: [{ ...entry(3), data: Buffer.from('small') }] })
  const found = await world.settle(log.readHeld(1, 600))
  expect(found.map(({ index }) => index)).toEqual([1])
  await world.settle(appended)
})
