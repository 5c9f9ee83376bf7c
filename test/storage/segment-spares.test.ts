/** Tests files of removed segments that become segments again. The power may fail at each moment of that. */
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { segmentName } from '../../node/storage/log/segment.ts'
import { SPARES_MAX } from '../../node/storage/log/segment-spares.ts'
import { STRIDE } from '../support/property.ts'
import { findForeignBatches } from './support/foreign-batches.ts'
import { Bench, segmentBytes } from './support/segment-bench.ts'
import { directory, group, readWhole } from './support/world.ts'

test('some removed segments become spares, and the spares become the next segments', async () => {
  const bench = new Bench()
  const { world } = bench
  await bench.open()
  await world.settle(bench.fill(60))
  await world.settle(bench.compact(60))
  expect(bench.spares).toHaveLength(SPARES_MAX)
  const before = bench.spares.map((name) => bench.placeOf(name))
  await world.settle(bench.fill(30))
  expect(bench.spares).toEqual([])
  const now = bench.segments.map((sequence) => bench.placeOf(segmentName(sequence)))
  for (const place of before) expect(now.includes(place)).toBe(true)
  expect(findForeignBatches(world, bench.removed)).toEqual([])
  await world.settle(bench.wal.close())
  await bench.open({ mustExist: true, checkpoint: { group, mark: { index: 59, term: 1 } } })
  expect(bench.wal.report).toMatchObject({ damages: [], forgets: false })
  expect(bench.wal.group(group).recovered().lastIndex).toBe(90)
})

test('a spare stays a spare if a stop interrupts its filling with zeros', async () => {
  const bench = new Bench()
  const { world } = bench
  await bench.open({ segmentBytes: 1024 * 1024 })
  await world.settle(bench.fill(60, 60_000))
  await world.settle(bench.compact(60))
  expect(bench.spares).toHaveLength(SPARES_MAX)
  // A few batches are in a new segment now. Of the segment after it, twice as many bytes are zeros.
  await world.settle(bench.fill(12, 60_000))
  await world.settle(bench.wal.close())
  expect(bench.spares).toHaveLength(SPARES_MAX)
  expect(findForeignBatches(world, bench.removed)).toEqual([])
})

test('while the disk is nearly full no spare is kept, and existing ones are removed', async () => {
  const bench = new Bench()
  const { world } = bench
  await bench.open()
  await world.settle(bench.fill(60))
  await world.settle(bench.compact(60))
  expect(bench.spares).not.toEqual([])
  await world.settle(bench.compact(60, true))
  expect(bench.spares).toEqual([])
  await world.settle(bench.fill(60))
  await world.settle(bench.compact(120, true))
  expect(bench.spares).toEqual([])
})

test('files are removed if new segments have another size', async () => {
  const bench = new Bench()
  const { world } = bench
  await bench.open()
  await world.settle(bench.fill(60))
  await world.settle(bench.wal.close())
  await bench.open({ mustExist: true, segmentBytes: 2 * segmentBytes })
  // The last old segment, and the file after it, were prepared before.
  await world.settle(bench.fill(1))
  await world.settle(bench.compact(60))
  expect(bench.segments[0]).toBeGreaterThan(3)
  expect(bench.spares).toEqual([])
})

test('a start removes the spares that it finds, whatever is in them, and does not report a missing one as damage', async () => {
  const bench = new Bench()
  const { world } = bench
  await bench.open()
  await world.settle(bench.fill(60))
  await world.settle(bench.compact(60))
  const [spare, other] = bench.spares.map((name) => join(directory, name))
  world.files.crash()
  world.files.setContents(spare as string, Buffer.alloc(700, 'of no use'))
  world.files.lose(other as string)
  await bench.open({ mustExist: true, checkpoint: { group, mark: { index: 59, term: 1 } } })
  expect(bench.wal.report).toMatchObject({ damages: [], forgets: false })
  expect(bench.spares).toEqual([])
})

/**
 * Appends entries while segments are removed, become spares, are filled with zeros and become segments again, several
 * times over.
 */
async function use(bench: Bench): Promise<void> {
  const filling = bench.fill(90)
  for (let next = 20; next <= 80; next += 15) {
    while (bench.synced < next) await new Promise<void>((resolve) => bench.world.scheduler.after(0.1, resolve))
    await bench.compact(next)
  }
  await filling
}

async function runUntilCrash(seed: number, steps: number): Promise<{ bench: Bench; isOver: boolean }> {
  const bench = new Bench(seed)
  await bench.open()
  let isOver = false
  void use(bench).then(() => {
    isOver = true
  })
  const { scheduler } = bench.world
  const end = scheduler.steps + steps
  await scheduler.runUntil(
    1e6,
    () => {},
    () => isOver || scheduler.steps >= end,
  )
  bench.world.files.crash()
  return { bench, isOver }
}

test('after a power loss at any moment no segment holds records of an older one, and all synced entries are there', async () => {
  let recycled = 0
  for (let steps = 0, isOver = false; !isOver; steps += STRIDE) {
    const run = await runUntilCrash(steps, steps)
    const { bench } = run
    isOver = run.isOver
    recycled += bench.spares.length
    expect(findForeignBatches(bench.world, bench.removed).length, `after ${steps} steps`).toBeLessThan(2)
    const index = bench.wal.group(group).held.index.firstIndex - 1
    const mark = { index, term: index === 0 ? 0 : 1 }
    await bench.open({ mustExist: true, checkpoint: { group, mark } })
    expect(bench.wal.report.damages, `after ${steps} steps`).toEqual([])
    const log = bench.wal.group(group)
    const { firstIndex, lastIndex } = log.recovered()
    expect(firstIndex).toBeLessThanOrEqual(index + 1)
    expect(lastIndex).toBeGreaterThanOrEqual(bench.synced)
    if (firstIndex === 1) await bench.world.settle(readWhole(log, lastIndex))
    // After the end of the log there are only zeros, so the next batches are not taken for torn ones.
    expect(findForeignBatches(bench.world, bench.removed)).toEqual([])
    await bench.world.settle(bench.wal.close())
  }
  expect(recycled).toBeGreaterThan(100 / STRIDE)
}, 120_000)
