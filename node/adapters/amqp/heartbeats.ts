/** The heartbeats of one connection: sends them regularly, and finds a client that has gone silent. */

import { every } from '../../base/clock.ts'
import type { Clock } from '../shared/adapter.ts'

/** The connection is looked at twice in each interval. A client may be silent for two intervals. */
const LOOKS_PER_INTERVAL = 2
const SILENT_LOOKS_MAX = 2 * LOOKS_PER_INTERVAL

export interface HeartbeatUser {
  /** Sends a heartbeat. */
  beat(): void
  /** The client has been silent for too long. */
  silent(): void
  /** Whether the client's bytes are left unread on purpose, so that its silence means nothing. */
  readonly isPaused: boolean
}

export class Heartbeats {
  readonly #clock: Clock
  readonly #user: HeartbeatUser
  readonly #stop: () => void
  /** Looks since the client was heard. */
  #silentLooks = 0

  constructor(clock: Clock, intervalMs: number, user: HeartbeatUser) {
    this.#clock = clock
    this.#user = user
    this.#stop = every(clock, intervalMs / LOOKS_PER_INTERVAL, () => this.#look())
  }

  /** Something has come from the client. */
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
    // After a stall of this process, the client's bytes are already waiting. They are read before the judgement.
    this.#clock.defer(() => {
      if (this.#isSilent) this.#user.silent()
    })
  }

  get #isSilent(): boolean {
    return this.#silentLooks > SILENT_LOOKS_MAX
  }
}
