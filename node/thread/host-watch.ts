/**
 * Watches the event loop of the service that embeds the node. A blocked host is alive, since this thread would have died
 * with it. So its clients keep their sessions much longer than silent remote ones. But a host in an endless loop must
 * give up its messages, its exclusive queues and its responders.
 *
 * The watch counts pings and not time, so that a pause of the whole process is not taken for a block.
 */
import type { Clock } from '../../raft/index.ts'
import { every } from '../base/clock.ts'
import type { Logger } from '../logging/logger.ts'

/** The host counts as blocked after as many heartbeat intervals as make a remote client count as gone. */
const HEARTBEATS_MAX = 3
const PINGS_PER_HEARTBEAT = 5

export interface HostWatchOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly heartbeatMs: number
  readonly blockedMsMax: number
  /** Asks the host to call `answered`. */
  readonly ping: () => void
  /** Called with the reason when the host is found blocked, and with undefined when it responds again. */
  readonly onProblem: (problem: string | undefined) => void
  readonly disconnect: () => void
}

export class HostWatch {
  readonly #options: HostWatchOptions
  /** How long the last ping has been waiting. Undefined once it is answered. */
  #blockedMs: number | undefined
  #state: 'responsive' | 'blocked' | 'hung' = 'responsive'

  constructor(options: HostWatchOptions) {
    this.#options = options
    const intervalMs = Math.ceil(Math.min(options.heartbeatMs, options.blockedMsMax) / PINGS_PER_HEARTBEAT)
    every(options.clock, intervalMs, () => this.#check(intervalMs))
  }

  answered(): void {
    const { logger, onProblem } = this.#options
    if (this.#state !== 'responsive') {
      logger.warn("the service's event loop runs again", { blockedMs: this.#blockedMs })
      onProblem(undefined)
    }
    this.#state = 'responsive'
    this.#blockedMs = undefined
  }

  #check(intervalMs: number): void {
    const { blockedMsMax, disconnect, heartbeatMs, logger, onProblem, ping } = this.#options
    if (this.#blockedMs === undefined) {
      this.#blockedMs = 0
      return ping()
    }
    this.#blockedMs += intervalMs
    const blockedMs = this.#blockedMs
    if (this.#state === 'responsive' && blockedMs >= Math.min(HEARTBEATS_MAX * heartbeatMs, blockedMsMax)) {
      this.#state = 'blocked'
      logger.warn("the service's event loop is blocked", { blockedMs })
      onProblem("the service's event loop is blocked")
    }
    if (this.#state === 'blocked' && blockedMs >= blockedMsMax) {
      this.#state = 'hung'
      logger.error("the service's event loop is still blocked: its clients are disconnected", { blockedMs })
      disconnect()
    }
  }
}
