/**
 * One simulated node: the production core, mesh, log and codecs, across all restarts of its process, on a simulated
 * clock, network and disk.
 *
 * The simulator drives the node only through its ports, and checks every state that it reads against the other nodes.
 */

import type { NodeConfig } from '../../node/config/config.ts'
import { GROUP, type NodeCore } from '../../node/core/core.ts'
import type { Logger } from '../../node/logging/logger.ts'
import type { NodeStorage } from '../../node/storage/open-storage.ts'
import type { Wal } from '../../node/storage/wal.ts'
import type { GroupId, LogStorage, Member, Membership, Message, Term } from '../../raft/index.ts'
import { FIRST_MACHINE_VERSION } from '../../wire/machine-version.ts'
import { NodeClock } from '../simulation/node-clock.ts'
import type { Scheduler } from '../simulation/scheduler.ts'
import type { Trace } from '../simulation/trace.ts'
import type { Random } from '../support/random.ts'
import { DataDirectory } from './data-directory.ts'
import type { MembershipWatch } from './membership-watch.ts'
import type { Network } from './network.ts'
import { observed } from './observed.ts'
import type { Oracle, Sighting } from './oracle.ts'
import type { Installation, Surroundings } from './program.ts'
import type { Installations } from './programs.ts'
import type { Host } from './socket.ts'
import type { Release, Swarm } from './swarm.ts'

/** The environment that all nodes of a run share. */
export interface World {
  /** The ids of all nodes. The id of a new node is added before the node starts. */
  readonly ids: readonly string[]
  readonly installations: Installations
  readonly swarm: Swarm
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

export type Moment = 'toldVote' | 'writing' | 'elected' | 'acknowledged' | 'raised'

/** The wall-clock time at simulated time 0. */
export const EPOCH_MS = 1_700_000_000_000
const PEER_PING_MS = 2_000

/** Counts of a node's storage operations other than log appends. */
export interface StorageWork {
  readonly checkpoints: number
  readonly installs: number
  readonly repairs: number
}

interface Life {
  readonly number: number
  readonly host: Host
  readonly installation: Installation
  readonly config: NodeConfig
  core: NodeCore | undefined
  storage: NodeStorage | undefined
  isStopping: boolean
  seen: Sighting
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
  /** The error of the wall clock in milliseconds: the current one, and the largest so far. */
  #wallOffsetMs = 0
  #wallOffsetMsMax = 0
  #isClockToBeSet = false
  #wipes = 0
  #lives = 0
  #work: StorageWork = { checkpoints: 0, installs: 0, repairs: 0 }
  #life: Life | undefined

  constructor(id: string, world: World, random: Random, release: Release) {
    this.id = id
    this.release = release
    this.#world = world
    this.#random = random
    const run = (callback: () => void) => this.#life?.host.clock.run(callback)
    this.disk = new DataDirectory(id, world.scheduler, random.fork(), run)
  }

  get isUp(): boolean {
    return this.#life !== undefined
  }

  get isPaused(): boolean {
    return this.#life?.host.clock.paused === true
  }

  /** Undefined while the storage is not open, and once a stop has begun. */
  get core(): NodeCore | undefined {
    return this.#life?.isStopping === true ? undefined : this.#life?.core
  }

  get #installation(): Installation {
    return this.#world.installations[this.release]
  }

  /** The machine version in effect on this node; 0 while the process is down. */
  get machineVersion(): number {
    const { core } = this.#life ?? {}
    // The machine of the last release has no such property.
    return core === undefined ? 0 : (core.group.machine.version ?? FIRST_MACHINE_VERSION)
  }

  /** True if the process runs another program than the installed one, or does not know all addresses. */
  get isOutdated(): boolean {
    const life = this.#life
    if (life === undefined) return false
    return life.installation !== this.#installation || Object.keys(life.config.cluster).length < this.#world.ids.length
  }

  /** Whether the node believes that it leads. It may have been deposed already. */
  get claimsToLead(): boolean {
    return this.#life?.core?.group.role.role === 'leader'
  }

