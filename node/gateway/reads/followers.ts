/** Remembers which streams this node's clients follow without a group. Such readers and watchers leave no replicated state. */
import type { Clock } from '../../../raft/index.ts'

/** A stream counts as followed for this long after a poll, since its reader pauses between two polls. */
export const FOLLOWED_MS = 10_000

export class Followers {
  readonly #clock: Pick<Clock, 'now'>
  /** The number of polls that wait, by the id of their stream. */
  readonly #waiting = new Map<number, number>()
  /** When the last poll of each stream ended, oldest first. */
  readonly #endedMs = new Map<number, number>()

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock
  }

  /** Returns a function to call once, when the poll ends. */
  begin(stream: number): () => void {
    this.#waiting.set(stream, (this.#waiting.get(stream) ?? 0) + 1)
    return () => {
      const left = this.#waiting.get(stream)! - 1
      if (left === 0) this.#waiting.delete(stream)
      else this.#waiting.set(stream, left)
      this.#endedMs.delete(stream)
      this.#endedMs.set(stream, this.#clock.now())
      this.#forgetOld()
    }
  }

  has(stream: number): boolean {
    this.#forgetOld()
    return this.#waiting.has(stream) || this.#endedMs.has(stream)
  }

  #forgetOld(): void {
    for (const [stream, endedMs] of this.#endedMs) {
      if (endedMs + FOLLOWED_MS > this.#clock.now()) return
      this.#endedMs.delete(stream)
    }
  }
}
