/** Real nodes and clients in one process, with an in-memory environment (environment.ts). */
import type { Client } from '../../../client/index.ts'
import { readCheckpoint } from '../../../node/checkpointing/read-checkpoint.ts'
import { type NodeConfig, parseNodeOptions } from '../../../node/config/config.ts'
import { GROUP, NodeCore } from '../../../node/core/core.ts'
import { selfOf } from '../../../node/peers/handshake.ts'
import { Mesh } from '../../../node/peers/mesh.ts'
import type { DialHandlers, PeerSocket } from '../../../node/peers/mesh-options.ts'
import { openStorage } from '../../../node/storage/open-storage.ts'
import { MemoryStore } from '../../../node/testing/memory-store.ts'
import { TestClock } from '../../../node/testing/test-clock.ts'
import { Random } from '../../../test/support/random.ts'
import { CountingFiles, connectRemote, connectTo, countedClock, countsOf, peerSockets, Usage } from './environment.ts'
import type { Work, Workload } from './workload.ts'

const HOUR_MS = 3_600_000
/** Only an identifier: no socket is opened. */
const urlOf = (id: string) => `ws://127.0.0.1:${id.slice(1)}`

/** The parts of the leader that an adapter needs. */
export interface Leader {
  readonly core: NodeCore
  readonly config: NodeConfig
  /** Returns the two ends of a new connection. */
  socketPair(): PeerSocket[]
}

/** Handles messages with these clients: one of the leader, and one of another node if there is one. */
export type Handle = (cluster: {
  readonly near: Client
  readonly far: Client
  readonly leader: Leader
  /** Connects a further client to the leader, as if from another process. */
  readonly connectRemote: () => Promise<Client>
}) => Promise<(messages: number) => Promise<void>>

/**
 * With `readsLog`, Raft caches no entries, so messages are read from the disk. These reads are counted too.
 * `countsEncodings` is for workloads with clients from `connectRemote`.
 */
export function clusterWorkload(
  nodes: number,
  messages: number,
  begin: Handle,
  { readsLog = false, countsEncodings = false } = {},
): Workload {
  return { messages, start: () => new Cluster(nodes, readsLog).start(begin, countsEncodings) }
}

class Cluster {
  readonly #usage = new Usage()
  readonly #time = new TestClock()
  readonly #clock = countedClock(this.#time, this.#usage)
  readonly #random = new Random(1)
  readonly #ids: readonly string[]
  /** By URL. */
  readonly #meshes = new Map<string, Mesh>()
  readonly #readsLog: boolean

  constructor(nodes: number, readsLog: boolean) {
    this.#readsLog = readsLog
    this.#ids = Array.from({ length: nodes }, (_, i) => `n${i + 1}`)
  }

  async start(begin: Handle, countsEncodings: boolean): Promise<Work> {
    const time = this.#time
    const run = await time.passUntil(this.#begin(begin))
    return {
      prepare: (messages) => () => time.passUntil(run(messages)),
      counts: () => ({
        ...countsOf(this.#usage, this.#readsLog),
        ...(countsEncodings && { encodings: this.#usage.encodings }),
      }),
    }
  }

  async #begin(begin: Handle): Promise<(messages: number) => Promise<void>> {
    const cores = await Promise.all(this.#ids.map((id) => this.#makeNode(id)))
    for (const core of cores) core.start()
    await Promise.all(cores.map(({ readiness }) => readiness.ready()))
    const leader = cores.find(({ replica }) => replica.role.role === 'leader')!
    const other = cores.find((core) => core !== leader) ?? leader
    const connect = (core: NodeCore, name: string) =>
      connectTo(core, { servers: urlOf('n1'), name, logger: false }, this.#clock, this.#usage)
    const config = this.#configOf(this.#ids[cores.indexOf(leader)]!)
    return begin({
      near: await connect(leader, 'near'),
      far: await connect(other, 'far'),
      connectRemote: () => connectRemote(leader, { servers: urlOf('n1'), logger: false }, this.#clock, this.#usage),
      leader: { core: leader, config, socketPair: () => peerSockets(this.#clock, this.#usage) },
    })
  }

  #configOf(id: string): NodeConfig {
    const cluster = Object.fromEntries(this.#ids.map((each) => [each, urlOf(each)]))
    const cache = this.#readsLog && { entryCacheBytes: 0 }
    return parseNodeOptions({ id, listen: '127.0.0.1:0', dataDir: '/', cluster, logger: false, ...cache })
  }

  async #makeNode(id: string): Promise<NodeCore> {
    const clock = this.#clock
    const usage = this.#usage
    const random = this.#random.fork()
    const config = this.#configOf(id)
    const wallNow = () => clock.wallMs()
    const storage = await openStorage({
      files: new CountingFiles(clock, usage, this.#readsLog),
      dataDir: config.dataDir,
      nodeId: id,
      openStore: async () => new MemoryStore(),
      group: GROUP,
      alone: this.#ids.length === 1,
      segmentBytes: config.segmentBytes,
      generateIncarnation: () => id,
      wallNow,
      clock,
    })
    const mesh: Mesh = new Mesh({
      cluster: config.clusterName,
      secret: config.secret,
      self: selfOf(storage.identity, undefined, () => core.machineUpgrade.versions, config.advertise),
      group: GROUP,
      clock,
      random: () => random.fraction(),
      dial: (url, _, handlers) => clock.defer(() => this.#connect(url, handlers)),
      logger: config.logger,
      bufferBytesMax: config.peerBufferBytesMax,
      handshakeTimeoutMs: config.handshakeTimeoutMs,
      pingIntervalMs: HOUR_MS,
    })
    this.#meshes.set(urlOf(id), mesh)
    const core: NodeCore = new NodeCore({
      config,
      storage,
      recovered: await readCheckpoint(storage.checkpoints),
      mesh,
      clock,
      wallNow,
      random: () => random.fraction(),
      generateClusterId: () => 'guard',
      generateNonce: () => random.uint32(),
      onFailed: (failure) => void Promise.reject(failure),
    })
    return core
  }

  #connect(url: string, handlers: DialHandlers): void {
    const [dialing, accepting] = peerSockets(this.#clock, this.#usage)
    dialing!.onClose(() => handlers.onClose())
    this.#meshes.get(url)!.accept(accepting!)
    handlers.onOpen(dialing!)
  }
}
