/** Three nodes of the built package, used through AMQP. */
import { readBuild } from '../build.ts'
import type { BenchOptions } from '../options.ts'
import { AmqpBroker } from './amqp.ts'
import type { Broker } from './broker.ts'
import { BenchCluster } from './cluster.ts'
import { CONFIRMS } from './meshmq.ts'

export async function startMeshmqAmqp(options: BenchOptions): Promise<Broker> {
  const cluster = await BenchCluster.start(options)
  return new MeshmqAmqpBroker(options, cluster, await cluster.leader())
}

class MeshmqAmqpBroker extends AmqpBroker {
  readonly version: string
  readonly confirms = CONFIRMS
  readonly #cluster: BenchCluster

  constructor(options: BenchOptions, cluster: BenchCluster, leader: number) {
    super(options)
    this.version = readBuild(options.build).version
    this.#cluster = cluster
    this.leader = leader
  }

  get urls(): readonly string[] {
    return this.#cluster.amqpUrls
  }

  get pids(): readonly number[] {
    return this.#cluster.pids
  }

  get directory(): string {
    return this.#cluster.directory
  }

  /** Every node has all queues. */
  protected async replicas(): Promise<number> {
    return this.urls.length
  }

  protected stopNodes(): Promise<void> {
    return this.#cluster.stop()
  }
}
