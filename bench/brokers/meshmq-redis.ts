/** Three nodes of the built package, used through the protocol of Redis. */
import { readBuild } from '../build.ts'
import type { BenchOptions } from '../options.ts'
import type { Broker } from './broker.ts'
import { BenchCluster } from './cluster.ts'
import { CONFIRMS } from './meshmq.ts'
import { RedisProtocolBroker } from './redis-protocol.ts'

export async function startMeshmqRedis(options: BenchOptions): Promise<Broker> {
  const cluster = await BenchCluster.start({ ...options, protocol: 'redis' })
  const url = `redis://${cluster.protocolServers[cluster.urls.indexOf(await cluster.clientUrl())]}`
  return new MeshmqRedisBroker(readBuild(options.build).version, cluster, url)
}

class MeshmqRedisBroker extends RedisProtocolBroker {
  readonly version: string
  readonly confirms = CONFIRMS
  readonly urls: readonly string[]
  readonly directory: string
  readonly #cluster: BenchCluster

  constructor(version: string, cluster: BenchCluster, url: string) {
    super(url)
    this.version = version
    this.urls = cluster.protocolServers.map((server) => `redis://${server}`)
    this.directory = cluster.directory
    this.#cluster = cluster
  }

  get pids(): readonly number[] {
    return this.#cluster.pids
  }

  protected stopNodes(): Promise<void> {
    return this.#cluster.stop()
  }
}
