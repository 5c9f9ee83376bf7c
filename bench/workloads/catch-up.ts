/**
 * `catch-up`: a follower is killed and misses more messages than the logs of the other nodes still hold. Then it
 * restarts while a client keeps publishing. Measures the time to catch up, and the effect on that client's latency.
 */
import { nodeId } from '../brokers/cluster.ts'
import { sleep, wallMs } from '../stats/figures.ts'
import { publishBacklog } from './backlog.ts'
import { backlogFor, messagesMaxFor } from './byte-limits.ts'
import type { Bench, Row } from './workload.ts'

/** How many seconds the client publishes after the follower's restart. */
const MEANWHILE_SECONDS = 10
const CATCH_UP_TIMEOUT_MS = 120_000
const POLL_MS = 20

export async function catchUpWorkload(bench: Bench, size: number): Promise<Row> {
  const runs: Record<string, number>[] = []
  for (let i = 0; i < bench.options.reps; i++) runs.push(await catchUpOnce(bench, size))
  return {
    name: `catch-up ${size} B, ${backlogFor(bench.options, size)} missed`,
    runs,
    problems: bench.problems.splice(0),
  }
}

async function catchUpOnce(bench: Bench, size: number): Promise<Record<string, number>> {
  const { cluster, options } = bench
  const { topic, queues } = await bench.declareQueues(1)
  const victim = ((await cluster.leader()) + 2) % cluster.urls.length
  const server = await cluster.clientUrl()
  await cluster.kill(victim)
  await publishBacklog(bench, topic, size)
  const until = {
    warmUpSeconds: options.warmUpSeconds,
    seconds: MEANWHILE_SECONDS,
    messagesMax: messagesMaxFor(options, size),
  }
  const publisher = await bench.role('publisher', { server, topic, size, window: 1, until })
  publisher.go()
  // The node starts after the publisher's warm-up, in which latencies do not count.
  await sleep(options.warmUpSeconds * 1000)
  const startedMs = wallMs()
  const wanted = (await cluster.status(await cluster.leader()))!.commitIndex
  cluster.startNode(victim)
  const installed = await caughtUp(bench, victim, wanted)
  const caughtUpMs = wallMs() - startedMs
  const meanwhile = await publisher.result((MEANWHILE_SECONDS + 60) * 1000)
  if (meanwhile.errors > 0) bench.problem(`${meanwhile.errors} publishes failed while ${nodeId(victim)} caught up`)
  await compareStates(bench)
  await bench.deleteQueues(queues)
  return {
    'caught up ms': caughtUpMs,
    'checkpoint installed': Number(installed),
    'msgs/s meanwhile': meanwhile.rate,
    'p50 ms': meanwhile.latency.p50Ms,
    'p99 ms': meanwhile.latency.p99Ms,
    'max ms': meanwhile.latency.maxMs,
  }
}

/**
 * Resolves once the node has applied `index`. True if it needed a checkpoint, since the logs of the other nodes begin
 * later.
 */
async function caughtUp({ cluster }: Bench, node: number, index: number): Promise<boolean> {
  const deadline = performance.now() + CATCH_UP_TIMEOUT_MS
  let installed = false
  while (performance.now() < deadline) {
    const status = await cluster.status(node)
    installed ||= status?.installing !== undefined
    if (status !== undefined && status.appliedIndex >= index) return installed
    await sleep(POLL_MS)
  }
  throw new Error(`${nodeId(node)} has not caught up after ${CATCH_UP_TIMEOUT_MS} ms`)
}

/** Checks that all replicas hold the same state once they have applied the same entries. */
async function compareStates(bench: Bench): Promise<void> {
  for (let attempt = 0; attempt < 100; attempt++) {
    const states = await Promise.all(bench.cluster.urls.map((_, i) => bench.cluster.status(i, { stateHash: true })))
    if (new Set(states.map((state) => state?.appliedIndex)).size === 1) {
      if (new Set(states.map((state) => state?.stateHash)).size > 1) bench.problem('replicas differ in state')
      return
    }
    await sleep(POLL_MS)
  }
  bench.problem('the replicas did not reach the same index')
}
