/** Nodes of the built package, used through the SDK. */
import type { Client, QueueOptions } from '../../client/index.ts'
import { readBuild } from '../build.ts'
import { loadSdk } from '../clients/meshmq.ts'
import type { Broker } from './broker.ts'
import { BenchCluster, type ClusterOptions } from './cluster.ts'

export const CONFIRMS = 'a majority has synced the message'

export class MeshmqBroker implements Broker {
  readonly version: string
  readonly confirms = CONFIRMS
  readonly cluster: BenchCluster
  /** A client for declaring and inspecting queues. */
  readonly client: Client
  readonly #streams = new Set<string>()

  static async start(options: ClusterOptions, nodes?: number): Promise<MeshmqBroker> {
    const cluster = await BenchCluster.start(options, nodes)
    try {
      const { connect } = await loadSdk(options.build)
      return new MeshmqBroker(readBuild(options.build).version, cluster, await connect({ servers: [...cluster.urls] }))
    } catch (error) {
      await cluster.stop()
      throw error
    }
  }

  private constructor(version: string, cluster: BenchCluster, client: Client) {
    this.version = version
    this.cluster = cluster
    this.client = client
  }

  get urls(): readonly string[] {
    return this.cluster.urls
  }

  get pids(): readonly number[] {
    return this.cluster.pids
  }

  get directory(): string {
    return this.cluster.directory
  }

  async declare(topic: string, queues: readonly string[], settings: QueueOptions): Promise<void> {
    for (const name of queues) {
      const queue = this.client.queue(name)
      await queue.declare(settings)
      await queue.bind(topic)
    }
  }

  async declareStream(name: string): Promise<void> {
    await this.client.stream(name).declare({ retention: 'forever' })
    this.#streams.add(name)
  }

  clientUrl(): Promise<string> {
    return this.cluster.clientUrl()
  }

  /** The ready and in-flight messages, by a consistent read. */
  async messagesIn(queue: string): Promise<number> {
    if (this.#streams.has(queue)) return (await this.client.stream(queue).stats({ consistent: true })).messages
    const { ready, unsettled } = await this.client.queue(queue).stats({ consistent: true })
    return ready + unsettled
  }

  async delete(queues: readonly string[]): Promise<void> {
    for (const name of queues)
      await (this.#streams.delete(name) ? this.client.stream(name) : this.client.queue(name)).delete()
  }

  async stop(): Promise<void> {
    await this.client.close()
    await this.cluster.stop()
  }
}
