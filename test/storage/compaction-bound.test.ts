// @needs large-state
/**
 * Measures the disk space that a log takes in the hardest case: a deep backlog with a part in every segment, beside a
 * queue whose messages are consumed as they come. The disk is simulated, so that the same seed takes the same time.
 */
import { expect, test } from 'vitest'
import type { EntryCutter, LiveEntries } from '../../node/storage/group/held-entries.ts'
import { nothingRemoved, type SegmentManifest, withRemoved } from '../../node/storage/store/segment-manifest.ts'
import type { Wal } from '../../node/storage/wal.ts'
import { type Entry, EntryType } from '../../raft/index.ts'
import { group, World } from './support/world.ts'

const MIB = 1024 * 1024
const segmentBytes = 2 * MIB
const entryBytes = 16 * 1024
const appendEntries = 16
/** Bytes of log between two checkpoints. */
const checkpointBytes = 8 * MIB
/**
 * Two in five messages of the backlog stay. These are too few for their segments to stay, and make as much to copy as
 * there can be.
 */
const staysOfBacklog = (index: number) => index % 5 < 2
/** One in ten later messages stays. So the backlog grows, and each new segment holds a part of it. */
const staysOfTraffic = (index: number) => index % 10 === 0

/** Compacts as a node does: at most one plan waits, and the compaction in progress is notified of it. */
class Checkpoints {
  readonly #wal: Wal
  readonly #cutter: EntryCutter | undefined
  #waiting: { readonly firstIndex: number; readonly live: LiveEntries } | undefined
  #running: Promise<void> | undefined
  bytesCopied = 0

  constructor(wal: Wal, cutter?: EntryCutter) {
    this.#cutter = cutter
    this.#wal = wal
  }

  make(index: number, live: ReadonlySet<number>): void {
    this.#waiting = { firstIndex: index + 1, live: new Set(live) }
    this.#running ??= this.#run()
  }

  get idle(): Promise<void> {
    return this.#running ?? Promise.resolve()
  }

  async #run(): Promise<void> {
    while (this.#waiting !== undefined) {
      const plan = { group, ...this.#waiting, isSuperseded: () => this.#waiting !== undefined }
      this.#waiting = undefined
      const { bytesCopied } = await this.#wal.compact({ ...plan, cutter: () => this.#cutter })
      this.bytesCopied += bytesCopied
    }
    this.#running = undefined
  }
}

class Bench {
  readonly world = new World(3)
  wal!: Wal
  index = 0

  async open(): Promise<void> {
    let value = nothingRemoved
    const manifest: SegmentManifest = {
      get value() {
        return value
      },
      remove: async (sequences) => {
        value = withRemoved(value, sequences)
      },
    }
    this.wal = await this.world.open({ segmentBytes, manifest, idleMarkerMs: 1e9 })
  }

  /** Appends the same number of entries each time, in this many writes. */
  async append(writes = 1): Promise<void> {
    const entries = Array.from({ length: appendEntries }, (_, i): Entry => {
      const index = this.index + 1 + i
      return { index, term: 1, type: EntryType.command, data: Buffer.alloc(entryBytes, index) }
    })
    const hardState = { term: 1, vote: 'n1', commit: this.index }
    this.index += appendEntries
    while (entries.length > 0) {
      await this.wal.group(group).append({ hardState, entries: entries.splice(0, appendEntries / writes) })
    }
  }

  /** The indexes of the last append. */
  get newest(): number[] {
    return Array.from({ length: appendEntries }, (_, i) => this.index - appendEntries + 1 + i)
  }

  get diskBytes(): number {
    return this.wal.stats.segments * segmentBytes
  }
}

test('a deep backlog beside a busy queue takes at most three times its own size, plus the log between checkpoints', async () => {
  const bench = new Bench()
  await bench.open()
  const live = new Set<number>()
  while (live.size * entryBytes < 16 * MIB) {
    await bench.world.settle(bench.append())
    for (const index of bench.newest) if (staysOfBacklog(index)) live.add(index)
  }
  const checkpoints = new Checkpoints(bench.wal)
  checkpoints.make(bench.index, live)
  let mostBeyond = 0
  const measure = () => {
    mostBeyond = Math.max(mostBeyond, bench.diskBytes - 3 * live.size * entryBytes)
  }
  const traffic = async () => {
    let due = bench.index
    while (bench.index * entryBytes < 256 * MIB) {
      // The simulated disk takes as long for a small read as for a large write. With larger writes it would not keep up.
      await bench.append(2)
      for (const index of bench.newest) if (staysOfTraffic(index)) live.add(index)
      measure()
      if (bench.index < due) continue
      due += checkpointBytes / entryBytes
      checkpoints.make(bench.index, live)
    }
  }
  await bench.world.settle(traffic())
  expect(mostBeyond).toBeLessThan(2 * checkpointBytes)
  await bench.world.settle(checkpoints.idle)
  // No entry is copied again and again.
  expect(checkpoints.bytesCopied).toBeLessThan(2 * live.size * entryBytes)
  expect(await bench.wal.group(group).missing(live)).toEqual([])
})

test('the log does not grow with the traffic when a small part of each entry waits, and the traffic never pauses', async () => {
  const waitingBytes = entryBytes / 100
  const bench = new Bench()
  await bench.open()
  const checkpoints = new Checkpoints(bench.wal, {
    needed: () => 1,
    cut: (entry) => ({ ...entry, data: entry.data.subarray(0, waitingBytes) }),
  })
  const live = new Set<number>()
  let mostBeyond = 0
  const traffic = async () => {
    while (bench.index * entryBytes < 512 * MIB) {
      // Small writes leave the disk time to read each entry once.
      await bench.append(4)
      for (const index of bench.newest) live.add(index)
      mostBeyond = Math.max(mostBeyond, bench.diskBytes - 3 * live.size * waitingBytes)
      if ((bench.index * entryBytes) % checkpointBytes === 0) checkpoints.make(bench.index, live)
    }
  }
  await bench.world.settle(traffic())
  expect(mostBeyond).toBeLessThan(2 * checkpointBytes)
  await bench.world.settle(checkpoints.idle)
  expect(await bench.world.settle(bench.wal.group(group).missing(live))).toEqual([])
})
