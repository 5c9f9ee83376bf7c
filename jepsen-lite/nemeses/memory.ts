/**
 * Fills the nodes' heaps, which are small and unequal, with a backlog of messages that each have a key. The cluster must
 * refuse more before the smallest heap is full. No node may end by itself, also while it restarts or catches up.
 */
import { randomUUID } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import { type Client, connect, MeshError } from '../../client/index.ts'
import type { Fault, FaultTarget, Nemesis } from '../nemesis.ts'

const QUEUE = 'nemesis-memory'
const HEAPS_MIB = [128, 192, 256]
const BURST = 2_000
/** The flood ends after this many bursts, which would fill the largest heap, or after this time. */
const BURSTS_MAX = 1_000
const FLOOD_MS_MAX = 30_000
const CALL_MS = 5_000
const RETRY_MS = 200
/** The time for which the queue's deletion is retried, since other faults may leave the cluster without a leader. */
const RELEASE_MS_MAX = 60_000

export const memory: Nemesis = {
  name: 'memory',
  about: 'fill small and unequal heaps with a backlog: publishes are refused, and no node runs out of memory',
  notWithHosts: "the hosts would get the nodes' small heaps too",
  launch: { heapsMib: HEAPS_MIB },
  draw: (random) => faultOf(random.between(2_000, 6_000)),
  checkEffect: ({ alarms = 0 }) => (alarms > 0 ? undefined : 'no backlog has raised the memory alarm'),
}

function faultOf(holdMs: number): Fault {
  return {
    name: 'a backlog fills the heaps',
    holdMs,
    async begin({ connectOptions }) {
      const done = { floodMessages: 0, alarms: 0 }
      await retry(connectOptions, FLOOD_MS_MAX, async (client, isLate) => {
        const queue = client.queue(QUEUE)
        await queue.declare({}, { signal: AbortSignal.timeout(CALL_MS) })
        for (let i = 0; i < BURSTS_MAX && done.alarms === 0 && !isLate(); i++) {
          const send = () => queue.send(0, { key: randomUUID(), timeoutMs: CALL_MS })
          for (const sent of await Promise.allSettled(Array.from({ length: BURST }, send))) {
            if (sent.status === 'fulfilled') done.floodMessages++
            else if (/low on memory/.test(String(sent.reason))) done.alarms = 1
          }
        }
      })
      return { what: `${done.floodMessages} messages with keys, ${done.alarms > 0 ? 'then' : 'but no'} alarm`, done }
    },
    async end({ connectOptions }) {
      const isDeleted = await retry(connectOptions, RELEASE_MS_MAX, (client) =>
        client.queue(QUEUE).delete({ signal: AbortSignal.timeout(CALL_MS) }),
      )
      return { what: isDeleted ? 'the backlog is deleted' : 'the backlog could not be deleted', done: {} }
    },
  }
}

/** Runs the work with a new client until it succeeds. Resolves with false if the time is over first. */
async function retry(
  options: FaultTarget['connectOptions'],
  withinMs: number,
  work: (client: Client, isLate: () => boolean) => Promise<void>,
): Promise<boolean> {
  const deadline = AbortSignal.timeout(withinMs)
  while (!deadline.aborted) {
    let client: Client | undefined
    try {
      client = await connect({ ...options, name: 'nemesis', logger: false, connectTimeoutMs: CALL_MS })
      await work(client, () => deadline.aborted)
      return true
    } catch (error) {
      if (!(error instanceof MeshError)) throw error
      if (error.code === 'NotFound') return true
      await delay(RETRY_MS)
    } finally {
      await client?.close()
    }
  }
  return false
}
