/**
 * One simulated node: the production core, mesh, log and codecs, across all restarts of its process, on a simulated
 * clock, network and disk.
 *
 * The simulator drives the node only through its ports, and checks every state that it reads against the other nodes.
 */

import type { ObjectStore } from '../../node/bucket/store.ts'
import type { NodeConfig } from '../../node/config/config.ts'
import type { BaseNodeOptions } from '../../node/config/options.ts'
import { connectionTimersOf } from '../../node/config/peer-timeout.ts'
import { GROUP, type NodeCore } from '../../node/core/core.ts'
import type { Logger } from '../../node/logging/logger.ts'
import { type Heap, HeapWatch } from '../../node/memory/heap-watch.ts'
import type { NodeStorage } from '../../node/storage/open-storage.ts'
import type { Wal } from '../../node/storage/wal.ts'
import type { GroupId, LogStorage, Member, Membership, Message, Term } from '../../raft/index.ts'
import { NodeClock } from '../simulation/node-clock.ts'
import type { Scheduler } from '../simulation/scheduler.ts'
import type { Trace } from '../simulation/trace.ts'
import type { Random } from '../support/random.ts'
import { DataDirectory } from './data-directory.ts'
import type { MembershipWatch } from './membership-watch.ts'
import type { Network } from './network.ts'
import { observed } from './observed.ts'
import type { Observation, Oracle } from './oracle.ts'
import type { AssembledAdapter, Installation, Surroundings } from './program.ts'
import type { Installations } from './programs.ts'
import type { Host } from './socket.ts'
import type { Release, Swarm } from './swarm.ts'

/** The environment that all nodes of a run share. */
export interface World {
  /** The ids of all nodes. The id of a new node is added before the node starts. */
  readonly ids: readonly string[]
  readonly installations: Installations
  readonly swarm: Swarm
  /** A cluster with logins needs a secret to accept a node that joins. */
  readonly secret?: string | undefined
  readonly scheduler: Scheduler
  readonly network: Network
  readonly oracle: Oracle
  readonly members: MembershipWatch
  readonly trace: Trace
  /** Called when a node is at a critical moment. The nemesis may inject a fault at once. */
  readonly onMoment: (node: SimulatedNode, moment: Moment) => void
  /** The process is about to exit because its disk failed. */
  readonly onDiskFailure: (node: SimulatedNode) => void
  /** The process has exited because its program does not support the cluster's machine version. */
  readonly onOutdated: (node: SimulatedNode) => void
  /** An error that no injected fault explains. It fails the run. */
  readonly onFailure: (error: unknown) => void
}

export type Moment = 'sentVote' | 'writing' | 'elected' | 'acknowledged' | 'raised'

/** The wall-clock time at simulated time 0. */
export const EPOCH_MS = 1_700_000_000_000
/** More work than a short attempt of a Redis script can do. */
const LONG_UNITS = 5_500_000

/** A node's port is this plus its position among the ids. So a URL names the machine, whatever its address is. */
const FIRST_PORT = 7101
const FIRST_ADDRESS = '127.0.0.1'
/** A dial to this address reaches a machine at its first address, as through a proxy. */
export const PROXY_ADDRESS = '127.0.1.1'

/** A dial to an address that the machine no longer has finds no listener. */
function peerListener(address: string): string {
  return address === FIRST_ADDRESS || address === PROXY_ADDRESS ? 'peer' : `peer@${address}`
}

/** Counts of a node's storage operations other than log appends. */
export interface StorageWork {
  readonly checkpoints: number
  readonly installs: number
  readonly repairs: number
}

interface ProcessState {
  readonly number: number
  readonly host: Host
  readonly installation: Installation
  readonly config: NodeConfig
  core: NodeCore | undefined
  storage: NodeStorage | undefined
  adapters: readonly AssembledAdapter[]
  isStopping: boolean
  seen: Observation
  /** The membership at the last `observe`. */
  membership: Membership | undefined
  /** The clock's `turns` at the last `observe`. */
  turns: number
}

