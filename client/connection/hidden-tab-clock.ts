/**
 * A clock whose timers stay on time in hidden browser tabs, as long as a node sends frames. Browsers may hold back the
 * timers of a hidden tab, but they still read its sockets. So each frame fires the overdue timers, and the client keeps
 * renewing its leases and sending heartbeats.
 */
import type { Clock } from '../base/clock.ts'
import type { OpenSocket } from './socket.ts'

/**
 * A timer that is overdue by this many milliseconds counts as throttled by the browser, and an incoming frame fires it.
 * A timer that is less overdue will fire by itself in a moment.
 */
const LATE_MS = 1_000

interface Timer {
  readonly atMs: number
  readonly fire: () => void
}

export class HiddenTabClock implements Clock {
  readonly advance: Clock['advance']
  readonly isVirtual: Clock['isVirtual']
  readonly afterEvents: Clock['afterEvents']
  readonly #clock: Clock
  readonly #afterEvents: (callback: () => void) => void
  readonly #timers = new Set<Timer>()
  /** No timer is due before this time. Until then, an incoming frame need not scan for overdue timers. */
  #earliestMs = Number.POSITIVE_INFINITY
  #isWaking = false

  constructor(clock: Clock) {
    this.#clock = clock
    this.#afterEvents = clock.afterEvents ?? ((callback) => clock.defer(callback))
    this.advance = clock.advance?.bind(clock)
    this.afterEvents = clock.afterEvents
    this.isVirtual = clock.isVirtual
  }

  now(): number {
    return this.#clock.now()
  }

  wallMs(): number {
    return this.#clock.wallMs()
  }

  random(): number {
    return this.#clock.random()
  }

  defer(callback: () => void): void {
    this.#clock.defer(callback)
  }

  setTimer(ms: number, callback: () => void): () => void {
    const cancel = () => {
      this.#timers.delete(timer)
      cancelTimer()
    }
    const timer: Timer = {
      atMs: this.#clock.now() + ms,
      fire: () => {
        cancel()
        callback()
      },
    }
    const cancelTimer = this.#clock.setTimer(ms, timer.fire)
    this.#timers.add(timer)
    this.#earliestMs = Math.min(this.#earliestMs, timer.atMs)
    return cancel
  }

  /** Wraps `openSocket`, so that incoming frames also fire overdue timers. */
  wokenBy(openSocket: OpenSocket): OpenSocket {
    return (url, handlers) =>
      openSocket(url, {
        onOpen: () => handlers.onOpen(),
        onFrame: (frame) => {
          handlers.onFrame(frame)
          this.#wake()
        },
        onClose: (reason) => handlers.onClose(reason),
      })
  }

  /**
   * Fires the timers that the browser has held back, one per event-loop turn, so that a timer that throws does not keep
   * others from firing. Frames that have arrived are handled first, since they may answer a call that would time out.
   */
  #wake(): void {
    if (this.#isWaking || this.#clock.now() < this.#earliestMs + LATE_MS) return
    this.#isWaking = true
    this.#afterEvents(() => {
      this.#isWaking = false
      const first = this.#first()
      this.#earliestMs = first?.atMs ?? Number.POSITIVE_INFINITY
      if (first === undefined || this.#clock.now() < first.atMs + LATE_MS) return
      try {
        first.fire()
      } finally {
        this.#wake()
      }
    })
  }

  #first(): Timer | undefined {
    let first: Timer | undefined
    for (const timer of this.#timers) if (first === undefined || timer.atMs < first.atMs) first = timer
    return first
  }
}
