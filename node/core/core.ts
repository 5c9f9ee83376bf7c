/**
 * A node without real I/O. The core creates the parts of the node, connects them, starts them and stops them. Messages
 * pass directly between the parts, not through the core.
 *
 * Each part gets the lower-level parts in its constructor. It reaches higher-level parts through the core, which
 * implements its port (`ReplicaNode`, `GatewayNode`, `MeshNode`), once the node runs.
 *
 * server.ts gives the core real sockets, files and time. The simulator gives it simulated ones.
 */

import { allMembers, type GroupId } from '../../raft/index.ts'
import { isError } from '../../wire/error-text.ts'
import { MeshError } from '../../wire/errors.ts'
import type { BroadcastCall } from '../../wire/frames/broadcast.ts'
import type { SortedPaging } from '../../wire/frames/queries.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import type { Endpoint } from '../../wire/model/endpoint.ts'
import { Access } from '../auth/access.ts'
import { Issuers } from '../auth/issuers.ts'
import { BackupSource } from '../backup/source.ts'
import { stoppedError } from '../base/stopped.ts'
import { packageVersion } from '../base/version.ts'
import { NodeBucket } from '../bucket/bucket.ts'
import { firstShareOf } from '../checkpointing/checkpointer.ts'
import { Checkpointing } from '../checkpointing/checkpointing.ts'
import { otherMembers } from '../checkpointing/lost-entries.ts'
import { foundersOf } from '../config/config.ts'
import { peerTimeoutOf } from '../config/peer-timeout.ts'
import { FreeSpace } from '../disk/free-space.ts'
import type { ClientSession } from '../gateway/client-session.ts'
import { DeadLetterCopies } from '../gateway/dead-letter-copies.ts'
import { Gateway, type GatewayNode } from '../gateway/gateway.ts'
import { Traffic } from '../gateway/traffic.ts'
import { Journal } from '../journal/journal.ts'
import { encodeNodeCommand, NODES_MAX } from '../machine/index.ts'
import { AddressBook } from '../members/address-book.ts'
import { BootstrapGuard } from '../members/bootstrap-guard.ts'
import { MachineUpgrade } from '../members/machine-upgrade.ts'
import { MemberReplacer } from '../members/member-replacer.ts'
import type { MemberRequests } from '../members/member-requests.ts'
import { MembershipOperations } from '../members/membership-operations.ts'
import { MembershipService } from '../members/membership-service.ts'
import { AlarmReporter } from '../memory/alarm-reporter.ts'
import type { Mesh } from '../peers/mesh.ts'
import type { MeshNode } from '../peers/ports.ts'
import { BodyReader } from '../replica/body-reader.ts'
import type { ReplicaNode } from '../replica/ports.ts'
import { Replica } from '../replica/replica.ts'
import { Broadcasts } from '../requests/broadcast/broadcasts.ts'
import { ClientBroadcasts } from '../requests/broadcast/client-broadcasts.ts'
import { Requests } from '../requests/requests.ts'
import { listServices } from '../requests/services.ts'
import { Backfiller } from '../streams/backfiller.ts'
import { Cleaner } from '../streams/cleaning/cleaner.ts'
import { erasedTopics } from '../streams/cleaning/erased-topics.ts'
import { StreamSegments } from '../streams/segments.ts'
import { StalledGroups } from '../streams/stalled-groups.ts'
import { DataLossGuard } from './data-loss-guard.ts'
import { DivergenceGuard } from './divergence-guard.ts'
import { ForwardedOperations } from './forwarded-operations.ts'
import { MemberQueries } from './member-queries.ts'
import type { NodeCoreOptions } from './options.ts'
import { Readiness } from './readiness.ts'
import { StatusReporter } from './status-report.ts'

/** The cluster's only Raft group. Its incarnation increases if the group is ever recreated. */
export const GROUP: GroupId = { id: 0, incarnation: 1 }

