/** Tests segments that are not filled with zeros first: when the log uses them, and what a fault does to them. */
import { expect, test } from 'vitest'
import { SPARES_MAX } from '../../node/storage/log/segment-spares.ts'
import type { WalOptions } from '../../node/storage/wal.ts'
import { STRIDE } from '../support/property.ts'
import { findForeignBatches } from './support/foreign-batches.ts'
import { Bench, entry, segmentBytes } from './support/segment-bench.ts'
import { SmallVolume } from './support/small-volume.ts'
import { group } from './support/world.ts'

/** The bytes of an entry that makes a batch small or large. */
const SMALL = 700
const LARGE = 1_700
const MIB = 1024 * 1024

/** Returns how many bytes the disk takes for each byte of new segments, once the log has adapted to the size. */
async function amplification(bench: Bench, bytes: number): Promise<number> {
  const { world } = bench
  await world.settle(bench.fill(30, bytes))
  const before = { written: world.files.counts.bytesWritten, segment: bench.segments.at(-1)! }
  await world.settle(bench.fill(100, bytes))
  return (world.files.counts.bytesWritten - before.written) / ((bench.segments.at(-1)! - before.segment) * segmentBytes)
}

/** Starts again after a fault. Every synced entry must be intact, and the log must take further ones. */
async function expectRecovery(bench: Bench, what: string, options: Partial<WalOptions> = {}): Promise<boolean> {
  const { world } = bench
  const index = bench.wal.group(group).held.index.firstIndex - 1
  const checkpoint = { group, mark: { index, term: index === 0 ? 0 : 1 } }
  const { synced } = bench
  await bench.open({ mustExist: true, checkpoint, ...options })
  const { damages, torn } = bench.wal.report
  expect(damages, what).toEqual([])
  expect(bench.wal.group(group).recovered().lastIndex, what).toBeGreaterThanOrEqual(synced)
  expect(findForeignBatches(world, bench.removed), what).toEqual([])
  await world.settle(bench.fill(8, LARGE))
  await world.settle(bench.wal.close())

  await bench.open({ mustExist: true, checkpoint, ...options })
  expect(bench.wal.report, what).toMatchObject({ damages: [], forgets: false })
  expect(bench.wal.report.torn, what).toBeUndefined()
  for (let next = index + 1; next <= bench.synced;) {
    for (const { data } of await world.settle(bench.wal.group(group).read(next, 1e6))) {
      expect([SMALL, LARGE], what).toContain(data.length)
      expect(Buffer.compare(data, entry(next++, data.length).data), what).toBe(0)
    }
  }
  await world.settle(bench.wal.close())
  return torn !== undefined
}

/** Changes between large and small batches, while removed segments become spares. */
async function use(bench: Bench): Promise<void> {
  for (const bytes of [LARGE, SMALL, LARGE, SMALL]) {
    await bench.fill(10, bytes)
    await Promise.all([bench.compact(bench.synced), bench.fill(8, bytes)])
  }
}

test('large batches are written once, and small ones into preallocated segments', async () => {
  const bench = new Bench()
  await bench.open()
  expect(await amplification(bench, LARGE)).toBeLessThan(1.1)
  expect(await amplification(bench, SMALL)).toBeGreaterThan(1.6)
  expect(await amplification(bench, LARGE)).toBeLessThan(1.1)
})

test('segments are preallocated for large batches too while the disk is low on space', async () => {
  const bench = new Bench()
  bench.world.files.free = 15 * segmentBytes
  await bench.open()
  expect(await amplification(bench, LARGE)).toBeGreaterThan(1.6)
})

test.each([
  { bytes: 100_000, isSparse: false },
  { bytes: 140_000, isSparse: true },
])('in segments of 2 MiB, batches are large from 128 KiB on: %o', async ({ bytes, isSparse }) => {
  const bench = new Bench()
  await bench.open({ segmentBytes: 2 * MIB })
  const { counts } = bench.world.files
  const before = counts.bytesWritten
  await bench.world.settle(bench.fill(60, bytes))
  expect(counts.bytesWritten - before < 1.2 * 60 * bytes).toBe(isSparse)
})

test('no append waits for a whole segment of zeros when the space stops being ample', async () => {
  const bench = new Bench()
  const { files } = bench.world
  files.free = 20 * 4 * MIB
  await bench.open({ segmentBytes: 4 * MIB })
  let most = 0
  for (let i = 0; i < 120; i++) {
    const before = files.counts.bytesWritten
    await bench.world.settle(bench.fill(1, 200_000))
    most = Math.max(most, files.counts.bytesWritten - before)
    files.free -= 200_000
    await bench.world.pass(5)
  }
  expect(most).toBeLessThan(2 * MIB)
})

test('spares wait while segments are sparse, and are used again for small batches', async () => {
  const bench = new Bench()
  const { world } = bench
  await bench.open()
  await world.settle(bench.fill(30, LARGE))
  await world.settle(bench.compact(30))
  const { spares } = bench
  expect(spares).toHaveLength(SPARES_MAX)
  await world.settle(bench.fill(30, LARGE))
  expect(bench.spares).toEqual(spares)
  expect(findForeignBatches(world, bench.removed)).toEqual([])
  await world.settle(bench.fill(40, SMALL))
  expect(bench.spares).toEqual([])
})

test('a power loss at any moment loses no synced entry', async () => {
  let torn = 0
  for (let steps = 0, isOver = false; !isOver; steps += STRIDE) {
    const bench = new Bench(steps)
    await bench.open()
    void use(bench).then(() => {
      isOver = true
    })
    const { scheduler, files } = bench.world
    const end = scheduler.steps + steps
    await scheduler.runUntil(
      1e6,
      () => {},
      () => isOver || scheduler.steps >= end,
    )
    files.crash()
    if (await expectRecovery(bench, `after ${steps} steps`)) torn++
  }
  expect(torn).toBeGreaterThan(0)
})

test('a disk that another program fills at any moment stops the log with NoSpace, and loses no synced entry', async () => {
  let torn = 0
  for (let writes = 1, isOver = false; !isOver; writes += STRIDE) {
    const bench = new Bench(writes)
    const files = new SmallVolume(bench.world.files, 1e9)
    await bench.open({ files })
    const fullAt = files.writes + writes
    files.onWrite = () => {
      if (files.writes === fullAt) files.free = 1_024
    }
    await bench.world.settle(use(bench)).catch((error: unknown) => expect(error).toMatchObject({ code: 'NoSpace' }))
    await bench.world.settle(bench.wal.close()).catch(() => {})
    isOver = files.writes < fullAt
    files.onWrite = () => {}
    files.free = 1e9
    if (await expectRecovery(bench, `full at write ${writes}`, { files })) torn++
  }
  expect(torn).toBeGreaterThan(0)
})

test('a log that fills the disk by itself tears no batch', async () => {
  for (let spare = 0; spare < segmentBytes; spare += 1_536) {
    const bench = new Bench(spare)
    const files = new SmallVolume(bench.world.files, 30 * segmentBytes + spare)
    await bench.open({ files })
    await expect(bench.world.settle(bench.fill(200, LARGE))).rejects.toMatchObject({ code: 'NoSpace' })
    await bench.world.settle(bench.wal.close()).catch(() => {})
    files.free = 1e9
    expect(await expectRecovery(bench, `${spare} B`, { files })).toBe(false)
  }
})
