/**
 * Time that a test moves. It stands still, and a timer fires only when the test moves time that far. Work that takes no
 * time goes on by itself, in turns of the real event loop, and so does the code of the test.
 *
 * Node and clients have checks that repeat every second or so. In an idle mesh they find nothing, and a month has
 * millions of them. So they are postponed until something else happens, and then run once, as after a stall.
 *
 * Test runners replace timers by fake ones. The clock keeps the real functions, and so works with both.
 */
import { setImmediate } from 'node:timers'
import type { Clock } from '../../client/index.ts'

const inNextTurn = setImmediate

/**
 * How many turns of the event loop the code of a test may need between two calls of the mesh, without a timer of its own.
 * Time waits for that.
 */
const FREE_TURNS = 10
/** The most time that the start or the end of a mesh may take, milliseconds. */
const TASK_MS_MAX = 60_000
/**
 * Periodic timers fire on time for this long after the last other event, milliseconds. It is longer than any wait that
 * such a timer ends, for example that of a request for a responder that has just left.
 */
const IDLE_AFTER_MS = 15_000

interface Timer {
  readonly atMs: number
  readonly isPeriodic: boolean
  readonly fire: () => void
}

export class TestClock implements Clock {
  readonly isVirtual = true
  #nowMs = 0
  /** The last time at which the test ran, or a timer fired that is not periodic. */
  #activeMs = 0
  /** The wall clock shows this until `startWall`, and goes on from there. */
  readonly #wallStartMs = Date.now()
  /** When the wall clock began to go. */
  #wallSinceMs = Number.POSITIVE_INFINITY
  /** In the order in which they fire. */
  readonly #timers: Timer[] = []
  #deferred = 0
  #isStopped = false

  now(): number {
    return this.#nowMs
  }

  wallMs(): number {
    return this.#wallStartMs + Math.floor(Math.max(0, this.#nowMs - this.#wallSinceMs))
  }

  /** The test begins now. Its first moment is the moment at which the clock was made. */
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
    // A timer that is due already needs no time to pass.
    if (timer.atMs === this.#nowMs) this.defer(() => this.#fire(timer))
    return () => void this.#take(timer)
  }

  readonly defer = (callback: () => void): void => {
    this.#deferred++
    inNextTurn(() => {
      this.#deferred--
      callback()
    })
  }

  /** Resolves when nothing is left to do at this time. */
  rest(): Promise<void> {
    return this.#run(this.#nowMs)
  }

  /** Moves time. The timers fire in their order, and each of them when the work of those before it is done. */
  async advance(ms: number): Promise<void> {
    const endMs = this.#nowMs + ms
    await this.#run(endMs)
    // If the mesh was closed meanwhile, more time may have passed.
    this.#nowMs = Math.max(this.#nowMs, endMs)
    // The postponed timers fire now.
    await this.rest()
  }

  /** Moves time until the promise settles, and returns its result. */
  async passUntil<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false
    const settled = () => {
      isSettled = true
    }
    promise.then(settled, settled)
    await this.#run(this.#nowMs + TASK_MS_MAX, () => isSettled)
    if (!isSettled) throw new Error(`the test mesh has waited for itself for ${TASK_MS_MAX} ms of its time`)
    return promise
  }

  /** No timer fires any more. */
  stop(): void {
    this.#isStopped = true
  }

  /** Fires the timers up to `endMs`. */
  #run(endMs: number, isOver: () => boolean = () => false): Promise<void> {
    this.#activeMs = this.#nowMs
    return new Promise((resolve) => {
      let freeTurns = FREE_TURNS
      const goOn = (): void => {
        if (this.#deferred > 0) freeTurns = FREE_TURNS
        else if (freeTurns > 0) freeTurns--
        else return this.#isStopped || isOver() ? resolve() : fireNext()
        inNextTurn(goOn)
      }
      const fireNext = (): void => {
        const idleFromMs = this.#activeMs + IDLE_AFTER_MS
        const timer = this.#timers.find(({ atMs, isPeriodic }) => !isPeriodic || atMs <= idleFromMs)
        if (timer === undefined || timer.atMs > endMs) return resolve()
        this.#nowMs = Math.max(this.#nowMs, timer.atMs)
        if (!timer.isPeriodic) this.#activeMs = this.#nowMs
        // If the callback throws, the process hears of it, as with any timer.
        inNextTurn(goOn)
        this.#fire(timer)
      }
      goOn()
    })
  }

  #fire(timer: Timer): void {
    if (this.#take(timer) && !this.#isStopped) timer.fire()
  }

  /** Returns false if the timer has fired or was cancelled. */
  #take(timer: Timer): boolean {
    const at = this.#timers.indexOf(timer)
    if (at >= 0) this.#timers.splice(at, 1)
    return at >= 0
  }
}
