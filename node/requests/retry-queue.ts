/**
 * Retries requests whose responders are temporarily unavailable, at short intervals. They are a subset of the pending
 * requests, and share their limits. requests.ts decides how long a request is retried, and which error the requester
 * gets.
 */
import type { Clock } from '../../raft/index.ts'
import { every } from '../base/clock.ts'
import type { Waiting } from './waiting-requests.ts'

/** Retry interval, milliseconds. */
const LOOK_MS = 20

export class HeldRequests {
  readonly #clock: Clock
  /** Returns true when the request need not be held any longer. */
  readonly #retry: (asker: number, request: number, waiting: Waiting) => boolean
  readonly #held = new Map<Waiting, readonly [asker: number, request: number]>()
  #endLooks: (() => void) | undefined

  constructor(clock: Clock, retry: (asker: number, request: number, waiting: Waiting) => boolean) {
    this.#clock = clock
    this.#retry = retry
  }

  hold(asker: number, request: number, waiting: Waiting): void {
    this.#held.set(waiting, [asker, request])
    this.#endLooks ??= every(this.#clock, LOOK_MS, () => this.#look())
  }

  stop(): void {
    this.#held.clear()
    this.#rest()
  }

  #look(): void {
    for (const [waiting, [asker, request]] of this.#held) {
      if (this.#retry(asker, request, waiting)) this.#held.delete(waiting)
    }
    this.#rest()
  }

  #rest(): void {
    if (this.#held.size > 0) return
    this.#endLooks?.()
    this.#endLooks = undefined
  }
}