export class NodeCore implements ReplicaNode, GatewayNode, MeshNode {
  readonly access: Access
  readonly #issuers: Issuers
  readonly mesh: Mesh
  readonly space: FreeSpace
  readonly replica: Replica
  readonly journal: Journal
  readonly memory: AlarmReporter
  readonly heap: NodeCoreOptions['heap']
  readonly dataLossGuard: DataLossGuard
  readonly segments: StreamSegments
  readonly bucket: NodeBucket
  readonly backfiller: Backfiller
  readonly #stalledGroups: StalledGroups
  readonly cleaner: Cleaner
  readonly #bodies: BodyReader
  readonly checkpointing: Checkpointing
  readonly backups: BackupSource
  readonly machineUpgrade: MachineUpgrade
  readonly operations: MembershipOperations
  readonly replacer: MemberReplacer
  readonly addresses: AddressBook
  readonly bootstrapGuard: BootstrapGuard
  readonly membershipService: MembershipService
  readonly gateway: Gateway
  readonly requests: Requests
  readonly services = {
    responders: (pattern: string) => this.requests.responders(pattern),
    page: (query: SortedPaging) => listServices(query, this.replica.machine, this.members, this.#options.clock),
  }
  readonly broadcasts: Broadcasts
  readonly readiness: Readiness
  readonly report: StatusReporter
  readonly members: MemberQueries
  readonly forwarded: ForwardedOperations
  readonly #divergenceGuard: DivergenceGuard
  readonly #options: NodeCoreOptions
  /**
   * This node's id, and the id of its current boot. If the cluster already knows an equal or higher boot id of this
   * node, the replica raises `bootId` above it. The id is final once the boot is registered in the log.
   */
  readonly #boot: { readonly node: string; bootId: number }
  #failure: Error | undefined
  #stopped: Promise<void> | undefined

  constructor(options: NodeCoreOptions) {
    const { config, storage } = options
    this.#options = options
    this.#boot = { node: config.id, bootId: storage.bootId }
    const { clock, wallNow, fetchDocument = () => Promise.reject(new Error('this node has no network')) } = options
    this.#issuers = new Issuers(config.issuers, { clock, wallNow, logger: config.logger, fetchDocument })
    this.access = new Access(config.tokens, {
      issuers: this.#issuers,
      wallNow,
      users: () => this.replica.machine.users,
      secret: config.secret,
      accessKeySecret: config.accessKeySecret,
      ownToken: options.ownToken,
      hasOwnOperator: options.hasOwnOperator,
      logger: config.logger,
      clock: options.clock,
    })
    this.mesh = options.mesh
    this.heap = options.heap
    this.space = this.#makeSpace()
    this.addresses = new AddressBook({
      config,
      mesh: this.mesh,
      needsLogin: () => !this.access.isOpen,
      applied: () => this.replica.membership,
      newest: () => this.replica.driver.status().membership,
    })
    this.bootstrapGuard = new BootstrapGuard({ ...options, identity: storage.identity, onFatal: this.#onFatal })
    this.replica = this.#makeReplica()
    this.journal = this.#makeJournal()
    this.memory = new AlarmReporter({
      clock: options.clock,
      logger: config.logger,
      boot: this.#boot,
      replica: this.replica,
      heap: options.heap,
    })
    this.dataLossGuard = new DataLossGuard({
      storage,
      logger: config.logger,
      replica: this.replica,
      onFatal: this.#onFatal,
    })
    this.segments = this.#makeSegments()
    this.bucket = this.#makeBucket()
    this.#stalledGroups = this.#makeStalledGroups()
    this.backfiller = this.#makeBackfiller()
    this.checkpointing = this.#makeCheckpointing()
    this.cleaner = this.#makeCleaner()
    this.#bodies = new BodyReader(this.checkpointing.entries, this.#onFatal)
    this.backups = this.#makeBackups()
    this.machineUpgrade = this.#makeMachineUpgrade()
    this.operations = this.#makeOperations()
    this.replacer = this.#makeReplacer()
    this.membershipService = this.#makeMembershipService()
    this.gateway = this.#makeGateway()
    this.broadcasts = new Broadcasts({
      clock: options.clock,
      sendBudget: this.gateway.sendBudget,
      peerTimeoutMs: peerTimeoutOf(config),
      boot: this.#boot,
      mesh: options.mesh,
    })
    this.requests = this.#makeRequests()
    this.readiness = new Readiness({
      config,
      clock: options.clock,
      replica: this.replica,
      gateway: this.gateway,
      beforeServing: () => this.memory.check(),
    })
    this.report = this.#makeReport()
    this.members = this.#makeMemberQueries()
    this.forwarded = new ForwardedOperations({
      clock,
      generateNonce: options.generateNonce,
      replica: this.replica,
      members: this.members,
      access: this.access,
      runHere: (operation) => this.operations.run(operation),
    })
    this.#divergenceGuard = new DivergenceGuard({
      own: config.id,
      clock: options.clock,
      logger: config.logger,
      replica: this.replica,
      members: this.members,
      onFatal: this.#onFatal,
    })
  }

  readonly #onFatal = (error: unknown): void => this.fail(error)

  get memberRequests(): MemberRequests {
    return this.membershipService.memberRequests
  }

  #makeSpace(): FreeSpace {
    const { clock, config, mesh, storage } = this.#options
    return new FreeSpace({
      clock,
      config,
      mesh,
      others: () => mesh.peerIds,
      electorate: () => this.replica.membership,
      freeBytes: () => storage.freeBytes(),
      writtenBytes: () => storage.writtenBytes(),
      checkpointBytes: () => storage.checkpoints.current?.bytes,
      unsealedBytes: () => this.segments.unsealedBytes,
      isSealerStalled: () => this.segments.isStalled,
      onFull: () => this.checkpointing.reclaimSpace(),
      onPolled: () => this.journal.trim(),
    })
  }

