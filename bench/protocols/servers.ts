/** The servers of a workload that uses another broker's protocol. All of them stay up for the whole workload. */
import { rmSync } from 'node:fs'
import { MeshmqBroker } from '../brokers/meshmq.ts'
import { findPeer, optionsApart } from '../brokers/programs.ts'
import { type BenchOptions, buildOf, type ContenderName, type PeerName, type ProtocolName } from '../options.ts'

/** The workload whose ports meshmq opens. `jobs` and `listeners` use the main port, and `python-calls` that of AMQP, which is always open. */
export type ServerKind = Exclude<ProtocolName, 'services' | 'features'>

export interface Server {
  /** The host and port of each node that accepts writes. The first one is for clients that use a single node. */
  readonly addresses: readonly string[]
  /** Where the first of these nodes listens for AMQP. Absent for other brokers. */
  readonly amqpUrl?: string
  /** The URL of each node of NATS, RabbitMQ, Redis or Socket.IO. */
  readonly peerUrls?: readonly string[]
  readonly pids: readonly number[]
  /** The time from the start of the processes until they were ready. */
  readonly startMs: number
  /** The number of committed log entries. Absent for other brokers. */
  logEntries?(): Promise<number>
  /** The size of a topic's records on one node. */
  storedBytes?(topic: string): Promise<number>
  /** The checkout of meshmq, unless it is this one. */
  readonly build?: string | undefined
  /** Kills all nodes, and starts them again. Absent for other brokers. */
  restart?(): Promise<void>
  stop(): Promise<void>
}

/** Starts a peer that is not a build of meshmq. */
export type StartPeer = (name: ContenderName, options: BenchOptions) => Promise<Server>

/** Starts NATS, RabbitMQ or Redis. */
export async function startPeer(name: ContenderName, options: BenchOptions): Promise<Server> {
  const start = findPeer(name as PeerName, options)
  if (start === undefined) throw new Error(`${name} is not installed: name its directory with --programs`)
  const startedMs = performance.now()
  const broker = await start()
  return {
    // The replicas of Redis accept no writes.
    addresses: [new URL(broker.urls[0]!).host],
    peerUrls: broker.urls,
    pids: broker.pids,
    startMs: performance.now() - startedMs,
    stop: () => broker.stop().then(() => rmSync(broker.directory, { recursive: true, force: true })),
  }
}

/** Starts meshmq and then each of `options.peers`, and adds them to `servers` by name. The caller stops them, also after a failure. */
export async function startServers(
  protocol: ServerKind,
  options: BenchOptions,
  startPeer: StartPeer,
  servers: Map<string, Server>,
): Promise<void> {
  servers.set('meshmq', await startMeshmq(protocol, options))
  for (const name of options.peers) {
    const build = buildOf(name)
    const own = optionsApart(options, servers.size)
    servers.set(name, await (build === undefined ? startPeer(name, own) : startMeshmq(protocol, { ...own, build })))
  }
}

async function startMeshmq(workload: ServerKind, options: BenchOptions): Promise<Server> {
  const protocol = workload === 'frameworks' || workload === 'large-scripts' ? 'redis' : workload
  const needsNoPort = protocol === 'jobs' || protocol === 'listeners' || protocol === 'python-calls'
  const startedMs = performance.now()
  const broker = await MeshmqBroker.start(needsNoPort ? options : { ...options, protocol }, options.nodes)
  const startMs = performance.now() - startedMs
  const { cluster, client } = broker
  const first = cluster.urls.indexOf(await cluster.clientUrl())
  const addresses = needsNoPort ? cluster.urls.map((url) => new URL(url).host) : cluster.protocolServers
  return {
    addresses: [...addresses.slice(first), ...addresses.slice(0, first)],
    amqpUrl: cluster.amqpUrls[first]!,
    get pids() {
      return cluster.pids
    },
    startMs,
    build: options.build,
    async restart() {
      await Promise.all(cluster.urls.map((_, i) => cluster.kill(i)))
      for (const i of cluster.urls.keys()) cluster.startNode(i)
      await cluster.ready()
    },
    logEntries: async () => (await cluster.status(first))?.commitIndex ?? Number.NaN,
    storedBytes: async (topic) => (await client.stream(topic).stats({ consistent: true })).bytes,
    stop: () => broker.stop().then(() => rmSync(broker.directory, { recursive: true, force: true })),
  }
}
