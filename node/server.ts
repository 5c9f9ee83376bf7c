/**
 * A node in this process. It opens the storage, gives a core (node/core/core.ts) real sockets, files and time, starts
 * the listeners and adapters, and closes all of them on stop.
 */

import { customAlphabet, nanoid } from 'nanoid'
import { type Client, type ConnectOptions, connectWith } from '../client/index.ts'
import { MeshError } from '../wire/errors.ts'
import { Protocol } from '../wire/model/protocol-defaults.ts'
import { adapterContextOf } from './adapter-context.ts'
import { adapters as builtInAdapters } from './adapters/list.ts'
import type { AdapterList, OptionsOfAdapters } from './adapters/shared/adapter.ts'
import { connectAsCaller, createAdapterServers } from './adapters/shared/host.ts'
import { credentialsOf } from './adapters/shared/login.ts'
import { AT_CONNECTION_LIMIT, type TcpServer } from './adapters/shared/tcp-server.ts'
import {
  type AdapterStatus,
  type ClusterControl,
  type ManagementSource,
  type MessagePublisher,
  NodeMetrics,
  type NodeStatus,
  processDescriber,
} from './admin/index.ts'
import { fetchDocument } from './auth/fetch-document.ts'
import { atMostEvery, backgroundClock, systemClock } from './base/clock.ts'
import { withinHeap } from './base/memory-budget.ts'
import { residentBytes } from './base/resident-memory.ts'
import { stoppedError } from './base/stopped.ts'
import { S3Client } from './bucket/s3/client.ts'
import { HttpCalls, OPEN_BYTES_MAX } from './calls/http-calls.ts'
import { readCheckpoint } from './checkpointing/read-checkpoint.ts'
import { formatHostPort, type HostPort } from './config/address.ts'
import { foundersOf, type NodeConfig, parseNodeOptions } from './config/config.ts'
import type { BaseNodeOptions } from './config/options.ts'
import { connectionTimersOf } from './config/peer-timeout.ts'
import { logStart } from './config/startup-warnings.ts'
import { GROUP, NodeCore } from './core/core.ts'
import { StallDetector } from './disk/stall-detector.ts'
import { LABEL_CHARS, labelAlphabet, labelledClusterId } from './gateway/cluster-label.ts'
import { ClientListener } from './listeners/client-listener.ts'
import { HttpClients } from './listeners/http-clients.ts'
import { HttpListener } from './listeners/http-listener.ts'
import { HttpPort } from './listeners/http-port.ts'
import { inProcessSockets } from './listeners/in-process-socket.ts'
import type { Listener } from './listeners/listener.ts'
import { OriginGuard } from './listeners/origin-guard.ts'
import { PeerListener } from './listeners/peer-listener.ts'
import type { Logger } from './logging/logger.ts'
import { RepeatedLines } from './logging/repeated-lines.ts'
import { Diagnostics } from './members/diagnostics.ts'
import { HeapWatch } from './memory/heap-watch.ts'
import { ProcessHeap } from './memory/process-heap.ts'
import { descriptorLimit, FileDescriptors, openDescriptors } from './net/file-descriptors.ts'
import type { FrameSocket } from './net/frame-socket.ts'
import { Certificates } from './net/tls/certificates.ts'
import { selfOf } from './peers/handshake.ts'
import { Mesh } from './peers/mesh.ts'
import type { DialHandlers } from './peers/mesh-options.ts'
import { PeerClocks } from './peers/peer-clocks.ts'
import { dialPeer } from './peers/peer-sockets.ts'
import { findScriptHostProblem } from './redis-keyspace/lua/self-test.ts'
import type { RecoveredState } from './replica/replica.ts'
import { Nonces } from './requests/nonces.ts'
import type { Files } from './storage/files/files.ts'
import { nodeFiles } from './storage/files/node-files.ts'
import { retryingFiles } from './storage/files/retrying-files.ts'
import { ShortageRetry } from './storage/files/shortage-retry.ts'
import { type NodeStorage, openStorage } from './storage/open-storage.ts'
import { LevelStore, type LevelStoreOptions } from './storage/store/level-store.ts'

