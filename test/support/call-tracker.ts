/** Tracks calls: the errors of all calls, and the longest time for each kind. */
export class CallTracker {
  readonly failures: string[] = []
  /** The slowest successful call of each kind, in milliseconds. */
  readonly slowestMs: Record<string, number> = {}
  /** The number of successful calls of each kind. */
  readonly calls: Record<string, number> = {}
  readonly #open = new Set<Promise<unknown>>()

  /** Adds a call. `check` throws if the call's value is wrong. */
  track<T>(what: string, promise: Promise<T>, check: (value: T) => unknown = () => {}): void {
    const sinceMs = performance.now()
    const noted = promise.then(check).then(
      () => {
        this.calls[what] = (this.calls[what] ?? 0) + 1
        this.slowestMs[what] = Math.max(this.slowestMs[what] ?? 0, performance.now() - sinceMs)
      },
      (error: unknown) => this.failures.push(`${what}: ${error}`),
    )
    this.#open.add(noted)
    void noted.finally(() => this.#open.delete(noted))
  }

  async settled(): Promise<void> {
    while (this.#open.size > 0) await Promise.all(this.#open)
  }
}
