/** The latencies of a client, for each interval and for all of them together, in a fixed amount of memory. */
import { createHistogram, monitorEventLoopDelay } from 'node:perf_hooks'
import { waitedForCoreMs } from '../stats/system.ts'

export interface ClientSample {
  /** The number of messages that were confirmed or delivered. */
  readonly count: number
  readonly p50Ms: number
  readonly p99Ms: number
  readonly p999Ms: number
  readonly maxMs: number
  /** The longest time between two messages. */
  readonly stallMs: number
  /** The number of gaps between two messages that were longer than STALL_MS. */
  readonly stalls: number
  readonly residentBytes: number
  /** The longest time that the client's event loop was blocked. */
  readonly loopStallMs: number
  /** How long the client's main thread has waited for a core since the start of the process. */
  readonly waitedForCoreMs: number
}

/** The figures of the messages alone. */
export type LatencyFigures = Omit<ClientSample, 'residentBytes' | 'loopStallMs' | 'waitedForCoreMs'>

/** The histogram's unit is the microsecond. */
const HIGHEST_US = 600_000_000
const STALL_MS = 100
const RESOLUTION_MS = 10

class Span {
  readonly #histogram = createHistogram({ lowest: 1, highest: HIGHEST_US, figures: 3 })
  #stallMs = 0
  #stalls = 0

  /** `gapMs` is the time since the last message. */
  add(latencyMs: number, gapMs: number): void {
    this.#histogram.record(Math.min(HIGHEST_US, Math.max(1, Math.round(latencyMs * 1000))))
    if (gapMs > STALL_MS) this.#stalls += 1
    this.wait(gapMs)
  }

  /** Records a gap without messages. */
  wait(gapMs: number): void {
    this.#stallMs = Math.max(this.#stallMs, gapMs)
  }

  include(span: Span): void {
    this.#histogram.add(span.#histogram)
    this.#stallMs = Math.max(this.#stallMs, span.#stallMs)
    this.#stalls += span.#stalls
  }

  reset(): void {
    this.#histogram.reset()
    this.#stallMs = 0
    this.#stalls = 0
  }

  figures(): LatencyFigures {
    const { count } = this.#histogram
    const ms = (percent: number) => (count === 0 ? Number.NaN : this.#histogram.percentile(percent) / 1000)
    return {
      count,
      p50Ms: ms(50),
      p99Ms: ms(99),
      p999Ms: ms(99.9),
      maxMs: ms(100),
      stallMs: this.#stallMs,
      stalls: this.#stalls,
    }
  }
}

export class IntervalLatencies {
  readonly #whole = new Span()
  readonly #interval = new Span()
  readonly #loopDelays = monitorEventLoopDelay({ resolution: RESOLUTION_MS })
  #lastAt = performance.now()
  #isWarm = false

  constructor() {
    this.#loopDelays.enable()
  }

  /** A message has arrived, or is confirmed, this long after it was due. */
  add(milliseconds: number): void {
    const now = performance.now()
    this.#interval.add(milliseconds, now - this.#lastAt)
    this.#lastAt = now
  }

  /** The figures since the last call. The first call ends the warm-up. */
  take(): ClientSample {
    // An ongoing stall counts with its length so far.
    this.#interval.wait(performance.now() - this.#lastAt)
    const figures = this.#interval.figures()
    if (this.#isWarm) this.#whole.include(this.#interval)
    this.#isWarm = true
    this.#interval.reset()
    // The monitor's values include its own timer interval.
    const loopStallMs = Math.max(0, this.#loopDelays.max / 1e6 - RESOLUTION_MS)
    this.#loopDelays.reset()
    const residentBytes = process.memoryUsage.rss()
    return { ...figures, residentBytes, loopStallMs, waitedForCoreMs: waitedForCoreMs(process.pid) }
  }

  /** The figures between the first call of `take` and the last one. */
  whole(): LatencyFigures {
    return this.#whole.figures()
  }
}
