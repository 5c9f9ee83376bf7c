// @needs large-state
/**
 * Measures the disk space that a log takes when every entry has one message that waits for long, and hundreds that are
 * settled at once. The disk is simulated. An entry has one row of bytes for each of its messages.
 */
import { expect, test } from 'vitest'
import type { EntryCutter } from '../../node/storage/group/held-entries.ts'
import { nothingRemoved, type SegmentManifest, withRemoved } from '../../node/storage/store/segment-manifest.ts'
import type { Wal } from '../../node/storage/wal.ts'
import { type Entry, EntryType } from '../../raft/index.ts'
import { group, World } from './support/world.ts'

const MIB = 1024 * 1024
const segmentBytes = 2 * MIB
const messageBytes = 1024
const messagesInEntry = 64
const checkpointEntries = 128

function entryAt(index: number, messages = messagesInEntry): Entry {
  return { index, term: 1, type: EntryType.command, data: Buffer.alloc(messages * messageBytes, `${index};`) }
}

/** One message of each entry is needed. */
const cutter: EntryCutter = {
  needed: () => 1,
  cut: (entry) => ({ ...entry, data: entry.data.subarray(0, messageBytes) }),
}

class Bench {
  readonly world = new World(3)
  wal!: Wal
  index = 0
  bytesCopied = 0
  #removed = nothingRemoved

  async open(): Promise<void> {
    const read = () => this.#removed
    const manifest: SegmentManifest = {
      get value() {
        return read()
      },
      remove: async (sequences) => {
        this.#removed = withRemoved(this.#removed, sequences)
      },
    }
    const checkpoint = { group, mark: { index: this.index, term: 1 } }
    const life = this.index === 0 ? {} : { mustExist: true, checkpoint }
    this.wal = await this.world.open({ segmentBytes, manifest, idleMarkerMs: 1e9, ...life })
  }

  async fill(entries: number): Promise<void> {
    for (const end = this.index + entries; this.index < end;) {
      const hardState = { term: 1, vote: 'n1', commit: this.index }
      this.index++
      await this.wal.group(group).append({ hardState, entries: [entryAt(this.index)] })
    }
  }

  async compact(cuts: EntryCutter | undefined): Promise<void> {
    const live = new Set(Array.from({ length: this.index }, (_, i) => i + 1))
    const { bytesCopied } = await this.wal.compact({ group, firstIndex: this.index + 1, live, cutter: () => cuts })
    this.bytesCopied += bytesCopied
  }

  /** Sizes of the entries that are held. */
  async held(): Promise<Map<number, number>> {
    const sizes = new Map<number, number>()
    for (let from = 0; ;) {
      const entries = await this.world.settle(this.wal.group(group).readHeld(from, MIB))
      if (entries.length === 0) return sizes
      for (const { index, data } of entries) {
        expect(Buffer.from(data).equals(entryAt(index).data.subarray(0, data.length))).toBe(true)
        sizes.set(index, data.length)
        from = index + 1
      }
    }
  }
}

async function run(cuts: EntryCutter | undefined): Promise<Bench> {
  const bench = new Bench()
  await bench.open()
  for (let round = 0; round < 16; round++) {
    await bench.world.settle(bench.fill(checkpointEntries))
    await bench.world.settle(bench.compact(cuts))
  }
  return bench
}

test('messages that wait for long do not keep the bodies of their neighbours', async () => {
  const entries = 16 * checkpointEntries
  const whole = await run(undefined)
  expect(whole.wal.stats.segments * segmentBytes).toBeGreaterThan(entries * messagesInEntry * messageBytes)

  const bench = await run(cutter)
  const neededBytes = entries * messageBytes
  const betweenCheckpoints = checkpointEntries * messagesInEntry * messageBytes
  expect(bench.wal.stats.segments * segmentBytes).toBeLessThan(3 * neededBytes + betweenCheckpoints)
  // What waits is copied several times, while it is too little to fill a segment. That is little beside the traffic.
  expect(bench.bytesCopied).toBeLessThan((entries * messagesInEntry * messageBytes) / 10)

  const before = await bench.held()
  expect(before.size).toBe(entries)
  bench.world.files.crash()
  await bench.open()
  expect(await bench.held()).toEqual(before)
})

test('a segment whose messages are nearly all needed is read a little once, and never copied', async () => {
  const needsMost: EntryCutter = {
    needed: () => messagesInEntry - 10,
    cut: (entry) => ({ ...entry, data: entry.data.subarray(0, (messagesInEntry - 10) * messageBytes) }),
  }
  const bench = await run(needsMost)
  expect(bench.bytesCopied).toBe(0)
})

test('a compaction of many small entries lets other work run, however slow the processor is', async () => {
  const world = new World(3)
  const { scheduler } = world
  let busyMs = 0
  let turn = { step: 0, fromMs: 0 }
  const longestMs = { lookUp: 0, count: 0, cut: 0 }
  /** Moves the clock on, as if this work took so long. */
  const work = (what: keyof typeof longestMs, ms: number) => {
    if (turn.step !== scheduler.steps) turn = { step: scheduler.steps, fromMs: busyMs }
    busyMs += ms
    longestMs[what] = Math.max(longestMs[what], busyMs - turn.fromMs)
  }
  const clock = { ...world.options().clock, now: () => scheduler.now() + busyMs }
  const manifest = { value: nothingRemoved, remove: async () => {} }
  const wal = await world.open({ segmentBytes, manifest, clock })
  const last = 30_000
  const data = Buffer.alloc(200)
  const entries = Array.from({ length: last }, (_, i) => ({ ...entryAt(i + 1, 0), data }))
  await world.settle(wal.group(group).append({ hardState: { term: 1, vote: 'n1', commit: last }, entries }))
  const live = Object.assign(new Set<number>(), {
    has() {
      work('lookUp', 0.001)
      return true
    },
  })
  const slow: EntryCutter = {
    needed() {
      work('count', 0.004)
      return 1
    },
    cut(entry) {
      work('cut', 0.05)
      return { ...entry, data: entry.data.subarray(0, 10) }
    },
  }
  const { rewritten } = await world.settle(wal.compact({ group, firstIndex: last + 1, live, cutter: () => slow }))
  expect(rewritten).toBeGreaterThan(1)
  for (const [what, ms] of Object.entries(longestMs)) expect([what, ms > 0 && ms < 10]).toEqual([what, true])
})
