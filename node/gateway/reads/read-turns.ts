/**
 * Spreads the reads of streams over event-loop turns, for all protocols. One write may wake thousands of readers, and
 * a node that served them in one turn would miss its heartbeats. A reader that waits here holds no messages yet.
 *
 * Work is counted in bytes and not in time, since most of it follows later, when the messages are encoded and written.
 */
import type { Clock } from '../../../raft/index.ts'
import { Deque } from '../../../wire/collections/deque.ts'

/** The work of one turn. The read that exceeds it is finished. */
export const TURN_BYTES = 2 * 1024 * 1024
/** What a read or an answer counts in addition to its messages. */
export const READ_BYTES = 8 * 1024
/** What a message counts in addition to its size. */
export const MESSAGE_BYTES = 256

export class ReadTurns {
  readonly #clock: Pick<Clock, 'defer'>
  /** The readers that wait, by stream. The streams take turns, so a burst in one delays the others little. */
  readonly #waiting = new Map<string, Deque<() => void>>()
  /** It is reset only once a reader has had to wait, so an idle turn costs nothing. */
  #leftBytes = TURN_BYTES
  #isScheduled = false

  constructor(clock: Pick<Clock, 'defer'>) {
    this.#clock = clock
  }

  /** Returns undefined if the caller may go on now. Otherwise it must await the result, and then `spend` at once. */
  wait(stream: string): Promise<void> | undefined {
    if (this.#leftBytes > 0 && !this.#isScheduled) return undefined
    if (!this.#isScheduled) this.#schedule()
    return new Promise((resolve) => this.#waiting.getOrInsertComputed(stream, () => new Deque()).push(resolve))
  }

  /** Returns whether this turn has room for more. */
  spend(bytes: number): boolean {
    this.#leftBytes -= bytes
    return this.#leftBytes > 0
  }

  #schedule(): void {
    this.#isScheduled = true
    this.#clock.defer(() => void this.#runTurn())
  }

  async #runTurn(): Promise<void> {
    this.#leftBytes = TURN_BYTES
    for (const [stream, readers] of this.#waiting) {
      if (this.#leftBytes <= 0) return this.#schedule()
      this.#waiting.delete(stream)
      readers.shift()!()
      if (readers.size > 0) this.#waiting.set(stream, readers)
      // The reader's microtask comes before this one.
      await undefined
    }
    this.#isScheduled = false
  }
}
