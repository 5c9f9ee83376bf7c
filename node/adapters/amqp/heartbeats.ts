/** Sends the heartbeats of one connection, and detects a client that has stopped sending. */

import { every } from '../../base/clock.ts'
import type { Clock } from '../shared/adapter.ts'

/** The connection is checked twice per interval. A client times out after two intervals without input. */
const CHECKS_PER_INTERVAL = 2
const IDLE_CHECKS_MAX = 2 * CHECKS_PER_INTERVAL

export interface HeartbeatCallbacks {
  beat(): void
  timedOut(): void
  /** Whether reading is paused, so that a lack of input says nothing about the client. */
  readonly isPaused: boolean
}

export class Heartbeats {
  readonly #clock: Clock
  readonly #callbacks: HeartbeatCallbacks
  readonly #stop: () => void
  /** The number of heartbeat checks since the client last sent data. */
  #idleChecks = 0
  #isStopped = false

  constructor(clock: Clock, intervalMs: number, callbacks: HeartbeatCallbacks) {
    this.#clock = clock
    this.#callbacks = callbacks
    this.#stop = every(clock, intervalMs / CHECKS_PER_INTERVAL, () => this.#check())
  }

  /** Any bytes from the client count as a sign of life. */
  recordInput(): void {
    this.#idleChecks = 0
  }

  beat(): void {
    if (!this.#isStopped) this.#callbacks.beat()
  }

  stop(): void {
    this.#isStopped = true
    this.#stop()
  }

  #check(): void {
    this.#callbacks.beat()
    if (this.#callbacks.isPaused) return this.recordInput()
    this.#idleChecks++
    if (!this.#isTimedOut) return
    // After a stall of this process, the client's input may be waiting in the socket. It is read before the timeout
    // fires.
    this.#clock.defer(() => {
      if (this.#isTimedOut) this.#callbacks.timedOut()
    })
  }

  get #isTimedOut(): boolean {
    return this.#idleChecks > IDLE_CHECKS_MAX
  }
}
