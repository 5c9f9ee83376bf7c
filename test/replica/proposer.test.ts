import { beforeEach, describe, expect, it } from 'vitest'
import { frameStart, readEntry } from '../../node/machine/entry/entry.ts'
import { readFields } from '../../node/machine/entry/msgpack-reader.ts'
import { encodeNodeCommand } from '../../node/machine/entry/node-command.ts'
import { HOLD_BYTES_MAX, HOLD_FROM_FRAMES, HOLD_MS_MAX } from '../../node/replica/proposal-hold.ts'
import { Proposer } from '../../node/replica/proposer.ts'
import { logHeader, viewOf } from '../../wire/frame.ts'
import { ReportKind } from '../../wire/frames/job-reports.ts'
import { FLAGS_AT } from '../../wire/frames/pipeline.ts'
import { PublishFrameBuilder } from '../../wire/frames/publish.ts'
import { refusePublishFrame } from '../../wire/frames/refused-publish.ts'
import { SettleOutcome, withoutValues } from '../../wire/frames/settle.ts'
import { limits } from '../../wire/limits.ts'
import { pipelineFrame } from '../machine/redis/client.ts'
import { multi } from '../machine/redis/resident/commands.ts'
import { encodeFrame } from '../machine/support/frames.ts'

/** A clock that stands still until the test moves it on. */
class HandClock {
  nowMs = 1_000
  #deferred: (() => void)[] = []
  #timers: { atMs: number; callback: () => void }[] = []

  now = () => this.nowMs
  defer = (callback: () => void) => void this.#deferred.push(callback)
  setTimer = (ms: number, callback: () => void) => {
    const timer = { atMs: this.nowMs + ms, callback }
    this.#timers.push(timer)
    return () => {
      this.#timers = this.#timers.filter((other) => other !== timer)
    }
  }

  get timers(): number {
    return this.#timers.length
  }

