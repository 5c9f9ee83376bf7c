/**
 * `mixed-sizes`: the latency of small publishes at a fixed rate, alone and beside another client that publishes large
 * messages at full rate.
 */
import { PACED_BYTES_MIN } from '../roles/paced-publisher.ts'
import { timeoutFor } from '../roles/role-process.ts'
import { sleep } from '../stats/figures.ts'
import { countOf } from '../stats/tally.ts'
import { windowFor } from './byte-limits.ts'
import { electionsOf } from './sampling.ts'
import type { Bench, Figures, Row } from './workload.ts'

const PER_SECOND = 1_000

/** `largeSize` is undefined for the row without the other client. */
export async function mixedSizesWorkload(bench: Bench, size: number, largeSize: number | undefined): Promise<Row> {
  const { rate = PER_SECOND, reps } = bench.options
  if (size < PACED_BYTES_MIN) throw new Error(`mixed-sizes needs a --size of at least ${PACED_BYTES_MIN}`)
  const runs: Figures[] = []
  for (let i = 0; i < reps; i++) runs.push(await mixOnce(bench, size, rate, largeSize))
  const other =
    largeSize === undefined ? 'alone' : `beside ${largeSize} B, ${windowFor(bench.options, largeSize)} in flight`
  return {
    name: `mixed-sizes ${size} B at ${rate.toLocaleString('en-US')}/s, ${other}`,
    runs,
    problems: bench.problems,
  }
}

async function mixOnce(bench: Bench, size: number, perSecond: number, largeSize: number | undefined): Promise<Figures> {
  const { cluster, options } = bench
  const { topic, queues } = await bench.declareQueues(1)
  const server = await cluster.clientUrl()
  const publisher = await bench.role('pacedPublisher', { servers: [server], topic, size, perSecond })
  const runLarge = largeSize === undefined ? async () => Number.NaN : await prepareLarge(bench, server, largeSize)
  const runSmall = async () => {
    publisher.go()
    await sleep(options.warmUpSeconds * 1000)
    // The first sample ends the warm-up.
    await publisher.sample()
    const startedAt = performance.now()
    await sleep(options.seconds * 1000)
    const { count } = await publisher.sample()
    const rate = (count / (performance.now() - startedAt)) * 1000
    publisher.stop()
    return { rate, ...(await publisher.result(timeoutFor(perSecond, size))) }
  }
  const electionsBefore = await electionsOf(cluster)
  const { result, nodeBytes } = await bench.measure(() => Promise.all([runSmall(), runLarge()]))
  const elections = (await electionsOf(cluster)) - electionsBefore
  const [{ confirmed, errors, lastError, rate, whole }, largeBytesPerSecond] = result
  if (errors > 0) bench.problem(`${errors} small publishes failed: ${lastError}`)
  if (elections !== 0) bench.problem(`the nodes started ${elections} elections`)
  await bench.checkStored(queues[0]!, countOf(confirmed))
  await bench.deleteQueues(queues)
  return {
    'confirmed/s': rate,
    'p50 ms': whole.p50Ms,
    'p99 ms': whole.p99Ms,
    'max ms': whole.maxMs,
    'large MB/s': largeBytesPerSecond / 1e6,
    elections,
    'node MB': nodeBytes / 1e6,
  }
}

/** Connects the client of the large messages. The returned function runs it, and resolves with its bytes per second. */
async function prepareLarge(bench: Bench, server: string, size: number): Promise<() => Promise<number>> {
  const { warmUpSeconds, seconds } = bench.options
  const window = windowFor(bench.options, size)
  const { topic, queues } = await bench.declareQueues(1)
  const publisher = await bench.role('publisher', { server, topic, size, window, until: { warmUpSeconds, seconds } })
  return async () => {
    publisher.go()
    const timeoutMs = (warmUpSeconds + seconds) * 1000 + timeoutFor(window, size)
    const { acked, errors, lastError, rate } = await publisher.result(timeoutMs)
    if (errors > 0) bench.problem(`${errors} large publishes failed: ${lastError}`)
    await bench.checkStored(queues[0]!, acked)
    await bench.deleteQueues(queues)
    return rate * size
  }
}
