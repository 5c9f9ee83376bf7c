/**
 * This node's replica of the Raft group. It connects the driver, the machine, the router and the proposer: it applies
 * committed entries, dispatches their effects, and tracks the leader and the membership. Sockets are in peers/ and
 * gateway/, files in storage/.
 */

import {
  allMembers,
  type Clock,
  decodeMembership,
  type Entry,
  type EntryClass,
  EntryType,
  type GroupId,
  type InstallOffer,
  type LogIndex,
  type LogStorage,
  type Member,
  type Membership,
  RaftDriver,
  type RoleChange,
  type SnapshotMark,
  type StateMachine,
} from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { MACHINE_VERSION_MIN } from '../../wire/machine-version.ts'
import { every } from '../base/clock.ts'
import { nextTurn, runInSlices } from '../base/time-slice.ts'
import { foundersOf, type NodeConfig } from '../config/config.ts'
import { peerTimeoutOf } from '../config/peer-timeout.ts'
import type { FreeSpace } from '../disk/free-space.ts'
import { ExpiryLog } from '../logging/audit.ts'
import { type Boot, type Effect, encodeNodeCommand, Machine, type RestoredState } from '../machine/index.ts'
import type { Mesh } from '../peers/mesh.ts'
import type { Identity } from '../storage/store/identity.ts'
import { awaitingNode } from './awaited-commits.ts'
import { ClusterClock } from './cluster-clock.ts'
import { Coordinator } from './coordinator.ts'
import { CustomerWarnings } from './customer-warnings.ts'
import { FailureDetector } from './failure-detector.ts'
import type { MemberRole, ReplicaNode } from './ports.ts'
import { Proposer } from './proposer.ts'
import { Router } from './router.ts'
import { ScheduleRunner } from './schedule-runner.ts'
import { withoutSqsOutcomes } from './sqs-outcomes.ts'

export interface ReplicaOptions {
  readonly group: GroupId
  readonly config: NodeConfig
  readonly boot: Boot
  /**
   * Stores a boot id for this node that is above `bootId`, after the cluster has refused the current one as too low.
   * Resolves once the option `boot` has the new id.
   */
  readonly raiseBootId: (bootId: number) => Promise<void>
  readonly identity: Identity
  readonly log: LogStorage
  /** The state that was recovered from a checkpoint at startup. */
  readonly recovered: RecoveredState | undefined
  /**
   * Non-zero if the node is in doubt, that is, it may have lost votes or entries that it had synced. The value is a
   * serial number that tells such incidents apart.
   */
  readonly doubt: number
  readonly clock: Clock
  readonly wallNow: () => number
  /** Returns a random number in [0, 1). */
  readonly random: () => number
  readonly generateClusterId: () => string
  readonly mesh: Mesh
  readonly space: FreeSpace
  /** Tells whether the heap is too full to replay more entries. Undefined if this node does not measure its heap. */
  readonly heap: { replayShortage(): string | undefined } | undefined
  readonly onFatal: (error: unknown) => void
}

/** The machine's state as read from a checkpoint, and the log index, term and membership of its snapshot. */
export interface RecoveredState {
  readonly mark: SnapshotMark
  readonly restored: RestoredState
}

/**
 * How often the replica does its periodic work, such as resending stalled frames and noticing clock jumps.
 * Milliseconds.
 */
const CHECK_MS = 1_000
/** How many peer timeouts `barrier` waits for a majority to confirm the commit index (Raft's ReadIndex). */
const BARRIER_TIMEOUTS = 5
/**
 * How long the leader may delay telling a follower about a commit if none of that node's clients waits for it.
 * Milliseconds.
 */
const COMMIT_NOTICE_MS = 10
/** Poll interval for the new leader during a leadership transfer. Milliseconds. */
const HANDOVER_POLL_MS = 5
const LOGGED_STALL_MS = 1_000

