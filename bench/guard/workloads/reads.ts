/** Calls that concern one job or key, beside many others. Each call counts as a message. */
import { inGroups } from '../../in-groups.ts'
import type { Handle } from './cluster.ts'

const body = new Uint8Array(128)
const HOUR_MS = 3_600_000
const QUIET_JOBS = 10
const IDLE_MS = 20_000
/** Steps of this size visit every key once, and consecutive ones lie in different log entries. */
const PRIME = 7_919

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

/** Reads values that are only on disk, 100 at a time, and none of them twice. */
export function storeGet(keys: number): Handle {
  return async ({ near }) => {
    const store = near.store('settings')
    await store.declare({ maxKeys: keys })
    await inGroups(keys, (i) => store.set(`key${i}`, body))
    // The first read of a log entry loads all of it. Then let the node drop the entries that it has cached.
    await inGroups(keys / 50, (i) => store.get(`key${50 * i}`))
    await near.queue('idle').declare()
    await near.queue('idle').receive({ waitMs: IDLE_MS })
    let count = 0
    return async (messages) => {
      const values = await inGroups(messages, () => store.get(`key${(PRIME * count++) % keys}`))
      if (values.includes(undefined)) throw new Error('a key has no value')
    }
  }
}

/** Writes one key, which has a watcher. All other watchers wait for other keys, or for other prefixes. */
export function storeSet(watchers: number): Handle {
  return async ({ near, far }) => {
    const [store, watched] = [near.store('settings'), far.store('settings')]
    await store.declare()
    await inGroups(watchers, (i) => store.set(`user${i}.theme`, body))
    const [own, ...others] = await inGroups(watchers, async (i) => {
      const changes = watched.watch(i % 2 === 0 ? `user${i}.theme` : { prefix: `user${i}.` })
      await changes.next()
      return changes
    })
    for (const changes of others) void changes.next()
    return async (messages) => {
      for (let i = 0; i < messages; i++) await Promise.all([own!.next(), store.set('user0.theme', body)])
    }
  }
}
