import { crc32 } from 'node:zlib'
import { beforeAll, describe, expect, test } from 'vitest'
import { DamagedLogError } from '../../node/storage/errors.ts'
import { alignToSector } from '../../node/storage/log/segment.ts'
import type { RecoveryReport } from '../../node/storage/start/recovery-report.ts'
import { nothingRemoved, withRemoved } from '../../node/storage/store/segment-manifest.ts'
import type { Wal, WalOptions } from '../../node/storage/wal.ts'
import { expectEqual } from '../support/equal.ts'
import { sweep } from '../support/property.ts'
import {
  type BatchPlace,
  type Image,
  imageEntry,
  makeImage,
  segmentBytes,
  segmentPath,
  textOf,
  worldWith,
} from './support/image.ts'
import { group, type World } from './support/world.ts'

/** Five entries in segment 1. */
const entriesInOne = 5
/** Enough for several batches in a second segment, and a single batch in a third one. */
const entriesInThree = 14

/** Some tests open thousands of logs. */
const timeout = 120_000

interface Outcome {
  /** The first and the last entry of the log. */
  readonly first: number
  readonly last: number
  readonly torn: boolean
  /** `file@offset` */
  readonly damages: readonly string[]
  readonly forgets: boolean
}

const quiet = { torn: false, damages: [], forgets: false }

function whole(last: number): Outcome {
  return { first: 1, last, ...quiet }
}

function place(sequence: number, offset: number): string {
  return `${segmentPath(sequence)}@${offset}`
}

async function openAccepting(
  world: World,
  options: Partial<WalOptions>,
): Promise<{ wal: Wal; reported: RecoveryReport[] }> {
  const reported: RecoveryReport[] = []
  const onDoubt = async (report: RecoveryReport): Promise<void> => {
    reported.push(report)
    expect(world.files.counts.writes, 'nothing is written before the damage was reported').toBe(writesBefore)
  }
  const writesBefore = world.files.counts.writes
  const wal = await world.open({ segmentBytes, mustExist: true, onDoubt, ...options })
  expect(reported.length === 0 || reported[0] === wal.report).toBe(true)
  return { wal, reported }
}

async function outcomeOf(world: World, options: Partial<WalOptions> = {}): Promise<Outcome> {
  const { wal, reported } = await openAccepting(world, options)
  const log = wal.group(group)
  const { firstIndex, lastIndex, hardState, baseTerm } = log.recovered()
  const { torn, damages, forgets } = wal.report
  // Every entry that is found must be exactly what was written.
  for (let index = firstIndex; index <= lastIndex;) {
    const found = await world.settle(log.read(index, 1_000_000))
    expectEqual(found.length > 0, true)
    for (const entry of found) {
      expectEqual({ ...entry, data: Buffer.from(entry.data).toString() }, { ...imageEntry(index), data: textOf(index) })
      index++
    }
  }
  if (firstIndex > 1) expectEqual(baseTerm, imageEntry(firstIndex - 1).term)
  expect(hardState.commit).toBeLessThanOrEqual(lastIndex)
  const reaches = imageEntry(lastIndex)
  if (!forgets && lastIndex > 0)
    expectEqual(hardState, { term: reaches.term, vote: `n${lastIndex}`, commit: lastIndex - 1 })
  await world.settle(wal.close())
  expectEqual(reported.length > 0, torn !== undefined || damages.length > 0 || forgets)
  const places = damages.map(({ file, offset }) => `${file}@${offset}`)
  return { first: firstIndex, last: lastIndex, torn: torn !== undefined, damages: places, forgets }
}

/**
 * Checks that a second start finds the same and reports nothing, that the log continues, and that a third start finds
 * the new entry.
 */
async function expectToContinue(
  world: World,
  { first, last }: Outcome,
  options: Partial<WalOptions> = {},
): Promise<void> {
  const { wal, reported } = await openAccepting(world, options)
  expect(reported).toEqual([])
  expect(wal.group(group).recovered()).toMatchObject({ firstIndex: first, lastIndex: last })
  const next = imageEntry(last + 1)
  const term = Math.max(next.term, wal.group(group).recovered().hardState.term)
  const hardState = { term, vote: `n${last + 1}`, commit: last }
  await world.settle(wal.group(group).append({ hardState, entries: [next] }))
  world.files.crash()
  const again = await openAccepting(world, options)
  expect(again.reported).toEqual([])
  expect(again.wal.group(group).recovered()).toMatchObject({ firstIndex: first, lastIndex: last + 1, hardState })
  await world.settle(again.wal.close())
}

