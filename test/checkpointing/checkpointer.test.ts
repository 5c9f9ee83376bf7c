import { beforeEach, describe, expect, it } from 'vitest'
import { SLICE_MS } from '../../node/base/time-slice.ts'
import { Checkpointer, type CheckpointerOptions, firstShareOf } from '../../node/checkpointing/checkpointer.ts'
import type { CompactionPlan } from '../../node/storage/compaction.ts'
import { HandClock, MemoryCheckpoints, markAt, noSegments, rest, silent } from './support.ts'

/** A driver, a machine and a log, with only the parts that a checkpointer uses. */
class World {
  readonly clock = new HandClock()
  readonly journal: string[] = []
  readonly checkpoints = new MemoryCheckpoints(this.journal)
  readonly plans: CompactionPlan[] = []
  readonly fatal: unknown[] = []
  appliedIndex = 0
  persistedIndex = Number.POSITIVE_INFINITY
  firstIndex = 1
  peers: { matchIndex: number; mode: 'probe' | 'replicate' | 'install' }[] = []
  chunks: readonly string[] = ['a', 'b', 'c']
  references = new Set<number>()
  logFloor: number | undefined
  made = 0
  /** Number of steps before the first chunk. */
  steps = 0
  stepMs = SLICE_MS
  /** Number of steps and chunks so far. */
  encoded = 0
  readonly checkpointer: Checkpointer

  constructor(options: Partial<CheckpointerOptions> = {}) {
    const world = this
    this.checkpointer = new Checkpointer({
      segments: noSegments,
      clock: this.clock,
      logger: silent,
      onFatal: (error) => void this.fatal.push(error),
      group: { id: 0, incarnation: 1 },
      checkpoints: this.checkpoints,
      references: new Set<number>(),
      snapshot: async () => ({
        *steps() {
          for (let step = 0; step < world.steps; step++) {
            world.encoded++
            world.clock.nowMs += world.stepMs
            yield undefined
          }
          for (const text of world.chunks) {
            world.encoded++
            yield new TextEncoder().encode(text)
          }
        },
        references: () => new Set(world.references),
      }),
      driver: {
        status: () => ({
          appliedIndex: this.appliedIndex,
          persistedIndex: this.persistedIndex,
          firstIndex: this.firstIndex,
          peers: this.peers,
        }),
        mark: markAt,
        checkpointed: ({ index }) => void this.journal.push(`checkpointed ${index}`),
        compact: (through) => {
          this.journal.push(`compact ${through}`)
          this.firstIndex = through + 1
        },
      },
      compact: async (plan) => {
        this.journal.push(`wal ${plan.firstIndex}`)
        this.plans.push(plan)
      },
      pins: { pinned: () => [], logFloor: () => this.logFloor },
      checkpointBytes: 1_000,
      trailingLogBytesMax: 0,
      onMade: () => void this.made++,
      ...options,
    })
  }

  /** Applies entries of 100 bytes, each of which takes `ms`. */
  apply(count: number, ms = 0): void {
    for (; count > 0; count--) this.checkpointer.applied(++this.appliedIndex, 100, ms)
  }
}

