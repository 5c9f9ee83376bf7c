/** `jobs`: a producer and a worker, with the SDK on meshmq and with BullMQ on Redis. */
import { once } from 'node:events'
import type { BenchOptions } from '../options.ts'
import { measurePhase, type Phase, type ProtocolWorkload } from '../protocols/rounds.ts'
import type { Server } from '../protocols/servers.ts'
import { startPeer } from '../redis/workload.ts'
import { type JobBody, type JobQueue, sum } from './job-queue.ts'

/** The number of jobs that one call adds. */
const BATCH = 100
const CALLS_IN_FLIGHT = 5
const ROUND_MS_MAX = 120_000

const sumOf = (bodies: readonly JobBody[]): number => sum(bodies.map(({ number }) => number))

/** Each function adds a batch, and resolves with the sum of the results that its handlers must have. */
const loads = {
  async plain(queue, bodies) {
    await queue.add(bodies)
    return sumOf(bodies)
  },
  'with results': async (queue, bodies) => sum(await queue.run(bodies)),
  async 'trees of 100'(queue, [parent, ...children]) {
    await queue.addTree({ ...parent!, isParent: true }, children)
    return 2 * sumOf(children)
  },
} satisfies Record<string, (queue: JobQueue, bodies: readonly JobBody[]) => Promise<number>>
type LoadName = keyof typeof loads

export function jobsWorkload({ sizes, messages = 10_000 }: BenchOptions): ProtocolWorkload {
  const loadsOf = (size: number) =>
    (Object.keys(loads) as LoadName[]).map((load) => ({
      name: `${load}, ${size} B`,
      round: async (server: Server, id: string) => ({
        '': await runRound(server, id, load, size, Math.ceil(messages / BATCH)),
      }),
    }))
  return { protocol: 'jobs', startPeer, loads: sizes.flatMap(loadsOf) }
}

async function runRound(server: Server, name: string, load: LoadName, size: number, batches: number): Promise<Phase> {
  const isMeshmq = server.logEntries !== undefined
  const { openQueue } = await (isMeshmq ? import('./meshmq.ts') : import('./bullmq.ts'))
  const bodies = Array.from({ length: BATCH }, (_, number) => ({ number, text: 'x'.repeat(size) }))
  const count = batches * BATCH
  const [results, expected]: [number[], number[]] = [[], []]
  const progress = new EventTarget()
  const onHandled = (result: number) => {
    if (results.push(result) === count) progress.dispatchEvent(new Event('done'))
  }
  const queue = await openQueue({
    address: server.addresses[0]!,
    name,
    keepsResults: load === 'with results',
    onHandled,
  })
  let added = 0
  const produce = async () => {
    while (added++ < batches) expected.push(await loads[load](queue, bodies))
  }
  try {
    const phase = await measurePhase(server, async () => {
      const startMs = performance.now()
      const handled = once(progress, 'done', { signal: AbortSignal.timeout(ROUND_MS_MAX) })
      await Promise.all([handled, ...Array.from({ length: CALLS_IN_FLIGHT }, produce)])
      await queue.drain()
      return { count, seconds: (performance.now() - startMs) / 1000 }
    })
    if (results.length !== count || sum(results) !== sum(expected))
      throw new Error(
        `${results.length} of ${count} jobs have run, with results of ${sum(results)} in place of ${sum(expected)}`,
      )
    return phase
  } finally {
    await queue.close()
  }
}
