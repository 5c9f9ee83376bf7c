/**
 * Limits how many requests that read all queues run at once. Each takes a time slice of every event-loop turn, holds a
 * list of the queues, and may occupy a thread. The limit is per user, so that a user's requests delay only that user's
 * other requests.
 */
import { unavailable } from './errors.ts'

export const RUNNING_MAX = 2
export const WAITING_MAX = 1_000

export class ScanLimiter {
  readonly #users = new Map<string, { running: number; readonly waiting: (() => void)[] }>()

  /** Runs `scan` once fewer than `RUNNING_MAX` scans of the user run. Rejects with ApiError if too many are waiting. */
  async run(user: string, scan: () => Promise<void>): Promise<void> {
    const scans = this.#users.get(user) ?? { running: 0, waiting: [] }
    this.#users.set(user, scans)
    if (scans.running < RUNNING_MAX) scans.running++
    else if (scans.waiting.length < WAITING_MAX) await new Promise<void>((resolve) => scans.waiting.push(resolve))
    else throw unavailable(`${WAITING_MAX} requests of this user are waiting already`)
    try {
      await scan()
    } finally {
      const next = scans.waiting.shift()
      if (next !== undefined) next()
      else if (--scans.running === 0) this.#users.delete(user)
    }
  }
}
