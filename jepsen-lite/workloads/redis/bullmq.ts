/**
 * BullMQ's own producers and workers on the Redis port. Each process has a queue and a worker at one node, which
 * reconnect and resend commands as they do in an application. check/redis/bullmq.ts checks the history.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Job, Queue, Worker } from 'bullmq'
import { checkBullmq } from '../../check/redis/bullmq.ts'
import type { Completion, Operation } from '../../history.ts'
import type { ClientContext, Workload, WorkloadClient } from '../../workload.ts'
import { DRAIN } from '../draining.ts'
import { slotsOf } from '../slots.ts'

const QUEUE = 'jobs'
/** BullMQ waits for its node without limit, so a call is abandoned after this time. */
const CALL_MS = 5_000
const RECONNECT_MS = 200
/** The jobs of a worker that was cut off return to the queue soon after their locks expire. */
const LOCK_MS = 2_000
/** No job fails for good, however often it is interrupted. */
const ATTEMPTS = 1_000
const PAGE_JOBS = 200

type Plan = { readonly id: number; readonly delay: number; readonly priority: number; readonly failsOnce: boolean }

export const bullmq: Workload = {
  name: 'bullmq',
  about: "BullMQ's producers and workers, with delays, priorities and retries (needs the packages bullmq and ioredis)",
  concurrency: 6,
  rate: 40,
  minSuccesses: { add: 60, completed: 30 },
  livenessOperation: 'add',
  needsSockets: true,
  // Each node gets a port of its own.
  nodeOptions: { redis: { listen: '127.0.0.1:0' } },

  async setup() {
    await loadBullmq()
  },

  generator(context) {
    const slots = slotsOf(context)
    return {
      next(slot): Operation {
        const { rng, nextId } = slots[slot]!
        const [delay, priority] = [rng.pick([0, 0, 0, 300]), rng.pick([0, 0, 1, 2])]
        return { f: 'add', value: { id: nextId(), delay, priority, failsOnce: rng.chance(0.1) } satisfies Plan }
      },
      drain: () => [DRAIN],
    }
  },

  open: async (context) => new BullmqClient(await loadBullmq(), context),
  check: checkBullmq,
}

async function loadBullmq(): Promise<typeof import('bullmq')> {
  const [loaded] = await Promise.all([import('bullmq'), import('ioredis')]).catch((cause: unknown) => {
    throw new Error("the workload 'bullmq' needs two packages: run 'npm install bullmq ioredis'", { cause })
  })
  return loaded
}

class BullmqClient implements WorkloadClient {
  readonly #context: ClientContext
  readonly #queue: Queue<Plan, string>
  readonly #worker: Worker<Plan, string>

  constructor(library: typeof import('bullmq'), context: ClientContext) {
    const { adapterUrls, concurrency, emit, process, slot } = context
    const urls = adapterUrls?.redis ?? []
    if (urls.length === 0) throw new Error('no node listens for Redis')
    // The successor of a retired process takes the next node.
    const url = new URL(urls[(slot + Math.floor(process / concurrency)) % urls.length]!)
    const password = decodeURIComponent(url.password)
    const connection = { host: url.hostname, port: Number(url.port), password, retryStrategy: () => RECONNECT_MS }
    const name = `worker ${process}`
    let runs = 0
    const run = async ({ data: { id, failsOnce }, attemptsMade }: Job<Plan>): Promise<string> => {
      if (failsOnce && attemptsMade === 0) throw new Error('the first attempt fails')
      const result = `${process}#${++runs}`
      await emit(name, 'run', { id, result })
      return result
    }
    this.#context = context
    this.#queue = new library.Queue<Plan, string>(QUEUE, { connection }).on('error', () => {})
    this.#worker = new library.Worker<Plan, string>(QUEUE, run, {
      // With a limit, the version check fails if the node dies at that moment, and BullMQ then loops on the error forever.
      connection: { ...connection, maxRetriesPerRequest: null },
      concurrency: 4,
      lockDuration: LOCK_MS,
      stalledInterval: LOCK_MS / 2,
      maxStalledCount: ATTEMPTS,
      runRetryDelay: RECONNECT_MS,
    })
      .on('error', () => {})
      .on('completed', ({ data }, result) => void emit(name, 'completed', { id: data.id, result }))
  }

  /** No error proves that a job was not added, because it may be the reply to a command that was resent. */
  async invoke({ f, value }: Operation): Promise<Completion> {
    try {
      if (f === 'drain') return await this.#drain()
      const { id, delay, priority } = value as Plan
      await inTime(this.#queue.add('job', value as Plan, { jobId: `job-${id}`, delay, priority, attempts: ATTEMPTS }))
      return { type: 'ok' }
    } catch (thrown) {
      return { type: 'info', error: `Unconfirmed: ${(thrown as Error).message}` }
    }
  }

  async close(): Promise<void> {
    await Promise.allSettled([inTime(this.#worker.close(true)), inTime(this.#queue.close())])
  }

  /** Succeeds when all jobs have ended. The first slot then records the results that the cluster has stored. */
  async #drain(): Promise<Completion> {
    const { emit, process, slot } = this.#context
    const left = await inTime(this.#queue.getJobCountByTypes('waiting', 'prioritized', 'delayed', 'active'))
    if (left > 0) return { type: 'fail', error: `NotEmpty: ${left} jobs` }
    if (slot > 0) return { type: 'ok' }
    const count = await inTime(this.#queue.getCompletedCount())
    for (let from = 0; from <= count; from += PAGE_JOBS) {
      // The last page is open-ended, since a job whose `add` was indeterminate may still arrive.
      const to = from + PAGE_JOBS > count ? -1 : from + PAGE_JOBS - 1
      const jobs = await inTime(this.#queue.getJobs('completed', from, to, true))
      const rows = jobs.filter(Boolean).map(({ data, returnvalue }) => ({ id: data.id, result: returnvalue }))
      await emit(`reader ${process}`, 'stored', rows)
    }
    return { type: 'ok' }
  }
}

function inTime<Result>(call: Promise<Result>): Promise<Result> {
  const late = sleep(CALL_MS, undefined, { ref: false }).then(() => Promise.reject(new Error('no reply in time')))
  return Promise.race([call, late])
}