function flip(world: World, path: string, at: number, mask: number): void {
  const bytes = world.files.contents(path)
  bytes[at] = (bytes[at] as number) ^ mask
}

function hitBy(image: Image, segment: number, at: number): BatchPlace | undefined {
  return image.batches.find((batch) => batch.segment === segment && at >= batch.start && at < batch.end)
}

/**
 * The segment in use lost its header. All entries are there, but nothing shows whether the file has lost its end too.
 */
function withoutHeader(sequence: number, last: number): Outcome {
  return { ...whole(last), damages: [place(sequence, 0)], forgets: true }
}

/**
 * The possible last entries when a batch is lost: the entry before the batch, or the last one that was known to be
 * committed by then. That is one less: the lost records may have replaced the rest.
 */
function survivors({ entries }: BatchPlace): number[] {
  return [entries - 1, entries - 2].map((last) => Math.max(0, last))
}

const masks = [0xff, 0x01]

describe('a log with a marker after its last batch', { timeout }, () => {
  let image: Image
  beforeAll(async () => {
    image = await makeImage(entriesInOne, true)
  })

  test('has the layout that the tests assume: six batches in one segment, then a marker', () => {
    expect(image.batches.map(({ entries }) => entries)).toEqual([0, 1, 2, 3, 4, 5, 5])
    expect(new Set(image.batches.map(({ segment }) => segment))).toEqual(new Set([1]))
    expect([...image.files.keys()]).toEqual([1, 2, 3].map(segmentPath))
  })

  test('every flipped byte is reported as damage or does no harm, and nothing is lost silently', async () => {
    const marker = image.batches.at(-1)!
    for (const mask of masks) {
      for (const at of sweep(0, segmentBytes)) {
        const world = await worldWith(image, (fresh) => flip(fresh, segmentPath(1), at, mask))
        const outcome = await outcomeOf(world)
        const hit = hitBy(image, 1, at)
        const isTail = hit === marker || at >= alignToSector(marker.end)
        if (isTail) expect(outcome, `byte ${at}`).toEqual({ ...whole(entriesInOne), torn: true, forgets: true })
        else if (at < 512) expect(outcome, `byte ${at}`).toEqual(withoutHeader(1, entriesInOne))
        else if (hit === undefined) expect(outcome, `byte ${at}`).toEqual(whole(entriesInOne))
        else {
          expect(outcome.damages, `byte ${at}`).toHaveLength(1)
          const offset = Number(outcome.damages[0]!.split('@')[1])
          expect(offset >= hit.start && offset < hit.end && offset <= at).toBe(true)
          expect([...survivors(hit), entriesInOne]).toContain(outcome.last)
          if (outcome.last < entriesInOne) expect(outcome.forgets, `byte ${at}`).toBe(true)
        }
        if (at % 61 === 0) await expectToContinue(world, outcome)
      }
    }
  })

  test('a damaged record does not make the other records of its batch useless', async () => {
    const third = image.batches[3]!
    // This is the first byte of the vote. The entry after it is intact, and a later batch has a newer vote.
    const world = await worldWith(image, (fresh) => flip(fresh, segmentPath(1), third.start + 40 + 48, 1))
    expect(await outcomeOf(world)).toEqual({ ...whole(entriesInOne), damages: [place(1, third.start + 40)] })
  })

  test('damage of the last hard state counts as a loss, though every entry is there', async () => {
    const last = image.batches[entriesInOne]!
    const world = await worldWith(image, (fresh) => flip(fresh, segmentPath(1), last.start + 40 + 48, 1))
    const outcome = await outcomeOf(world)
    expect(outcome).toMatchObject({ last: entriesInOne, forgets: true })
  })

  test('damage at or below the checkpoint loses nothing: the log begins after it', async () => {
    const mark = { index: 3, term: imageEntry(3).term }
    for (const at of sweep(512, image.batches[3]!.end)) {
      const world = await worldWith(image, (fresh) => flip(fresh, segmentPath(1), at, 0x08))
      const outcome = await outcomeOf(world, { checkpoint: { group, mark } })
      expect(outcome, `byte ${at}`).toMatchObject({ last: entriesInOne, torn: false, forgets: false })
      const hit = hitBy(image, 1, at)
      expect(outcome.damages).toHaveLength(hit === undefined ? 0 : 1)
      expect([1, (hit?.entries ?? 0) + 1]).toContain(outcome.first)
      if (at % 31 === 0) await expectToContinue(world, outcome, { checkpoint: { group, mark } })
    }
  })

  test('a caller that is notified of damage may refuse, and the files stay as they were', async () => {
    const world = await worldWith(image, (fresh) => flip(fresh, segmentPath(1), image.batches[2]!.start, 1))
    const before = Buffer.from(world.files.contents(segmentPath(1)))
    const refusal = new Error('no')
    const onDoubt = () => Promise.reject(refusal)
    await expect(world.open({ segmentBytes, mustExist: true, onDoubt })).rejects.toBe(refusal)
    expect(before.equals(world.files.contents(segmentPath(1)))).toBe(true)
    expect(world.files.counts.writes).toBe(0)
  })

  test('if the caller has no such function, damage ends the start with an error that names file and offset', async () => {
    const world = await worldWith(image, (fresh) => flip(fresh, segmentPath(1), image.batches[2]!.start + 50, 1))
    const opened = world.open({ segmentBytes, mustExist: true })
    await expect(opened).rejects.toBeInstanceOf(DamagedLogError)
    await expect(opened).rejects.toMatchObject({ code: 'DamagedLog', file: segmentPath(1) })
    await expect(opened).rejects.toThrow(/0001\.wal, offset 15\d\d: /)
    expect(world.files.counts.writes).toBe(0)
  })
})