  #makeReplica(): Replica {
    const { clock, config, mesh, generateClusterId, random, recovered, storage, wallNow } = this.#options
    const options = {
      group: GROUP,
      config,
      boot: this.#boot,
      raiseBootId: async (bootId: number) => {
        this.#boot.bootId = await storage.raiseBootId(bootId)
      },
      identity: storage.identity,
      log: storage.wal.group(GROUP),
      recovered,
      doubt: storage.doubt?.number ?? 0,
      clock,
      wallNow,
      random,
      generateClusterId,
      mesh,
      space: this.space,
      heap: this.#options.heap,
      onFatal: this.#onFatal,
    }
    return new Replica(options, this)
  }

  #makeJournal(): Journal {
    const { clock, config, storage } = this.#options
    return new Journal({
      clock,
      wallNow: () => this.replica.wallNow(),
      logger: config.logger,
      machine: this.replica.machine,
      files: storage.journal,
      incarnation: storage.identity.incarnation,
      bytesMax: config.journalBytesMax,
      keptMs: config.journalMs,
      spareBytes: () => this.space.disk.spareBytes,
    })
  }

  #makeSegments(): StreamSegments {
    const { clock, config, mesh, random, storage } = this.#options
    const { driver, machine } = this.replica
    return new StreamSegments({
      clock,
      peerTimeoutMs: peerTimeoutOf(config),
      random,
      logger: config.logger,
      onFatal: this.#onFatal,
      own: config.id,
      machine,
      membership: () => driver.status().membership,
      files: storage.streams,
      log: storage.wal.group(GROUP),
      entries: {
        entry: (index) => driver.entry(index),
        appliedIndex: () => machine.appliedIndex,
        readEntries: (from, bytesMax) => this.checkpointing.entries.readEntries(from, bytesMax),
      },
      isConnected: (peer) => mesh.connected(peer),
      request: (...query) => this.checkpointing.client.request(...query),
      pinned: () => this.checkpointing.pinnedSegments(),
      backedUp: () => this.backups.pinned().flatMap(({ segments = [] }) => segments),
      hasSpace: (bytes, allBytes) => this.space.fitsInSegments(bytes, allBytes),
      onStallEnded: () => this.checkpointing.checkpointer.catchUp(),
      isInstalling: () => this.checkpointing.installing !== undefined,
      hasCaughtUp: () => this.readiness.hasServed,
      remote: () => this.bucket.reader,
      verifyObject: (bucket, segment) => this.bucket.verifyStaged(bucket, segment),
      onProgress: () => driver.resume(),
    })
  }

  #makeBucket(): NodeBucket {
    const { clock, config, generateNonce, mesh, openObjectStore, random } = this.#options
    const { replica } = this
    return new NodeBucket({
      clock,
      random,
      generateNonce,
      logger: config.logger,
      onFatal: this.#onFatal,
      own: config.id,
      localBytes: config.bucket?.localBytes,
      openStore: openObjectStore,
      machine: replica.machine,
      segments: this.segments,
      others: () => otherMembers(replica.membership, config.id),
      isConnected: (peer) => mesh.connected(peer),
      request: (...query) => this.checkpointing.client.request(...query),
      leader: () => (replica.ready ? replica.role.leader : undefined),
      leaderTimeMs: () => replica.proposer.timeMs,
      propose: (command) => replica.router.offerCommand(encodeNodeCommand(GROUP.id, command)),
      catchUp: () =>
        replica.barrier().catch((failure: unknown) => Promise.reject(new MeshError('NoQuorum', String(failure)))),
      isDiskFull: () => this.space.disk.isFull,
      makeCheckpoint: () => this.checkpointing.checkpointer.catchUp(),
    })
  }

  #makeStalledGroups(): StalledGroups {
    const { clock, config } = this.#options
    return new StalledGroups({
      clock,
      logger: config.logger,
      own: config.id,
      reports: () => this.bucket.members.reports(),
      transferLeadership: (to) => this.replica.driver.transferLeadership(to),
    })
  }

  #makeBackfiller(): Backfiller {
    const { machine, proposer } = this.replica
    return new Backfiller({
      clock: this.#options.clock,
      group: GROUP.id,
      machine,
      copies: new DeadLetterCopies(this.#options.clock, () => this.#bodies),
      reader: this.segments.reader,
      stalled: this.#stalledGroups,
      space: this.space,
      propose: (frame) => proposer.gather(frame),
      onFatal: this.#onFatal,
    })
  }

  #makeCleaner(): Cleaner {
    const { clock, config, random } = this.#options
    const { machine, proposer } = this.replica
    return new Cleaner({
      clock,
      random,
      logger: config.logger,
      group: GROUP.id,
      machine,
      timeMs: () => proposer.timeMs ?? machine.timeMs,
      entries: this.checkpointing.entries,
      reader: this.segments.reader,
      reach: (segment) => this.segments.reach(segment),
      space: this.space,
      propose: (frame) => proposer.gather(frame),
      onFatal: this.#onFatal,
    })
  }

  #makeCheckpointing(): Checkpointing {
    const { clock, config, mesh, random, recovered, storage } = this.#options
    const { checkpoints, wal } = storage
    const { driver, machine } = this.replica
    const log = wal.group(GROUP)
    const checkpointing = new Checkpointing({
      own: config.id,
      clock,
      peerTimeoutMs: peerTimeoutOf(config),
      random,
      logger: config.logger,
      onFatal: this.#onFatal,
      group: GROUP,
      checkpointBytes: config.checkpointBytes,
      firstShare: firstShareOf(config.id, this.addresses.ids()),
      trailingLogBytesMax: config.trailingLogBytesMax,
      checkpoints,
      heap: this.#options.heap,
      log,
      compact: (plan) => wal.compact(plan),
      erasure: { wal, topics: () => erasedTopics(machine.streams) },
      snapshot: () => {
        this.journal.endBlock()
        return this.replica.snapshot(machine.checkpointInSteps())
      },
      machine,
      answerBucket: (query) => this.bucket.members.answer(query),
      answerMember: async (query) => ({ what: 'member', value: await this.members.answer(query) }),
      scriptVerdictAt: (index) => this.#divergenceGuard.verdictAt(index),
      segments: this.segments,
      driver,
      restore: (mark, restored) => this.replica.restore(mark, restored),
      references: recovered?.restored.references(),
      peers: () => mesh.peerIds,
      isAlone: () => this.replica.isAlone,
      isStarting: () => !this.replica.registered,
      mesh,
    })
    log.onDamaged = (index) => checkpointing.damaged(index)
    return checkpointing
  }

  #makeBackups(): BackupSource {
    const { clock, storage, wallNow } = this.#options
    const backups = new BackupSource({
      access: this.access,
      clock,
      wallNow,
      release: packageVersion(),
      checkpoints: storage.checkpoints,
      entries: storage.wal.group(GROUP),
      findLost: (...query) => this.checkpointing.findLost(...query),
      pages: this.segments.pages,
      objects: this.bucket.references(),
      checkpointer: this.checkpointing.checkpointer,
      appliedIndex: () => this.replica.driver.status().appliedIndex,
      machine: this.replica.machine,
    })
    this.checkpointing.keepForReaders(() => [...backups.pinned(), ...this.gateway.reads.redis.pins.references()])
    return backups
  }

  #makeMachineUpgrade(): MachineUpgrade {
    const { clock, config, mesh, raiseAfterMs } = this.#options
    return new MachineUpgrade({
      clock,
      raiseAfterMs,
      logger: config.logger,
      own: config.id,
      known: MACHINE_VERSION,
      allowed: Math.min(MACHINE_VERSION, config.machineVersionMax),
      inForce: () => this.replica.machine.version,
      membership: () => this.replica.membership,
      driver: this.replica.driver,
      identities: (id) => mesh.identities(id),
      outdated: () => mesh.outdated(),
    })
  }

  #makeOperations(): MembershipOperations {
    const { clock, config, mesh } = this.#options
    return new MembershipOperations({
      clock,
      own: config.id,
      isSoleFounder: foundersOf(config).length === 1,
      addresses: this.addresses,
      identify: (url) => mesh.call(url, 'identify'),
      hasRoomForId: (id) =>
        [...this.replica.machine.sessions.boots()].filter(({ node }) => node !== id).length < NODES_MAX,
      driver: this.replica.driver,
      applied: () => this.replica.membership,
      peer: (id) => mesh.identities(id)[0],
      upgrade: this.machineUpgrade,
      incompleteOn: (id) => this.segments.incompleteOn(id),
    })
  }

  #makeReplacer(): MemberReplacer {
    const { config, mesh } = this.#options
    return new MemberReplacer({
      logger: config.logger,
      own: config.id,
      driver: this.replica.driver,
      applied: this.replica,
      mesh,
      onFatal: this.#onFatal,
    })
  }

  #makeMembershipService(): MembershipService {
    const { clock, config, failsWhenRemoved, mesh, vanishedAfterMs, votesIfNeeded } = this.#options
    const { addresses, operations, replica } = this
    const onRemoved = (): void => {
      const advice = 'to bring it back, empty its data directory, and start it with the option join'
      const what = `node '${config.id}' was removed from the cluster: ${advice}`
      // Failing would drop the answer to the operation that has removed this node. The removal is reported again later.
      if (failsWhenRemoved && !this.forwarded.owesAnswer) this.fail(new MeshError('Precondition', what))
      else this.readiness.onRemoved()
    }
    const onFatal = this.#onFatal
    return new MembershipService({
      clock,
      config,
      vanishedAfterMs,
      votesIfNeeded,
      replica,
      replacer: this.replacer,
      upgrade: this.machineUpgrade,
      isHeapFull: () => this.heap?.raisesAlarm === true && this.heap.level !== 'none',
      mesh,
      addresses,
      operations,
      onRemoved,
      onFatal,
    })
  }

  #makeGateway(): Gateway {
    const { clock, config, durations, wallNow } = this.#options
    const bodies = this.#bodies
    const traffic = new Traffic(durations)
    const { access, replica } = this
    return new Gateway({ access, config, clock, wallNow, boot: this.#boot, replica, bodies, traffic }, this)
  }

  #makeMemberQueries(): MemberQueries {
    const { clock, config, mesh } = this.#options
    return new MemberQueries({
      own: config.id,
      clock,
      replica: this.replica,
      gateway: this.gateway,
      requestStats: this.requests.stats,
      client: this.checkpointing.client,
      isConnected: (peer) => mesh.connected(peer),
      versionOf: (peer) => mesh.identities(peer)[0]?.machine.known,
      operations: () => this.forwarded,
      describeProcess: this.#options.describeProcess,
      status: () => this.report.status(),
    })
  }

  #makeRequests(): Requests {
    const { clock, config, mesh, generateNonce } = this.#options
    return new Requests({
      node: config.id,
      clock,
      peerTimeoutMs: peerTimeoutOf(config),
      graceMs: config.detachGraceMs,
      heapBudgetBytes: config.heapBudgetBytes,
      generateNonce,
      replica: this.replica,
      gateway: this.gateway,
      mesh,
    })
  }

  broadcastsOf(session: ClientSession): (call: BroadcastCall) => void {
    const broadcasts = new ClientBroadcasts(session, this.broadcasts)
    return (call) => broadcasts.handle(call)
  }

  #makeReport(): StatusReporter {
    const { adapters, certificate, clockAheadMs, config, memoryBytes, isWriteStalled, storage } = this.#options
    return new StatusReporter({
      config,
      boot: this.#boot,
      incarnation: storage.identity.incarnation,
      replica: this.replica,
      gateway: this.gateway,
      mesh: this.mesh,
      broadcasts: this.broadcasts,
      requests: this.requests,
      space: this.space,
      memory: this.memory,
      checkpointing: this.checkpointing,
      segments: this.segments,
      cleaner: this.cleaner,
      journal: this.journal,
      bucket: this.bucket,
      stalledGroups: this.#stalledGroups,
      machineUpgrade: this.machineUpgrade,
      addresses: this.addresses,
      bootstrapGuard: this.bootstrapGuard,
      ownMembership: this.membershipService.own,
      wal: storage.wal,
      hasServed: () => this.readiness.hasServed,
      isRemoved: () => this.readiness.isRemoved,
      isWriteStalled: () => isWriteStalled?.() ?? false,
      memoryBytes,
      failure: () => this.#failure,
      clockAheadMs: () => clockAheadMs?.(),
      adapters: () => adapters?.() ?? {},
      certificate,
      issuers: this.#issuers,
    })
  }

  /**
   * Returns the addresses at which the members serve `protocol`. A node that the mesh knows to be down is reported as
   * not running at once: the replicated state notices only after `nodeGraceMs`, which is too late for some consumers.
   */
  endpoints(protocol: string): Endpoint[] {
    const { machine, membership } = this.replica
    const members = allMembers(membership)
    return machine.sessions
      .endpoints(protocol)
      .filter(({ node }) => members.some(({ id }) => id === node))
      .map((each) => ({ ...each, isRunning: each.isRunning && !this.mesh.down(each.node) }))
  }

  /** The proposal is not retried, and nothing is proposed while the node is not ready. */
  advertise(protocol: string, address: string): void {
    if (!this.replica.ready) return
    this.replica.router.offerCommand(
      encodeNodeCommand(GROUP.id, { type: 'advertise', ...this.#boot, protocol, address }),
    )
  }

  /** Joins the mesh and the Raft group. Clients are accepted once this node has caught up. */
  start(): void {
    this.gateway.shut('NoQuorum', 'the node has not joined its cluster yet')
    this.#issuers.start()
    this.space.start()
    this.memory.start()
    this.segments.start()
    this.journal.start()
    this.replica.start()
    this.checkpointing.start()
    this.#divergenceGuard.start()
    this.addresses.update()
    this.mesh.start(this)
    this.membershipService.start()
    this.readiness.onRole(this.replica.role)
  }

  /** Reports a fatal error: a disk failure, a corrupt log, or a violated invariant. */
  fail(error: unknown): void {
    if (this.#failure !== undefined) return
    const failure = isError(error) ? error : new Error(String(error))
    this.#options.config.logger.error('the node stops itself', { error: failure })
    // An error during shutdown is only logged, since some are expected, for example from reading a closed log.
    if (this.#stopped !== undefined) return
    this.#failure = failure
    this.readiness.close(failure)
    this.#options.onFailed(failure)
  }

  /** Drains the clients, then leaves the mesh. Resolves when the storage may be closed. Idempotent. */
  stop(): Promise<void> {
    this.#stopped ??= this.#stop()
    return this.#stopped
  }

  async #stop(): Promise<void> {
    const hasFailed = this.#failure !== undefined
    this.readiness.close(stoppedError())
    this.membershipService.stop()
    this.#divergenceGuard.stop()
    if (!hasFailed && this.replica.ready) await this.#drain()
    this.readiness.end()
    this.#issuers.stop()
    this.space.stop()
    this.memory.stop()
    this.gateway.shut('Connection', 'the node stops')
    // A failed node closes its peer connections first, so that the other members need not wait until its clients'
    // sockets have closed before they elect a new leader.
    if (hasFailed) this.#leaveMesh()
    await this.gateway.stop()
    if (!hasFailed) await this.checkpointing.finish()
    this.#leaveMesh()
    await this.journal.stop()
  }

  /**
   * Shuts down in an order in which no client call fails. Leadership is transferred first, so that publishes continue
   * while clients move. Then the clients are drained; their sessions need a leader to attach to another node. Last, the
   * requests and replies that other nodes may still send here are handed over.
   */
  async #drain(): Promise<void> {
    const { clock, config } = this.#options
    const untilMs = clock.now() + config.drainMs
    const peers = () => this.mesh.peerIds.filter((id) => this.mesh.connected(id))
    await this.replica.handOver()
    await this.gateway.drain(Math.max(0, untilMs - clock.now()), peers().length > 0)
    await this.requests.leave(peers())
  }

  #leaveMesh(): void {
    this.backups.stop()
    this.bucket.stop()
    this.members.stop()
    this.forwarded.stop()
    this.operations.stop()
    this.checkpointing.stop()
    this.segments.stop()
    this.replica.stop()
    this.requests.stop()
    this.broadcasts.stop()
    this.mesh.stop()
  }
}
