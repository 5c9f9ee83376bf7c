/** Sends the heartbeats of one connection, and detects a client that has stopped sending. */

import { every } from '../../base/clock.ts'
import type { Clock } from '../shared/adapter.ts'

/** The connection is checked twice per interval. A client times out after two intervals without input. */
const LOOKS_PER_INTERVAL = 2
const SILENT_LOOKS_MAX = 2 * LOOKS_PER_INTERVAL

export interface HeartbeatUser {
  /** Sends a heartbeat. */
  beat(): void
  /** The client has timed out. */
  silent(): void
  /** Whether reading is paused, so that a lack of input says nothing about the client. */
  readonly isPaused: boolean
}

export class Heartbeats {
  readonly #clock: Clock
  readonly #user: HeartbeatUser
  readonly #stop: () => void
  /** The number of checks since the last input. */
  #silentLooks = 0

  constructor(clock: Clock, intervalMs: number, user: HeartbeatUser) {
    this.#clock = clock
    this.#user = user
    this.#stop = every(clock, intervalMs / LOOKS_PER_INTERVAL, () => this.#look())
  }

  /** Records input from the client. */
  heard(): void {
    this.#silentLooks = 0
  }

  stop(): void {
    this.#stop()
  }

  #look(): void {
    this.#user.beat()
    if (this.#user.isPaused) return this.heard()
    this.#silentLooks++
    if (!this.#isSilent) return
    // After a stall of this process, the client's input may be waiting in the socket. It is read before the timeout fires.
    this.#clock.defer(() => {
      if (this.#isSilent) this.#user.silent()
    })
  }

  get #isSilent(): boolean {
    return this.#silentLooks > SILENT_LOOKS_MAX
  }
}
