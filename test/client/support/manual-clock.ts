/** Time, deferred callbacks and randomness under the control of a test. */
import type { ClientClock } from '../../../client/index.ts'

interface Timer {
  readonly atMs: number
  readonly callback: () => void
}

export class ManualClock implements ClientClock {
  #nowMs = 1_000
  #timers: Timer[] = []
  #deferred: (() => void)[] = []
  /** The results of `random`, in order. After them it always gives 0.5. */
  readonly rolls: number[] = []

  now(): number {
    return this.#nowMs
  }

  wallMs(): number {
    return 1_700_000_000_000 + this.#nowMs
  }

  random(): number {
    return this.rolls.shift() ?? 0.5
  }

  setTimer(ms: number, callback: () => void): () => void {
    const timer = { atMs: this.#nowMs + ms, callback }
    this.#timers.push(timer)
    return () => {
      this.#timers = this.#timers.filter((each) => each !== timer)
    }
  }

  defer(callback: () => void): void {
    this.#deferred.push(callback)
  }

  get timers(): number {
    return this.#timers.length
  }

  /** Lets time pass in one leap. Timers that are due fire at the next `advance`, each once. */
  stall(ms: number): void {
    this.#nowMs += ms
  }

  /** Runs promises and deferred callbacks until nothing is left to do without time passing. */
  async settle(): Promise<void> {
    for (let quiet = 0; quiet < 2; quiet++) {
      await new Promise((resolve) => setImmediate(resolve))
      if (this.#deferred.length === 0) continue
      quiet = -1
      for (const callback of this.#deferred.splice(0)) callback()
    }
  }

  /** Lets time pass; each timer fires at its time, and everything settles in between. */
  async advance(ms: number): Promise<void> {
    const untilMs = this.#nowMs + ms
    await this.settle()
    for (;;) {
      const next = this.#timers.filter(({ atMs }) => atMs <= untilMs).sort((a, b) => a.atMs - b.atMs)[0]
      if (next === undefined) break
      this.#timers = this.#timers.filter((each) => each !== next)
      this.#nowMs = Math.max(this.#nowMs, next.atMs)
      next.callback()
      await this.settle()
    }
    this.#nowMs = untilMs
    await this.settle()
  }
}
