/**
 * The status, health and metrics that a node reports over HTTP and to clients. Each report is a point-in-time reading.
 */

import { isSameMember, type Member, majorityOf, memberIds, type PeerStatus, type RaftStatus } from '../../raft/index.ts'
import { counted } from '../../wire/counted.ts'
import { LINKS_MAX, LINKS_STORE } from '../../wire/model/links/link.ts'
import { isMarker } from '../../wire/model/links/marker.ts'
import { SCHEDULES_WARNING } from '../../wire/model/management/problems.ts'
import type { ScheduleProblem } from '../../wire/model/schedule.ts'
import { messageCount } from '../../wire/model/stream.ts'
import { CERTIFICATE_ISSUER } from '../../wire/model/trust.ts'
import type {
  AdapterStatus,
  AdminSource,
  ConsumerGroupMetrics,
  GroupMetrics,
  MemberProgress,
  MemberStatus,
  MetricsSnapshot,
  NodeStatus,
  ProbeResult,
  StateMetrics,
  StreamMetrics,
  StreamsMetrics,
  TrafficMetrics,
} from '../admin/index.ts'
import type { Issuers } from '../auth/issuers.ts'
import { packageVersion } from '../base/version.ts'
import type { NodeBucket } from '../bucket/bucket.ts'
import type { Checkpointing } from '../checkpointing/checkpointing.ts'
import type { NodeConfig } from '../config/config.ts'
import type { FreeSpace } from '../disk/free-space.ts'
import type { Gateway } from '../gateway/gateway.ts'
import type { StatusReport } from '../gateway/queries/table/row.ts'
import type { Journal } from '../journal/journal.ts'
import { type Boot, type Machine, PAGE_BYTES, type QueueView } from '../machine/index.ts'
import type { AddressBook } from '../members/address-book.ts'
import type { BootstrapGuard } from '../members/bootstrap-guard.ts'
import { lostMajority } from '../members/lost-voters.ts'
import type { MachineUpgrade } from '../members/machine-upgrade.ts'
import type { OwnMembership } from '../members/own-membership.ts'
import { spareVoters } from '../members/spare-voters.ts'
import type { AlarmReporter } from '../memory/alarm-reporter.ts'
import type { Mesh } from '../peers/mesh.ts'
import { clockWarning } from '../peers/peer-clocks.ts'
import type { Replica } from '../replica/replica.ts'
import type { Wal } from '../storage/wal.ts'
import type { Cleaner } from '../streams/cleaning/cleaner.ts'
import type { StreamSegments } from '../streams/segments.ts'

/**
 * If the cluster has more schedules than this, the result of the check for schedules that cannot run is cached for a
 * second. The readiness probe runs that check, and anybody may call the probe.
 */
const SCHEDULES_UNCACHED_MAX = 100
const PROBLEMS_KEPT_MS = 1_000

export interface CertificateReport {
  readonly ends: Date
  warnings(): readonly string[]
}

export interface StatusReporterOptions {
  readonly config: NodeConfig
  readonly boot: Boot
  readonly incarnation: string
  readonly replica: Replica
  readonly gateway: Gateway
  readonly mesh: Mesh
  readonly broadcasts: { readonly metrics: NonNullable<MetricsSnapshot['broadcasts']> }
  readonly requests: { metrics(): ReturnType<NonNullable<MetricsSnapshot['requests']>> }
  readonly space: FreeSpace
  readonly memory: Pick<AlarmReporter, 'status' | 'warnings'>
  readonly checkpointing: Checkpointing
  readonly segments: Pick<StreamSegments, 'pages' | 'hasWrongSizes'>
  readonly cleaner: Pick<Cleaner, 'counts'>
  readonly journal: Pick<Journal, 'metrics'>
  readonly bucket: Pick<NodeBucket, 'metrics' | 'warnings'>
  readonly stalledGroups: { readonly count: number }
  readonly machineUpgrade: MachineUpgrade
  readonly bootstrapGuard: BootstrapGuard
  readonly addresses: AddressBook
  readonly ownMembership: Pick<OwnMembership, 'refusal' | 'waitsForHeap'>
  readonly wal: Wal
  readonly hasServed: () => boolean
  readonly isRemoved: () => boolean
  readonly isWriteStalled: () => boolean
  /** How far the wall clock is ahead of the other members' clocks, milliseconds; undefined while unknown. */
  readonly clockAheadMs: () => number | undefined
  readonly adapters: () => Readonly<Record<string, AdapterStatus>>
  readonly certificate: CertificateReport | undefined
  readonly issuers: Pick<Issuers, 'status' | 'warnings'>
  /** The memory use of the process. Undefined if it is not measured. */
  readonly memoryBytes: (() => number) | undefined
  /** The fatal error that stopped the node, if any. */
  readonly failure: () => Error | undefined
}

