/**
 * Retries requests whose responders are temporarily unavailable, at short intervals. They are a subset of the pending
 * requests, and share their limits. requests.ts decides how long a request is retried, and which error the requester
 * gets.
 */
import type { Clock } from '../../raft/index.ts'
import { every } from '../base/clock.ts'
import type { Waiting } from './waiting-requests.ts'

/** How often a request without an available responder looks for one again, milliseconds. */
const RETRY_MS = 20

export class RetryQueue {
  readonly #clock: Clock
  /** Tries again to find a responder for the request. Returns true if the request can leave this queue. */
  readonly #retry: (requester: number, request: number, waiting: Waiting) => boolean
  readonly #held = new Map<Waiting, readonly [requester: number, request: number]>()
  #stopPolling: (() => void) | undefined

  constructor(clock: Clock, retry: (requester: number, request: number, waiting: Waiting) => boolean) {
    this.#clock = clock
    this.#retry = retry
  }

  hold(requester: number, request: number, waiting: Waiting): void {
    this.#held.set(waiting, [requester, request])
    this.#stopPolling ??= every(this.#clock, RETRY_MS, () => this.#poll())
  }

  stop(): void {
    this.#held.clear()
    this.#stopIfIdle()
  }

  #poll(): void {
    for (const [waiting, [requester, request]] of this.#held) {
      if (this.#retry(requester, request, waiting)) this.#held.delete(waiting)
    }
    this.#stopIfIdle()
  }

  #stopIfIdle(): void {
    if (this.#held.size > 0) return
    this.#stopPolling?.()
    this.#stopPolling = undefined
  }
}
