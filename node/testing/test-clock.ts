/**
 * A virtual clock. A timer fires only when the test moves time that far. Deferred work and the code of the test run in
 * turns of the real event loop, without moving time.
 *
 * The node and its clients have periodic checks, about one a second. In an idle mesh they have no effect, and a month
 * has millions of them. So they are postponed until the next other event, and then run once, as after a stall.
 *
 * Test runners replace timers by fake ones. The clock keeps the real functions, and so works with both.
 */
import { setImmediate } from 'node:timers'
import type { ClientClock } from '../../client/index.ts'

const inNextTurn = setImmediate

/**
 * How many idle event-loop turns pass before the next timer fires. The code of a test may need that many between two
 * calls of the mesh.
 */
const IDLE_TURNS = 10
/** The most virtual time that the start or the close of a mesh may take, milliseconds. */
const TASK_MS_MAX = 60_000
/**
 * The mesh counts as idle when only periodic timers have fired for this many milliseconds. While it is idle, periodic
 * timers are postponed. The value exceeds every timeout that a periodic timer enforces, such as a request's wait for a
 * disconnected responder.
 */
const IDLE_AFTER_MS = 15_000

interface Timer {
  readonly atMs: number
  readonly isPeriodic: boolean
  readonly fire: () => void
}

export class TestClock implements ClientClock {
  readonly isVirtual = true
  #nowMs = 0
  /** The virtual time of the last event other than a periodic timer, from which idle time is measured. */
  #activeMs = 0
  /** The wall-clock time at which the test begins. The wall clock stays there while the node starts. */
  readonly #wallStartMs: number
  /**
   * The virtual time at which the simulated wall clock started to advance. Infinity while the node is still starting.
   */
  #wallSinceMs = Number.POSITIVE_INFINITY
  /** The pending timers, in the order in which they fire. */
  readonly #timers: Timer[] = []
  #deferred = 0
  #isStopped = false

  constructor(wallStartMs: number = Date.now()) {
    this.#wallStartMs = wallStartMs
  }

  now(): number {
    return this.#nowMs
  }

  wallMs(): number {
    return this.#wallStartMs + Math.floor(Math.max(0, this.#nowMs - this.#wallSinceMs))
  }

  /** Starts the wall clock, so that the test begins at the time that it has chosen. */
  startWall(): void {
    this.#wallSinceMs = this.#nowMs
  }

  random(): number {
    return Math.random()
  }

  setTimer(ms: number, callback: () => void, kind?: 'periodic'): () => void {
    const timer: Timer = { atMs: this.#nowMs + Math.max(0, ms), isPeriodic: kind === 'periodic', fire: callback }
    const after = this.#timers.findLastIndex(({ atMs }) => atMs <= timer.atMs)
    this.#timers.splice(after + 1, 0, timer)
    // A timer that is already due fires without waiting for the test to advance the clock.
    if (timer.atMs === this.#nowMs) this.defer(() => this.#fire(timer))
    return () => void this.#remove(timer)
  }

  readonly defer = (callback: () => void): void => {
    this.#deferred++
    inNextTurn(() => {
      this.#deferred--
      callback()
    })
  }

  /** Resolves when all deferred work and all timers that are due now have run. */
  flush(): Promise<void> {
    return this.#run(this.#nowMs)
  }

  /** Moves time. Timers fire in order, each after the deferred work of the earlier ones has run. */
  async advance(ms: number): Promise<void> {
    const endMs = this.#nowMs + ms
    await this.#run(endMs)
    // Never set the time back: closing the mesh during this call may have advanced it beyond `endMs`.
    this.#nowMs = Math.max(this.#nowMs, endMs)
    // Runs the timers that were postponed while the clock advanced.
    await this.flush()
  }

  async passUntil<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false
    const settled = () => {
      isSettled = true
    }
    promise.then(settled, settled)
    await this.#run(this.#nowMs + TASK_MS_MAX, () => isSettled)
    if (!isSettled) throw new Error(`the test mesh did not start or close within ${TASK_MS_MAX} ms of virtual time`)
    return promise
  }

  /** After this call, pending and later timers never fire. */
  stop(): void {
    this.#isStopped = true
  }

  #run(endMs: number, isOver: () => boolean = () => false): Promise<void> {
    this.#activeMs = this.#nowMs
    return new Promise((resolve) => {
      let idleTurns = IDLE_TURNS
      const step = (): void => {
        if (this.#deferred > 0) idleTurns = IDLE_TURNS
        else if (idleTurns > 0) idleTurns--
        else return this.#isStopped || isOver() ? resolve() : fireNext()
        inNextTurn(step)
      }
      const fireNext = (): void => {
        const idleFromMs = this.#activeMs + IDLE_AFTER_MS
        const timer = this.#timers.find(({ atMs, isPeriodic }) => !isPeriodic || atMs <= idleFromMs)
        if (timer === undefined || timer.atMs > endMs) return resolve()
        this.#nowMs = Math.max(this.#nowMs, timer.atMs)
        if (!timer.isPeriodic) this.#activeMs = this.#nowMs
        // The next step is scheduled before the timer fires, so that time keeps advancing if the timer's callback
        // throws. That error is uncaught, as with any timer.
        inNextTurn(step)
        this.#fire(timer)
      }
      step()
    })
  }

  #fire(timer: Timer): void {
    if (this.#remove(timer) && !this.#isStopped) timer.fire()
  }

  /** Returns false if the timer has already fired or was cancelled. */
  #remove(timer: Timer): boolean {
    const at = this.#timers.indexOf(timer)
    if (at >= 0) this.#timers.splice(at, 1)
    return at >= 0
  }
}
