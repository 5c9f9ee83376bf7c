/**
 * One simulated member: the production driver and write-ahead log, across all restarts of its process, on a simulated
 * clock, network and disk.
 *
 * The oracle observes the member only at the ports: appends and reads at `LogStorage`, messages at `Transport`, applied
 * entries and roles at `StateMachine`.
 */

import { StorageFailedError } from '../../node/storage/errors.ts'
import { Wal } from '../../node/storage/wal.ts'
import {
  type Clock,
  type Entry,
  EntryType,
  InvariantError,
  type LogIndex,
  type Message,
  type NodeId,
  type Proposed,
  RaftDriver,
  type RaftStatus,
  ReadUnavailable,
  type RoleChange,
} from '../../raft/index.ts'
import { NodeDisk } from '../simulation/disk.ts'
import { contentHash } from '../simulation/log-model.ts'
import { NodeClock } from '../simulation/node-clock.ts'
import type { Scheduler } from '../simulation/scheduler.ts'
import type { Trace } from '../simulation/trace.ts'
import { Violation } from '../simulation/violation.ts'
import type { Random } from '../support/random.ts'
import { CheckpointDisk, Checkpointing, type SimulatedCheckpoint } from './checkpointing.ts'
import { commandOf, firstLongCommand } from './commands.ts'
import type { Network } from './network.ts'
import type { Oracle } from './oracle.ts'
import { newProcessState, type ProcessState } from './process-state.ts'
import type { Stalls } from './stalls.ts'
import type { Swarm } from './swarm.ts'
import { watchedLog } from './watched-log.ts'

/** The environment that all nodes of a run share. */
export interface World {
  readonly ids: readonly NodeId[]
  readonly swarm: Swarm
  readonly stalls: Stalls
  readonly scheduler: Scheduler
  readonly network: Network
  readonly oracle: Oracle
  readonly trace: Trace
  /** Called when a node is at a critical moment. The nemesis may inject a fault at once. */
  readonly onMoment: (node: SimulatedNode, moment: Moment) => void
  /** The stored checkpoint of a member, if the member is running. */
  readonly checkpointOf: (id: NodeId) => SimulatedCheckpoint | undefined
  /** A command was applied on the node on which it was proposed. */
  readonly onAcknowledged: (command: number, index: LogIndex) => void
  /** The process has exited because its disk failed. */
  readonly onDiskFailure: (node: SimulatedNode) => void
  /** An error that no injected fault explains. It fails the run. */
  readonly onFailure: (error: unknown) => void
}

export type Moment = 'sentVote' | 'writing' | 'elected' | 'firstCommit' | 'committed'

const group = { id: 1, incarnation: 1 }
const directory = '/wal'

const isLong = ({ type, data }: Entry) => type === EntryType.command && commandOf(data) >= firstLongCommand

export class SimulatedNode {
  readonly id: NodeId
  readonly disk: NodeDisk
  /** True once the log was opened. From then on a missing log is damage. */
  #wasOpened = false
  /** The store beside the log. */
  readonly store = new CheckpointDisk()
  installs = 0
  /** How often the directory was wiped. */
  wipes = 0
  readonly #world: World
  readonly #random: Random
  #starts = 0
  /** How often the directory was restored from a copy, which puts the node in doubt. */
  #doubt = 0
  #current: ProcessState | undefined

