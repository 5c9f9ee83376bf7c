/**
 * Coordinates a node's checkpoint (snapshot) work: it makes checkpoints, serves them to peers and installs theirs,
 * repairs bodies, and reads entries wherever they are stored. The replica reports applied entries and leaders; the mesh
 * delivers fetch requests and responses.
 *
 * raft/ decides when an install is due, and node/machine/ what is in a state.
 */

import {
  decodeMembership,
  type InstallOffer,
  type LogIndex,
  type RaftDriver,
  type SnapshotMark,
} from '../../raft/index.ts'
import type { InstallProgress } from '../../wire/model/management/member.ts'
import { CheckpointReader, IndexSet, type Machine, type RestoredState, type StreamSegment } from '../machine/index.ts'
import type { FetchRequest, FetchResponse } from '../peers/fetch-codec.ts'
import type { FetchInbox } from '../peers/ports.ts'
import type { EntrySource } from '../replica/body-reader.ts'
import type { CheckpointKeeper } from '../replica/ports.ts'
import type { GroupLog } from '../storage/group/group-log.ts'
import { BodyFetcher } from './body-fetcher.ts'
import { BodyRepair } from './body-repair.ts'
import { Checkpointer, type CheckpointerOptions } from './checkpointer.ts'
import { FetchClient } from './fetch-client.ts'
import { InstallSource, type InstallSourceOptions } from './install-source.ts'
import { Installer, type InstallerOptions } from './installer.ts'
import { LogEraser, type LogEraserOptions } from './log-eraser.ts'
import { findLost, type LostEntries, otherMembers } from './lost-entries.ts'
import type { CheckpointingBasics, CheckpointStore, EntryStore, References, SegmentKeeper } from './ports.ts'

export interface CheckpointingOptions
  extends CheckpointingBasics,
    Pick<InstallerOptions, 'heap'>,
    Pick<InstallSourceOptions, 'answerBucket' | 'answerMember' | 'scriptVerdictAt'>,
    Pick<
      CheckpointerOptions,
      'group' | 'snapshot' | 'compact' | 'checkpointBytes' | 'firstShare' | 'trailingLogBytesMax' | 'isStarting'
    > {
  /**
   * What `LogEraser` needs to erase the removed records of compacted topics. Without this option, such records are not
   * erased from the log early.
   */
  readonly erasure?: Pick<LogEraserOptions, 'wal' | 'topics'>
  readonly own: string
  /** The time for one answer of a peer (config/peer-timeout.ts). */
  readonly peerTimeoutMs: number
  readonly random: () => number
  readonly checkpoints: CheckpointStore
  readonly log: EntryStore & Pick<GroupLog, 'readPart'>
  readonly machine: Machine
  readonly segments: SegmentKeeper
  readonly driver: RaftDriver
  /** Replaces the machine's state and everything that is derived from it. */
  readonly restore: (mark: SnapshotMark, restored: RestoredState) => void
  /** The log entries that hold the messages of the checkpoint found at startup, if there was one. */
  readonly references: References | undefined
  /** The ids of the other nodes for which this node has an address. */
  readonly peers: () => readonly string[]
  /** Whether this node is the only member. */
  readonly isAlone: () => boolean
  readonly mesh: {
    connected(peer: string): boolean
    sendFetchRequest(to: string, request: FetchRequest): boolean
    sendFetchResponse(to: string, response: FetchResponse): boolean
  }
}

export interface CheckpointingStatus {
  readonly bytes: number
  /** The number of checkpoints that this process has made. `installed` counts those that it got from a leader. */
  readonly made: number
  readonly installed: number
  readonly installing: LogIndex | undefined
  readonly install: InstallProgress | undefined
  readonly installProblem: string | undefined
  readonly givingTo: readonly string[]
  readonly missingBodies: number
  readonly missingBodiesLong: number
  readonly repairedBodies: number
}

export class Checkpointing implements CheckpointKeeper, FetchInbox {
  /**
   * Reads the log entries whose messages are to be delivered: from memory, from disk, or from a peer if they are lost.
   */
  readonly entries: EntrySource
  /** Requests checkpoint chunks, log entries and segment pages from peers, and retries until they answer. */
  readonly client: FetchClient
  readonly #options: CheckpointingOptions
  readonly #source: InstallSource
  readonly #checkpointer: Checkpointer
  readonly #installer: Installer
  readonly #repair: BodyRepair
  readonly #eraser: LogEraser | undefined
  /** Returns the entries that running backups and Redis replies need, which compaction must keep. */
  #pinnedByReaders: () => readonly References[] = () => []