describe('a log without a marker after its last batch', { timeout }, () => {
  let image: Image
  beforeAll(async () => {
    image = await makeImage(entriesInOne, false)
  })

  test('a flipped byte in the last batch cuts this batch off, durably; one before it is damage', async () => {
    const last = image.batches.at(-1)!
    for (const mask of masks) {
      for (const at of sweep(512, last.end)) {
        const world = await worldWith(image, (fresh) => flip(fresh, segmentPath(1), at, mask))
        const outcome = await outcomeOf(world)
        if (hitBy(image, 1, at) === undefined) expect(outcome).toEqual(whole(entriesInOne))
        else if (at < last.start) expect(outcome.damages, `byte ${at}`).toHaveLength(1)
        else {
          expect(outcome, `byte ${at}`).toEqual({ ...whole(entriesInOne - 1), torn: true, forgets: true })
          if (at % 16 === 0) await expectToContinue(world, outcome)
        }
      }
    }
  })

  test('if the tail never arrived, from any byte on, the batches before it stay', async () => {
    for (const at of sweep(image.batches[0]!.end, segmentBytes + 1)) {
      const world = await worldWith(image, (fresh) => void fresh.files.contents(segmentPath(1)).fill(0, at))
      const left = image.batches.filter((batch) => isUntouched(image, world, batch))
      const entries = Math.max(...left.map((batch) => batch.entries), 0)
      const content = image.batches.find((batch) => !left.includes(batch))
      const rest = content && world.files.contents(segmentPath(1)).subarray(content.start)
      const torn = rest?.some((byte) => byte !== 0) === true
      const outcome = await outcomeOf(world)
      expect(outcome, `byte ${at}`).toEqual({ ...whole(entries), torn, forgets: torn })
      if (at % 64 === 0) await expectToContinue(world, outcome)
    }
  })

  test('a file that is cut short at any byte is damage, because its zeros were synced before it was used', async () => {
    for (const at of sweep(0, segmentBytes)) {
      const world = await worldWith(image, (fresh) => {
        fresh.files.setContents(segmentPath(1), fresh.files.contents(segmentPath(1)).slice(0, at))
      })
      const outcome = await outcomeOf(world)
      expect(outcome.damages.length, `byte ${at}`).toBeGreaterThan(0)
      expect(outcome.forgets).toBe(true)
      if (at % 97 === 0) await expectToContinue(world, outcome)
    }
  })

  test('the last batch is written once more at the next start, since it may be only in the page cache', async () => {
    const world = await worldWith(image, () => {})
    const bytesBefore = world.files.counts.bytesWritten
    const last = image.batches.at(-1)!
    await world.open({ segmentBytes, idleMarkerMs: 1_000_000 })
    expect(world.files.counts.bytesWritten - bytesBefore).toBe(last.end - last.start)
  })

  test('a gap between the checkpoint and the log is reported', async () => {
    // This is the state after a compaction whose checkpoint was lost: the log begins at 10.
    const world = await worldWith(image, () => {})
    const wal = await world.open({ segmentBytes, mustExist: true })
    await world.settle(wal.group(group).reset({ index: 9, term: 3 }))
    await world.settle(wal.group(group).append({ entries: [{ ...imageEntry(10), term: 3 }] }))
    await world.settle(wal.close())
    const { reported } = await openAccepting(world, {})
    expect(reported).toMatchObject([{ forgets: true, damages: [{ what: expect.stringContaining('checkpoint') }] }])
  })
})