  /** How long the last of its timers still has to wait. */
  get longestMs(): number {
    return Math.max(...this.#timers.map(({ atMs }) => atMs - this.nowMs))
  }

  turn(): void {
    for (const callback of this.#deferred.splice(0)) callback()
  }

  advance(ms: number): void {
    this.nowMs += ms
    const due = this.#timers.filter(({ atMs }) => atMs <= this.nowMs)
    this.#timers = this.#timers.filter((timer) => !due.includes(timer))
    for (const { callback } of due) callback()
    this.turn()
  }
}

const frame = (size = 100) => {
  const command = encodeNodeCommand(0, { type: 'nodeStarted', node: 'x'.repeat(size), bootId: 1 })
  return command
}

describe('the proposer', () => {
  let clock: HandClock
  let entries: Uint8Array[]
  let capacity: number
  let takes: (bytes: number) => boolean
  let wallMs: number
  let proposer: Proposer
  let isFull: boolean

  beforeEach(() => {
    clock = new HandClock()
    entries = []
    capacity = Number.POSITIVE_INFINITY
    takes = () => true
    wallMs = 50_000
    isFull = false
    proposer = new Proposer({
      machine: { appliedIndex: 0, streams: { extraCopyBytes: () => 0 } },
      clock,
      wallNow: () => wallMs,
      group: 0,
      driver: {
        canPropose: (bytes) => entries.length < capacity && takes(bytes),
        propose: (data) => {
          expect(entries.length).toBeLessThan(capacity)
          entries.push(data)
          return { index: entries.length, term: 1 }
        },
      },
      space: {
        isShortFor: () => isFull,
      },
    })
    proposer.lead()
  })

  const stamps = () => entries.map((data) => readEntry(data)!.stamp)
  const counts = () => entries.map((data) => readEntry(data)!.frames)

  it('puts the frames of one event-loop turn into one entry', () => {
    proposer.begin({ timeMs: 0, wallMs: 0 })
    proposer.gather(frame())
    proposer.gather(frame())
    expect(entries).toEqual([])
    clock.turn()
    expect(counts()).toEqual([2])
  })

  describe('while an entry with several frames is not applied', () => {
    beforeEach(() => {
      proposer.begin({ timeMs: 0, wallMs: 0 })
      for (let i = 0; i < HOLD_FROM_FRAMES; i++) proposer.gather(frame())
      clock.turn()
      proposer.gather(frame())
      clock.turn()
    })

    it('holds small frames until the first of them has waited for the longest time', () => {
      clock.advance(HOLD_MS_MAX - 1)
      proposer.gather(frame())
      clock.turn()
      expect(counts()).toEqual([HOLD_FROM_FRAMES])
      clock.advance(1)
      expect(counts()).toEqual([HOLD_FROM_FRAMES, 2])
      expect(clock.timers).toBe(0)
    })

    it('stops holding when the frames have enough bytes', () => {
      proposer.gather(frame(HOLD_BYTES_MAX))
      clock.turn()
      expect(counts()).toEqual([HOLD_FROM_FRAMES, 2])
      expect(clock.timers).toBe(0)
    })

    it('drops held frames when it ends, and holds nothing in its next term', () => {
      proposer.end()
      expect(clock.timers).toBe(0)
      proposer.lead()
      proposer.begin({ timeMs: 0, wallMs: 0 })
      proposer.gather(frame())
      clock.turn()
      expect(counts()).toEqual([HOLD_FROM_FRAMES, 1])
    })
  })

  it('begins a new entry when one has enough bytes, and gives a larger frame an entry of its own', () => {
    proposer.begin({ timeMs: 0, wallMs: 0 })
    const half = limits.frameBytesTarget / 2
    for (const size of [half, half, 10, 2 * limits.frameBytesTarget, 10]) proposer.gather(frame(size))
    clock.turn()
    expect(counts()).toEqual([1, 2, 1, 1])
  })

  it('lets other sessions pass large frames that the log does not take yet, but no frame of the same session', () => {
    proposer.begin({ timeMs: 0, wallMs: 0 })
    const of = (session: number, bytes: number) => {
      const builder = new PublishFrameBuilder()
      builder.add('a', new Uint8Array(bytes))
      return builder.finish({ group: 0, session, epoch: 1, sequence: 1, seen: 0 })
    }
    const large = 2 * limits.smallFrameBytesMax
    takes = (bytes) => bytes < large
    for (const frame of [of(1, large), of(1, 10), of(2, large), of(3, 30)]) proposer.gather(frame)
    clock.turn()
    const sessions = () =>
      entries.flatMap((data) => {
        const { frames } = readEntry(data)!
        return Array.from({ length: frames }, (_, i) => logHeader.session(viewOf(data), frameStart(viewOf(data), i)))
      })
    expect(sessions()).toEqual([3])
    // After a second the large frame has priority, and nothing passes it.
    clock.advance(1_000)
    proposer.gather(of(4, 10))
    clock.turn()
    expect(sessions()).toEqual([3])
    takes = () => true
    proposer.retry()
    clock.turn()
    expect(sessions()).toEqual([3, 1, 1, 2, 4])
  })

  it('keeps frames until it begins, and drops them when it ends', () => {
    proposer.gather(frame())
    clock.turn()
    expect(entries).toEqual([])
    proposer.begin({ timeMs: 0, wallMs: 0 })
    clock.turn()
    expect(counts()).toEqual([1])
    proposer.gather(frame())
    proposer.end()
    clock.turn()
    proposer.begin({ timeMs: 0, wallMs: 0 })
    clock.turn()
    expect(counts()).toEqual([1])
  })

  it('keeps the other frames, in order, while the log accepts none', () => {
    capacity = 1
    proposer.begin({ timeMs: 0, wallMs: 0 })
    const big = limits.frameBytesTarget
    proposer.gather(frame(big))
    proposer.gather(frame(big + 1))
    clock.turn()
    expect(counts()).toEqual([1])
    capacity = 2
    proposer.retry()
    clock.turn()
    expect(entries.map((data) => data.length)).toEqual([entries[0]!.length, entries[0]!.length + 1])
  })

  it('proposes refused frames again even if nothing is applied, as after a failed leadership transfer', () => {
    proposer.begin({ timeMs: 0, wallMs: 0 })
    capacity = 0
    proposer.watchTimers(50)
    clock.advance(50)
    capacity = 1
    expect(counts()).toEqual([])
    clock.advance(100)
    expect(counts()).toEqual([1])
    expect(clock.timers).toBe(0)
  })

  it('drops frames when too many bytes wait for the log, and accepts frames again when there is capacity', () => {
    const megabyte = new Uint8Array(1024 * 1024)
    capacity = 0
    proposer.begin({ timeMs: 0, wallMs: 0 })
    for (let i = 0; i < 300; i++) proposer.gather(megabyte)
    clock.turn()
    let proposed = 0
    const drain = () => {
      for (capacity = 1; ; entries.length = 0) {
        proposer.retry()
        clock.turn()
        if (entries.length === 0) return
        proposed++
      }
    }
    drain()
    expect(proposed).toBe(256)
    proposer.gather(megabyte)
    drain()
    expect(proposed).toBe(257)
  })

  it('enqueues scheduled messages when the wall clock shows their time, also after a jump of the clock', () => {
    proposer.begin({ timeMs: 0, wallMs: 0 })
    proposer.watchTimers(undefined, wallMs + 5_000)
    clock.advance(4_999)
    expect(entries).toHaveLength(0)
    clock.advance(1)
    expect(entries).toHaveLength(1)
    proposer.watchTimers(undefined, wallMs + 3_600_000)
    clock.advance(1_000)
    wallMs += 3_600_000
    proposer.checkClock()
    clock.advance(10)
    expect(entries).toHaveLength(2)
    proposer.watchTimers(undefined, wallMs + 50)
    proposer.end()
    expect(clock.timers).toBe(0)
  })

  it('continues the machine’s time by the monotonic clock, whatever the wall clock does', () => {
    proposer.begin({ timeMs: 7_000, wallMs: 60_000 })
    clock.advance(250)
    wallMs = 40_000
    proposer.gather(frame())
    clock.turn()
    wallMs = 61_000
    proposer.gather(frame())
    clock.turn()
    wallMs = 20_000
    proposer.gather(frame())
    clock.turn()
    expect(stamps()).toEqual([
      { timeMs: 7_250, wallMs: 40_000, clockMs: 40_000 },
      { timeMs: 7_250, wallMs: 61_000, clockMs: 61_000 },
      { timeMs: 7_250, wallMs: 20_000, clockMs: 20_000 },
    ])
  })

  it('proposes an advance when the earliest timer is due, and not before', () => {
    proposer.begin({ timeMs: 0, wallMs: 0 })
    proposer.watchTimers(500)
    proposer.watchTimers(900)
    proposer.watchTimers(300)
    expect(clock.timers).toBe(1)
    clock.advance(299)
    expect(entries).toEqual([])
    clock.advance(1)
    const { view, start, end } = readEntry(entries[0]!)!
    expect(readFields(entries[0]!, view, start(0), end(0) - start(0))).toEqual({ type: 'advance' })
    proposer.watchTimers(900)
    clock.advance(600)
    expect(entries).toHaveLength(2)
  })

  it('proposes an advance for a timer in a year, with process timers of at most an hour', () => {
    const hourMs = 3_600_000
    const yearMs = 365 * 24 * hourMs
    proposer.begin({ timeMs: 0, wallMs: 0 })
    proposer.watchTimers(yearMs)
    for (let hour = 1; hour < 365 * 24; hour++) {
      expect(clock.longestMs).toBeLessThanOrEqual(hourMs)
      clock.advance(hourMs)
    }
    expect(entries).toEqual([])
    clock.advance(hourMs - 1)
    expect(entries).toEqual([])
    clock.advance(1)
    expect(entries).toHaveLength(1)
  })

  it('has no timer running when none is needed or this node does not lead', () => {
    proposer.watchTimers(10)
    expect(clock.timers).toBe(0)
    proposer.begin({ timeMs: 0, wallMs: 0 })
    proposer.watchTimers(10)
    proposer.watchTimers(undefined)
    expect(clock.timers).toBe(0)
    proposer.watchTimers(10)
    proposer.end()
    expect(clock.timers).toBe(0)
  })

  it('proposes publishes without their bodies while the disk is nearly full, and other frames unchanged', () => {
    proposer.begin({ timeMs: 0, wallMs: 0 })
    const builder = new PublishFrameBuilder()
    for (let n = 0; n < 3; n++) builder.add('a', new Uint8Array(10_000))
    const publish = builder.finish({ group: 0, session: 7, epoch: 8, sequence: 40, seen: 0 })
    const acknowledging = new PublishFrameBuilder([{ consumer: 1, delivery: 1 }])
    acknowledging.add('', new Uint8Array(0))
    // A transaction that publishes nothing consumes no space, and frees some.
    const acks = acknowledging.finish({ group: 0, session: 7, epoch: 8, sequence: 43, seen: 0 })
    const node = frame()
    const framesOf = (entry: Uint8Array) => {
      const { frames, start, end } = readEntry(entry)!
      return Array.from({ length: frames }, (_, i) => entry.slice(start(i), end(i)))
    }
    isFull = true
    proposer.gather(publish)
    proposer.gather(acks)
    proposer.gather(node)
    clock.turn()
    expect(framesOf(entries[0]!)).toEqual([refusePublishFrame(publish, 'DiskFull'), acks, node])
    expect(entries[0]!.length).toBeLessThan(1_000)
    isFull = false
    proposer.gather(publish)
    clock.advance(0)
    clock.advance(HOLD_MS_MAX)
    expect(framesOf(entries[1]!)).toEqual([publish])
  })

  it('marks raw Redis commands while the disk is nearly full, and refuses large ones', () => {
    proposer.begin({ timeMs: 0, wallMs: 0 })
    const frameOf = (bytes: number, mark = 0) => {
      const made = pipelineFrame({ session: 7, epoch: 8, sequence: 1 }, [multi(['SET', 'k', 'x'.repeat(bytes)])])
      made.pipeline![FLAGS_AT] = mark
      return encodeFrame(made)
    }
    const [small, large] = [frameOf(1), frameOf(70_000)]
    isFull = true
    proposer.gather(small)
    proposer.gather(large)
    clock.turn()
    const { start, end } = readEntry(entries[0]!)!
    const proposed = [0, 1].map((i) => entries[0]!.slice(start(i), end(i)))
    expect(proposed).toEqual([frameOf(1, 1), refusePublishFrame(large, 'DiskFull')])
    // The router may send its frame again when there is room.
    expect(small).toEqual(frameOf(1))
  })

  it('proposes an acknowledgement without its result while the disk is nearly full', () => {
    proposer.begin({ timeMs: 0, wallMs: 0 })
    const report = { kind: ReportKind.value, session: 7, sequence: 1, value: new Uint8Array(10_000) }
    const item = { consumer: 1, firstDelivery: 1, count: 1, outcome: SettleOutcome.accepted, ms: 0, report }
    const settle = encodeFrame({ kind: 'settle', session: 7, epoch: 8, tag: 1, seen: 0, items: [item] })
    isFull = true
    proposer.gather(settle)
    clock.turn()
    expect(entries.map((entry) => entry.slice(frameStart(viewOf(entry), 0)))).toEqual([withoutValues(settle)])
  })
})
