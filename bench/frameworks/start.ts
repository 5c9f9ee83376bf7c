/** `start`: how long a node with many jobs of BullMQ takes to start after a kill under full load. */
import type { BenchCluster } from '../brokers/cluster.ts'
import { MeshmqBroker } from '../brokers/meshmq.ts'
import { CONCURRENCY } from '../jobs/job-queue.ts'
import type { BenchOptions } from '../options.ts'
import { sleep } from '../stats/figures.ts'
import { cpuSeconds } from '../stats/system.ts'
import { Bench, type Figures, type Row, runOn } from '../workloads/workload.ts'

const JOBS = 500_000
const BATCH = 100
const POLL_MS = 10
/** With BullMQ's own backoff, the load could resume up to 20 s after a start. */
const RECONNECT_MS = 200

export async function* startRows(options: BenchOptions, stopped: AbortSignal): AsyncGenerator<Row> {
  const jobs = options.backlog ?? JOBS
  const bench = new Bench(options, await MeshmqBroker.start({ ...options, protocol: 'redis' }, 1))
  const runs = await runOn(bench, () => measure(bench, jobs, stopped), stopped)
  yield { name: `start, ${jobs} jobs`, runs, problems: bench.problems }
}

async function measure(bench: Bench, jobs: number, stopped: AbortSignal): Promise<Figures[]> {
  const { cluster, options } = bench
  await bench.client.close()
  const { Queue, Worker } = await import('bullmq')
  const connection = {
    host: '127.0.0.1',
    port: Number(cluster.protocolServers[0]!.split(':')[1]),
    retryStrategy: () => RECONNECT_MS,
  }
  // The clients report each kill as an error, and then reconnect.
  const ignore = () => {}
  const queue = new Queue('start', { connection }).on('error', ignore)
  const job = { name: 'job', data: { text: 'x'.repeat(options.sizes[0]!) }, opts: { removeOnComplete: true } }
  let [added, handled, isLoaded] = [0, 0, true]
  const add = async () => {
    await queue.addBulk(Array(BATCH).fill(job))
    added += BATCH
  }
  while (added < jobs) await add()
  const worker = new Worker('start', async () => void handled++, { connection, concurrency: CONCURRENCY })
  worker.on('error', ignore)
  const refill = async () => {
    while (isLoaded) await (added - handled < jobs ? add().catch(() => sleep(POLL_MS)) : sleep(POLL_MS))
  }
  const refilled = refill()
  try {
    const runs: Figures[] = []
    for (let run = 0; run < options.reps; run++) {
      for (const before = handled; handled === before && !stopped.aborted;) await sleep(POLL_MS)
      // The runs have different lengths, so that the kills come at different times between two checkpoints.
      await sleep(1000 * options.seconds * (1 + run / options.reps))
      runs.push(await restart(cluster))
    }
    isLoaded = false
    await Promise.all([refilled, worker.close()])
    const left = await queue.getJobCountByTypes('waiting', 'active')
    if (left < added - handled) bench.problem(`${added - handled - left} jobs are lost`)
    return runs
  } finally {
    isLoaded = false
    await Promise.all([worker.close(true), queue.close()])
  }
}

/** A node responds to HTTP once it has loaded its checkpoint, and is ready once it has replayed the log. */
async function restart(cluster: BenchCluster): Promise<Figures> {
  await cluster.kill(0)
  const startMs = performance.now()
  cluster.startNode(0)
  while (cluster.pid(0) !== undefined && (await cluster.status(0)) === undefined) await sleep(POLL_MS)
  const loadedMs = performance.now()
  await cluster.ready()
  const readyMs = performance.now()
  return { 'start ms': readyMs - startMs, 'replay ms': readyMs - loadedMs, 'CPU s': cpuSeconds(cluster.pids) }
}