describe('a checkpointer', () => {
  let world: World
  beforeEach(() => {
    world = new World()
  })

  it('makes a checkpoint when enough was applied, and then removes the log before it, in a safe order', async () => {
    world.apply(9)
    await rest()
    expect(world.journal).toEqual([])
    world.references = new Set([3, 5])
    world.apply(1)
    await rest()
    expect(world.journal).toEqual(['commit local 10', 'checkpointed 10', 'compact 10', 'wal 11'])
    expect([...world.plans[0]!.live]).toEqual([3, 5])
    expect([...world.checkpointer.references]).toEqual([3, 5])
    expect(world.made).toBe(1)
    world.apply(9)
    await rest()
    expect(world.checkpoints.current?.mark.index).toBe(10)
    world.apply(1)
    await rest()
    expect(world.checkpoints.current?.mark.index).toBe(20)
  })

  it('keeps the entries of a checkpoint that was installed after a compaction had been planned', async () => {
    world.references = new Set([3])
    world.apply(10)
    await rest()
    const [plan] = world.plans
    expect(plan!.pinned!()).toEqual([])
    await world.checkpoints.begin(markAt(20), 'installed').commit()
    world.checkpointer.adopt(new Set([7]))
    expect(plan!.pinned!().some((needed) => needed.has(7))).toBe(true)
  })

  it('writes a large state again only after the same amount of log', async () => {
    world.chunks = ['x'.repeat(3_000)]
    world.apply(10)
    await rest()
    expect(world.checkpoints.current?.bytes).toBe(3_000)
    world.apply(29)
    await rest()
    expect(world.checkpoints.current?.mark.index).toBe(10)
    world.apply(1)
    await rest()
    expect(world.checkpoints.current?.mark.index).toBe(40)
  })

  it('does as many short steps in one event-loop turn as fit into a time slice', async () => {
    world.steps = 40
    world.stepMs = SLICE_MS / 4
    world.chunks = []
    world.apply(10)
    const done = new Set<number>()
    for (let turn = 0; turn < 100 && world.encoded < 40; turn++) {
      const before = world.encoded
      await new Promise((resolve) => setImmediate(resolve))
      if (world.encoded > before) done.add(world.encoded - before)
    }
    expect([world.encoded, ...done]).toEqual([40, 4])
  })

  it('encodes for longer, and several chunks together, while other work makes the turns long', async () => {
    world.steps = 33
    world.stepMs = 1
    world.chunks = Array.from({ length: 30 }, (_, i) => `${i}`)
    world.apply(10)
    const done: number[] = []
    while (world.encoded < 63) {
      const before = world.encoded
      world.clock.nowMs += 80
      await new Promise((resolve) => setImmediate(resolve))
      if (world.encoded > before) done.push(world.encoded - before)
    }
    expect(done).toEqual([3, 15, 15, 16, 14])
    await rest()
    expect(world.checkpoints.held.get(10)!.map((chunk) => Buffer.from(chunk).toString())).toEqual(world.chunks)
  })

  it('does one long step or encodes one chunk in each turn, and counts new entries for the next checkpoint', async () => {
    world.steps = 5
    world.chunks = Array.from({ length: 15 }, String)
    world.apply(10)
    let turns = 0
    while (world.encoded < 20) {
      const before = world.encoded
      await new Promise((resolve) => setImmediate(resolve))
      expect(world.encoded - before).toBeLessThanOrEqual(1)
      if (++turns === 5) world.apply(6)
    }
    expect(turns).toBeGreaterThanOrEqual(20)
    await rest()
    expect(world.checkpoints.current?.mark.index).toBe(10)
    world.apply(4)
    await rest()
    expect(world.checkpoints.current?.mark.index).toBe(20)
  })

  it('makes the checkpoint that became due while another one was written, even if no entry follows', async () => {
    world.persistedIndex = 0
    world.apply(10)
    await rest()
    world.apply(10)
    world.persistedIndex = 20
    await world.clock.advance(10)
    await rest()
    expect(world.journal.filter((line) => line.startsWith('commit'))).toEqual(['commit local 10', 'commit local 20'])
  })

  it('does not commit a checkpoint that is ahead of the synced log', async () => {
    world.persistedIndex = 9
    world.apply(10)
    await rest()
    await world.clock.advance(10_000)
    expect(world.encoded).toBe(3)
    expect(world.journal).toEqual([])
    world.persistedIndex = 10
    await world.clock.advance(100)
    expect(world.journal[0]).toBe('commit local 10')
  })

  it('gives up a half-written checkpoint when it is suspended, and makes a new one afterwards', async () => {
    world.chunks = Array.from({ length: 30 }, String)
    world.apply(10)
    for (let turn = 0; turn < 5; turn++) await new Promise((resolve) => setImmediate(resolve))
    const resume = await world.checkpointer.suspend()
    expect(world.checkpoints.abandoned).toEqual([10])
    world.apply(20)
    await rest()
    expect(world.checkpoints.current).toBeUndefined()
    resume()
    resume()
    await rest()
    expect(world.checkpoints.current?.mark.index).toBe(30)
  })

  it('makes a last checkpoint for a graceful stop, unless that would take long', async () => {
    world.apply(3)
    await world.checkpointer.finish()
    expect(world.checkpoints.current?.mark.index).toBe(3)
    world.apply(100)
    await rest()
    expect(world.checkpoints.current?.mark.index).toBe(3)

    const large = new World()
    large.chunks = ['x'.repeat(17 * 1024 * 1024)]
    large.apply(10)
    await rest()
    large.apply(10)
    await large.checkpointer.finish()
    expect(large.checkpoints.current?.mark.index).toBe(10)
  })

  it('makes a checkpoint every minute when little is applied, unless it is large or nothing was applied', async () => {
    world.checkpointer.start()
    world.apply(1)
    await world.clock.advance(60_000)
    expect(world.checkpoints.current?.mark.index).toBe(1)
    await world.clock.advance(60_000)
    expect(world.made).toBe(1)
    world.chunks = ['x'.repeat(17 * 1024 * 1024)]
    world.apply(10)
    await rest()
    expect(world.checkpoints.current?.mark.index).toBe(11)
    world.apply(1)
    await world.clock.advance(60_000)
    expect(world.checkpoints.current?.mark.index).toBe(11)
    world.checkpointer.stop()
    expect(world.clock.timers).toBe(0)
  })

  it('replaces a large checkpoint within a minute after most messages have gone', async () => {
    let messages = 1_000
    const large = new World({ queuedMessages: () => messages })
    large.chunks = ['x'.repeat(17 * 1024 * 1024)]
    large.checkpointer.start()
    const indexes: unknown[] = []
    for (messages of [1_000, 600, 400, 300]) {
      large.apply(1)
      await large.clock.advance(60_000)
      indexes.push(large.checkpoints.current?.mark.index)
    }
    expect(indexes).toEqual([1, 1, 3, 3])
  })

  it('replaces a large checkpoint within a minute if a replay would take longer', async () => {
    world.chunks = ['x'.repeat(17 * 1024 * 1024)]
    world.checkpointer.start()
    const indexes: unknown[] = []
    for (const ms of [0, 600, 200, 200]) {
      world.apply(1, ms)
      await world.clock.advance(60_000)
      indexes.push(world.checkpoints.current?.mark.index)
    }
    expect(indexes).toEqual([1, 1, 3, 3])
  })

  it.each([
    { workMs: 0, made: [0, 1, 1, 2, 2, 3] },
    { workMs: 1_500, made: [0, 1, 1, 1, 1, 2] },
  ])('makes checkpoints after slow entries, and fewer if each takes $workMs ms', async ({ workMs, made }) => {
    Object.assign(world, { steps: 1, stepMs: workMs })
    for (const count of made) {
      world.apply(1, 2_000)
      await rest()
      expect(world.made).toBe(count)
    }
  })

  it('waits for a full interval of log after a checkpoint that slow entries have caused', async () => {
    world = new World({ checkpointBytes: 1_000, firstShare: 0.2 })
    world.apply(1, 3_000)
    await rest()
    world.apply(9)
    await rest()
    expect(world.made).toBe(1)
    world.apply(1)
    await rest()
    expect(world.made).toBe(2)
  })

  it('does not delay the replay of a start with a checkpoint, and makes one right after it', async () => {
    let isStarting = true
    world = new World({ isStarting: () => isStarting })
    world.apply(5, 2_000)
    await rest()
    expect(world.made).toBe(0)
    isStarting = false
    world.apply(1)
    await rest()
    expect(world.made).toBe(1)
  })

  it('encodes during large writes while applying takes more of the time than the checkpoint', async () => {
    const writes: number[] = []
    let endWrite = () => {}
    const begin = world.checkpoints.begin.bind(world.checkpoints)
    world.checkpoints.begin = (...args) => {
      const writer = begin(...args)
      const put = async (...chunks: Uint8Array[]) => {
        writes.push(chunks.length)
        await new Promise<void>((resolve) => {
          endWrite = resolve
        })
        await writer.put(...chunks)
      }
      return { ...writer, put }
    }
    world.chunks = Array.from({ length: 140 }, (_, i) => `${i}`)
    world.apply(10)
    await rest()
    world.apply(1, 300)
    const encoded: number[] = []
    for (let i = 0; i < 4; i++) {
      endWrite()
      await rest()
      encoded.push(world.encoded)
    }
    expect({ writes, encoded }).toEqual({ writes: [1, 64, 64, 11], encoded: [129, 140, 140, 140] })
    expect(world.checkpoints.held.get(10)!.map((chunk) => Buffer.from(chunk).toString())).toEqual(world.chunks)
  })

  it('is staggered against the other nodes under traffic, also after a quiet time', async () => {
    const ids = ['n1', 'n2', 'n3']
    const worlds = ids.map((id) => new World({ checkpointBytes: 1_200, firstShare: firstShareOf(id, ids) }))
    for (const { checkpointer } of worlds) checkpointer.start()
    /** Applies one entry in each two seconds. Returns the indexes of each node's checkpoints. */
    const run = (entries: number) =>
      Promise.all(
        worlds.map(async (each) => {
          each.plans.length = 0
          for (let i = 0; i < entries; i++) {
            each.apply(1)
            await rest()
            await each.clock.advance(2_000)
          }
          return each.plans.map(({ checkpointIndex }) => checkpointIndex).join(' ')
        }),
      )
    // The first minute ends at entry 30.
    expect(await run(37)).toEqual(['3 15 27', '7 19 31', '11 23 35'])
    for (const { clock } of worlds) await clock.advance(60_000)
    expect(worlds.map(({ checkpoints }) => checkpoints.current?.mark.index)).toEqual([37, 37, 37])
    expect(await run(16)).toEqual(['40 52', '44', '48'])
  })

  it.each(['a crash', 'an install'])('does not coincide with another node after %s', async (event) => {
    const ids = ['n1', 'n2', 'n3']
    for (const id of ids) {
      // Both events put a node at an index at which some node has made a checkpoint. The nodes' checkpoints are ten
      // entries apart.
      const node = new World({ checkpointBytes: 3_000, firstShare: firstShareOf(id, ids) })
      if (event === 'an install') {
        node.apply(30)
        await rest()
        await node.checkpoints.begin(markAt(60), 'installed').commit()
        node.checkpointer.adopt(new Set())
      }
      node.appliedIndex = 60
      for (const made = node.made; node.made === made && node.appliedIndex < 100; await rest()) node.apply(1)
      expect(node.checkpoints.current!.mark.index % 10, id).toBe(7)
    }
  })

  it('makes a checkpoint soon when the disk is nearly full, but not more often than needed', async () => {
    world.apply(1)
    world.checkpointer.reclaimSpace()
    await rest()
    expect(world.plans.map(({ firstIndex }) => firstIndex)).toEqual([2])
    world.apply(1)
    for (let second = 1; second < 5; second++) {
      await world.clock.advance(1_000)
      world.checkpointer.reclaimSpace()
    }
    await rest()
    expect(world.made).toBe(1)
    await world.clock.advance(1_000)
    world.checkpointer.reclaimSpace()
    await rest()
    expect(world.made).toBe(2)
    // Nothing was applied, so another checkpoint would free no space.
    await world.clock.advance(60_000)
    world.checkpointer.reclaimSpace()
    await rest()
    expect(world.made).toBe(2)
  })

  it('resumes an interrupted compaction at the start, without making the log shorter', async () => {
    world.apply(10)
    await rest()
    const { checkpoints } = world
    const again = new World({ checkpoints, references: new Set([4]) })
    Object.assign(again, { appliedIndex: 10, firstIndex: 7 })
    again.checkpointer.start()
    await rest()
    expect(again.journal).toEqual(['wal 7'])
    expect(again.plans.map(({ checkpointIndex, live }) => [checkpointIndex, ...live])).toEqual([[10, 4]])
    const first = new World()
    first.checkpointer.start()
    await rest()
    expect(first.plans).toEqual([])
  })

  it('notifies a running compaction that a newer checkpoint waits for its end', async () => {
    const plans: CompactionPlan[] = []
    const ends: (() => void)[] = []
    const compact = (plan: CompactionPlan) => {
      plans.push(plan)
      return new Promise<void>((resolve) => void ends.push(resolve))
    }
    world = new World({ compact })
    world.apply(10)
    await rest()
    expect(plans.map((plan) => plan.isSuperseded?.())).toEqual([false])
    world.apply(10)
    await rest()
    expect(plans.map((plan) => plan.isSuperseded?.())).toEqual([true])
    ends[0]!()
    await rest()
    expect(plans.map(({ checkpointIndex }) => checkpointIndex)).toEqual([10, 20])
    expect(plans[1]!.isSuperseded?.()).toBe(false)
  })

  it('removes the log before the current checkpoint if a nearly full disk allows no new one', async () => {
    world.apply(10)
    await rest()
    world.apply(1)
    const resume = await world.checkpointer.suspend()
    await world.clock.advance(10_000)
    world.checkpointer.reclaimSpace()
    await rest()
    expect(world.plans.map(({ checkpointIndex }) => checkpointIndex)).toEqual([10, 10])
    resume()
  })

  it('removes nothing because of a checkpoint that is not durable yet', async () => {
    world.references = new Set([3])
    world.apply(10)
    await rest()
    world.references = new Set([15])
    const { checkpoints } = world
    const begin = checkpoints.begin.bind(checkpoints)
    let finishCommit = () => {}
    checkpoints.begin = (mark, origin) => {
      const writer = begin(mark, origin)
      const commit = async () => {
        const info = await writer.commit()
        await new Promise<void>((resolve) => {
          finishCommit = resolve
        })
        return info
      }
      return { ...writer, commit }
    }
    world.apply(10)
    await rest()
    // The new checkpoint is current in memory, as in the real store.
    expect(checkpoints.current?.mark.index).toBe(20)
    await world.clock.advance(10_000)
    world.checkpointer.reclaimSpace()
    await rest()
    expect(world.plans.at(-1)).toMatchObject({ checkpointIndex: 10, firstIndex: 11 })
    expect([...world.plans.at(-1)!.live]).toEqual([3])
    expect(world.checkpointer.durable.mark?.index).toBe(10)
    finishCommit()
    await rest()
    expect(world.plans.at(-1)).toMatchObject({ checkpointIndex: 20, firstIndex: 21 })
    expect([...world.plans.at(-1)!.live]).toEqual([15])
  })

  it('reports a disk that fails', async () => {
    const broken = new Error('disk')
    world.checkpoints.onCommit = () => {
      throw broken
    }
    world.apply(10)
    await rest()
    expect(world.fatal).toEqual([broken])
  })

  it('makes a new checkpoint at once when the current one cannot be used', async () => {
    world.apply(10)
    await rest()
    world.apply(1)
    world.checkpointer.renew()
    await rest()
    expect(world.checkpoints.current?.mark.index).toBe(11)
  })

  it('replaces a damaged checkpoint even if nothing was applied since, but only once', async () => {
    world.apply(10)
    await rest()
    const useless = world.checkpoints.current
    world.checkpointer.renew()
    await rest()
    expect(world.made).toBe(2)
    expect(world.checkpoints.current?.mark.index).toBe(10)
    expect(world.checkpoints.current).not.toBe(useless)
    world.apply(1)
    await rest()
    expect(world.made).toBe(2)
  })

  it('replaces a damaged checkpoint after an install that blocked it and failed', async () => {
    world.apply(10)
    await rest()
    const resume = await world.checkpointer.suspend()
    world.checkpointer.renew()
    await rest()
    expect(world.made).toBe(1)
    resume()
    await rest()
    expect(world.made).toBe(2)
    // The install begins when the new checkpoint is half written.
    world.chunks = Array.from({ length: 30 }, String)
    world.checkpointer.renew()
    for (let turn = 0; turn < 5; turn++) await new Promise((resolve) => setImmediate(resolve))
    const resumeAgain = await world.checkpointer.suspend()
    expect(world.checkpoints.abandoned).toEqual([10])
    resumeAgain()
    await rest()
    expect(world.made).toBe(3)
  })
})