export class StatusReporter implements AdminSource, StatusReport {
  /** Why the service that embeds the node is unhealthy. The node still serves its other clients, so it stays ready. */
  hostProblem: string | undefined
  readonly #options: StatusReporterOptions
  readonly #version = packageVersion()
  #problems: { readonly atMs: number; readonly all: ScheduleProblem[] } = { atMs: 0, all: [] }

  constructor(options: StatusReporterOptions) {
    this.#options = options
  }

  healthy(): ProbeResult {
    const reason = this.#options.failure()?.message ?? this.hostProblem
    return reason === undefined ? { ok: true } : { ok: false, reason }
  }

  knowsUsers(): ProbeResult {
    return this.#options.hasServed() ? { ok: true } : this.ready()
  }

  ready(): ProbeResult {
    const reason = this.#options.failure()?.message ?? this.#whyNotReady()
    const warnings = this.#warnings()
    return {
      ok: reason === undefined,
      ...(reason !== undefined && { reason }),
      ...(warnings.length > 0 && { warnings }),
    }
  }

  #whyNotReady(): string | undefined {
    const { checkpointing, replica, isWriteStalled } = this.#options
    if (isWriteStalled()) return 'a log write is stalled: the disk hangs, or the thread pool is exhausted'
    const { installing, installProblem } = checkpointing.status
    if (installing !== undefined) return installProblem ?? "the leader's checkpoint is being installed"
    if (replica.ready) return undefined
    if (replica.heapShortage !== undefined) return replica.heapShortage
    const { refusal } = this.#options.ownMembership
    if (refusal !== undefined) return `the cluster has not accepted this node: ${refusal}`
    if (replica.membership !== undefined && replica.member === 'none') {
      return 'this node is no member of the cluster: it was removed, or not added yet'
    }
    const outdated = this.#options.mesh.outdated()
    if (outdated.length > 0)
      return `these members are too old for this release, or held back too far: ${outdated.join(' ')}`
    if (replica.role.leader === undefined) return 'no leader is known'
    if (replica.registered && replica.hasOlderRules)
      return `the cluster has machine version ${replica.machine.version}: finalize its last upgrade with 'meshmq cluster upgrade'`
    return 'not caught up with the leader yet'
  }

  /**
   * Returns warnings about problems such as a nearly full disk. These problems do not fail the readiness probe. Clients
   * would meet the same problem on the other nodes, or would have no ready node left.
   */
  #warnings(): string[] {
    const { checkpointing, config, replica, space } = this.#options
    const warnings = [...(this.#options.certificate?.warnings() ?? []), ...this.#options.issuers.warnings()]
    if (this.hostProblem !== undefined) warnings.push(this.hostProblem)
    const known = issuersOf(config)
    const unknown = replica.machine.users.trustedIssuers().find((issuer) => !known.includes(issuer))
    if (unknown !== undefined) {
      warnings.push(`trust rules name the issuer ${unknown}, which this node does not know: such logins fail here`)
    }
    const { missingBodiesLong } = checkpointing.status
    if (replica.driver.status().doubt !== 0) {
      warnings.push(
        'in doubt: this node may have lost acknowledged data, and is excluded from quorums until the cluster clears the doubt',
      )
    }
    if (replica.role.leader === undefined) {
      const lost = lostMajority(replica.driver.status().membership, (id) => this.#options.mesh.identities(id))
      if (lost !== undefined) warnings.push(lost)
    }
    warnings.push(...this.#memberWarnings())
    const clock = clockWarning(this.#options.clockAheadMs())
    if (clock !== undefined) warnings.push(clock)
    if (space.disk.isFull) warnings.push('the disk is nearly full: while this node leads, publishes are refused')
    if (space.peers.isShort) {
      warnings.push(
        'the disks of so many members are nearly full that publishes are refused: those with free space are not a majority',
      )
    }
    warnings.push(...this.#options.memory.warnings())
    if (this.#options.gateway.sendBudget.isFull)
      warnings.push('clients that do not read have filled the send buffers: see meshmq_unsent_bytes')
    for (const limit of replica.machine.redis.limitsUsedTo(0.95)) {
      warnings.push(
        `the Redis keys have reached 95% of the limit ${limit}: remove keys, or raise it with 'meshmq limit set'`,
      )
    }
    if (missingBodiesLong > 0) {
      warnings.push(
        `the bodies of messages in ${counted(missingBodiesLong, 'log entry', 'log entries')} are missing, and are not restored from a peer yet`,
      )
    }
    const { missing } = this.#options.segments.pages.counts
    if (missing > 0)
      warnings.push(
        `${counted(missing, 'stream segment is', 'stream segments are')} incomplete, and not yet repaired from a peer`,
      )
    if (this.#options.segments.pages.isOutOfSpace) {
      warnings.push('segments of streams wait for disk space: delete a stream, shorten a retention, or grow the volume')
    }
    warnings.push(...this.#options.bucket.warnings())
    const stalled = this.#options.stalledGroups.count
    if (stalled > 0)
      warnings.push(
        `${counted(stalled, 'group waits', 'groups wait')} for messages that this leader cannot read from the bucket`,
      )
    const { uncleanable } = this.#options.cleaner.counts
    if (uncleanable > 0)
      warnings.push(`${counted(uncleanable, 'partition')} of compacted topics cannot be cleaned: see the log`)
    if (this.#options.segments.hasWrongSizes) {
      warnings.push(
        'checkpoints are held back and the log grows: messages of a stream have another size than was counted',
      )
    }
    const troubled = replica.ready ? this.#scheduleProblems().length : 0
    if (troubled > 0) warnings.push(`${troubled} ${SCHEDULES_WARNING}`)
    return warnings
  }

  #memberWarnings(): string[] {
    const { addresses, bootstrapGuard, config, mesh, ownMembership, replica } = this.#options
    const warnings = bootstrapGuard.warnings(replica.driver.status().membership)
    const foreign = mesh.foreignDialer()
    if (foreign !== undefined) {
      warnings.push(
        `a node of another cluster of this name dials this one: ${foreign}. If this node has lost its disk, it has ` +
          'bootstrapped a second cluster: stop it, save what clients have sent to it, and start it empty with --join',
      )
    }
    const unaddressedIds = addresses.unaddressed()
    if (unaddressedIds.length > 0) {
      const advice = "start each with --join, or run 'meshmq cluster add ID URL'"
      warnings.push(`no address of ${unaddressedIds.join(', ')}: ${advice}`)
    }
    for (const id of addresses.ids()) {
      const stored = id === config.id || mesh.connected(id) ? undefined : addresses.overridden(id)
      if (stored !== undefined) warnings.push(`${id} is not at its address in --cluster, which overrides ${stored}`)
    }
    if (!replica.ready) return warnings
    if (ownMembership.refusal !== undefined) warnings.push(`the address is not stored: ${ownMembership.refusal}`)
    if (ownMembership.waitsForHeap) warnings.push('this node stays a learner until its heap has room')
    const voters = replica.membership!.voters.length
    // A single node is no cluster that has lost its redundancy.
    if (memberIds(replica.membership).length > 1 && this.#spareVoters() < 1) {
      warnings.push(
        `no further voter may fail: the cluster needs ${majorityOf(voters)} of its ${counted(voters, 'voter')}`,
      )
    }
    return warnings
  }

  /** Only the leader knows whether a connected voter is in doubt, or installs a checkpoint. */
  #spareVoters(): number {
    const { boot, mesh, replica } = this.#options
    const { doubt, isVoter, membership, peers } = replica.driver.status()
    const isUp = ({ id, incarnation }: Member): boolean => {
      if (id === boot.node) return isVoter && doubt === 0
      const { doubt: itsDoubt = 0, mode } = peers.find((peer) => isSameMember(peer, { id, incarnation })) ?? {}
      return (
        itsDoubt === 0 && mode !== 'install' && mesh.identities(id).some((peer) => peer.incarnation === incarnation)
      )
    }
    return spareVoters(membership?.voters ?? [], isUp)
  }

  #scheduleProblems(): ScheduleProblem[] {
    const { replica } = this.#options
    const nowMs = replica.wallNow()
    const { machine } = replica
    const isFresh = Math.abs(nowMs - this.#problems.atMs) < PROBLEMS_KEPT_MS
    if (!isFresh || machine.schedules.count <= SCHEDULES_UNCACHED_MAX) {
      const all = machine.schedules.all().flatMap((schedule) => machine.schedules.problemOf(schedule, nowMs) ?? [])
      this.#problems = { atMs: nowMs, all }
    }
    return this.#problems.all
  }

  status({ stateHash = false }: { readonly stateHash?: boolean } = {}): NodeStatus {
    const { boot, checkpointing, config, gateway, replica, incarnation, machineUpgrade, memoryBytes, space } =
      this.#options
    const { disk } = space
    const raft = replica.driver.status()
    const clusterId = replica.membership?.clusterId
    const { install, installing, missingBodies } = checkpointing.status
    const issuers = issuersOf(config)
    return {
      node: boot.node,
      version: this.#version,
      clusterName: config.clusterName,
      ...(clusterId === undefined ? {} : { clusterId }),
      incarnation,
      bootId: boot.bootId,
      role: raft.role,
      term: raft.term,
      ...(raft.leader === undefined ? {} : { leader: raft.leader }),
      commitIndex: raft.commitIndex,
      appliedIndex: raft.appliedIndex,
      lastIndex: raft.lastIndex,
      firstIndex: raft.firstIndex,
      checkpointIndex: raft.checkpointIndex,
      member: replica.member,
      doubt: raft.doubt,
      ...(raft.transferee === undefined ? {} : { transferee: raft.transferee }),
      ...(installing === undefined ? {} : { installing }),
      ...(install && { install }),
      ...(raft.role === 'leader' && { spareVoters: this.#spareVoters() }),
      missingBodies,
      diskFull: disk.isFull,
      ...(disk.freeBytes === undefined ? {} : { diskFreeBytes: disk.freeBytes }),
      ...(stateHash ? { stateHash: replica.machine.stateHash() } : {}),
      alarms: this.#alarms(),
      ...(memoryBytes !== undefined && { memoryBytes: memoryBytes() }),
      memory: this.#options.memory.status(),
      failingScripts: replica.machine.redis.failingScripts(replica.wallNow()),
      machineTimeMs: replica.machine.timeMs,
      ...(replica.machine.lastBackupMs !== undefined && { lastBackupMs: replica.machine.lastBackupMs }),
      machine: machineUpgrade.status(),
      members: this.#options.addresses.ids().map((id) => this.#member(id, raft)),
      sessions: gateway.sessions,
      adapters: this.#options.adapters(),
      queues: replica.machine.queues.count,
      ...(issuers.length > 0 && { issuers }),
    }
  }

  snapshotForHash(): Promise<Generator<undefined, string>> {
    const { replica } = this.#options
    return replica.snapshot(replica.machine.snapshotForHash())
  }

  #alarms(): string[] {
    const { reason, warnings = [] } = this.ready()
    return reason === undefined ? [...warnings] : [reason, ...warnings]
  }

  #member(id: string, { peers }: RaftStatus): MemberStatus {
    const { addresses, boot, replica, mesh } = this.#options
    const url = addresses.urlOf(id)
    const has = (members: readonly Member[] = []) => members.some((member) => member.id === id)
    // A member that restarts with a new data directory appears twice among Raft's peers for a while. Report the
    // incarnation that is running, which the connection to that peer identifies.
    const peer = peers.find((each) => each.id === id && each.incarnation === mesh.identities(id)[0]?.incarnation)
    const { voters, learners } = replica.membership ?? {}
    return {
      id,
      ...(url !== undefined && { url }),
      connected: id === boot.node || mesh.connected(id),
      down: id !== boot.node && mesh.down(id),
      role: peer?.role ?? (has(voters) ? 'voter' : has(learners) ? 'learner' : 'none'),
      ...(peer && { progress: progressOf(peer) }),
    }
  }

  metrics(): MetricsSnapshot {
    const { checkpointing, gateway, replica, space, wal } = this.#options
    const { disk } = space
    const { machine } = replica
    const raft = replica.driver.status()
    const { term, commitIndex, appliedIndex, role, elections, isVoter, firstIndex, checkpointIndex, doubt, peers } =
      raft
    const isOutside = !raft.isMember || this.#options.isRemoved()
    const { bytes, made, installed, missingBodies, repairedBodies } = checkpointing.status
    const schedules = {
      count: machine.schedules.count,
      paused: machine.schedules.all().filter(({ isPaused }) => isPaused).length,
      problems: this.#scheduleProblems().map(({ kind }) => kind),
    }
    return {
      raft: [
        {
          group: replica.id.id,
          incarnation: replica.id.incarnation,
          term,
          commitIndex,
          appliedIndex,
          isLeader: role === 'leader',
          electionsTotal: elections,
          isVoter,
          spareVoters: isOutside ? undefined : this.#spareVoters(),
          firstIndex,
          checkpointIndex,
          doubt,
          peers: peers.map(({ id, lagEntries }) => ({ id, lagEntries })),
        },
      ],
      storage: {
        segments: wal.stats.segments,
        checkpointBytes: bytes,
        checkpointsTotal: made,
        installsTotal: installed,
        missingBodies,
        repairedBodiesTotal: repairedBodies,
        streamPages: this.#options.segments.pages.counts,
        cleaner: this.#options.cleaner.counts,
        journal: this.#options.journal.metrics,
        diskFreeBytes: disk.freeBytes,
        diskFull: disk.isFull,
      },
      state: replica.registered
        ? {
            ...stateMetrics(machine, gateway),
            schedules,
            streams: streamsMetrics(machine, replica.wallNow()),
            failingScripts: machine.redis.failingScripts(replica.wallNow()),
            bullmqQueues: () => gateway.listings.bullmqQueues(),
            links: linkSource(machine, gateway, replica.wallNow()),
          }
        : undefined,
      memory: this.#options.memory.status(),
      traffic: trafficMetrics(gateway),
      broadcasts: this.#options.broadcasts.metrics,
      requests: () => this.#options.requests.metrics(),
      bucket: this.#options.bucket.metrics(),
      connections: gateway.connections,
      adapters: this.#options.adapters(),
      failedLogins: gateway.failedLogins,
      issuers: this.#options.issuers.status(),
      warnings: this.#warnings().length,
      clockAheadMs: this.#options.clockAheadMs(),
      certificateEnds: this.#options.certificate?.ends,
    }
  }
}

function progressOf({ matchIndex, lagEntries, mode, doubt }: PeerStatus): MemberProgress {
  return { matchIndex, lagEntries, mode, doubt }
}

function trafficMetrics(gateway: Gateway): TrafficMetrics {
  const { congested, connections, sendBudget, sessions, throttledSeconds, traffic } = gateway
  const { received, confirmed, refused, deadLettered, customers } = traffic
  const clients = { serving: sessions - congested, joining: Math.max(0, connections - sessions), slow: congested }
  return { received, confirmed, refused, deadLettered, customers, clients, sendBudget, throttledSeconds }
}

function linkSource(machine: Machine, gateway: Gateway, nowMs: number): NonNullable<StateMetrics['links']> {
  const store = machine.streams.storeOf(LINKS_STORE)
  const names: string[] = []
  for (let from: number | undefined = 0; store !== undefined && from !== undefined && names.length < LINKS_MAX;) {
    const page = store.keys('', from)
    names.push(...page.keys.filter((key) => !isMarker(key)))
    from = page.next
  }
  return { names, nowMs, read: (name) => gateway.reads.streams.storedValue(LINKS_STORE, name) }
}

function streamsMetrics(machine: Machine, nowMs: number): StreamsMetrics {
  const { delayedRanges, segments, pages } = machine.streams.totals
  return {
    all: streamMetrics(machine),
    groups: streamGroupMetrics(machine, nowMs),
    consumerGroups: consumerGroupMetrics(machine, nowMs),
    delayedBatches: delayedRanges,
    waitingDeadLetters: machine.streams.deadLetters.count,
    segments,
    segmentBytes: pages * PAGE_BYTES,
  }
}

/** The metrics of streams are computed in steps, between which other work can run. A step has about this many partitions. */
const STEP_PARTITIONS = 1_000

function* streamMetrics(machine: Machine): StreamsMetrics['all'] {
  // Collect the streams by name to avoid duplicates. If a stream is deleted and created again while this generator is
  // paused, the loop visits it twice.
  const all = new Map<string, StreamMetrics>()
  let visited = 0
  for (const { stream, partitions, delayed, keys = 0, maxKeys, maxBytes = Infinity } of machine.streams.eachInfo()) {
    all.set(stream, {
      name: stream,
      messages: messageCount(partitions),
      bytes: partitions.reduce((sum, { bytes }) => sum + bytes, 0),
      delayed,
      appended: partitions.reduce((sum, { next }) => sum + next, 0),
      ...(maxKeys !== undefined && { keys, usage: Math.max(keys / maxKeys, partitions[0]!.bytes / maxBytes) }),
    })
    visited += partitions.length
    if (visited < STEP_PARTITIONS) continue
    visited = 0
    yield
  }
  return [...all.values()]
}

/**
 * The metrics of groups are computed in steps, between which other work can run. A step computes the lag for this many
 * offsets, which takes about a millisecond.
 */
const STEP_OFFSETS = 1_000

function* streamGroupMetrics(machine: Machine, nowMs: number): StreamsMetrics['groups'] {
  // Collect the groups by name to avoid duplicates. If a group is deleted and created again while this generator is
  // paused, the loop visits it twice.
  const all = new Map<string, GroupMetrics>()
  let offsets = 0
  for (const stats of machine.streamGroups.stats()) {
    const { queue: name, stream, lag, oldestMs = nowMs, missed, isBlocked } = stats
    const lagSeconds = Math.max(0, nowMs - oldestMs) / 1000
    all.set(name, { name, stream, lag, lagSeconds, missed, blocked: Number(isBlocked) })
    offsets += stats.offsets.length
    if (offsets < STEP_OFFSETS) continue
    offsets = 0
    yield
  }
  return [...all.values()]
}

function* consumerGroupMetrics(machine: Machine, nowMs: number): StreamsMetrics['consumerGroups'] {
  const all: ConsumerGroupMetrics[] = []
  let offsets = 0
  for (const rows of machine.consumerGroups.stats()) {
    for (const stats of rows) {
      const { group: name, stream, lag, oldestMs = nowMs, missed = 0, read = 0, unsettled = 0, members } = stats
      all.push({
        name,
        stream,
        lag,
        lagSeconds: Math.max(0, nowMs - oldestMs) / 1000,
        uncommitted: stats.uncommitted ?? 0,
        hasOffsets: stats.offsets.length > 0,
        missed,
        read,
        unsettled,
        members,
      })
      offsets += machine.streams.partitionsOf(stream)?.partitions.length ?? 1
    }
    if (offsets < STEP_OFFSETS) continue
    offsets = 0
    yield
  }
  return all
}

function stateMetrics(machine: Machine, { listings, traffic }: Gateway): StateMetrics<QueueView> {
  const results = { ...machine.queues.resultTotals, ...traffic.results }
  return {
    queues: machine.queues.all(),
    agesOf: (queues) => listings.agesOf(queues),
    receivesOf: (queue) => machine.queues.receivesOf(queue),
    totals: machine.totals,
    results,
    limits: machine.limits(),
    lastBackupMs: machine.lastBackupMs,
    redis: machine.redisUsage(),
    quotas: machine.users.quotas(),
    largestCustomers: machine.usage.largestCustomers(1),
  }
}

function issuersOf({ issuers, tls }: NodeConfig): string[] {
  return [...Object.keys(issuers), ...(tls?.clientCa ? [CERTIFICATE_ISSUER] : [])]
}