export class SimulatedNode {
  readonly id: string
  readonly disk: DataDirectory
  readonly #world: World
  readonly #random: Random
  /** The installed program. The next start runs it. */
  release: Release
  /** The object store and the node's limit for local copies. Both take effect at the next start. */
  bucket: { readonly open: (clock: NodeClock, name: string) => ObjectStore; readonly localBytes: number } | undefined
  /** The address at which the next process listens. */
  address = FIRST_ADDRESS
  /** How the next process finds the members. Default: its option `cluster` lists all nodes at their first addresses. */
  membership: Pick<BaseNodeOptions, 'cluster' | 'join' | 'advertise' | 'voter'> | undefined
  /** Whether the next process asks to vote as one of `meshmq start` does by default. */
  votesIfNeeded = false
  /** While this is true, the machine is gone, and nothing starts the process. */
  isGone = false
  /** Gets the messages that the node logs as warnings. */
  warnings: string[] | undefined
  /** The heap that the next process measures. Default: it measures none. */
  heap: Heap | undefined
  /** Draws the time for which a long attempt of a Redis script blocks this node. Default: it takes no time. */
  drawStallMs: (() => number) | undefined
  /** The error of the wall clock in milliseconds: the current one, and the largest so far. */
  #wallOffsetMs = 0
  #wallOffsetMsMax = 0
  #isClockToBeSet = false
  #wipes = 0
  /** The incarnation that the last process had, until its directory is wiped. */
  #incarnation: string | undefined
  #starts = 0
  #work: StorageWork = { checkpoints: 0, installs: 0, repairs: 0 }
  #current: ProcessState | undefined

  constructor(id: string, world: World, random: Random, release: Release) {
    this.id = id
    this.release = release
    this.#world = world
    this.#random = random
    const run = (callback: () => void) => this.#current?.host.clock.run(callback)
    this.disk = new DataDirectory(id, world.scheduler, random.fork(), run)
  }

  get url(): string {
    return `ws://${this.address}:${FIRST_PORT + this.#world.ids.indexOf(this.id)}`
  }

  get isUp(): boolean {
    return this.#current !== undefined
  }

  get isPaused(): boolean {
    return this.#current?.host.clock.paused === true
  }

  get isBlocked(): boolean {
    return this.#current?.host.clock.isBlocked === true
  }

  /** Undefined while the storage is not open, and once a stop has begun. */
  get core(): NodeCore | undefined {
    return this.#current?.isStopping === true ? undefined : this.#current?.core
  }

