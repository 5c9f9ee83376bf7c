/** Lets several promises run at once, since each waits for a majority, but never more than there is room for. */
export class UnderWay {
  readonly #room: number
  readonly #open = new Set<Promise<void>>()
  #taken = 0
  #failure: { readonly error: unknown } | undefined
  #wake = () => {}

  /** `room` is counted in the same unit as the sizes that `add` gets. */
  constructor(room: number) {
    this.#room = room
  }

  /** Adds `work`, then waits until there is room for more. Throws the first failure of all added work. */
  async add(work: Promise<unknown>, size = 1): Promise<void> {
    this.#taken += size
    const tracked: Promise<void> = work
      .then(
        () => {},
        (error: unknown) => {
          this.#failure ??= { error }
        },
      )
      .finally(() => {
        this.#open.delete(tracked)
        this.#taken -= size
        this.#wake()
      })
    this.#open.add(tracked)
    while (this.#taken >= this.#room) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    this.#throwFailure()
  }

  /** Resolves when all work is done. Throws the first failure. */
  async settled(): Promise<void> {
    await Promise.all(this.#open)
    this.#throwFailure()
  }

  #throwFailure(): void {
    if (this.#failure !== undefined) throw this.#failure.error
  }
}
