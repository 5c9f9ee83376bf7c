/** A progress line on standard error that is redrawn in place. It is shown only on a terminal. */

/** The minimum interval between two redraws of the progress line, in milliseconds. */
const INTERVAL_MS = 200

export class Progress {
  readonly #format: (done: number, perSecond: number) => string
  readonly #startedMs = performance.now()
  #shownMs = Number.NEGATIVE_INFINITY

  constructor(format: (done: number, perSecond: number) => string) {
    this.#format = format
  }

  update(done: number): void {
    const nowMs = performance.now()
    if (!process.stderr.isTTY || nowMs - this.#shownMs < INTERVAL_MS) return
    this.#shownMs = nowMs
    const seconds = (nowMs - this.#startedMs) / 1_000
    const line = this.#format(done, seconds > 0 ? Math.round(done / seconds) : 0)
    process.stderr.write(`\r\x1b[K${line.slice(0, process.stderr.columns - 1)}`)
  }

  /** Erases the progress line. Call it before the command prints its result. */
  end(): void {
    if (this.#shownMs > 0) process.stderr.write('\r\x1b[K')
  }
}
