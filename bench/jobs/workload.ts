/** `jobs`: a producer and a worker, with the SDK on meshmq and with BullMQ on Redis. */
import { once } from 'node:events'
import type { BenchOptions } from '../options.ts'
import { type Load, measurePhase, type Phase, type ProtocolWorkload } from '../protocols/rounds.ts'
import { type Server, startPeer } from '../protocols/servers.ts'
import { type JobBody, type JobQueue, type JobQueueOptions, sum } from './job-queue.ts'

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

interface Library {
  openQueue(options: JobQueueOptions): Promise<JobQueue>
}

export function jobsWorkload({ sizes, messages = 10_000 }: BenchOptions): ProtocolWorkload {
  const libraryOf = (server: Server) =>
    server.logEntries === undefined ? import('./bullmq.ts') : import('./meshmq.ts')
  return { protocol: 'jobs', startPeer, loads: jobLoads(sizes, messages, libraryOf) }
}

/** `jobs` is the number of jobs in a round. */
export function jobLoads(
  sizes: readonly number[],
  jobs: number,
  libraryOf: (server: Server) => Promise<Library>,
): Load[] {
  return sizes.flatMap((size) =>
    (Object.keys(loads) as LoadName[]).map((load) => ({
      name: `${load}, ${size} B`,
      round: async (server: Server, name: string) => ({
        '': await runRound(server, await libraryOf(server), { name, load, size, batches: Math.ceil(jobs / BATCH) }),
      }),
    })),
  )
}

interface Round {
  readonly name: string
  readonly load: LoadName
  readonly size: number
  readonly batches: number
}

async function runRound(server: Server, { openQueue }: Library, { name, load, size, batches }: Round): Promise<Phase> {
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
