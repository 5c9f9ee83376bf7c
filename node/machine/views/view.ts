/** The base of the machine's read-only views. */
import type { State } from '../state/state.ts'

/**
 * The base class of the read-only views. A view always reads the machine's current state, so it stays valid when a
 * checkpoint replaces that state. Its queries may return parts of the state without copying them, and callers must not
 * keep those beyond the next log entry.
 */
export abstract class View {
  readonly #current: () => State

  constructor(current: () => State) {
    this.#current = current
  }

  protected get state(): State {
    return this.#current()
  }

  protected query<Args extends unknown[], Result>(
    read: (state: State, ...args: Args) => Result,
  ): (...args: Args) => Result {
    return (...args) => read(this.state, ...args)
  }
}
