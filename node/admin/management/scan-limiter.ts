/**
 * Limits the number of concurrent scans, which are requests that read all queues. Each scan takes a time slice of every
 * event-loop turn, holds a list of the queues, and may occupy a thread. The limit is per user, so that one user's scans
 * do not make other users wait.
 */
import { unavailable } from './errors.ts'

export const RUNNING_MAX = 2
export const WAITING_MAX = 1_000

export class ScanLimiter {
  readonly #users = new Map<string, { running: number; readonly waiting: (() => void)[] }>()

  /** Rejects with ApiError if too many scans are waiting. */
  async run(user: string, scan: () => Promise<void>): Promise<void> {
    const scans = this.#users.getOrInsertComputed(user, () => ({ running: 0, waiting: [] }))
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