function isUntouched(image: Image, world: World, { segment, start, end }: BatchPlace): boolean {
  const path = segmentPath(segment)
  const now = Buffer.from(world.files.contents(path).subarray(start, end))
  return now.equals(image.files.get(path)!.subarray(start, end))
}

describe('a log of several segments', { timeout }, () => {
  let image: Image
  beforeAll(async () => {
    image = await makeImage(entriesInThree, false)
  })

  test('has the layout that the tests assume: several batches each in segments 1 and 2, one in segment 3, and two files ahead', () => {
    const perSegment = [1, 2, 3].map((segment) => image.batches.filter((batch) => batch.segment === segment).length)
    expect(perSegment[0]).toBeGreaterThan(2)
    expect(perSegment[1]).toBeGreaterThan(2)
    expect(perSegment[2]).toBe(1)
    expect([...image.files.keys()]).toEqual([1, 2, 3, 4, 5].map(segmentPath))
  })

  test('is read back as a whole', async () => {
    const world = await worldWith(image, () => {})
    expect(await outcomeOf(world)).toEqual(whole(entriesInThree))
    await expectToContinue(world, whole(entriesInThree))
  })

  test('a flipped byte in any batch or header of a finished segment is damage', async () => {
    for (const segment of [1, 2]) {
      for (const at of sweep(0, segmentBytes)) {
        const world = await worldWith(image, (fresh) => flip(fresh, segmentPath(segment), at, 0x04))
        const outcome = await outcomeOf(world)
        const hit = hitBy(image, segment, at)
        if (at < 512) expect(outcome, `byte ${at}`).toEqual({ ...whole(entriesInThree), damages: [place(segment, 0)] })
        else if (hit === undefined) expect(outcome, `byte ${at}`).toEqual(whole(entriesInThree))
        else {
          expect(outcome.damages, `byte ${at}`).toHaveLength(1)
          expect(outcome.damages[0]).toContain(segmentPath(segment))
          expect([...survivors(hit), entriesInThree]).toContain(outcome.last)
          expect(outcome.forgets).toBe(outcome.last < entriesInThree)
        }
        if (at % 173 === 0) await expectToContinue(world, outcome)
      }
    }
  })

  test('damage in a segment that is entirely at or below the checkpoint loses nothing above it', async () => {
    const lastInOne = Math.max(...image.batches.filter(({ segment }) => segment === 1).map(({ entries }) => entries))
    const mark = { index: lastInOne, term: imageEntry(lastInOne).term }
    const options = { checkpoint: { group, mark } }
    const damages: ((world: World) => void)[] = [
      (world) => world.files.lose(segmentPath(1)),
      (world) => void world.files.contents(segmentPath(1)).fill(0),
      (world) => void world.files.contents(segmentPath(1)).fill(7),
      (world) => world.files.setContents(segmentPath(1), new Uint8Array(100)),
    ]
    for (const damage of damages) {
      const world = await worldWith(image, damage)
      const outcome = await outcomeOf(world, options)
      expect(outcome).toMatchObject({ first: lastInOne + 1, last: entriesInThree, torn: false, forgets: false })
      expect(outcome.damages.length).toBeGreaterThan(0)
      await expectToContinue(world, outcome, options)
    }
  })

  test('if a segment’s header or its first batch is torn, both are cut off, because they were one write', async () => {
    const last = image.batches.at(-1)!
    for (const at of sweep(0, last.end)) {
      const world = await worldWith(image, (fresh) => {
        flip(fresh, segmentPath(3), at, 0x20)
        // This file is created only after that write.
        fresh.files.lose(segmentPath(5))
      })
      const outcome = await outcomeOf(world)
      expect(outcome, `byte ${at}`).toEqual({ ...whole(entriesInThree - 1), torn: true, forgets: true })
      if (at % 64 === 0) await expectToContinue(world, outcome)
    }
  })

  test('a bad header or first batch is damage if the file exists that is created after they were synced', async () => {
    const withBadHeader = await worldWith(image, (fresh) => flip(fresh, segmentPath(3), 100, 0x20))
    expect(await outcomeOf(withBadHeader)).toEqual(withoutHeader(3, entriesInThree))
    const withBadBatch = await worldWith(image, (fresh) => flip(fresh, segmentPath(3), 520, 0x20))
    const outcome = await outcomeOf(withBadBatch)
    expect(outcome).toMatchObject({ damages: [place(3, 512)], forgets: true })
    await expectToContinue(withBadBatch, outcome)
  })

  test('a bad header is damage if two batches follow it, because the second proves that the first was synced', async () => {
    const marked = await makeImage(entriesInThree, true)
    for (const at of sweep(0, 512)) {
      const world = await worldWith(marked, (fresh) => {
        flip(fresh, segmentPath(3), at, 0x10)
        fresh.files.lose(segmentPath(5))
      })
      expect(await outcomeOf(world), `byte ${at}`).toEqual(withoutHeader(3, entriesInThree))
    }
  })

  test.each([1, 2, 3])('the loss of file %i is damage', async (sequence) => {
    const world = await worldWith(image, (fresh) => fresh.files.lose(segmentPath(sequence)))
    const outcome = await outcomeOf(world)
    expect(outcome.damages[0]).toBe(place(sequence, 0))
    const firstLost = image.batches.find(({ segment }) => segment === sequence) as BatchPlace
    expect(survivors(firstLost)).toContain(outcome.last)
    expect(outcome.forgets).toBe(true)
    await expectToContinue(world, outcome)
  })

  test('the loss of the last files is damage too, because the successor of every used segment is created before its use', async () => {
    for (const from of [2, 3, 4]) {
      const world = await worldWith(image, (fresh) => {
        for (let sequence = from; sequence <= 5; sequence++) fresh.files.lose(segmentPath(sequence))
      })
      const outcome = await outcomeOf(world)
      expect(outcome).toMatchObject({ damages: [place(from, 0)], forgets: true })
      await expectToContinue(world, outcome)
    }
  })

  test('the absence of a file that was removed on purpose is no damage', async () => {
    const lastInOne = Math.max(...image.batches.filter(({ segment }) => segment === 1).map(({ entries }) => entries))
    const mark = { index: lastInOne, term: imageEntry(lastInOne).term }
    const manifest = { value: { removedBelow: 2, removed: [] }, remove: () => Promise.resolve() }
    const options = { checkpoint: { group, mark }, manifest }
    const world = await worldWith(image, (fresh) => fresh.files.lose(segmentPath(1)))
    const outcome = await outcomeOf(world, options)
    expect(outcome).toEqual({ first: lastInOne + 1, last: entriesInThree, ...quiet })
    await expectToContinue(world, outcome, options)
    // A crash may have left the file. It does not count any more, and is deleted.
    const leftover = await worldWith(image, () => {})
    expect(await outcomeOf(leftover, options)).toEqual({ first: lastInOne + 1, last: entriesInThree, ...quiet })
    expect(await leftover.settle(leftover.files.list('/data/wal'))).not.toContain(segmentPath(1).split('/').at(-1))
  })

  test('a log starts, however many segments were removed after one that is still needed', async () => {
    const removed = Array.from({ length: 200_000 }, (_, i) => i + 2)
    const manifest = { value: withRemoved(nothingRemoved, removed), remove: () => Promise.resolve() }
    const lastInOne = Math.max(...image.batches.filter(({ segment }) => segment === 1).map(({ entries }) => entries))
    const mark = { index: lastInOne, term: imageEntry(lastInOne).term }
    const world = await worldWith(image, () => {})
    const outcome = await outcomeOf(world, { manifest, checkpoint: { group, mark } })
    // The manifest lists all files but the first as removed, and also the last segment in use. What came after that one
    // is unknown.
    expect(outcome).toMatchObject({ last: lastInOne, damages: [place(200_002, 0)] })
    expect(await world.settle(world.files.list('/data/wal'))).not.toContain(segmentPath(2).split('/').at(-1))
  })

  test('two segments that changed places are damage', async () => {
    const world = await worldWith(image, (fresh) => {
      fresh.files.setContents(segmentPath(1), image.files.get(segmentPath(2))!)
      fresh.files.setContents(segmentPath(2), image.files.get(segmentPath(1))!)
    })
    const outcome = await outcomeOf(world)
    expect(outcome).toMatchObject({ last: 0, forgets: true })
    expect(outcome.damages).toContain(place(1, 0))
    await expectToContinue(world, outcome)
  })

  test('a batch of another segment at the same offset is not mistaken for one of this segment', async () => {
    // This looks as if segment 3 were a recycled file that still held bytes of segment 2 after its first batch.
    const last = image.batches.at(-1)!
    const world = await worldWith(image, (fresh) => {
      const stale = image.files.get(segmentPath(2))!.slice(last.end + 512)
      fresh.files.contents(segmentPath(3)).set(stale, last.end + 512)
    })
    expect(await outcomeOf(world)).toEqual({ ...whole(entriesInThree), torn: true, forgets: true })
  })

  test('the segments of another node, or of another incarnation, are refused, and the error names their owner', async () => {
    for (const other of [
      { nodeId: 'n2', incarnation: 'first-life' },
      { nodeId: 'n1', incarnation: 'second-life' },
    ]) {
      const world = await worldWith(image, () => {})
      const onDoubt = () => Promise.resolve()
      await expect(world.open({ segmentBytes, identity: other, onDoubt })).rejects.toThrow(
        /belongs to node n1, incarnation first-life/,
      )
      expect(world.files.counts.writes).toBe(0)
    }
  })

  test('an unknown format is refused', async () => {
    const world = await worldWith(image, (fresh) => {
      const header = Buffer.from(fresh.files.contents(segmentPath(2)).buffer, 0, 512)
      header.writeUInt32LE(99, 12)
      header.writeUInt32LE(crc32(header.subarray(4)), 0)
    })
    await expect(world.open({ segmentBytes, onDoubt: () => Promise.resolve() })).rejects.toThrow('does not know')
  })

  test('an empty directory is damage if there must be a log, and a new log if not', async () => {
    const empty = { files: new Map(), batches: [] }
    const lost = await worldWith(empty, () => {})
    const outcome = await outcomeOf(lost)
    expect(outcome).toEqual({ first: 1, last: 0, torn: false, damages: [place(1, 0)], forgets: true })
    await expectToContinue(lost, outcome)
    expect(await outcomeOf(await worldWith(empty, () => {}), { mustExist: false })).toEqual(whole(0))
    // The manifest must never cover a segment of the new log.
    const manifest = { value: { removedBelow: 7, removed: [{ from: 9, to: 10 }] }, remove: () => Promise.resolve() }
    const compacted = await worldWith(empty, () => {})
    await outcomeOf(compacted, { manifest })
    expect((await compacted.settle(compacted.files.list('/data/wal')))[0]).toBe(segmentPath(10).split('/').at(-1))
  })
})
