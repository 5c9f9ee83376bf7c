/**
 * A node in memory, without ports or files: the product's own core, log and codecs, on a clock that a test moves. It is
 * the only member of its cluster.
 */
import { type Client, type ConnectOptions, connectWith } from '../../client/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { isObject } from '../../wire/guards.ts'
import { readCheckpoint } from '../checkpointing/read-checkpoint.ts'
import { type NodeConfig, parseNodeOptions } from '../config/config.ts'
import { GROUP, NodeCore } from '../core/core.ts'
import { labelledClusterId } from '../gateway/cluster-label.ts'
import type { Gateway } from '../gateway/gateway.ts'
import { inProcessSockets } from '../listeners/in-process-socket.ts'
import { selfOf } from '../peers/handshake.ts'
import { Mesh } from '../peers/mesh.ts'
import { Nonces } from '../requests/nonces.ts'
import { type NodeStorage, openStorage } from '../storage/open-storage.ts'
import { type Claims, loginAs } from './customer.ts'
import { MemoryFiles } from './memory-files.ts'
import { MemoryStore } from './memory-store.ts'
import type { TestClock } from './test-clock.ts'

const ID = 'test'
/** A placeholder address, which is never bound or dialed. */
const URL = 'ws://127.0.0.1:0'
/** The token of clients that bring no login. It need not be secret, since the node has no port. */
const OWN_TOKEN = 'the token of the test mesh'
const HOUR_MS = 3_600_000

export class MemoryNode {
  readonly #core: NodeCore
  readonly #clock: TestClock

  private constructor(core: NodeCore, clock: TestClock) {
    this.#core = core
    this.#clock = clock
  }

  /** Resolves when the node serves clients. */
  static async start(clock: TestClock): Promise<MemoryNode> {
    const parsed = parseNodeOptions({
      id: ID,
      listen: '127.0.0.1:0',
      dataDir: '/',
      cluster: { [ID]: URL },
      logger: false,
      segmentBytes: 2 * 1024 * 1024,
      // Failure detection can use long timeouts here, since there is no other node and no client that could fail.
      nodeGraceMs: HOUR_MS,
    })
    // Each client heartbeat interrupts the test clock's skipping of idle time, so heartbeats must be rare. The interval
    // is set after validation, because it exceeds the option's maximum.
    const config = { ...parsed, clientHeartbeatMs: 24 * HOUR_MS }
    const storage = await openStorage({
      files: new MemoryFiles(),
      dataDir: config.dataDir,
      nodeId: ID,
      openStore: async () => new MemoryStore(),
      group: GROUP,
      alone: true,
      segmentBytes: config.segmentBytes,
      generateIncarnation: () => ID,
      wallNow: () => clock.wallMs(),
      clock,
    })
    const core = await makeCore(config, storage, clock)
    core.start()
    await core.readiness.ready()
    // Stop the components that poll the other members and the disk each second. Without them `advance` takes half the
    // time.
    for (const watch of [core.membershipService, core.space]) watch.stop()
    return new MemoryNode(core, clock)
  }

  async connect(options: Omit<ConnectOptions, 'servers'>, claims: Claims | undefined): Promise<Client> {
    const { user, password, token } = options
    const hasSecret = password !== undefined || token !== undefined
    if (claims !== undefined && (!isObject(claims) || user === undefined || hasSecret))
      throw new MeshError('Validation', 'claims must be an object, and need a user without a password or token')
    const { gateway } = this.#core
    // The token comes with the socket, as from a proxy. A client that knew of it would poll for lost permissions, which
    // keeps the clock from skipping idle time.
    const withOwnToken: Pick<Gateway, 'adopt'> = { adopt: (socket) => gateway.adopt(socket, { token: OWN_TOKEN }) }
    const entry = hasSecret ? gateway : user === undefined ? withOwnToken : this.#gatewayAs(user, claims)
    return await connectWith(inProcessSockets(entry, this.#clock.defer), { ...options, servers: URL }, this.#clock)
  }

  /** Each connection logs in anew, since the user's placeholders may have changed. */
  #gatewayAs(user: string, claims: Claims | undefined): Pick<Gateway, 'adopt'> {
    const { gateway, replica } = this.#core
    const logIn = () => loginAs(replica.machine, user, claims)
    // Refuse the first login at once, since a client that retries would wait for the virtual clock.
    logIn()
    return { adopt: (socket) => gateway.adopt(Object.defineProperty(socket, 'verifiedUser', { get: logIn })) }
  }
}

async function makeCore(config: NodeConfig, storage: NodeStorage, clock: TestClock): Promise<NodeCore> {
  const nonces = new Nonces()
  const mesh = new Mesh({
    cluster: config.clusterName,
    secret: config.secret,
    self: selfOf(storage.identity, undefined, () => core.machineUpgrade.versions),
    group: GROUP,
    clock,
    random: clock.random,
    dial: () => {},
    logger: config.logger,
    bufferBytesMax: config.peerBufferBytesMax,
    handshakeTimeoutMs: config.handshakeTimeoutMs,
    pingIntervalMs: HOUR_MS,
  })
  const core: NodeCore = new NodeCore({
    config,
    storage,
    recovered: await readCheckpoint(storage.checkpoints),
    mesh,
    clock,
    wallNow: () => clock.wallMs(),
    random: clock.random,
    generateClusterId: () => labelledClusterId(ID, ID),
    ownToken: OWN_TOKEN,
    hasOwnOperator: true,
    generateNonce: () => nonces.next(),
    // A fatal error of the node becomes an unhandled rejection, which the test runner reports.
    onFailed: (failure) => void Promise.reject(failure),
  })
  return core
}