export class Replica implements StateMachine {
  readonly id: GroupId
  readonly machine: Machine
  readonly driver: RaftDriver
  readonly proposer: Proposer
  readonly router: Router
  readonly coordinator: Coordinator
  /** The adapters' listeners, which send their clients heartbeats before a long entry blocks the node. */
  readonly stallListeners = new Set<() => void>()
  /** The number of long entries that have blocked this node. */
  stalls = 0
  readonly #options: ReplicaOptions
  readonly #node: ReplicaNode
  readonly #failureDetector: FailureDetector
  readonly #clusterClock: ClusterClock
  readonly #schedules: ScheduleRunner
  readonly #expiries: ExpiryLog
  readonly #customerWarnings: CustomerWarnings
  readonly #endChecks: () => void
  #role: RoleChange = { role: 'follower', term: 0, leader: undefined, established: false }
  /** Whether this node leads, and has begun to propose commands. */
  #isProposing = false
  #registered = false
  /** Whether a higher boot id is being stored, because the cluster has rejected the current one. */
  #isRaisingBootId = false
  #membership: Membership | undefined
  #membershipIndex: LogIndex = 0
  #member: MemberRole = 'none'
  #isArrivalLogged: boolean
  /** How many snapshots of the state are in progress. No entry is applied while there is one. */
  #snapshotsInProgress = 0
  #heapShortage: string | undefined

