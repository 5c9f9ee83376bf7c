/**
 * Lets a poll that takes no log entry wait for the publishes and settlements that this node has read before it, from any
 * AMQP connection. The log would have put the poll after them.
 */
import type { RawClient } from '../../../../client/raw/index.ts'

export class PendingWrites {
  /** The clients of the channels that have written since the last poll. */
  readonly #writers = new Set<RawClient>()
  /** Resolves when the writes before the last poll are applied. Undefined once they are. */
  #earlier: Promise<void> | undefined

  add(writer: RawClient): void {
    this.#writers.add(writer)
  }

  /** Call it when the channel has closed. */
  remove(writer: RawClient): void {
    this.#writers.delete(writer)
  }

  /** Resolves when all writes so far have their outcomes, or have timed out. Undefined if none is pending. */
  applied(): Promise<void> | undefined {
    if (this.#writers.size === 0) return this.#earlier
    const pending = [...this.#writers].map((writer) => writer.answered())
    this.#writers.clear()
    const applied = Promise.allSettled([this.#earlier, ...pending]).then(() => {
      if (this.#earlier === applied) this.#earlier = undefined
    })
    this.#earlier = applied
    return applied
  }
}
