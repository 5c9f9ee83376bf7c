/** Counts the deliveries from one queue. Each body begins with the number of its message (role.ts). */
export class Arrivals {
  /** Resolves when each message has been delivered at least once. */
  readonly complete: Promise<void>
  duplicates = 0
  /** The number of messages that were delivered after a message that was published later. */
  outOfOrder = 0
  readonly #seen: Uint8Array
  #distinct = 0
  #last = -1
  #isComplete = () => {}

  constructor(messages: number) {
    this.#seen = new Uint8Array(messages)
    this.complete = new Promise((resolve) => {
      this.#isComplete = resolve
    })
  }

  add(id: number): void {
    if (this.#seen[id] === 1) {
      this.duplicates += 1
      return
    }
    if (id < this.#last) this.outOfOrder += 1
    this.#last = id
    this.#seen[id] = 1
    this.#distinct += 1
    if (this.#distinct === this.#seen.length) this.#isComplete()
  }
}
