/** Calls that concern one job or key, beside many others. Each call counts as a message. */
import { inGroups } from '../../in-groups.ts'
import type { Handle } from './cluster.ts'

const body = new Uint8Array(128)
const HOUR_MS = 3_600_000
const QUIET_JOBS = 10

/** Asks for the states of a quiet client's jobs, half of which have completed, while another client fills their queue. */
export function jobStatus(others: number): Handle {
  return async ({ near, far }) => {
    const [queue, busy] = [near.queue('jobs'), far.queue('jobs')]
    await queue.declare({ results: { ttlMs: HOUR_MS } })
    const ids: string[] = []
    while (ids.length < QUIET_JOBS) {
      await inGroups(others / QUIET_JOBS, () => busy.send(body, { delayMs: HOUR_MS }))
      ids.push((await queue.send(body)).id)
    }
    for (const job of await queue.receive({ max: QUIET_JOBS / 2 })) await job.ack()
    return async (messages) => {
      for (let i = 0; i < messages; i++) {
        const { state } = await queue.status(ids[i % QUIET_JOBS]!)
        if (state !== (i % QUIET_JOBS < QUIET_JOBS / 2 ? 'completed' : 'waiting')) throw new Error(`a job is ${state}`)
      }
    }
  }
}
