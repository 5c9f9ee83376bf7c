/**
 * The workload of a run with the user's application. One client only reads, so the application sees nothing of it. Its
 * reads need a majority, and so show when the cluster has recovered. Its drain waits for the application's consumers.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { type Client, connect } from '../../client/index.ts'
import { completionOf } from '../workers/completion.ts'
import type { Workload } from '../workload.ts'
import { DRAIN } from '../workloads/draining.ts'

/** The drain ends when the backlog has not shrunk for this long, since a queue may have no consumer. */
const STALLED_MS = 10_000
/** This is less than the time after which an operation counts as hung. */
const DRAIN_MS_MAX = 45_000
const POLL_MS = 100
const DEAD_LETTERS = 'meshmq.dead-letters'

export const probe: Workload = {
  name: 'application',
  about: 'your own commands, and a client that probes whether the cluster serves',
  concurrency: 1,
  rate: 10,
  minSuccesses: {},
  livenessOperation: 'probe',
  nodeOptions: { amqp: {}, kafka: {}, redis: {}, sqs: {} },

  async setup() {},

  generator: () => ({ next: () => ({ f: 'probe', value: null }), drain: () => [DRAIN] }),

  async open({ connectOptions }) {
    const client = await connect({ ...connectOptions, name: 'meshmq chaos' })
    return {
      async invoke({ f }) {
        try {
          if (f === DRAIN.f) return { type: 'ok', value: { backlog: await drain(client) } }
          await client.admin.streams({ consistent: true })
          return { type: 'ok' }
        } catch (error) {
          // A read has no effect, whatever its error says.
          return { ...completionOf(error), type: 'fail' }
        }
      },
      close: () => client.close(),
    }
  },

  check: () => ({ valid: 'unknown', anomalies: [], counts: {}, reason: 'the check was not run' }),
}

/** A worker loads this file, and finds the workload in this list. */
export const workloads: readonly Workload[] = [probe]

/** Resolves with the number of messages that are still ready or in flight. */
async function drain(client: Client): Promise<number> {
  const beganMs = performance.now()
  let least = { backlog: Number.POSITIVE_INFINITY, atMs: beganMs }
  for (;;) {
    const queues = (await client.admin.queues({ consistent: true })).filter(({ name }) => name !== DEAD_LETTERS)
    const backlog = queues.reduce((sum, { ready, unsettled }) => sum + ready + unsettled, 0)
    const nowMs = performance.now()
    if (backlog < least.backlog) least = { backlog, atMs: nowMs }
    if (backlog === 0 || nowMs - least.atMs > STALLED_MS || nowMs - beganMs > DRAIN_MS_MAX) return backlog
    await sleep(POLL_MS)
  }
}