  /** Starts the process. It listens once its storage is open. */
  start(): void {
    if (this.#life !== undefined) return
    const { scheduler, swarm, trace } = this.#world
    const speed = 1 + this.#random.between(-swarm.clockSkew, swarm.clockSkew)
    const clock = new NodeClock(scheduler, this.#random.below(1e6), speed)
    const life: Life = {
      number: ++this.#lives,
      host: { name: this.id, clock, alive: true, installation: this.#installation },
      installation: this.#installation,
      config: this.#configure(),
      core: undefined,
      storage: undefined,
      isStopping: false,
      seen: { role: 'follower', term: 0, commitIndex: 0, appliedIndex: 0, firstIndex: 1 },
      membership: undefined,
      turns: 0,
    }
    this.#life = life
    if (this.#isClockToBeSet) this.#wallOffsetMs = this.#wallOffsetMsMax
    trace.note('start', this.id, life.number)
    this.#open(life).catch((error: unknown) => this.#fail(life, error))
  }

  /** Kills the process; with `silent`, its machine too. The disk keeps the synced data and perhaps some of the rest. */
  crash(silent = false): void {
    const life = this.#life
    if (life === undefined) return
    this.#end(life, silent)
    const bytesLost = this.disk.crash()
    this.#world.trace.note('crash', this.id, silent ? 'silent' : '', bytesLost)
  }

  /** Stops the process gracefully, and resolves when it has exited. */
  async stop(): Promise<void> {
    const life = this.#life
    if (life?.core === undefined || life.storage === undefined || life.isStopping || life.host.clock.paused) return
    life.isStopping = true
    this.#world.trace.note('stop', this.id)
    this.#world.network.deafen(life.host)
    await life.core.stop()
    await life.storage.close()
    if (this.#life === life) this.#end(life, false)
  }

  /** Shifts the wall clock, except while a process that has lost its boot counter derives a new one from the clock. */
  jump(ms: number): void {
    if (this.#isClockToBeSet && this.#life !== undefined) return
    this.#wallOffsetMs += ms
    this.#wallOffsetMsMax = Math.max(this.#wallOffsetMsMax, this.#wallOffsetMs)
    this.#world.trace.note('jump', this.id, ms)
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
    this.disk.wipe()
    this.setClock()
    this.#world.oracle.book(this.id).reset(0)
    this.#world.trace.note('wipe', this.id)
  }

  /** Whether this node's current incarnation is among the voters. False while its storage is not open. */
  isAmong(voters: readonly Member[]): boolean {
    const incarnation = this.#life?.storage?.identity.incarnation
    return voters.some((voter) => voter.id === this.id && voter.incarnation === incarnation)
  }

  /** Whether the directory was wiped, and the new incarnation is not a voter yet. */
  isReplaced(voters: readonly Member[]): boolean {
    return this.#wipes > 0 && !this.isAmong(voters)
  }

  pause(): void {
    this.#life?.host.clock.pause()
    this.#world.trace.note('pause', this.id)
  }

  resume(): void {
    this.#life?.host.clock.resume()
    this.#world.trace.note('resume', this.id)
  }

  /** Reports this node's state to the oracle. Called after each step. */
  look(): void {
    const life = this.#life
    if (life?.core === undefined || life.host.clock.turns === life.turns) return
    life.turns = life.host.clock.turns
    const { role, term, commitIndex, appliedIndex, firstIndex, membership } = life.core.group.driver.status()
    if (membership !== life.membership) this.#seeMembers(life, membership, role === 'leader' ? term : undefined)
    const { seen } = life
    const same = seen.role === role && seen.term === term && seen.commitIndex === commitIndex
    if (same && seen.appliedIndex === appliedIndex) return
    const sighting = { role, term, commitIndex, appliedIndex, firstIndex }
    life.seen = sighting
    this.#world.trace.note('see', this.id, role, `term ${term}`, commitIndex, appliedIndex)
    this.#world.oracle.see(this.id, life.number, seen, sighting, life.core.group.machine)
    if (role === 'leader' && seen.role !== 'leader') this.#world.onMoment(this, 'elected')
    else if (role === 'leader' && appliedIndex > seen.appliedIndex) this.#world.onMoment(this, 'acknowledged')
  }

  #seeMembers(life: Life, membership: Membership | undefined, leadsInTerm: Term | undefined): void {
    const { members } = this.#world
    const { membership: before, seen } = life
    life.membership = membership
    if (membership === undefined) return
    members.holds(membership)
    // A node that led at the last step and still leads, or that bootstraps the cluster, wrote this membership itself.
    const isOwn = before === undefined || (seen.role === 'leader' && seen.term === leadsInTerm)
    if (leadsInTerm !== undefined && isOwn) members.writes(life.host, before, membership)
  }

  /** The storage operations of all processes of this node. */
  get work(): StorageWork {
    const { core } = this.#life ?? {}
    return core === undefined ? this.#work : added(this.#work, core)
  }

  #end(life: Life, silent: boolean): void {
    this.#work = this.work
    this.#life = undefined
    life.host.clock.kill()
    this.#world.network.died(life.host, silent)
    // Its timers keep the process in the event heap for a while. This lets its state be garbage collected.
    life.core = undefined
  }

  #configure(): NodeConfig {
    const { ids, swarm } = this.#world
    const { program, machineVersionMax } = this.#installation
    const logger: Logger = { debug: () => {}, info: () => {}, warn: () => {}, error: () => {} }
    const port = (id: string) => 7101 + ids.indexOf(id)
    return program.parseNodeOptions({
      id: this.id,
      listen: `127.0.0.1:${port(this.id)}`,
      dataDir: '/',
      cluster: Object.fromEntries(ids.map((id) => [id, `ws://127.0.0.1:${port(id)}`])),
      logger,
      tickMs: swarm.tickMs,
      nodeGraceMs: swarm.nodeGraceMs,
      sessionLeaseMs: swarm.sessionLeaseMs,
      detachGraceMs: swarm.detachGraceMs,
      leaderlessCloseMs: swarm.leaderlessCloseMs,
      entryCacheBytes: swarm.cacheBytesMax,
      checkpointBytes: swarm.checkpointBytes,
      trailingLogBytesMax: swarm.trailingLogBytesMax,
      ...(machineVersionMax !== undefined && { machineVersionMax }),
    })
  }

  /** An injected disk failure ends the process, as it should (trap 21). Any other error fails the run. */
  #fail(life: Life, error: unknown): void {
    if (this.#life !== life) return
    const { DamagedLogError, StorageFailedError, machineVersion } = life.installation.program
    const isExpected =
      (this.disk.isFailing && error instanceof StorageFailedError) ||
      (this.disk.isRotten && error instanceof DamagedLogError)
    if (isExpected) this.#world.onDiskFailure(this)
    else if (machineVersion < this.#world.members.machineVersion && tellsOfNewerRules(error))
      this.#world.onOutdated(this)
    else this.#world.onFailure(error)
  }

  async #open(life: Life): Promise<void> {
    const { ids, network, swarm } = this.#world
    const { clock } = life.host
    const { program } = life.installation
    const wallNow = () => Math.floor(EPOCH_MS + this.#world.scheduler.now() + this.#wallOffsetMs)
    const storage = await this.disk.open({
      program,
      clock,
      wallNow,
      segmentBytes: swarm.segmentBytes,
      alone: ids.length === 1,
      onFailure: (error) => {
        if (life.core === undefined) this.#fail(life, error)
        else life.core.fail(error)
      },
    })
    if (this.#life === life) this.#isClockToBeSet = false
    const recovered = await program.readCheckpoint(storage.checkpoints)
    if (this.#life !== life) return
    const random = this.#random.fork()
    const dice = () => random.fraction()
    life.storage = observed<NodeStorage>(storage, { wal: this.#watched(storage.wal) })
    const { core, takeClient, takePeer } = program.assemble({
      config: life.config,
      storage: life.storage,
      recovered,
      links: this.#links(life, dice),
      onSend: (message, send) => this.#send(life, message, send),
      clock,
      wallNow,
      random: dice,
      mintNonce: () => random.below(2 ** 20),
      mintClusterId: () => `cluster-${random.uint32()}`,
      ...(swarm.upgrade && { raiseAfterMs: swarm.upgrade.raiseAfterMs }),
      onFailed: (failure) => {
        // As in production: the core stops at once, and then the process exits.
        void core.stop()
        this.#fail(life, failure)
      },
    })
    life.core = core
    network.listen(life.host, 'client', takeClient)
    network.listen(life.host, 'peer', takePeer)
    core.start()
  }

  #links({ config, host }: Life, random: () => number): Surroundings['links'] {
    const { network } = this.#world
    const { id, cluster, clusterName, secret, logger, peerBufferBytesMax, handshakeTimeoutMs } = config
    const peers = Object.keys(cluster).filter((peer) => peer !== id)
    return {
      cluster: clusterName,
      secret,
      group: GROUP,
      clock: host.clock,
      random,
      dial: (to, timeoutMs, handlers) => network.dial(host, to, 'peer', timeoutMs, handlers),
      peers: new Map(peers.map((peer) => [peer, peer])),
      logger,
      bufferBytesMax: peerBufferBytesMax,
      handshakeTimeoutMs,
      pingIntervalMs: PEER_PING_MS,
    }
  }

  #send(life: Life, message: Message, send: () => void): void {
    if (this.#life !== life) return
    const { trace, onMoment } = this.#world
    trace.message('send', message)
    send()
    if (message.type === 'voteResponse' && message.granted && !message.pre) onMoment(this, 'toldVote')
  }

  /** Wraps the log, and reports its writes to the oracle. */
  #watched(wal: Wal): Wal {
    const { oracle, onMoment } = this.#world
    const book = oracle.book(this.id)
    return observed<Wal>(wal, {
      group: (group: GroupId) => {
        const log = wal.group(group)
        book.recovered(log.recovered())
        return observed(log, {
          append: (batch: Parameters<LogStorage['append']>[0]) => {
            book.appended(batch.entries)
            onMoment(this, 'writing')
            return log.append(batch)
          },
          reset: (base: Parameters<LogStorage['reset']>[0]) => {
            book.reset(base.index)
            return log.reset(base)
          },
        })
      },
    })
  }
}

/** True for the errors by which a program rejects a log or a checkpoint of a newer machine version. */
function tellsOfNewerRules(error: unknown): boolean {
  return error instanceof Error && /^(membership: format|version) \d+ .*is unknown/.test(error.message)
}

function added({ checkpoints, installs, repairs }: StorageWork, core: NodeCore): StorageWork {
  const { checkpointsTotal, installsTotal, repairedBodiesTotal } = core.report.metrics().storage
  return {
    checkpoints: checkpoints + checkpointsTotal,
    installs: installs + installsTotal,
    repairs: repairs + repairedBodiesTotal,
  }
}
