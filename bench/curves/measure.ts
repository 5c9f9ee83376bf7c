/** Measures the points of a curve, one after another, in one cluster. */
import { rmSync } from 'node:fs'
import { MeshmqBroker } from '../brokers/meshmq.ts'
import { inGroups } from '../in-groups.ts'
import { WARM_UP_MS } from '../roles/role.ts'
import { RoleProcess, timeoutFor } from '../roles/role-process.ts'
import { median, sleep } from '../stats/figures.ts'
import { cpuSeconds } from '../stats/system.ts'
import { type Curve, defaultLoad, type Load, loadAt } from './curves.ts'
import type { CurveOptions } from './options.ts'

/** CPU times are for a million deliveries. */
export interface Figures {
  /** Deliveries per second. */
  readonly rate: number
  readonly nodeCpuSeconds: number
  readonly clientCpuSeconds: number
  /** From the call of `publish` to the confirmation. */
  readonly p99Ms: number
}

export interface Point extends Figures {
  readonly x: number
}

/** The length of the first run in a new cluster, which is not counted. Meanwhile the nodes compile their code. */
const FIRST_RUN_SECONDS = 4
/** For thousands of connections and consumers. */
const SET_UP_TIMEOUT_MS = 120_000
const RESULT_TIMEOUT_MS = 60_000
const BACKLOG_WINDOW = 2_000

/** The cluster is replaced only when the next point needs another number of nodes. */
export async function* measureCurve(curve: Curve, options: CurveOptions): AsyncGenerator<Point> {
  const wanted = options.points.length === 0 ? curve.points : options.points
  let cluster: WarmCluster | undefined
  try {
    for (const x of wanted) {
      const load = loadAt(curve, x)
      if (cluster?.nodes !== load.nodes) {
        await cluster?.close()
        cluster = await WarmCluster.open(options, load.nodes)
      }
      yield { x, ...(await cluster.measure(load, options.seconds, options.reps)) }
    }
  } finally {
    await cluster?.close()
  }
}

/** A cluster that has been warmed up. */
class WarmCluster {
  readonly #options: CurveOptions
  readonly #broker: MeshmqBroker
  #names = 0

  static async open(options: CurveOptions, nodes: number): Promise<WarmCluster> {
    const cluster = new WarmCluster(options, await MeshmqBroker.start(options, nodes))
    try {
      await cluster.measure(defaultLoad, FIRST_RUN_SECONDS, 1)
      return cluster
    } catch (error) {
      await cluster.close()
      throw error
    }
  }

  private constructor(options: CurveOptions, broker: MeshmqBroker) {
    this.#options = options
    this.#broker = broker
  }

  get nodes(): number {
    return this.#broker.urls.length
  }

  async close(): Promise<void> {
    await this.#broker.stop()
    rmSync(this.#broker.directory, { recursive: true, force: true })
  }

  /** Declares the queues of this load, and runs it `reps` times. Returns the medians. */
  async measure(load: Load, seconds: number, reps: number): Promise<Figures> {
    const name = `curve${++this.#names}`
    const queue = (i: number) => this.#broker.client.queue(`${name}.${i % load.queues}`)
    await inGroups(load.queues, (i) => queue(i).declare())
    await inGroups(load.bindings, (i) => queue(i).bind(`${name}.${i % load.topics}.*`))
    if (load.backlog > 0) await this.#publishBacklog(`${name}.0.message`, load)
    const runs: Figures[] = []
    for (let i = 0; i < reps; i++) runs.push(await this.#run(name, load, seconds))
    await inGroups(load.queues, (i) => queue(i).delete())
    const medianOf = (figure: keyof Figures) => median(runs.map((run) => run[figure]))
    return {
      rate: medianOf('rate'),
      nodeCpuSeconds: medianOf('nodeCpuSeconds'),
      clientCpuSeconds: medianOf('clientCpuSeconds'),
      p99Ms: medianOf('p99Ms'),
    }
  }

  async #publishBacklog(topic: string, { backlog, size }: Load): Promise<void> {
    const server = await this.#broker.clientUrl()
    const until = { messages: backlog }
    const publisher = new RoleProcess(
      'publisher',
      { server, topic, size, window: BACKLOG_WINDOW, until },
      this.#options,
    )
    try {
      await publisher.ready()
      publisher.go()
      const { errors, lastError } = await publisher.result(timeoutFor(backlog))
      if (errors > 0) throw new Error(`${errors} publishes of the backlog failed: ${lastError}`)
    } finally {
      publisher.kill()
    }
  }

  async #run(name: string, load: Load, seconds: number): Promise<Figures> {
    const { nodes, bindings, backlog, ...traffic } = load
    const server = await this.#broker.clientUrl()
    const clients = new RoleProcess('closedLoop', { ...traffic, name, seconds, server }, this.#options)
    try {
      await clients.ready(SET_UP_TIMEOUT_MS)
      clients.go()
      await sleep(WARM_UP_MS)
      const before = cpuSeconds(this.#broker.pids)
      await sleep(seconds * 1000)
      const nodeCpuSeconds = cpuSeconds(this.#broker.pids) - before
      const { rate, latency, errors, lastError, cpuSeconds: own } = await clients.result(RESULT_TIMEOUT_MS)
      if (errors > 0) throw new Error(`${errors} publishes failed: ${lastError}`)
      if (rate === 0) throw new Error(`nothing was delivered in ${seconds} s`)
      const millions = (rate * seconds) / 1e6
      return {
        rate,
        nodeCpuSeconds: nodeCpuSeconds / millions,
        clientCpuSeconds: own / millions,
        p99Ms: latency.p99Ms,
      }
    } finally {
      clients.kill()
    }
  }
}
