/**
 * Spreads a node's writes to its clients over event-loop turns, so that a fan-out delays neither Raft's heartbeats nor
 * other clients (ADR 100). A turn has a budget of work. Writes run at once while it lasts, and then wait in their order.
 *
 * Work is counted in bytes and not timed, since a socket makes its system call only after the writer has returned.
 */
import type { Clock } from '../../raft/index.ts'
import { Deque } from '../../wire/collections/deque.ts'

/** The budget of a turn. It takes some milliseconds. */
const TURN_BYTES = 4 * 1024 * 1024
/** A write to a socket costs about as much as sending this many more bytes. */
export const WRITE_BYTES = 8 * 1024
/** The same for a small step, such as encoding one message or checking one permission. */
export const STEP_BYTES = 256

export class WriteScheduler {
  readonly #clock: Pick<Clock, 'defer'>
  readonly #waiting = new Deque<() => void>()
  readonly #urgent = new Deque<() => void>()
  #spentBytes = 0
  #isScheduled = false

  constructor(clock: Pick<Clock, 'defer'>) {
    this.#clock = clock
  }

  get hasRoom(): boolean {
    return this.#spentBytes < TURN_BYTES
  }

  /** Counts work that has been done. A write counts as `WRITE_BYTES` plus its size. */
  spend(bytes: number): void {
    this.#spentBytes += bytes
    // The budget is renewed only when half of it is spent, so that a node with few writes needs no further callbacks.
    if (this.#isScheduled || this.#spentBytes < TURN_BYTES / 2) return
    this.#isScheduled = true
    this.#clock.defer(this.#nextTurn)
  }

  /**
   * Calls back now if this turn has room, and otherwise in a later turn, after the callbacks that already wait. The
   * callback reports its work to `spend`. Keep at most one waiting for each client, and let it find out what to write
   * when it runs. Then what waits is bounded, and a client gets all that has accumulated in one write.
   */
  whenRoom(write: () => void): void {
    if (this.hasRoom) write()
    else this.#waiting.push(write)
  }

  /** Like `whenRoom`, but before the other callbacks that wait. Those may take longer than a client bears silence. */
  whenRoomFirst(write: () => void): void {
    if (this.hasRoom) write()
    else this.#urgent.push(write)
  }

  /** Runs a generator to its end, over as many turns as it needs. It yields the work of each step. */
  run(steps: Iterator<number, void>): void {
    const resume = () => {
      while (this.hasRoom) {
        const step = steps.next()
        if (step.done) return
        this.spend(step.value)
      }
      this.#waiting.push(resume)
    }
    resume()
  }

  readonly #nextTurn = (): void => {
    this.#isScheduled = false
    this.#spentBytes = 0
    while (this.hasRoom && this.#urgent.size > 0) this.#urgent.shift()!()
    while (this.hasRoom && this.#waiting.size > 0) this.#waiting.shift()!()
  }
}