/** While file descriptors or memory are exhausted, the error is logged at most once in this many milliseconds. */
const LOG_INTERVAL_MS = 10_000

const generateLabel = customAlphabet(labelAlphabet, LABEL_CHARS)

/** Replaceable dependencies of a node, such as the file system, which are not part of the node's configuration. */
export interface NodeExtras<List extends AdapterList> {
  /** The file system. Default: the real one. */
  readonly files?: Files
  /** The same file system, for the log. Default: `files`. */
  readonly logFiles?: Files
  readonly claimLockFile?: LevelStoreOptions['claimLockFile']
  /** The protocol adapters that the options can enable. Default: those of node/adapters/list.ts. */
  readonly adapters?: List
  /** Whether the node keeps running after its removal, so that an operator can add it again. Default: it fails. */
  readonly outlivesRemoval?: boolean
  /** Whether a node with `join` asks to vote while the cluster has fewer than three voters. Default: it does not. */
  readonly votesIfNeeded?: boolean
}

interface NodeParts {
  readonly config: NodeConfig
  readonly storage: NodeStorage
  readonly heap: HeapWatch
  readonly metrics: NodeMetrics
  readonly shortageRetry: ShortageRetry
  /** The process's limit of open files. */
  readonly limit: number | undefined
  readonly recovered: RecoveredState | undefined
  readonly repeatedLines: RepeatedLines
  readonly certificates: Certificates | undefined
  readonly adapters: AdapterList
  readonly failsWhenRemoved: boolean
  readonly votesIfNeeded: boolean
}