describe('the log below a checkpoint', () => {
  const firstIndexOf = async (prepare: (world: World) => void, trailingLogBytesMax: number) => {
    const world = new World({ trailingLogBytesMax, checkpointBytes: 10_000 })
    prepare(world)
    world.apply(100)
    await rest()
    expect(world.fatal).toEqual([])
    return world.plans[0]?.firstIndex
  }

  it('stays for a while in case a follower needs it, within its limit', async () => {
    expect(await firstIndexOf(() => {}, 1_000)).toBe(91)
    expect(await firstIndexOf(() => {}, 0)).toBe(101)
    expect(await firstIndexOf(() => {}, 1e9)).toBe(1)
  })

  it('stays longer for a follower that lacks it', async () => {
    const large = (world: World) => {
      // 160 entries of 1 MiB are more than the log keeps if no follower needs them.
      for (let i = 0; i < 160; i++) world.checkpointer.applied(++world.appliedIndex, 2 ** 20, 0)
    }
    const world = new World({ trailingLogBytesMax: 2 ** 27, checkpointBytes: 160 * 2 ** 20 })
    large(world)
    await rest()
    expect(world.plans[0]!.firstIndex).toBeGreaterThan(140)
    world.peers = [{ matchIndex: 230, mode: 'replicate' }]
    large(world)
    await rest()
    expect(world.plans[1]!.firstIndex).toBe(231)
    // A follower that is away for longer must not fill the disk.
    world.peers = [{ matchIndex: 231, mode: 'probe' }]
    large(world)
    await rest()
    expect(world.plans[2]!.firstIndex).toBeGreaterThanOrEqual(480 - 128 + 1)
    // No log is kept for a follower that gets an install either.
    world.peers = [{ matchIndex: 500, mode: 'install' }]
    large(world)
    await rest()
    expect(world.plans[3]!.firstIndex).toBeGreaterThan(620)
  })

  it('goes at the first checkpoint if an earlier run of the node applied it, since its size is unknown', async () => {
    const world = new World({ trailingLogBytesMax: 1e9, checkpointBytes: 10_000 })
    Object.assign(world, { appliedIndex: 50, firstIndex: 20 })
    world.peers = [{ matchIndex: 30, mode: 'replicate' }]
    world.apply(100)
    await rest()
    expect(world.fatal).toEqual([])
    // All entries that this run of the node has applied are kept.
    expect(world.plans.map(({ firstIndex }) => firstIndex)).toEqual([51])
  })

  it('is not kept for an unresponsive follower while the disk is nearly full', async () => {
    const world = new World({ trailingLogBytesMax: 1e9, checkpointBytes: 10_000 })
    world.peers = [
      { matchIndex: 10, mode: 'probe' },
      { matchIndex: 95, mode: 'replicate' },
    ]
    world.apply(100)
    await rest()
    expect(world.plans.map(({ firstIndex }) => firstIndex)).toEqual([1])
    // Nothing was applied since.
    await world.clock.advance(10_000)
    world.checkpointer.reclaimSpace()
    await rest()
    expect(world.plans.map(({ firstIndex }) => firstIndex)).toEqual([1, 96])
    expect(world.journal.slice(-2)).toEqual(['compact 95', 'wal 96'])
    // No files are kept for reuse either.
    expect(world.plans.map(({ isLowOnSpace }) => isLowOnSpace)).toEqual([false, true])
    // When there is free space again, the log is kept as before.
    await world.clock.advance(60_000)
    world.apply(100)
    await rest()
    expect(world.plans.at(-1)).toMatchObject({ firstIndex: 96, isLowOnSpace: false })
  })

  it('stays if it follows a checkpoint that a peer is installing', async () => {
    const prepare = (world: World) => {
      world.logFloor = 42
    }
    expect(await firstIndexOf(prepare, 0)).toBe(42)
  })

  it('does not fill the disk for an install that never ends', async () => {
    const world = new World({ checkpointBytes: 100 * 2 ** 20 })
    world.logFloor = 2
    for (let i = 0; i < 100; i++) world.checkpointer.applied(++world.appliedIndex, 2 ** 20, 0)
    await rest()
    // 64 MiB of the last 100 are kept.
    expect(world.plans[0]!.firstIndex).toBeGreaterThanOrEqual(37)
    expect(world.plans[0]!.firstIndex).toBeLessThanOrEqual(38)
  })

  it('stays if it is not applied yet, even if an installed checkpoint is ahead of it', async () => {
    const world = new World()
    world.apply(10)
    await rest()
    const resume = await world.checkpointer.suspend()
    world.appliedIndex = 15
    await world.checkpoints.begin(markAt(20), 'installed').commit()
    world.checkpointer.adopt(new Set())
    resume()
    await world.clock.advance(10_000)
    world.checkpointer.reclaimSpace()
    await rest()
    expect(world.plans.at(-1)).toMatchObject({ checkpointIndex: 20, firstIndex: 16 })
  })

  it('never gets longer again', async () => {
    const prepare = (world: World) => {
      world.firstIndex = 98
      world.peers = [{ matchIndex: 0, mode: 'probe' }]
    }
    expect(await firstIndexOf(prepare, 1e9)).toBe(98)
  })
})