  get #installation(): Installation {
    return this.#world.installations[this.release]
  }

  /** The machine version in effect on this node; 0 while the process is down. */
  get machineVersion(): number {
    return this.#current?.core?.replica.machine.version ?? 0
  }

  /** True if the process runs another program than the installed one, or does not know all addresses. */
  get isOutdated(): boolean {
    const state = this.#current
    if (state === undefined) return false
    return (
      state.installation !== this.#installation || Object.keys(state.config.cluster).length < this.#world.ids.length
    )
  }

  /** Whether the node believes that it leads. It may have been deposed already. */
  get claimsToLead(): boolean {
    return this.#current?.core?.replica.role.role === 'leader'
  }

  /** Starts the process. It listens once its storage is open. */
  start(): void {
    if (this.#current !== undefined || this.isGone) return
    const { scheduler, swarm, trace } = this.#world
    const speed = 1 + this.#random.between(-swarm.clockSkew, swarm.clockSkew)
    const clock = new NodeClock(scheduler, this.#random.below(1e6), speed)
    const state: ProcessState = {
      number: ++this.#starts,
      host: { name: this.id, clock, alive: true, installation: this.#installation },
      installation: this.#installation,
      config: this.#configure(),
      core: undefined,
      storage: undefined,
      adapters: [],
      isStopping: false,
      seen: { role: 'follower', term: 0, commitIndex: 0, appliedIndex: 0, firstIndex: 1 },
      membership: undefined,
      turns: 0,
    }
    this.#current = state
    if (this.#isClockToBeSet) this.#wallOffsetMs = this.#wallOffsetMsMax
    trace.note('start', this.id, state.number)
    this.#open(state).catch((error: unknown) => this.#fail(state, error))
  }

  /** Kills the process; with `silent`, its machine too. The disk keeps the synced data and perhaps some of the rest. */
  crash(silent = false): void {
    const state = this.#current
    if (state === undefined) return
    this.#end(state, silent)
    const bytesLost = this.disk.crash()
    this.#world.trace.note('crash', this.id, silent ? 'silent' : '', bytesLost)
  }

  /** Stops the process gracefully, and resolves when it has exited. */
  async stop(): Promise<void> {
    const state = this.#current
    if (state?.core === undefined || state.storage === undefined || state.isStopping || state.host.clock.paused) return
    state.isStopping = true
    this.#world.trace.note('stop', this.id)
    this.#world.network.stopListening(state.host)
    NodeClock.current = state.host.clock
    // As in production, the adapters drain while the core stops.
    const drains = state.adapters.map((adapter) => adapter.drain())
    await state.core.stop()
    for (const drained of drains) await drained
    await state.storage.close()
    if (this.#current === state) this.#end(state, false)
  }

  /** Shifts the wall clock, except while a process that has lost its boot counter derives a new one from the clock. */
  jump(ms: number): void {
    if (this.#isClockToBeSet && this.#current !== undefined) return
    this.#wallOffsetMs += ms
    this.#wallOffsetMsMax = Math.max(this.#wallOffsetMsMax, this.#wallOffsetMs)
    this.#world.trace.note('jump', this.id, ms)
  }

  /** Corrects the wall clock if it is behind. */
  catchUpClock(): void {
    if (this.#wallOffsetMs < 0) this.jump(-this.#wallOffsetMs)
  }

  /**
   * A node that has lost its boot counter needs a wall clock that has not gone back. So each start sets the clock to
   * its largest offset so far, until a process has stored a counter again.
   */
  setClock(): void {
    this.#isClockToBeSet = true
  }

  /** Empties the data directory of a dead node. */
  wipe(): void {
    this.#wipes++
    this.#incarnation = undefined
    this.disk.wipe()
    this.setClock()
    this.#world.oracle.record(this.id).reset(0)
    this.#world.trace.note('wipe', this.id)
  }

  /** Whether this node's current incarnation is among the voters. False while its storage is not open. */
  isAmong(voters: readonly Member[]): boolean {
    const incarnation = this.#current?.storage?.identity.incarnation
    return voters.some((voter) => voter.id === this.id && voter.incarnation === incarnation)
  }

  /** Whether the directory was wiped, and the new incarnation is not a voter yet. */
  isReplaced(voters: readonly Member[]): boolean {
    return this.#wipes > 0 && !this.isAmong(voters)
  }

  /** Whether the directory of a node, up or down, is still the one that these voters list. */
  isIntact(voters: readonly Member[]): boolean {
    return voters.some(({ id, incarnation }) => id === this.id && incarnation === this.#incarnation)
  }

  /** Runs the callback as an event of the process. */
  run(callback: () => void): void {
    this.#current?.host.clock.run(callback)
  }

  pause(): void {
    this.#current?.host.clock.pause()
    this.#world.trace.note('pause', this.id)
  }

  resume(): void {
    this.#current?.host.clock.resume()
    this.#world.trace.note('resume', this.id)
  }

  /** Reports this node's state to the oracle. Called after each step. */
  observe(): void {
    const state = this.#current
    if (state?.core === undefined || state.host.clock.turns === state.turns) return
    state.turns = state.host.clock.turns
    const { role, term, commitIndex, appliedIndex, firstIndex, membership } = state.core.replica.driver.status()
    if (membership !== state.membership) this.#seeMembers(state, membership, role === 'leader' ? term : undefined)
    const { seen } = state
    const same = seen.role === role && seen.term === term && seen.commitIndex === commitIndex
    if (same && seen.appliedIndex === appliedIndex) return
    const observation = { role, term, commitIndex, appliedIndex, firstIndex }
    state.seen = observation
    this.#world.trace.note('see', this.id, role, `term ${term}`, commitIndex, appliedIndex)
    this.#world.oracle.see(this.id, state.number, seen, observation, state.core.replica.machine)
    if (role === 'leader' && seen.role !== 'leader') this.#world.onMoment(this, 'elected')
    else if (role === 'leader' && appliedIndex > seen.appliedIndex) this.#world.onMoment(this, 'acknowledged')
  }

  #seeMembers(state: ProcessState, membership: Membership | undefined, leadsInTerm: Term | undefined): void {
    const { members } = this.#world
    const { membership: before, seen } = state
    state.membership = membership
    if (membership === undefined) return
    members.holds(membership)
    // A node that led at the last step and still leads, or that bootstraps the cluster, wrote this membership itself.
    const isOwn = before === undefined || (seen.role === 'leader' && seen.term === leadsInTerm)
    if (leadsInTerm !== undefined && isOwn) members.writes(state.host, before, membership, state.config)
  }

  /** The storage operations of all processes of this node. */
  get work(): StorageWork {
    const { core } = this.#current ?? {}
    return core === undefined ? this.#work : added(this.#work, core)
  }

  #end(state: ProcessState, silent: boolean): void {
    this.#work = this.work
    this.#current = undefined
    state.host.clock.kill()
    this.#world.network.died(state.host, silent)
    // Its timers keep the process in the event heap for a while. This lets its state be garbage collected.
    state.core = undefined
    state.adapters = []
  }

  #configure(): NodeConfig {
    const { ids, swarm } = this.#world
    const { program, machineVersionMax } = this.#installation
    const warn = (message: string) => void this.warnings?.push(message)
    const logger: Logger = { debug: () => {}, info: () => {}, warn, error: () => {} }
    const cluster = Object.fromEntries(ids.map((id, i) => [id, `ws://${FIRST_ADDRESS}:${FIRST_PORT + i}`]))
    return program.parseNodeOptions({
      id: this.id,
      listen: new URL(this.url).host,
      dataDir: '/',
      ...(this.membership ?? { cluster }),
      logger,
      secret: this.#world.secret,
      tickMs: swarm.tickMs,
      electionTimeoutMs: swarm.electionTimeoutMs,
      nodeGraceMs: swarm.nodeGraceMs,
      sessionLeaseMs: swarm.sessionLeaseMs,
      detachGraceMs: swarm.detachGraceMs,
      leaderlessCloseMs: swarm.leaderlessCloseMs,
      entryCacheBytes: swarm.cacheBytesMax,
      checkpointBytes: swarm.checkpointBytes,
      trailingLogBytesMax: swarm.trailingLogBytesMax,
      ...(machineVersionMax !== undefined && { machineVersionMax }),
      ...(this.bucket && { bucket: { localBytes: this.bucket.localBytes } }),
    })
  }

  /** An injected disk failure ends the process, as it should (trap 21). Any other error fails the run. */
  #fail(state: ProcessState, error: unknown): void {
    if (this.#current !== state) return
    const { DamagedLogError, StorageFailedError, machineVersion } = state.installation.program
    const isExpected =
      (this.disk.isFailing && error instanceof StorageFailedError) ||
      (this.disk.isCorrupt && error instanceof DamagedLogError)
    if (isExpected) this.#world.onDiskFailure(this)
    else if (machineVersion < this.#world.members.machineVersion && isNewerVersionError(error))
      this.#world.onOutdated(this)
    else this.#world.onFailure(error)
  }

  async #open(state: ProcessState): Promise<void> {
    const { ids, network, swarm } = this.#world
    const { clock } = state.host
    const { program } = state.installation
    const { bucket, heap } = this
    const wallNow = () => Math.floor(EPOCH_MS + this.#world.scheduler.now() + this.#wallOffsetMs)
    state.host.wallNow = wallNow
    const storage = await this.disk.open({
      program,
      clock,
      wallNow,
      segmentBytes: swarm.segmentBytes,
      alone: ids.length === 1 && this.membership?.join === undefined,
      onFailure: (error) => {
        if (state.core === undefined) this.#fail(state, error)
        else state.core.fail(error)
      },
    })
    if (this.#current === state) this.#isClockToBeSet = false
    const recovered = await program.readCheckpoint(storage.checkpoints)
    if (this.#current !== state) return
    const random = this.#random.fork()
    const draw = () => random.fraction()
    state.storage = observed<NodeStorage>(storage, { wal: this.#watched(storage.wal) })
    const {
      core,
      takeClient,
      takePeer,
      adapters = {},
    } = program.assemble({
      config: state.config,
      storage: state.storage,
      recovered,
      links: this.#links(state, draw),
      onSend: (message, send) => this.#send(state, message, send),
      clock,
      wallNow,
      random: draw,
      ...(heap && { heap: new HeapWatch({ clock, logger: state.config.logger, heap, budgetBytes: heap.limitBytes }) }),
      ...(bucket && { openObjectStore: (name: string) => bucket.open(clock, name) }),
      // A node that never had a disk is part of a new cluster.
      bootstrapsAtOnce: this.#wipes === 0,
      votesIfNeeded: this.votesIfNeeded,
      generateNonce: () => random.below(2 ** 20),
      generateClusterId: () => `cluster-${random.uint32()}`,
      ...(swarm.upgrade && { raiseAfterMs: swarm.upgrade.raiseAfterMs }),
      ...(swarm.vanishedAfterMs !== undefined && { vanishedAfterMs: swarm.vanishedAfterMs }),
      onFailed: (failure) => {
        // As in production: the core stops at once, and then the process exits.
        void core.stop()
        this.#fail(state, failure)
      },
    })
    state.core = core
    this.#incarnation = storage.identity.incarnation
    this.#blockInLongScripts(core, clock)
    network.listen(state.host, 'client', takeClient)
    network.listen(state.host, peerListener(state.config.listen.host), takePeer)
    for (const [name, { take }] of Object.entries(adapters)) network.listen(state.host, name, take)
    state.adapters = Object.values(adapters)
    core.start()
  }

  /** The work that an entry has done decides, so a resent frame takes no time. */
  #blockInLongScripts({ replica }: NodeCore, clock: NodeClock): void {
    const apply = replica.apply.bind(replica)
    const units = () => replica.machine.redis.scriptCosts().reduce((sum, { units }) => sum + units, 0)
    replica.apply = (entry) => {
      if (this.drawStallMs === undefined) return apply(entry)
      const before = units()
      apply(entry)
      if (units() - before < LONG_UNITS) return
      const ms = this.drawStallMs()
      this.#world.trace.note('block', this.id, Math.round(ms))
      clock.block(ms)
    }
  }

  #links({ config, host }: ProcessState, random: () => number): Surroundings['links'] {
    const { ids, network } = this.#world
    const { id, cluster, clusterName, secret, logger, peerBufferBytesMax } = config
    return {
      cluster: clusterName,
      secret,
      group: GROUP,
      clock: host.clock,
      random,
      dial: (url, timeoutMs, handlers) => {
        const { hostname, port } = new URL(url)
        network.dial(host, ids[Number(port) - FIRST_PORT] ?? 'nobody', peerListener(hostname), timeoutMs, handlers)
      },
      peers: new Map(Object.entries(cluster).filter(([peer]) => peer !== id)),
      logger,
      bufferBytesMax: peerBufferBytesMax,
      ...connectionTimersOf(config),
    }
  }

  #send(state: ProcessState, message: Message, send: () => void): void {
    if (this.#current !== state) return
    const { trace, onMoment } = this.#world
    trace.message('send', message)
    send()
    if (message.type === 'voteResponse' && message.granted && !message.pre) onMoment(this, 'sentVote')
  }

  /** Wraps the log, and reports its writes to the oracle. */
  #watched(wal: Wal): Wal {
    const { oracle, onMoment } = this.#world
    const record = oracle.record(this.id)
    return observed<Wal>(wal, {
      group: (group: GroupId) => {
        const log = wal.group(group)
        record.recovered(log.recovered())
        return observed(log, {
          append: (batch: Parameters<LogStorage['append']>[0]) => {
            record.appended(batch.entries)
            onMoment(this, 'writing')
            return log.append(batch)
          },
          reset: (base: Parameters<LogStorage['reset']>[0]) => {
            record.reset(base.index)
            return log.reset(base)
          },
        })
      },
    })
  }
}

/** True for the errors by which a program rejects a log or a checkpoint of a newer machine version. */
function isNewerVersionError(error: unknown): boolean {
  const refusals = [/^(membership: format|version) \d+ .*is unknown/, /^the cluster has raised its machine version/]
  return error instanceof Error && refusals.some((refusal) => refusal.test(error.message))
}

function added({ checkpoints, installs, repairs }: StorageWork, core: NodeCore): StorageWork {
  const { checkpointsTotal, installsTotal, repairedBodiesTotal } = core.report.metrics().storage
  return {
    checkpoints: checkpoints + checkpointsTotal,
    installs: installs + installsTotal,
    repairs: repairs + repairedBodiesTotal,
  }
}
