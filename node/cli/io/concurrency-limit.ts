/** Bounds the total size of concurrent operations, such as publishes, each of which waits for a commit. */
export class ConcurrencyLimit {
  readonly #capacity: number
  readonly #pending = new Set<Promise<void>>()
  #used = 0
  #failure: { readonly error: unknown } | undefined
  #wake = () => {}

  /** `capacity` limits the total size of the operations in flight, in the unit of the sizes passed to `add`. */
  constructor(capacity: number) {
    this.#capacity = capacity
  }

  /** Adds `work`, then waits until there is capacity for more. Throws the first failure of all added work. */
  async add(work: Promise<unknown>, size = 1): Promise<void> {
    this.#used += size
    const tracked: Promise<void> = work
      .then(
        () => {},
        (error: unknown) => {
          this.#failure ??= { error }
        },
      )
      .finally(() => {
        this.#pending.delete(tracked)
        this.#used -= size
        this.#wake()
      })
    this.#pending.add(tracked)
    while (this.#used >= this.#capacity) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    this.#throwFailure()
  }

  /** Resolves when all work is done. Throws the first failure. */
  async settled(): Promise<void> {
    await Promise.all(this.#pending)
    this.#throwFailure()
  }

  #throwFailure(): void {
    if (this.#failure !== undefined) throw this.#failure.error
  }
}