  /** The replica must not call the components in `node` before `start`, since some of them are constructed after it. */
  constructor(options: ReplicaOptions, node: ReplicaNode) {
    const { boot, clock, config, group, mesh, recovered, space, wallNow } = options
    this.#options = options
    this.#isArrivalLogged = options.identity.founded
    this.#node = node
    this.id = group
    this.machine = new Machine(group.id)
    if (recovered !== undefined) this.machine.restore(recovered.restored)
    this.driver = this.#makeDriver()
    this.#expiries = new ExpiryLog(config.logger, () => clock.now())
    this.#customerWarnings = new CustomerWarnings((message, fields) => config.logger.warn(message, fields))
    this.#clusterClock = new ClusterClock({
      clock,
      wallNow,
      isVoter: () => this.#member === 'voter',
      others: () => (this.#membership?.voters ?? []).map(({ id }) => id).filter((id) => id !== boot.node),
      offsetOf: (member) => mesh.clockOffset(member),
    })
    const clusterNow = () => this.#clusterClock.now()
    this.proposer = new Proposer({
      clock,
      wallNow: clusterNow,
      group: group.id,
      driver: this.driver,
      space,
      usesReserve: (frame) =>
        (this.machine.memory.followsPop(frame) || this.machine.redis.hasRequeue(frame)) &&
        space.takeFromReserve(frame.length),
      machine: this.machine,
      clockBounds: () => this.#clusterClock.bounds(),
      onClockSetBack: (ms) =>
        config.logger.warn("the cluster's clock was set back: new messages get earlier timestamps than older ones", {
          seconds: Math.round(ms / 1_000),
        }),
    })
    const propose = (frame: Uint8Array) => this.proposer.gather(frame)
    this.#schedules = new ScheduleRunner({
      clock,
      wallNow: clusterNow,
      group: group.id,
      machine: this.machine,
      space,
      propose,
    })
    this.router = new Router({
      own: boot.node,
      pendingBytesMax: config.gatewayPendingBytesMax,
      proposer: this.proposer,
      mesh,
      node,
    })
    this.coordinator = new Coordinator({ clock, group: group.id, machine: this.machine, router: this.router })
    this.#failureDetector = new FailureDetector({
      clock,
      group: group.id,
      machine: this.machine,
      graceMs: config.nodeGraceMs,
      own: boot.node,
      members: () => [this.#membership, this.driver.status().membership].flatMap(allMembers).map(({ id }) => id),
      mesh,
      proposer: this.proposer,
    })
    this.#endChecks = every(clock, CHECK_MS, () => {
      this.router.resendStalled()
      this.#clusterClock.refresh()
      this.proposer.checkClock()
      if (this.#isProposing) this.#failureDetector.reportSilentNodes(this.driver.responsivePeers())
      if (!this.hasOlderRules) for (const task of [...this.#leaderTasks, this.#node.bucket]) task.check()
      this.driver.shrinkCache()
      if (this.#heapShortage !== undefined && this.#role.role === 'leader') this.driver.transferLeadership()
    })
  }

  #makeDriver(): RaftDriver {
    const { boot, clock, config, doubt, identity, log, mesh, generateClusterId, onFatal, random, recovered } =
      this.#options
    const memberIds = foundersOf(config)
    return new RaftDriver({
      id: boot.node,
      incarnation: identity.incarnation,
      memberIds,
      storage: log,
      doubt,
      bootstrapped: identity.founded,
      allowsBootstrap: () => this.#node.bootstrapGuard.allowsBootstrap,
      ...(recovered && { checkpoint: recovered.mark }),
      transport: mesh,
      clock,
      random,
      generateClusterId,
      // A new cluster's machine version depends on what its members support. This node knows that from the peer
      // handshakes, because all members take part in the first election.
      bootstrapMachineVersion: () => this.#node.machineUpgrade.foundingVersion(memberIds),
      bootstrapUrl: (id) => this.#node.addresses.toStore(id),
      tickMs: config.tickMs,
      tuning: {
        heartbeatTicks: Math.round(config.heartbeatMs / config.tickMs),
        electionTicks: Math.round(config.electionTimeoutMs / config.tickMs),
        commitNoticeTicks: Math.ceil(COMMIT_NOTICE_MS / config.tickMs),
        cacheBytesMax: config.entryCacheBytes,
      },
      machine: this,
      onFatal,
    })
  }

  get role(): RoleChange {
    return this.#role
  }

  /**
   * Whether this node has applied the entry that registers its current boot, and with it everything that the cluster
   * had committed before this boot.
   */
  get registered(): boolean {
    return this.#registered
  }

  /** Whether this node can serve clients: it is registered, knows a leader and is a member. */
  get ready(): boolean {
    return this.#registered && this.#role.leader !== undefined && this.#member !== 'none' && !this.hasOlderRules
  }

  /**
   * Whether the machine version is older than the previous release's. The log is then only replayed: this node serves no
   * client, runs no task of the leader or the bucket, and as the leader proposes no command before it has raised the version.
   */
  get hasOlderRules(): boolean {
    return this.machine.version < MACHINE_VERSION_MIN
  }

  get #leaderTasks(): readonly ReplicaNode['cleaner'][] {
    return [this.#schedules, this.#node.backfiller, this.#node.cleaner]
  }

  /**
   * Why this node has stopped replaying the log. It still stores entries and votes, but applies none until it restarts or
   * installs a checkpoint.
   */
  get heapShortage(): string | undefined {
    return this.#heapShortage
  }

  /** Whether this node is the only member, according to the entries that it has applied. */
  get isAlone(): boolean {
    return allMembers(this.#membership).every(({ id }) => id === this.#options.boot.node)
  }

  /** The newest membership that is applied here. */
  get membership(): Membership | undefined {
    return this.#membership
  }

  /** The log index of the newest applied membership entry, or 0 if none is applied. */
  get membershipIndex(): LogIndex {
    return this.#membershipIndex
  }

  get member(): MemberRole {
    return this.#member
  }

  /**
   * Resolves when this node's machine has applied everything that the cluster had committed at the time of the call.
   * Rejects without a quorum.
   */
  barrier(): Promise<LogIndex> {
    return this.driver.readIndex(BARRIER_TIMEOUTS * peerTimeoutOf(this.#options.config))
  }

  /** The wall clock of the cluster, milliseconds. It may go back. */
  wallNow(): number {
    return this.#clusterClock.now()
  }

  start(): void {
    const { recovered } = this.#options
    if (recovered !== undefined) this.#applyMembership(recovered.mark.membership)
    this.driver.start()
    this.#submitStarted()
  }

  #submitStarted(): void {
    const { boot, group } = this.#options
    this.router.submitCommand('started', encodeNodeCommand(group.id, { type: 'nodeStarted', ...boot }))
  }

  stop(): void {
    this.#endChecks()
    this.#failureDetector.stop()
    this.coordinator.stop()
    this.#schedules.stop()
    this.#node.backfiller.stop()
    this.#node.cleaner.stop()
    this.proposer.end()
    this.driver.stop()
  }

  /**
   * Transfers leadership to the most up-to-date member, so that the others need not detect that this leader is gone.
   */
  async handOver(): Promise<void> {
    const { clock, config } = this.#options
    if (this.#role.role !== 'leader' || !this.driver.transferLeadership()) return
    const deadlineMs = clock.now() + config.electionTimeoutMs
    const isOver = () => this.#role.role !== 'leader' && this.#role.leader !== undefined
    while (!isOver() && clock.now() < deadlineMs) {
      await new Promise<void>((resolve) => void clock.setTimer(HANDOVER_POLL_MS, resolve))
    }
  }

  onPeerDown(peer: string): void {
    this.#failureDetector.onPeerDown(peer)
  }

  /**
   * Takes a snapshot in time slices. The first step runs at once. No committed entry is applied until the last step
   * has run, but replication, heartbeats and queries continue.
   */
  async snapshot<T>(steps: Generator<undefined, T>): Promise<T> {
    const { clock } = this.#options
    const first = steps.next()
    if (first.done) return first.value
    this.#snapshotsInProgress++
    try {
      await nextTurn(clock)
      return await runInSlices(clock, steps)
    } finally {
      this.#snapshotsInProgress--
      this.driver.resume()
    }
  }

  // The Raft driver calls the public methods from here to `onDataLoss` through its `StateMachine` interface.

  get isPaused(): boolean {
    return this.#snapshotsInProgress > 0 || this.#heapShortage !== undefined || this.#node.segments.isBehind
  }

  classify({ type, data }: Entry, only?: 'expensive' | 'long'): EntryClass {
    if (type !== EntryType.command) return 'ordinary'
    const stallMsMax = only === 'expensive' ? 0 : this.machine.stallMsMax(data)
    if (stallMsMax > 0) return { stallMsMax }
    return only !== 'long' && this.machine.isExpensive(data) ? 'expensive' : 'ordinary'
  }

  beforeStall(): void {
    this.#node.gateway.sendHeartbeats()
    for (const listener of this.stallListeners) listener()
  }

  afterStall(ms: number): void {
    this.proposer.skipStall(ms)
    this.stalls++
    if (ms >= LOGGED_STALL_MS)
      this.#options.config.logger.warn('a long Redis script has blocked this node', { ms: Math.round(ms) })
  }

  onPeerStall(isStalled: boolean): void {
    this.proposer.holdTime(isStalled)
  }

  apply(entry: Entry): void {
    const { clock } = this.#options
    const startMs = clock.now()
    if (entry.type === EntryType.command) {
      const effects = this.machine.apply(entry.index, entry.term, entry.data)
      for (const effect of effects) this.#perform(effect)
      if (this.#role.role === 'leader') this.#notifyAwaited(withoutSqsOutcomes(effects))
      if (!this.#registered) this.#register()
      if (!this.#registered) this.#checkHeap()
      this.#watchTimers()
    } else if (entry.type === EntryType.membership) {
      this.#applyMembership(entry)
      this.#followLeadership()
      this.#notifyAll()
      // Check the timers again, since an upgrade of the machine version may have scheduled work.
      this.#watchTimers()
    }
    this.proposer.retry()
    this.#node.checkpointing.applied(entry.index, entry.data.length, clock.now() - startMs)
  }

  /** Stops the replay if the heap is full. The memory alarm cannot limit entries committed while this node was down. */
  #checkHeap(): void {
    const { config, heap, onFatal } = this.#options
    const reason = heap?.replayShortage()
    if (reason === undefined) return
    this.#heapShortage = `cannot catch up, since ${reason}`
    if (this.isAlone) onFatal(new MeshError('LimitExceeded', reason))
    else config.logger.error(this.#heapShortage)
  }

  /** Sends the commit index at once to each follower that has a client waiting for one of these effects. */
  #notifyAwaited(effects: readonly Effect[]): void {
    const { boot } = this.#options
    let last = boot.node
    for (const effect of effects) {
      const node = awaitingNode(effect, effects)
      if (node === null) return this.#notifyAll()
      if (node === undefined || node === last) continue
      last = node
      if (node !== boot.node) this.driver.expediteCommit(node)
    }
    if (effects.length === 0) this.#notifyAll()
  }

  #notifyAll(): void {
    for (const { id } of allMembers(this.#membership)) this.driver.expediteCommit(id)
  }

  #watchTimers(): void {
    this.proposer.watchTimers(this.machine.nextTimerMs(), this.machine.nextScheduleMs())
  }

  onRoleChange(change: RoleChange): void {
    const previous = this.#role
    this.#role = change
    this.#clusterClock.refresh()
    if (change.role === 'leader') this.proposer.lead()
    else this.proposer.end()
    if (change.leader !== previous.leader || change.term !== previous.term) this.router.lead(change.leader)
    this.#followLeadership()
    this.#node.checkpointing.leaderChanged(change.leader)
    this.#node.readiness.onRole(change)
  }

  /** Starts or stops the leader's work, after the role or the machine version has changed. */
  #followLeadership(): void {
    const isEstablished = this.#role.role === 'leader' && this.#role.established
    // Raft's driver is calling this method, so it cannot take a change now.
    if (isEstablished && this.hasOlderRules) this.#options.clock.defer(() => this.#node.membershipService.reconcile())
    const wasProposing = this.#isProposing
    this.#isProposing = isEstablished && !this.hasOlderRules
    if (!this.#isProposing) for (const task of [this.#failureDetector, ...this.#leaderTasks]) task.stop()
    else if (!wasProposing) {
      this.#clusterClock.refresh()
      this.proposer.begin(this.machine)
      this.#watchTimers()
      for (const task of [this.#failureDetector, ...this.#leaderTasks]) task.start()
    }
  }

  onInstall(offer: InstallOffer): void {
    this.#node.checkpointing.onInstall(offer)
  }

  onTrusted(doubt: number): void {
    this.#node.dataLossGuard.onTrusted(doubt)
  }

  onDataLoss(why: string): void {
    this.#node.dataLossGuard.onForgotten(why)
  }

  /** The gateway performs only the effects for its own clients. */
  #perform(effect: Effect): void {
    const { gateway, requests } = this.#node
    this.router.settleEffect(effect)
    gateway.perform(effect)
    requests.perform(effect)
    if (effect.type === 'seal') this.#node.segments.seal(effect)
    if (effect.type === 'rewrite') this.#node.segments.rewrite(effect)
    if (effect.type === 'backfillDue') this.#node.backfiller.wake(effect.queue)
    if (effect.type === 'consumerGroupChanged') this.coordinator.wake(effect.group)
    if (effect.type === 'scheduleChanged') this.#schedules.wake()
    if (effect.type === 'bootRefused') this.#bootRefused(effect)
    // Only the leader logs frequent failures and expired keys, so that each is logged once in the cluster.
    if (this.#role.role !== 'leader') return
    if (effect.type === 'failsOften') this.#logFailures(effect.queue, effect.failures)
    // Write an expired Redis key to the audit log only after the leader has applied the first entry of its term.
    // Earlier entries are from previous terms, and may be a replay after a restart.
    if (effect.type === 'keyExpired' && this.#role.established) this.#expiries.add(effect.kind, effect.name)
    if ((effect.type === 'deadLettersDeleted' || effect.type === 'slowConsumerEnded') && this.#role.established)
      this.#customerWarnings.add(effect, this.machine.timeMs)
    if (effect.type === 'outageCounted' && this.#role.established)
      this.#options.config.logger.info('TTLs have counted the time without a leader', { seconds: effect.ms / 1_000 })
  }

  #logFailures(queue: string, failures: number): void {
    this.#options.config.logger.warn(
      `messages in the queue '${queue}' have failed ${failures} times, and are redelivered without limit; set maxAttempts of the queue to dead-letter them`,
    )
  }

  #bootRefused({ node, bootId }: Boot): void {
    const { boot, onFatal, raiseBootId } = this.#options
    if (node !== boot.node || bootId !== boot.bootId) return
    const newest = [...this.machine.sessions.boots()].find((each) => each.node === node)
    if (!this.#registered && newest !== undefined) {
      // The cluster has recorded a higher boot id for this node, so raise this node's id above it. This happens if the
      // data directory was emptied and the clock was set back. The id is raised only once, although a resend may cause
      // a second rejection.
      if (this.#isRaisingBootId) return
      this.#isRaisingBootId = true
      raiseBootId(newest.bootId).then(() => {
        this.#isRaisingBootId = false
        this.#submitStarted()
      }, onFatal)
      return
    }
    onFatal(
      new MeshError('Precondition', `another process runs as node '${node}', and has a newer boot id than this one`),
    )
  }

  /**
   * Replaces the machine's state with a checkpoint, which stands for the entries up to `mark`. This node will never
   * apply those entries. Must not be called while an entry is being applied.
   */
  restore(mark: SnapshotMark, restored: RestoredState): void {
    const { boot } = this.#options
    this.machine.restore(restored)
    this.#heapShortage = undefined
    const effects = [...this.machine.resume(boot.node, boot.bootId)]
    for (const effect of effects) this.router.settleEffect(effect)
    this.#applyMembership(mark.membership)
    this.#node.gateway.resync(effects)
    this.#node.requests.resync()
    this.coordinator.wakeAll()
    if (!this.#registered) this.#register()
  }

  #applyMembership(entry: Entry): void {
    const { boot, clock, identity, mesh, onFatal } = this.#options
    const membership = decodeMembership(entry.data)
    const { clusterId, voters, votersOutgoing, learners, machineVersion } = membership
    if (machineVersion !== undefined) this.machine.raise(machineVersion)
    this.#membership = membership
    this.#membershipIndex = entry.index
    const isOwn = (member: Member) => member.id === boot.node && member.incarnation === identity.incarnation
    const isVoter = voters.some(isOwn) || votersOutgoing.some(isOwn)
    this.#member = isVoter ? 'voter' : learners.some(isOwn) ? 'learner' : 'none'
    this.#clusterClock.refresh()
    if (!this.#isArrivalLogged) this.#logArrival(entry.index === 1 && isVoter, membership)
    identity.setClusterId(clusterId).then(() => mesh.clusterKnown(), onFatal)
    if (this.#member !== 'none') identity.markJoined().catch(onFatal)
    this.#node.readiness.onMembership(this.#member)
    // The mesh may call Raft's driver, which is calling this method.
    clock.defer(() => this.#node.addresses.update())
  }

  /**
   * Logs that a node which started with an empty data directory has bootstrapped or joined a cluster. It is usually a
   * warning, since only an operator knows whether the node is new or its volume is not mounted.
   */
  #logArrival(isFounder: boolean, { clusterId, voters }: Membership): void {
    this.#isArrivalLogged = true
    const { config } = this.#options
    const what = isFounder
      ? 'bootstrapped a new cluster, which is empty'
      : 'joined a cluster with an empty data directory, and gets its data from the other members'
    // A cluster on loopback is only a trial, unless it is a single node that somebody has given tokens.
    const isTrial = config.loopbackOnly && (voters.length > 1 || !isFounder || config.tokens.length === 0)
    const level = isTrial ? 'info' : 'warn'
    config.logger[level](
      `${what}; if this node had data before, check that the volume of its data directory is mounted`,
      {
        dataDir: config.dataDir,
        clusterId,
        members: voters.map(({ id }) => id).join(' '),
      },
    )
  }

  #register(): void {
    const { boot } = this.#options
    for (const { node, bootId } of this.machine.sessions.boots()) {
      if (node !== boot.node || bootId !== boot.bootId) continue
      this.#registered = true
      this.router.done('started')
      this.#node.readiness.onRegistered()
    }
  }
}