  constructor(id: NodeId, world: World, random: Random) {
    this.id = id
    this.#world = world
    this.#random = random
    this.disk = new NodeDisk(world.scheduler, random.fork(), (callback) => this.#run(callback))
  }

  get incarnation(): string {
    return `${this.id}-${this.wipes}`
  }

  get isUp(): boolean {
    return this.#current !== undefined
  }

  get isPaused(): boolean {
    return this.#current?.clock.paused === true
  }

  get isBlocked(): boolean {
    return this.#current?.clock.isBlocked === true
  }

  get role(): RoleChange | undefined {
    return this.#current?.role
  }

  /** Whether the node believes that it leads. It may have been deposed already. */
  get claimsToLead(): boolean {
    return this.#current?.role?.role === 'leader'
  }

  get status(): RaftStatus | undefined {
    return this.#current?.driver?.status()
  }

  get applied(): LogIndex {
    return this.#current?.applied ?? 0
  }

  get stateHash(): number {
    return this.#current?.stateHash ?? 0
  }

  /** Starts the process. It takes part once its log is recovered. */
  start(): void {
    if (this.#current !== undefined) return
    const { scheduler, swarm, trace } = this.#world
    const speed = 1 + this.#random.between(-swarm.clockSkew, swarm.clockSkew)
    const state = newProcessState(++this.#starts, new NodeClock(scheduler, this.#random.below(1e6), speed))
    this.#current = state
    trace.note('start', this.id, state.number)
    this.#open(state).catch((error: unknown) => this.#fail(state, error))
  }

  /** Kills the process. The disk keeps the synced data and perhaps some of the rest. Returns the bytes lost. */
  crash(): number {
    const state = this.#current
    if (state === undefined) return 0
    this.#current = undefined
    state.clock.kill()
    this.#world.network.detach(this.id)
    const bytesLost = this.disk.crash()
    this.#world.trace.note('crash', this.id, bytesLost)
    return bytesLost
  }

  /** Stops the process gracefully, and resolves when it has exited. All appended entries must survive the restart. */
  async stop(): Promise<void> {
    const state = this.#current
    if (state?.driver === undefined || state.wal === undefined || state.clock.paused) return
    this.#world.trace.note('stop', this.id)
    state.driver.stop()
    state.checkpointing?.stop()
    this.#world.network.detach(this.id)
    await state.wal.close()
    if (this.#current !== state) return
    state.clock.kill()
    this.#current = undefined
    this.#world.oracle.model(this.id).closed()
  }

  /** Empties the data directory of a dead node. */
  wipe(): void {
    this.wipes++
    this.disk.wipe()
    this.#wasOpened = false
    this.store.wipe()
    this.#world.oracle.model(this.id).wiped()
    this.#world.trace.note('wipe', this.id, this.incarnation)
  }

  /** Copies the directory of a stopped node. Returns a function that restores the copy while the node is down. */
  backUp(): () => void {
    const files = this.disk.files.image()
    const restores = [this.store.backUp(), this.#world.oracle.model(this.id).backUp()]
    return () => {
      this.disk.wipe()
      for (const [path, bytes] of files) this.disk.files.setContents(path, bytes)
      for (const restore of restores) restore()
      this.#world.trace.note('restore', this.id, ++this.#doubt)
    }
  }

  pause(): void {
    this.#current?.clock.pause()
    this.#world.trace.note('pause', this.id)
  }

  resume(): void {
    this.#current?.clock.resume()
    this.#world.trace.note('resume', this.id)
  }

  /** Reports falsely that the peer's socket closed and a redial was refused, although the peer is alive. */
  reportFalseDeath(peer: NodeId): void {
    this.#world.trace.note('falseDown', this.id, peer)
    this.#current?.driver?.peerDown(peer)
  }

  propose(command: number, data: Uint8Array): boolean {
    const state = this.#current
    if (state === undefined || state.clock.paused) return false
    const proposed: Proposed | undefined = state.driver?.propose(data)
    if (proposed === undefined) return false
    state.proposals.set(proposed.index, { term: proposed.term, command })
    return true
  }

  /** A linearizable read. Resolves to true if a leader confirmed it in time. */
  async read(timeoutMs: number): Promise<boolean> {
    const state = this.#current
    if (state?.driver === undefined || state.clock.paused) return false
    const { oracle, trace } = this.#world
    const minIndex = oracle.committedIndex
    try {
      await state.driver.readIndex(timeoutMs)
    } catch (error) {
      if (error instanceof ReadUnavailable) return false
      throw error
    }
    if (this.#current !== state) return false
    trace.note('read', this.id, state.applied, minIndex)
    oracle.onReadIndex(this.id, minIndex, state.applied)
    return true
  }

  /** Checks after each step that term and commit index never decrease, and that a leader's commits are valid. */
  checkProgress(): void {
    const state = this.#current
    if (state?.driver === undefined || state.clock.turns === state.seen.turns) return
    const { role, term, commitIndex, appliedIndex } = state.driver.status()
    const { seen } = state
    if (term < seen.term || commitIndex < seen.commitIndex || appliedIndex > commitIndex) {
      throw new Violation(
        'term and commit index never decrease',
        `${this.id}: term ${term}, committed ${commitIndex}, applied ${appliedIndex} after ${JSON.stringify(seen)}`,
      )
    }
    if (role === 'leader' && commitIndex > seen.commitIndex) this.#world.oracle.onCommit(this.id, commitIndex)
    state.seen = { turns: state.clock.turns, term, commitIndex }
  }

  /** Runs a callback in the current process: later if it is paused, never if it is dead. */
  #run(callback: () => void): void {
    this.#current?.clock.run(callback)
  }

  /** An injected disk failure ends the process, as it should (trap 21). Any other error fails the run. */
  #fail(state: ProcessState, error: unknown): void {
    if (this.#current !== state) return
    if (this.disk.isFailing && error instanceof StorageFailedError) this.#world.onDiskFailure(this)
    else this.#world.onFailure(error)
  }

  async #open(state: ProcessState): Promise<void> {
    const { ids, swarm, network, oracle } = this.#world
    const wal = await Wal.open({
      files: this.disk.files,
      directory,
      identity: { nodeId: this.id, incarnation: this.incarnation },
      clock: state.clock,
      mustExist: this.#wasOpened,
      segmentBytes: swarm.segmentBytes,
      ...this.store.walOptions(group),
      onFailure: (error) => this.#fail(state, error),
    })
    if (this.#current !== state) return
    this.#wasOpened = true
    state.wal = wal
    const storage = watchedLog({
      id: this.id,
      log: wal.group(group),
      oracle,
      trace: this.#world.trace,
      isAlive: () => this.#current === state,
      onWriting: () => this.#world.onMoment(this, 'writing'),
    })
    oracle.model(this.id).recovered(storage.recovered())
    await this.store.meet(storage)
    if (this.#current !== state) return
    const checkpoint = this.store.current
    if (checkpoint !== undefined) this.#restore(state, checkpoint)
    const random = this.#random.fork()
    state.driver = new RaftDriver({
      id: this.id,
      incarnation: this.incarnation,
      memberIds: ids,
      doubt: this.#doubt,
      storage,
      ...(checkpoint && { checkpoint: checkpoint.mark }),
      transport: { send: (message) => this.#send(state, message) },
      clock: state.clock as Clock,
      random: () => random.fraction(),
      generateClusterId: () => `cluster-${random.uint32()}`,
      machine: {
        apply: (entry) => this.#apply(state, entry),
        classify: (entry) => (isLong(entry) ? { stallMsMax: this.#world.stalls.msMax } : 'ordinary'),
        onRoleChange: (change) => this.#changeRole(state, change),
        onInstall: (offer) => state.checkpointing?.offer(offer),
        onTrusted: () => {},
        onDataLoss: (why) =>
          this.#fail(state, new InvariantError(`no disk in this simulator loses data unnoticed, but ${why}`)),
      },
      onFatal: (error) => this.#fail(state, error),
      tuning: {
        appendBytesMax: swarm.appendBytesMax,
        inflightBytesMax: swarm.inflightBytesMax,
        cacheBytesMax: swarm.cacheBytesMax,
      },
      applyBytesMax: swarm.appendBytesMax,
    })
    const { driver } = state
    state.checkpointing = this.#checkpoints(state, wal, driver)
    driver.start()
    network.attach(this.id, {
      receive: (message) => state.clock.run(() => driver.receive(message)),
      peerRefused: (peer) => state.clock.run(() => driver.peerDown(peer)),
      peerConnected: (peer) => state.clock.run(() => driver.peerUp(peer)),
    })
  }

  #checkpoints(state: ProcessState, wal: Wal, driver: RaftDriver): Checkpointing {
    const { swarm, trace, checkpointOf } = this.#world
    return new Checkpointing({
      group,
      clock: state.clock,
      random: this.#random.fork(),
      everyMs: swarm.checkpointEveryMs,
      disk: this.store,
      driver,
      wal,
      state: () => state,
      restore: (checkpoint) => {
        this.installs++
        this.#restore(state, checkpoint)
      },
      offeredBy: checkpointOf,
      onFatal: (error) => this.#fail(state, error),
      note: (what, index) => trace.note(what, this.id, index),
    })
  }

  #restore(state: ProcessState, { mark, stateHash }: SimulatedCheckpoint): void {
    state.applied = mark.index
    state.stateHash = stateHash
    this.#world.oracle.onRestore(this.id, mark.index, stateHash)
  }

  #send(state: ProcessState, message: Message): void {
    if (this.#current !== state) return
    const { network, oracle, onMoment } = this.#world
    oracle.onSend(message)
    state.clock.emit(() => network.send(message))
    if (message.type === 'voteResponse' && message.granted && !message.pre) onMoment(this, 'sentVote')
  }

  #apply(state: ProcessState, entry: Entry): void {
    if (this.#current !== state) return
    const { oracle, trace, onAcknowledged } = this.#world
    const { index, term } = entry
    if (index !== state.applied + 1)
      throw new Violation('entries are applied in order', `${this.id}: ${index} after ${state.applied}`)
    const isNewCommit = index > oracle.committedIndex
    state.applied = index
    state.stateHash = Math.imul(state.stateHash ^ contentHash(entry), 0x01000193) ^ term
    trace.note('apply', this.id, index, term)
    oracle.onApply(this.id, entry, state.stateHash)
    if (isLong(entry)) this.#block(state)
    const proposal = state.proposals.get(index)
    if (proposal !== undefined) {
      state.proposals.delete(index)
      // An entry of another term at this index is not this proposal, regardless of its content (trap 47).
      if (proposal.term === term) this.#acknowledge(entry, proposal.command, onAcknowledged)
    }
    if (isNewCommit && this.claimsToLead) this.#notifyCommit(state)
  }

  #block({ clock }: ProcessState): void {
    const ms = this.#world.stalls.draw()
    this.#world.trace.note('block', this.id, Math.round(ms))
    clock.block(ms)
  }

  #notifyCommit(state: ProcessState): void {
    const term = state.role?.term ?? 0
    const isFirst = state.committedInTerm < term
    state.committedInTerm = term
    this.#world.onMoment(this, isFirst ? 'firstCommit' : 'committed')
  }

  #acknowledge(entry: Entry, command: number, onAcknowledged: World['onAcknowledged']): void {
    if (entry.type !== EntryType.command || commandOf(entry.data) !== command) {
      throw new Violation('an acknowledged command is the one proposed', `${this.id}: ${command} at ${entry.index}`)
    }
    this.#world.oracle.onAcknowledge(this.id, entry.index)
    onAcknowledged(command, entry.index)
  }

  #changeRole(state: ProcessState, change: RoleChange): void {
    if (this.#current !== state) return
    const { oracle, trace, onMoment } = this.#world
    const { role, term, leader, established } = change
    const wasLeader = this.claimsToLead
    trace.note('role', this.id, role, term, leader, established ? 'established' : '')
    if (state.role !== undefined && term < state.role.term) {
      throw new Violation('the term never decreases', `${this.id}: ${term} after ${state.role.term}`)
    }
    state.role = change
    if (role !== 'leader') return
    oracle.onLeader(this.id, this.incarnation, state.number, term)
    if (!wasLeader) onMoment(this, 'elected')
  }
}