  constructor(options: CheckpointingOptions) {
    const { clock, logger, onFatal, checkpoints, driver, log, mesh, segments } = options
    const basics = { clock, logger, onFatal }
    const peers = () => options.peers().filter((peer) => mesh.connected(peer))
    this.#options = options
    this.client = new FetchClient({
      clock,
      peerTimeoutMs: options.peerTimeoutMs,
      random: options.random,
      send: (to, request) => mesh.sendFetchRequest(to, request),
    })
    const bodies = new BodyFetcher({ client: this.client, retain: (entries) => log.retain(entries) })
    this.#repair = new BodyRepair({
      ...basics,
      bodies,
      peers,
      findLost: (indexes, signal) => this.findLost(indexes, this.#checkpointer.references, signal),
    })
    this.#source = new InstallSource({
      ...basics,
      checkpoints,
      entries: log,
      segments,
      references: () => this.#checkpointer.references,
      answerBucket: options.answerBucket,
      answerMember: options.answerMember,
      scriptVerdictAt: options.scriptVerdictAt,
      appliedIndex: () => driver.status().appliedIndex,
      missing: (indexes) => this.#missing(indexes),
      send: (to, response) => void mesh.sendFetchResponse(to, response),
      onDamaged: (error) => {
        logger.error('the checkpoint is damaged: a new one is made', { error })
        this.#checkpointer.renew()
      },
    })
    this.#checkpointer = new Checkpointer({
      ...options,
      references: options.references ?? new IndexSet(),
      queuedMessages: () => options.machine.memory.queuedMessages(),
      pins: { pinned: () => this.#pinned(), logFloor: () => this.#source.logFloor() },
      onMade: () => {
        this.#repair.forget((index) => this.#isObsolete(index))
        segments.checkpointed()
      },
    })
    const isPinned = () => this.#pinned().length > 0
    this.#eraser =
      options.erasure &&
      new LogEraser({ ...basics, ...options.erasure, checkpointer: this.#checkpointer, driver, isPinned })
    this.#installer = new Installer({
      ...basics,
      client: this.client,
      bodies,
      checkpoints,
      entries: log,
      segments,
      checkpointer: this.#checkpointer,
      driver,
      heap: options.heap,
      read: () => new StagedReader((mark, restored) => this.#restore(mark, restored)),
      peers,
      lost: {
        find: ({ from, mark }, ...query) => {
          // Ask the leader too: it may have joined after the checkpoint was made, and then is not in its membership.
          const members = otherMembers(decodeMembership(mark.membership.data), options.own)
          return findLost(this.client, [...new Set([from.id, ...members])], ...query)
        },
        report: (indexes) => {
          for (const index of indexes) this.#repair.want(index)
        },
      },
    })
    this.entries = {
      entry: (index) => driver.entry(index),
      appliedIndex: () => driver.status().appliedIndex,
      readEntries: (from, bytesMax) => log.readHeld(from, bytesMax),
      readPart: (index, part) => log.readPart(index, part.entryBytes, part.start, part.bytes),
      recover: (index, done) => this.#recover(index, done),
      isLost: (index) => this.#repair.isLost(index, options.machine.appliedIndex),
    }
  }

  /**
   * Registers a function that returns further entries for compaction to keep, such as those that a backup is reading.
   */
  keepForReaders(pinned: () => readonly References[]): void {
    this.#pinnedByReaders = pinned
  }

  /**
   * Asks the other members about log entries that this node lacks. Resolves with those that hold stream messages and
   * that no member has.
   */
  findLost(missing: readonly LogIndex[], references: References, signal: AbortSignal): Promise<LostEntries> {
    const { driver, own } = this.#options
    return findLost(this.client, otherMembers(driver.status().membership, own), missing, references, signal)
  }

  /**
   * Returns the stream segments that are still needed: by the durable checkpoint, by a checkpoint that a peer or this
   * node is installing, by a backup, or by a Redis reply.
   */
  pinnedSegments(): StreamSegment[] {
    const lists = [this.#checkpointer.references, ...this.#pinned()].map(({ segments = [] }) => segments)
    // For long lists, `concat` is far faster than `flat`.
    return ([] as StreamSegment[]).concat(...lists)
  }

  /** A backup uses this to get a checkpoint of the present state. */
  get checkpointer(): Pick<Checkpointer, 'durable' | 'reach' | 'catchUp'> {
    return this.#checkpointer
  }

  /** Called once the node runs. Fetches the bodies that the checkpoint refers to but that are missing on disk. */
  start(): void {
    this.#checkpointer.start()
    this.#eraser?.start()
    this.#repairMissing().catch(this.#options.onFatal)
  }

  /** Called for every entry, in order. */
  applied(index: LogIndex, bytes: number, ms: number): void {
    this.#checkpointer.freed(this.#options.segments.takeFreedBytes())
    this.#checkpointer.applied(index, bytes, ms)
  }

  onInstall(offer: InstallOffer): void {
    this.#installer.offer(offer)
  }

  leaderChanged(leader: string | undefined): void {
    this.#installer.leaderChanged(leader)
  }

  onFetchRequest(from: string, request: FetchRequest): void {
    this.#source.onRequest(from, request)
  }

  onFetchResponse(from: string, response: FetchResponse): void {
    this.client.onResponse(from, response)
  }

  damaged(index: LogIndex): void {
    this.#options.logger.error('the body of a message is damaged: it is fetched from a peer', { index })
    if (!this.#isObsolete(index)) this.#repair.want(index)
  }

  onRoute(): void {
    this.#repair.peerUp()
  }

  get installing(): SnapshotMark | undefined {
    return this.#installer.inProgress
  }

  get status(): CheckpointingStatus {
    return {
      bytes: this.#options.checkpoints.current?.bytes ?? 0,
      made: this.#checkpointer.stats.made,
      installed: this.#installer.installed,
      installing: (this.#installer.inProgress ?? this.#installer.heapShortage)?.index,
      install: this.#installer.progress,
      installProblem: this.#installer.heapShortage?.reason,
      givingTo: this.#source.peers,
      missingBodies: this.#repair.missing,
      missingBodiesLong: this.#repair.missingLong,
      repairedBodies: this.#repair.repaired,
    }
  }

  /** Called while the disk is nearly full. */
  reclaimSpace(): void {
    this.#checkpointer.reclaimSpace()
  }

  /**
   * Prepares a graceful stop while the node still runs: aborts any install, and makes a last checkpoint if that is
   * quick.
   */
  async finish(): Promise<void> {
    this.#eraser?.stop()
    await this.#installer.stop()
    await this.#checkpointer.finish()
  }

  /** Starts no more work. Work in progress ends soon. */
  stop(): void {
    this.#eraser?.stop()
    this.#checkpointer.stop()
    void this.#installer.stop()
    this.#source.stop()
    this.#repair.stop()
  }

  async #repairMissing(): Promise<void> {
    const { driver, log, logger } = this.#options
    const missing = await log.missing(this.#checkpointer.references, driver.status().commitIndex)
    // A newer checkpoint may have been made during the lookup, and may no longer refer to some of these entries.
    const wanted = missing.filter((index) => !this.#isObsolete(index))
    if (wanted.length === 0) return
    logger.error('bodies of messages are missing or damaged', { entries: wanted.length })
    for (const index of wanted) this.#repair.want(index)
  }

  /**
   * Answers a peer that asks which of these log entries this node has lost. An applied entry is lost if this node lacks
   * it and still needs it. During a checkpoint install, a missing entry that is not applied yet counts too, since
   * replication will not deliver it.
   */
  async #missing(indexes: readonly LogIndex[]): Promise<LogIndex[]> {
    const { driver, log } = this.#options
    const { appliedIndex } = driver.status()
    const missing = await log.missing(indexes, appliedIndex)
    return missing.filter((index) => (index <= appliedIndex ? !this.#isObsolete(index) : this.installing !== undefined))
  }

  #restore(mark: SnapshotMark, restored: RestoredState): void {
    this.#options.restore(mark, restored)
    this.#repair.forget(() => true)
    this.#eraser?.installed()
    this.#options.segments.restored()
    this.#options.segments.checkpointed()
  }

  /**
   * Returns the log entries that a compaction must keep even if the durable checkpoint does not need them. They are
   * needed by running checkpoint installs (here or on a peer), by backups, or by Redis replies.
   */
  #pinned(): References[] {
    const { staged } = this.#installer
    const given = [...this.#source.pinned(), ...this.#pinnedByReaders()]
    return staged === undefined ? given : [...given, staged]
  }

  /**
   * Fetches an entry that a delivery needs but this node does not have. Calls `done(true)` when the read is worth
   * repeating, or `done(false)` at once if the entry is no longer needed or there is no other node.
   */
  #recover(index: LogIndex, done: (isHeld: boolean) => void): void {
    if (this.#isObsolete(index)) return done(false)
    if (!this.#options.isAlone()) return this.#repair.want(index, () => done(true))
    // A single-node cluster has no peer to fetch the entry from. Record the entry as missing, and fail the read. The
    // queue goes on with its other messages, and retries the missing message after each visibility timeout.
    this.#repair.want(index)
    done(false)
  }

  /**
   * Whether this log entry is no longer needed, and so may have been deleted. That is the case if the durable
   * checkpoint covers the entry and refers to none of its messages, and no reader has pinned it. Any delivery that still
   * waits for such an entry has already ended in the state machine.
   */
  #isObsolete(index: LogIndex): boolean {
    const { mark, references } = this.#checkpointer.durable
    if (mark === undefined || index > mark.index || references.has(index)) return false
    return !this.#pinnedByReaders().some((pinned) => pinned.has(index))
  }
}

/** Reads a checkpoint's chunks into a state, which `restore` then activates. */
class StagedReader {
  readonly #restore: (mark: SnapshotMark, restored: RestoredState) => void
  readonly #reader = new CheckpointReader()

  constructor(restore: (mark: SnapshotMark, restored: RestoredState) => void) {
    this.#restore = restore
  }

  push(chunk: Uint8Array): void {
    this.#reader.push(chunk)
  }

  finish() {
    const restored = this.#reader.finish()
    return {
      references: restored.references(),
      bucket: restored.bucket,
      restore: (mark: SnapshotMark) => this.#restore(mark, restored),
    }
  }
}
