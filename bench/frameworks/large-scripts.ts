/** `large-scripts`: single calls of BullMQ that handle thousands of jobs in one script or transaction. */
import type { Queue } from 'bullmq'
import type { BenchOptions } from '../options.ts'
import { type Load, measurePhase, type Phase, type ProtocolWorkload } from '../protocols/rounds.ts'
import { type Server, startPeer } from '../protocols/servers.ts'
import { RedisConnection } from '../redis/connection.ts'
import { sleep } from '../stats/figures.ts'

const JOBS_PER_FILL = 1_000
/** The CPU time is measured for this long after the reply, since replicas may apply the call only then. */
const REPLICAS_MS = 1_500
const DAY_MS = 86_400_000

/** Writes the hashes of jobs and their sorted set, which is much faster than adding and running the jobs. */
const FILL = `for i = ARGV[3] + 1, ARGV[4] + 0 do
  redis.call('HSET', ARGV[1] .. 'old' .. i, 'name', 'mail', 'data', '{"to":' .. i .. '}', 'opts', '{"attempts":0}',
    'timestamp', ARGV[5], 'delay', 0, 'priority', 0)
  redis.call('ZADD', ARGV[1] .. ARGV[2], ARGV[5] + i, 'old' .. i)
end
return 0`

interface Round {
  readonly queue: Queue
  readonly jobs: number
  readonly connection: { readonly host: string; readonly port: number }
  fill(state: 'completed' | 'delayed', timeMs: number): Promise<void>
  measure<Result>(call: () => Promise<Result>): Promise<Result>
}

/** Each load measures one call, and resolves with the number of jobs that it has handled. */
const loads: Record<string, { jobs: number; run(round: Round): Promise<number> }> = {
  removeOnComplete: {
    jobs: 50_000,
    async run({ queue, jobs, connection, fill, measure }) {
      await fill('completed', Date.now() - DAY_MS)
      await queue.add('mail', {}, { removeOnComplete: 1 })
      const { Worker } = await import('bullmq')
      const worker = new Worker(queue.name, null, { connection, lockDuration: DAY_MS })
      try {
        const job = await worker.getNextJob('token')
        await measure(() => job!.moveToCompleted(0, 'token', false))
      } finally {
        await worker.close()
      }
      return jobs + 1 - (await queue.getCompletedCount())
    },
  },
  flow: {
    jobs: 6_000,
    async run({ queue, jobs, connection, measure }) {
      const jobOf = (row: number) => ({ name: 'row', queueName: queue.name, data: { row } })
      const children = Array.from({ length: jobs }, (_, row) => jobOf(row))
      const { FlowProducer } = await import('bullmq')
      const flows = new FlowProducer({ connection })
      try {
        await flows.waitUntilReady()
        await measure(() => flows.add({ ...jobOf(jobs), children }))
      } finally {
        await flows.close()
      }
      return queue.getWaitingCount()
    },
  },
  getDelayed: {
    jobs: 15_000,
    async run({ queue, fill, measure }) {
      await fill('delayed', Date.now() + DAY_MS)
      return (await measure(() => queue.getDelayed())).length
    },
  },
}

export function largeScriptsWorkload({ messages }: BenchOptions): ProtocolWorkload {
  const loadOf = (name: string, jobs: number): Load => ({
    name: `${name}, ${jobs} jobs`,
    isLong: true,
    round: async (server, id) => ({ '': await runRound(server, id, name, jobs) }),
  })
  const all = Object.entries(loads).map(([name, { jobs }]) => loadOf(name, messages ?? jobs))
  return { protocol: 'large-scripts', startPeer, loads: all }
}

async function runRound(server: Server, id: string, load: string, jobs: number): Promise<Phase> {
  const { hostname: host, port } = new URL(`redis://${server.addresses[0]}`)
  const connection = { host, port: Number(port) }
  const { Queue } = await import('bullmq')
  const queue = new Queue(id, { connection })
  let phase: Phase | undefined
  async function fill(state: string, timeMs: number): Promise<void> {
    const redis = await RedisConnection.open(server.addresses[0]!)
    try {
      for (let done = 0; done < jobs; done += JOBS_PER_FILL) {
        const args = [state, done, Math.min(jobs, done + JOBS_PER_FILL), timeMs]
        await redis.call(['EVAL', FILL, '0', queue.toKey(''), ...args.map(String)])
      }
    } finally {
      redis.close()
    }
  }
  async function measure<Result>(call: () => Promise<Result>): Promise<Result> {
    let result: Result
    phase = await measurePhase(server, async () => {
      const startMs = performance.now()
      result = await call()
      const seconds = (performance.now() - startMs) / 1000
      await sleep(REPLICAS_MS)
      return { count: jobs, seconds }
    })
    return result!
  }
  try {
    const handled = await loads[load]!.run({ queue, jobs, connection, fill, measure })
    if (handled !== jobs) throw new Error(`${load} has handled ${handled} of ${jobs} jobs`)
    return phase!
  } finally {
    await queue.obliterate({ force: true }).finally(() => queue.close())
  }
}
