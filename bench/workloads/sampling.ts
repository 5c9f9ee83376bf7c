/** Samples the figures of nodes and paced clients while a long run lasts, and writes each sample to a file at once. */
import { appendFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { type BenchCluster, nodeId } from '../brokers/cluster.ts'
import type { ClientSample } from '../roles/interval.ts'
import type { RoleProcess } from '../roles/role-process.ts'
import { sleep, wallMs } from '../stats/figures.ts'
import { bytesIn, waitedForCoreMs } from '../stats/system.ts'

export interface NodeSample {
  readonly node: string
  /** The start of its process, in Unix time. Distinguishes the processes of a node that was restarted. */
  readonly startedSeconds: number
  readonly isLeader: boolean
  readonly residentBytes: number
  readonly heapBytes: number
  readonly openFiles: number
  readonly dataBytes: number
  /** Event-loop delay since the last sample: the 99th percentile, and the longest. */
  readonly loopP99Ms: number
  readonly loopStallMs: number
  /** How long its main thread has waited for a core since the start of the process. */
  readonly waitedForCoreMs: number
  readonly checkpoints: number
  /** The first entry that the log still holds. Compaction raises it. */
  readonly firstIndex: number
  readonly elections: number
  /** Writes of the log that took more than 50 ms. */
  readonly slowSyncs: number
}

export interface Sample {
  /** Since the clients began. */
  readonly atSeconds: number
  /** The length of the interval that ends now. */
  readonly seconds: number
  /** The node that was killed and was not ready again at the start of this interval. */
  readonly disturbedBy: string | undefined
  /** The nodes that responded. */
  readonly nodes: readonly NodeSample[]
  readonly publisher: ClientSample
  readonly consumer: ClientSample | undefined
  /** Memory of the benchmark's main process. */
  readonly benchBytes: number
}

export interface SampledClients {
  readonly publisher: RoleProcess<'pacedPublisher'>
  readonly consumer?: RoleProcess<'pacedConsumer'>
}

const syncs = 'meshmq_wal_sync_duration_seconds'
const ELECTIONS = 'meshmq_raft_elections_total'

/** V8 has not yet compiled much of the code of a client that has just started. */
export const WARM_UP_SECONDS = 5

export class Sampler {
  readonly #cluster: BenchCluster
  readonly #clients: SampledClients
  readonly #file: string
  readonly #startedMs = wallMs()
  #takenMs = this.#startedMs

  /**
   * Starts the clients, and resolves after a warm-up that is not sampled. The file gets one line of JSON for `about`,
   * and one for each sample.
   */
  static async start(cluster: BenchCluster, clients: SampledClients, file: string, about: object): Promise<Sampler> {
    clients.consumer?.go()
    clients.publisher.go()
    await sleep(WARM_UP_SECONDS * 1000)
    // The first sample resets the interval statistics of nodes and clients, and is discarded.
    await new Sampler(cluster, clients, file).#take(undefined)
    writeFileSync(file, `${JSON.stringify(about)}\n`)
    return new Sampler(cluster, clients, file)
  }

  private constructor(cluster: BenchCluster, clients: SampledClients, file: string) {
    this.#cluster = cluster
    this.#clients = clients
    this.#file = file
  }

  /** Takes a sample each `everySeconds`, for `seconds`. Calls `between` after each of them. */
  async run(
    everySeconds: number,
    seconds: number,
    between: (elapsedSeconds: number) => Promise<string | undefined> = async () => undefined,
  ): Promise<Sample[]> {
    const samples: Sample[] = []
    let disturbedBy: string | undefined
    for (let elapsed = everySeconds; elapsed <= seconds; elapsed += everySeconds) {
      await sleep(this.#startedMs + elapsed * 1000 - wallMs())
      const sample = await this.#take(disturbedBy)
      appendFileSync(this.#file, `${JSON.stringify(sample)}\n`)
      samples.push(sample)
      disturbedBy = await between(elapsed)
    }
    return samples
  }

  async #take(disturbedBy: string | undefined): Promise<Sample> {
    const { publisher, consumer } = this.#clients
    const now = wallMs()
    const [atSeconds, seconds] = [(now - this.#startedMs) / 1000, (now - this.#takenMs) / 1000]
    this.#takenMs = now
    const [published, consumed, ...nodes] = await Promise.all([
      publisher.sample(),
      consumer?.sample(),
      ...this.#cluster.urls.map((_, i) => sampleNode(this.#cluster, i)),
    ])
    return {
      atSeconds,
      seconds,
      disturbedBy,
      nodes: nodes.filter((node) => node !== undefined),
      publisher: published,
      consumer: consumed,
      benchBytes: process.memoryUsage.rss(),
    }
  }
}

/** The elections that the nodes have started so far. Throws if a node does not respond. */
export async function electionsOf(cluster: BenchCluster): Promise<number> {
  let elections = 0
  for (let i = 0; i < cluster.urls.length; i++) {
    const text = await cluster.metrics(i)
    if (text === undefined) throw new Error(`${nodeId(i)} does not respond`)
    elections += metricOf(text, ELECTIONS)
  }
  return elections
}

/** Undefined if the node does not respond. */
async function sampleNode(cluster: BenchCluster, i: number): Promise<NodeSample | undefined> {
  const [text, pid] = [await cluster.metrics(i), cluster.pid(i)]
  if (text === undefined || pid === undefined) return undefined
  const value = (name: string) => metricOf(text, name)
  return {
    node: nodeId(i),
    startedSeconds: value('process_start_time_seconds'),
    isLeader: value('meshmq_raft_is_leader') === 1,
    residentBytes: value('process_resident_memory_bytes'),
    heapBytes: value('nodejs_heap_size_used_bytes'),
    openFiles: value('process_open_fds'),
    dataBytes: await bytesIn(path.join(cluster.directory, nodeId(i))),
    loopP99Ms: value('nodejs_eventloop_lag_p99_seconds') * 1000,
    loopStallMs: value('meshmq_event_loop_stall_max_seconds') * 1000,
    waitedForCoreMs: waitedForCoreMs(pid),
    checkpoints: value('meshmq_checkpoints_total'),
    firstIndex: value('meshmq_raft_first_index'),
    elections: value(ELECTIONS),
    slowSyncs: value(`${syncs}_count`) - value(`${syncs}_bucket{le="0.05"}`),
  }
}

/** The value of a series in Prometheus' text format, or of a metric's first series. NaN if there is none. */
function metricOf(text: string, name: string): number {
  const line = new RegExp(`^${name}(?:\\{.*\\})? (\\S+)`, 'm').exec(text)
  return Number(line?.[1] ?? Number.NaN)
}
