/**
 * The clock of one process: the production `Clock` port on simulated time, from one start of a node to its exit.
 *
 * A paused process (a stalled event loop, a stopped virtual machine) runs no callbacks, and those that came due run at
 * once when it resumes. A dead process never runs again. Each clock has its own offset and its own speed, so that no
 * code can depend on synchronized clocks.
 */
import type { Clock } from '../../raft/base/ports.ts'
import type { Scheduler } from './scheduler.ts'

export class NodeClock implements Clock {
  /** The process that ran last. All promises settle before the next event, so they belong to this process too. */
  static current: NodeClock | undefined
  readonly #scheduler: Scheduler
  readonly #zero: number
  readonly #speed: number
  #state: 'running' | 'paused' | 'dead' = 'running'
  #waiting: (() => void)[] = []
  /** The number of callbacks that the process has run. */
  turns = 0

  /** `zero`: what the clock shows at simulated time 0; `speed`: its milliseconds per simulated millisecond. */
  constructor(scheduler: Scheduler, zero: number, speed: number) {
    this.#scheduler = scheduler
    this.#zero = zero
    this.#speed = speed
  }

  get paused(): boolean {
    return this.#state === 'paused'
  }

  now(): number {
    return this.#zero + this.#scheduler.now() * this.#speed
  }

  setTimer(ms: number, callback: () => void): () => void {
    let cancelled = false
    const cancelEvent = this.#scheduler.after(ms / this.#speed, () => {
      this.run(() => {
        if (!cancelled) callback()
      })
    })
    return () => {
      cancelled = true
      cancelEvent()
    }
  }

  defer(callback: () => void): void {
    this.#scheduler.after(0, () => this.run(callback))
  }

  /** Runs a callback in the process: now, when a pause ends, or never if the process is dead. */
  run(callback: () => void): void {
    if (this.#state === 'running') {
      this.turns++
      NodeClock.current = this
      callback()
    } else if (this.#state === 'paused') this.#waiting.push(callback)
  }

  pause(): void {
    if (this.#state === 'running') this.#state = 'paused'
  }

  resume(): void {
    if (this.#state !== 'paused') return
    this.#state = 'running'
    const due = this.#waiting
    this.#waiting = []
    for (const callback of due) this.defer(callback)
  }

  kill(): void {
    this.#state = 'dead'
    this.#waiting = []
  }
}
