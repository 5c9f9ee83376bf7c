/**
 * The clock of one process: the production `Clock` port on simulated time, from one start of a node to its exit.
 *
 * A paused process (a stalled event loop, a stopped virtual machine) runs no callbacks, and those that came due run at
 * once when it resumes. A dead process never runs again. Each clock has its own offset and its own speed, so that no
 * code can depend on synchronized clocks.
 *
 * A blocked process is in the middle of a long computation. Unlike a pause, a block begins within a callback, and the
 * rest of that callback already sees the time at which the block ends.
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
  /** Undefined unless the process is blocked. `untilMs` is simulated time. */
  #block: { readonly untilMs: number; readonly output: (() => void)[] } | undefined
  /** The number of callbacks that the process has run. */
  turns = 0

  /** `zero`: what the clock shows at simulated time 0; `speed`: its milliseconds per simulated millisecond. */
  constructor(scheduler: Scheduler, zero: number, speed: number) {
    this.#scheduler = scheduler
    this.#zero = zero
    this.#speed = speed
  }

  get paused(): boolean {
    return this.#state === 'paused' || this.isBlocked
  }

  get isBlocked(): boolean {
    return this.#block !== undefined
  }

  now(): number {
    return this.#zero + (this.#block?.untilMs ?? this.#scheduler.now()) * this.#speed
  }

  setTimer(ms: number, callback: () => void): () => void {
    let cancelled = false
    const blockedMs = this.#block === undefined ? 0 : this.#block.untilMs - this.#scheduler.now()
    const cancelEvent = this.#scheduler.after(blockedMs + ms / this.#speed, () => {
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
    if (this.paused) this.#waiting.push(callback)
    else if (this.#state === 'running') {
      this.turns++
      NodeClock.current = this
      callback()
    }
  }

  /** Lets the running callback take `ms` of simulated time. */
  block(ms: number): void {
    const untilMs = (this.#block?.untilMs ?? this.#scheduler.now()) + ms
    const block = { untilMs, output: this.#block?.output ?? [] }
    this.#block = block
    this.#scheduler.after(untilMs - this.#scheduler.now(), () => {
      if (this.#block !== block) return
      this.#block = undefined
      for (const send of block.output) send()
      if (!this.paused) this.#runWaiting()
    })
  }

  /** Sends output of the process: now, when a block ends, or never if the process dies before that. */
  emit(send: () => void): void {
    if (this.#block === undefined) send()
    else this.#block.output.push(send)
  }

  pause(): void {
    if (this.#state === 'running') this.#state = 'paused'
  }

  resume(): void {
    if (this.#state !== 'paused') return
    this.#state = 'running'
    if (!this.paused) this.#runWaiting()
  }

  #runWaiting(): void {
    const due = this.#waiting
    this.#waiting = []
    for (const callback of due) this.defer(callback)
  }

  kill(): void {
    this.#state = 'dead'
    this.#block = undefined
    this.#waiting = []
  }
}
