/**
 * Measures event-loop delay. During a stall the node sends no heartbeats and serves no clients, and a stall near the
 * election timeout causes an election. Each node has its own monitor, because two nodes in one process may be scraped
 * at different times.
 *
 * The monitor wakes the process every RESOLUTION_MS, so it starts at the first scrape. An unmonitored node pays
 * nothing.
 *
 * Each call of `take` starts a new measurement window, whose first RESOLUTION_MS are not covered.
 */
import { monitorEventLoopDelay } from 'node:perf_hooks'

const RESOLUTION_MS = 20

/** Event-loop delays, seconds. `max` is the longest stall. */
export interface LoopDelays {
  readonly max: number
  readonly mean: number
  readonly p50: number
  readonly p90: number
  readonly p99: number
}

const none: LoopDelays = { max: 0, mean: 0, p50: 0, p90: 0, p99: 0 }

export class LoopStall {
  readonly #delays = monitorEventLoopDelay({ resolution: RESOLUTION_MS })

  #isRunning = false

  start(): void {
    this.#isRunning = true
  }

  stop(): void {
    this.#isRunning = false
    this.#delays.disable()
  }

  /**
   * Returns the event-loop delays since the last call. They are 0 at the first call, which begins the measurement, and
   * after `stop`.
   */
  async take(): Promise<LoopDelays> {
    if (!this.#isRunning || this.#delays.enable()) return none
    // Wait two event-loop turns, so that a stall in the current turn is included. Node records it only when timers run
    // next.
    for (let turns = 0; turns < 2; turns++) await new Promise((resolve) => void setImmediate(resolve))
    // Node measures the whole time between two runs of its sampling timer. Subtract the timer's interval to get the
    // delay.
    const seconds = (nanoseconds: number) => Math.max(0, nanoseconds / 1e6 - RESOLUTION_MS) / 1e3
    const delays = this.#delays
    const [p50, p90, p99] = [50, 90, 99].map((percent) => seconds(delays.percentile(percent)))
    // There are no samples if the previous call was a moment ago.
    const mean = Number.isNaN(delays.mean) ? 0 : seconds(delays.mean)
    const taken = { max: seconds(delays.max), mean, p50: p50!, p90: p90!, p99: p99! }
    delays.reset()
    return taken
  }
}
