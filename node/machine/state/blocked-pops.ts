/**
 * The Redis clients that are blocked in a pop, such as BLPOP, until one of their lists has a message. A session has at
 * most one blocked pop, and the lists that it names need not exist.
 */
import type { Timer } from '../base/timers.ts'

export interface BlockedPop<Due> {
  readonly names: Set<string>
  readonly timeout: Timer<Due>
}

export class BlockedPops<Due> {
  /** The pops by the ids of their sessions, in the order in which they blocked. */
  readonly bySession = new Map<number, BlockedPop<Due>>()
  readonly #counts = new Map<string, number>()
  #names = 0

  /** The number of list names that the blocked pops wait on, summed over all pops. */
  get names(): number {
    return this.#names
  }

  countOn(name: string): number {
    return this.#counts.get(name) ?? 0
  }

  addName({ names }: BlockedPop<Due>, name: string): void {
    if (names.has(name)) return
    names.add(name)
    this.#count(name, 1)
  }

  delete(session: number): void {
    for (const name of this.bySession.get(session)?.names ?? []) this.#count(name, -1)
    this.bySession.delete(session)
  }

  #count(name: string, change: 1 | -1): void {
    const count = this.countOn(name) + change
    this.#names += change
    if (count === 0) this.#counts.delete(name)
    else this.#counts.set(name, count)
  }
}