export class Node {
  readonly config: NodeConfig
  /**
   * Rejects when the node has stopped itself after a disk failure, corruption or a violated invariant. Acknowledged
   * messages are safe. An unhandled rejection ends the process. Never resolves.
   */
  readonly failed: Promise<never>
  readonly #hasStopped = Promise.withResolvers<void>()
  /** Resolves when the node has stopped, for whatever reason. */
  readonly stopped = this.#hasStopped.promise
  readonly #storage: NodeStorage
  readonly #heap: HeapWatch
  readonly #metrics: NodeMetrics
  readonly #repeatedLines: RepeatedLines
  /** The random token with which in-process clients log in by default. It grants all permissions. */
  readonly #ownToken = nanoid()
  /** The node's services for the program that embeds it. */
  readonly host = {
    token: this.#ownToken,
    adopt: (socket: FrameSocket): void => this.#core.gateway.adoptHost(socket),
    reportProblem: (problem: string | undefined): void => {
      this.#core.report.hostProblem = problem
    },
  }
  readonly #clocks = new PeerClocks(Date.now, systemClock.now)
  readonly #diagnostics: Diagnostics
  readonly #mesh: Mesh
  readonly #core: NodeCore
  readonly #port: HttpPort
  readonly #listeners: readonly Listener[]
  readonly #adapterServers: ReadonlyMap<string, TcpServer>
  readonly #httpClients = new HttpClients({
    clock: backgroundClock,
    hasMessageQuotas: (user) => this.#core.replica.machine.users.hasMessageQuotas(user),
    connectionsMax: (user = '') => {
      const { connectionsMax } = this.config
      return Math.min(
        connectionsMax,
        this.#core.replica.machine.users.stored(user)?.quotas.connections ?? connectionsMax,
      )
    },
    connect: (signal, user) => {
      const options = { name: 'http', logger: false, signal } as const
      if (user === undefined) return this.#connectTo(this.#core.gateway, options)
      // Many tokens share this client, so it has no deadline and no subject. Each call checks and names its own.
      const verifiedUser = { name: user.name, principal: user.principal, proof: user.proof! }
      const remote = { address: undefined, bufferedBytes: 0, onDrain: () => () => {}, verifiedUser, namesCallers: true }
      return adapterContextOf(this.#core, () => this.url).connect(options, remote)
    },
  })
  readonly #httpCalls: HttpCalls
  readonly #descriptors: FileDescriptors
  readonly #certificates: Certificates | undefined
  readonly #shortageRetry: ShortageRetry
  readonly #stallDetector: StallDetector
  #stopped: Promise<void> | undefined
  #hasFailed = false

  /**
   * Resolves when the node listens. Rejects with MeshError when the options, the directory or a port cannot be used.
   */
  static async start<List extends AdapterList = typeof builtInAdapters>(
    options: BaseNodeOptions & NoInfer<OptionsOfAdapters<List>>,
    extras: NodeExtras<List> = {},
  ): Promise<Node> {
    const adapters = extras.adapters ?? builtInAdapters
    const parsed = parseNodeOptions(options, adapters)
    const scriptProblem = findScriptHostProblem()
    if (scriptProblem !== undefined) throw new MeshError('Validation', scriptProblem)
    const repeatedLines = new RepeatedLines(parsed.logger, backgroundClock)
    const config = { ...parsed, logger: repeatedLines.logger }
    const certificates = await openCertificates(config)
    const limit = descriptorLimit()
    const descriptors = { limit, count: openDescriptors }
    const metrics = new NodeMetrics({ descriptors, queueSeriesMax: config.queueSeriesMax })
    const shortageRetry = makeShortageRetry(config.logger)
    const files = retryingFiles(extras.files ?? nodeFiles, shortageRetry)
    let node: Node | undefined
    const onFailure = (error: Error): void => {
      if (node !== undefined) node.#core.fail(error)
    }
    const storage = await openStorage({
      files,
      logFiles: extras.logFiles ? retryingFiles(extras.logFiles, shortageRetry) : files,
      dataDir: config.dataDir,
      nodeId: config.id,
      openStore: (directory) =>
        LevelStore.open({ files, directory, onFailure, shortageRetry, claimLockFile: extras.claimLockFile }),
      group: GROUP,
      alone: foundersOf(config).length === 1,
      segmentBytes: config.segmentBytes,
      generateIncarnation: nanoid,
      wallNow: Date.now,
      clock: systemClock,
      onSync: (durationMs) => metrics.observeSync(durationMs / 1000),
      onFailure,
    })
    logDamage(config.logger, storage)
    const { logger, heapBudgetBytes: budgetBytes } = config
    const heap = new HeapWatch({ clock: backgroundClock, logger, heap: new ProcessHeap(), budgetBytes })
    try {
      const recovered = await readCheckpoint(storage.checkpoints, (share) => heap.checkRestoring(share))
      const parts = {
        config,
        storage,
        heap,
        metrics,
        shortageRetry,
        limit,
        recovered,
        repeatedLines,
        certificates,
        adapters,
        failsWhenRemoved: extras.outlivesRemoval !== true,
        votesIfNeeded: extras.votesIfNeeded === true,
      }
      node = new Node(parts)
      await node.#listen()
    } catch (error) {
      heap.stop()
      await (node?.stop() ?? storage.close())
      throw error
    }
    // Nothing is awaited from here on, so the core has started before the first connection is accepted.
    shortageRetry.serve()
    certificates?.start()
    node.#stallDetector.start()
    logStart(options, config, node.#port.address, storage.identity)
    node.#core.start()
    node.#diagnostics.start()
    return node
  }

  private constructor(parts: NodeParts) {
    const { config, storage, metrics, shortageRetry, limit, recovered, repeatedLines, certificates } = parts
    this.#repeatedLines = repeatedLines
    this.#certificates = certificates
    this.config = config
    this.#metrics = metrics
    this.#shortageRetry = shortageRetry
    metrics.start()
    const { promise: failed, reject: rejectFailed } = Promise.withResolvers<never>()
    this.failed = failed
    this.#storage = storage
    this.#heap = parts.heap
    this.#mesh = this.#makeMesh()
    const nonces = new Nonces()
    this.#core = new NodeCore({
      config,
      storage,
      recovered,
      mesh: this.#mesh,
      clock: systemClock,
      wallNow: Date.now,
      clockAheadMs: () => this.#clocks.aheadMs,
      adapters: () => this.#adapterStatus(),
      certificate: certificates,
      random: Math.random,
      generateClusterId: () => labelledClusterId(generateLabel(), nanoid()),
      generateNonce: () => nonces.next(),
      openObjectStore: (bucket) =>
        new S3Client(bucket, {
          options: config.bucket ?? {},
          env: process.env,
          clock: systemClock,
          wallNow: Date.now,
          random: Math.random,
        }),
      ownToken: this.#ownToken,
      failsWhenRemoved: parts.failsWhenRemoved,
      votesIfNeeded: parts.votesIfNeeded,
      bootstrapsAtOnce: process.env.MESHMQ_BOOTSTRAP_AT_ONCE === '1',
      fetchDocument,
      isWriteStalled: () => this.#stallDetector.isStalled,
      memoryBytes: residentBytes,
      describeProcess: processDescriber(config.diskReserveBytes, limit),
      heap: parts.heap,
      durations: metrics,
      onFailed: (failure) => {
        this.#hasFailed = true
        void this.stop()
        rejectFailed(failure)
      },
    })
    this.#stallDetector = this.#makeStallDetector()
    this.#descriptors = this.#makeDescriptors(limit)
    this.#diagnostics = new Diagnostics({
      clock: backgroundClock,
      config,
      replica: this.#core.replica,
      founded: storage.identity.founded,
      knowsCluster: () => storage.identity.founded,
      ids: () => this.#core.addresses.ids(),
      connected: (member) => this.#mesh.connected(member),
      directoriesOf: (member) => this.#mesh.identities(member),
      newestMembership: () => this.#core.replica.driver.status().membership,
      clockAheadMs: () => this.#clocks.aheadMs,
    })
    this.#port = new HttpPort(config, certificates)
    this.#adapterServers = this.#makeAdapterServers(parts.adapters)
    this.#httpCalls = new HttpCalls({
      access: this.#core.access,
      clock: systemClock,
      sendBudget: this.#core.gateway.sendBudget,
      openBytesMax: withinHeap(OPEN_BYTES_MAX, config.heapBudgetBytes),
      actAs: (...call) => this.#httpClients.actAs(...call),
      serviceOf: (topic) => this.#core.replica.machine.sessions.serviceOf(topic),
      countRefused: (code) => this.#core.gateway.traffic.countRefused(code, 1),
    })
    this.#listeners = [
      new HttpListener(this.#core.report, {
        metrics,
        access: this.#core.access,
        logger: config.logger,
        origins: new OriginGuard(config),
        cluster: this.#clusterControl(),
        publisher: this.#messagePublisher(),
        calls: this.#httpCalls,
        management: this.#managementSource(),
      }),
      new ClientListener(config, this.#core.gateway, () => this.#shortage()),
      new PeerListener(this.#mesh, { clocks: this.#clocks, tls: this.#certificates }),
      ...this.#adapterServers.values(),
    ]
  }

  #makeStallDetector(): StallDetector {
    const { logger } = this.config
    return new StallDetector({
      clock: systemClock,
      logger,
      pending: () => this.#storage.wal.pendingWrite,
      onStall: () => {
        // Hand over leadership when the disk stalls. The other members can commit without this node's disk, but only
        // until the unwritten entries fill this node's memory.
        if (this.#core.replica.driver.transferLeadership()) logger.warn('this node hands its leadership over')
      },
    })
  }

  #makeDescriptors(limit: number | undefined): FileDescriptors {
    const { connectionsMax, logger } = this.config
    return new FileDescriptors({
      clock: systemClock,
      logger,
      connectionsMax,
      limit,
      count: openDescriptors,
      sockets: () => this.#sockets,
      onCounted: (socketsMax) => this.#port.limit(socketsMax),
    })
  }

  #makeMesh(): Mesh {
    const { advertise, clusterName, dataDir, secret, logger, peerBufferBytesMax } = this.config
    const versions = () => this.#core.machineUpgrade.versions
    return new Mesh({
      cluster: clusterName,
      secret,
      self: selfOf(this.#storage.identity, `${advertise ?? 'no address'}, ${dataDir}`, versions, advertise),
      group: GROUP,
      clock: systemClock,
      random: Math.random,
      dial: (url: string, timeoutMs: number, to: DialHandlers) =>
        dialPeer(url, timeoutMs, to, { clocks: this.#clocks, tls: this.#certificates }),
      logger,
      bufferBytesMax: peerBufferBytesMax,
      ...connectionTimersOf(this.config),
      onVoteRequest: (request) => this.#diagnostics.onVoteRequest(request),
    })
  }

  #makeAdapterServers(adapters: AdapterList): ReadonlyMap<string, TcpServer> {
    return createAdapterServers(adapters, {
      ...adapterContextOf(this.#core, () => this.url),
      config: this.config,
      certificates: this.#certificates,
      whyFull: () => this.#whyFull(),
    })
  }

  get #sockets(): number {
    return [...this.#adapterServers.values()].reduce((sum, { sockets }) => sum + sockets, this.#port.sockets)
  }

  #shortage(): string | undefined {
    if (!this.#heap.hasRoom(this.#sockets)) return 'this node is low on memory, and accepts no more clients'
    return this.#descriptors.hasCapacity()
      ? undefined
      : 'this node has as many clients as its limit of open files allows'
  }

  #whyFull(): string | undefined {
    return this.#core.gateway.connections < this.config.connectionsMax ? this.#shortage() : AT_CONNECTION_LIMIT
  }

  #managementSource(): ManagementSource {
    const { access, gateway, members, replica, space } = this.#core
    return {
      replica,
      members,
      logger: this.config.logger,
      rates: gateway.listings.rates,
      origins: new OriginGuard(this.config),
      hasTls: this.config.tls !== undefined,
      credentialsOf: (login, address) => credentialsOf(access, login, address),
      isDiskShort: () => space.isShort,
      hasCapacity: () => this.#whyFull() === undefined,
      sessionRoutes: async () => {
        const { methodsFor, serve } = await import('./adapters/amqp/management/api.ts')
        const services = { ...adapterContextOf(this.#core, () => this.url), config: this.config }
        return {
          methodsFor,
          serve(request, credentials, address) {
            const remote = { address, protocol: 'amqp', bufferedBytes: 0, onDrain: () => () => {} }
            // RabbitMQ's tools are AMQP clients to the rules that tell protocols apart.
            const amqpRemote = Object.assign(remote, { protocol: Protocol.amqp })
            return serve(services, () => connectAsCaller(services, credentials, 'management API', amqpRemote), request)
          },
        }
      },
    }
  }

  #adapterStatus(): Record<string, AdapterStatus> {
    return Object.fromEntries(
      [...this.#adapterServers].map(([name, { address, sockets }]) => {
        return [name, { address: formatHostPort(address), connections: sockets }]
      }),
    )
  }

  #clusterControl(): ClusterControl {
    return {
      run: (operation, check) => this.#core.forwarded.run(operation, check),
      statuses: () => this.#core.members.statuses(),
      urlOf: (id) => this.#core.addresses.urlOf(id),
    }
  }

  #messagePublisher(): MessagePublisher {
    const origins = new OriginGuard(this.config)
    return {
      publish: (...message) => this.#httpClients.publish(...message),
      accepts: (...page) => origins.accepts(...page),
      countRefused: (code) => this.#core.gateway.traffic.countRefused(code, 1),
    }
  }

  /** The listening address, with the bound port in place of port 0. */
  get address(): HostPort {
    return { host: this.config.listen.host, port: this.#port.address.port }
  }

  get adapterPorts(): Readonly<Record<string, number>> {
    return Object.fromEntries([...this.#adapterServers].map(([name, { address }]) => [name, address.port]))
  }

  status(wants?: { readonly stateHash?: boolean }): NodeStatus {
    return this.#core.report.status(wants)
  }

  /**
   * Resolves when the node serves clients: it knows a leader and has caught up with it. Rejects when the node fails or
   * stops first.
   */
  ready(): Promise<void> {
    return this.#core.readiness.ready()
  }

  /** The URL for clients on this machine. */
  get url(): string {
    return `${this.config.tls === undefined ? 'ws' : 'wss'}://${formatHostPort(this.address)}`
  }

  /** Connects an in-process SDK client. By default it has all permissions. */
  connect(options: Omit<ConnectOptions, 'servers'> = {}): Promise<Client> {
    return this.#connectTo(this.host, options)
  }

  #connectTo(gateway: { adopt(socket: FrameSocket): void }, options: Omit<ConnectOptions, 'servers'>): Promise<Client> {
    const byDefault = options.user === undefined ? { token: this.#ownToken } : {}
    const open = inProcessSockets(gateway)
    const openUnlessStopped: typeof open = (url, handlers) => {
      if (this.#stopped !== undefined) throw stoppedError()
      return open(url, handlers)
    }
    return connectWith(openUnlessStopped, { servers: this.url, ...byDefault, ...options })
  }

  /** Drains the clients, leaves the mesh and closes the log. Idempotent. */
  stop(): Promise<void> {
    this.#stopped ??= this.#close().finally(this.#hasStopped.resolve)
    return this.#stopped
  }

  /** Has the cluster remove this node, and then stops it. Rejects with MeshError, and the node then keeps running. */
  async leave(): Promise<void> {
    await this.#core.membershipService.own.leave()
    await this.stop()
  }

  async #listen(): Promise<void> {
    await this.#descriptors.start()
    for (const listener of this.#listeners) await listener.start(this.#port)
    await this.#port.listen(this.config.listen)
  }

  async #close(): Promise<void> {
    this.#diagnostics.stop()
    // New connections are refused from here on, so clients try another node and peers detect that this one is down.
    const closed = Promise.all([this.#port.close(), ...this.#listeners.map((listener) => listener.stop?.())])
    this.#certificates?.stop()
    this.#shortageRetry.end()
    this.#stallDetector.stop()
    this.#heap.stop()
    const submitting = this.#httpCalls.stop()
    if (submitting !== undefined && this.#core.replica.ready && !this.#hasFailed) await submitting
    await this.#core.stop()
    await this.#httpClients.close()
    await this.#httpCalls.flush()
    this.#port.destroySockets()
    await closed
    this.#metrics.stop()
    await this.#storage.close()
    this.#repeatedLines.end()
  }
}

async function openCertificates({
  advertise,
  cluster,
  id,
  join,
  logger,
  tls,
}: NodeConfig): Promise<Certificates | undefined> {
  const member = { url: advertise ?? cluster[id], hasPeers: Object.keys(cluster).length > 1 || join.length > 0 }
  return tls && Certificates.open(tls, { clock: backgroundClock, wallNow: Date.now, logger, ...member })
}

function makeShortageRetry(logger: Logger): ShortageRetry {
  const message = 'the system is out of file descriptors or memory: file operations are retried'
  return new ShortageRetry({
    clock: systemClock,
    onShortage: atMostEvery(systemClock, LOG_INTERVAL_MS, (error: unknown) => logger.error(message, { error })),
  })
}

function logDamage(logger: Logger, { report, checkpoints, doubt }: NodeStorage): void {
  const { torn, damages } = report
  if (torn !== undefined) logger.warn('cut an unfinished batch off the log: a crash tore it', { ...torn })
  for (const damage of damages) logger.error('the log is damaged', { ...damage })
  if (checkpoints.damaged) logger.error('the checkpoint is damaged')
  if (doubt !== undefined) {
    logger.warn(
      'this node may have lost votes or acknowledged entries: it is excluded from quorums until the cluster clears the doubt',
      {
        ...doubt,
      },
    )
  }
}
