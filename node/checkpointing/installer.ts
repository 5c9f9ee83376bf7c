/**
 * The receiving side of a checkpoint install (InstallSnapshot, paper §7). An install is needed when this node's log
 * ends before the leader's begins. The node fetches the leader's checkpoint with every body and segment that it refers
 * to, and continues from the checkpoint's log index.
 *
 * The order of the steps matters. First the bodies are stored and synced, then the checkpoint becomes current, and only
 * then is the Raft driver notified. So the node acknowledges the install, advances its match index or campaigns only
 * when everything is on its disk. A crash leaves either the old checkpoint and log, or the new checkpoint. In the
 * second case the next start begins a new log after that checkpoint. Bodies that were stored are not fetched again.
 *
 * At most PULLS_MAX chunks are in flight. The Raft core decides whether an install is needed.
 */

import type { Entry, InstallOffer, LogIndex, SnapshotMark } from '../../raft/index.ts'
import type { InstallProgress } from '../../wire/model/management/member.ts'
import { pause } from '../base/clock.ts'
import { type BucketIdentity, CheckpointFormatError } from '../machine/index.ts'
import type { CheckpointWriter } from '../storage/store/checkpoints.ts'
import type { BodyFetcher } from './body-fetcher.ts'
import type { Checkpointer } from './checkpointer.ts'
import type { FetchClient } from './fetch-client.ts'
import type { LostEntries } from './lost-entries.ts'
import type { CheckpointingBasics, CheckpointStore, EntryStore, References, SegmentKeeper } from './ports.ts'

const PULLS_MAX = 3

/** A checkpoint that could not be fetched is not requested again for this long, milliseconds. */
const RETRY_MS = 1_000
/**
 * The retry delay for a checkpoint that did not fit into the heap. A newer checkpoint may be smaller, so it is tried at
 * once.
 */
const HEAP_SHORTAGE_RETRY_MS = 60_000

/** The state from the leader's checkpoint, decoded but not yet put in place of the machine's state. */
export interface StagedState {
  readonly references: References
  readonly bucket?: BucketIdentity
  restore(mark: SnapshotMark): void
}

export interface StateReader {
  /** Throws if the bytes are not part of a checkpoint. */
  push(chunk: Uint8Array): void
  finish(): StagedState
}

export interface InstallerOptions extends CheckpointingBasics {
  readonly client: FetchClient
  readonly bodies: BodyFetcher
  readonly checkpoints: Pick<CheckpointStore, 'begin'>
  readonly entries: Pick<EntryStore, 'missing' | 'retain'>
  readonly segments: Pick<SegmentKeeper, 'stage' | 'fetch' | 'sizeOf'>
  readonly checkpointer: Pick<Checkpointer, 'suspend' | 'adopt' | 'installed'>
  readonly driver: {
    status(): { readonly commitIndex: number }
    installed(mark: SnapshotMark, restore: () => void): boolean
  }
  readonly read: () => StateReader
  /**
   * Guards the heap during an install. `watchInstall` returns a function to call with the fraction of the checkpoint
   * that was read so far. That function returns an error text if the heap is too full.
   */
  readonly heap?: { watchInstall(): (share: number) => string | undefined } | undefined
  /** The peers to ask for message bodies that the leader does not have. */
  readonly peers: () => readonly string[]
  /**
   * `find` returns the log entries with stream messages that no member has. The install completes without them, and
   * then passes them to `report`, so that they are tracked as missing.
   */
  readonly lost?: {
    find(
      offer: InstallOffer,
      missing: readonly LogIndex[],
      references: References,
      signal: AbortSignal,
    ): Promise<LostEntries>
    report(indexes: Iterable<LogIndex>): void
  }
}

interface HeapShortage {
  readonly index: LogIndex
  readonly reason: string
}

interface Install {
  readonly offer: InstallOffer
  readonly controller: AbortController
  /** The index of the newest checkpoint that the same leader has offered since this install began. */
  newestIndex: number
  lost?: ReadonlySet<LogIndex>
  progress?: () => InstallProgress
}

/** Counts the chunks or entries of one part of an install. Only their number is known beforehand, and not their sizes. */
class PartCounter {
  bytes = 0
  arrived = 0
  expected = 0

  progress(part: InstallProgress['part']): InstallProgress {
    const { bytes, arrived, expected } = this
    return { part, bytes, totalBytes: arrived === 0 ? 0 : Math.round((bytes * expected) / arrived) }
  }
}

export class Installer {
  readonly #options: InstallerOptions
  #current: Install | undefined
  /** Settles when the last install has released its resources. */
  #done: Promise<void> = Promise.resolve()
  /** The index of a checkpoint that could not be fetched or read, and the time until which offers of it are ignored. */
  #refused: { readonly index: number; readonly untilMs: number } | undefined
  #heapShortage: HeapShortage | undefined
  #staged: References | undefined
  #installed = 0
  #stopped = false

  constructor(options: InstallerOptions) {
    this.#options = options
  }

  get inProgress(): SnapshotMark | undefined {
    return this.#current?.offer.mark
  }

  get progress(): InstallProgress | undefined {
    return this.#current?.progress?.()
  }

  /**
   * The log entries that hold the messages of the checkpoint being installed. Compaction must keep them, although the
   * node's current state may not need them.
   */
  get staged(): References | undefined {
    return this.#staged
  }

  get heapShortage(): HeapShortage | undefined {
    return this.#heapShortage && this.#options.driver.status().commitIndex < this.#heapShortage.index
      ? this.#heapShortage
      : undefined
  }

  /** The number of checkpoints that this process has installed. */
  get installed(): number {
    return this.#installed
  }

  /**
   * Starts to install the checkpoint that the leader offers. The leader repeats its offer until the install is done.
   * During an install, an offer from the same leader only updates `newestIndex`. An offer from another leader aborts
   * the install and starts a new one.
   */
  offer(offer: InstallOffer): void {
    if (this.#stopped) return
    const current = this.#current
    const { id, incarnation } = offer.from
    if (current?.offer.from.id === id && current.offer.from.incarnation === incarnation) {
      current.newestIndex = Math.max(current.newestIndex, offer.mark.index)
      return
    }
    if (this.#refused?.index === offer.mark.index && this.#options.clock.now() < this.#refused.untilMs) return
    current?.controller.abort()
    const install: Install = { offer, controller: new AbortController(), newestIndex: offer.mark.index }
    this.#current = install
    this.#done = this.#done
      .then(() => this.#install(install))
      .catch(this.#options.onFatal)
      .finally(() => {
        if (this.#current === install) this.#current = undefined
      })
  }

  /**
   * Aborts an install from any node but the new leader, and keeps the bodies fetched so far. While no leader is known, the
   * install continues: a checkpoint holds only committed state, and on a thin link its own transfer delays the heartbeats.
   */
  leaderChanged(leader: string | undefined): void {
    if (leader !== undefined && this.#current?.offer.from.id !== leader) this.#current?.controller.abort()
  }

  /** Aborts the current install and ignores further offers. Resolves when nothing is being written any more. */
  stop(): Promise<void> {
    this.#stopped = true
    this.#current?.controller.abort()
    return this.#done
  }

  async #install(install: Install): Promise<void> {
    const { offer, controller } = install
    const { checkpointer, checkpoints, entries, logger } = this.#options
    const resume = await checkpointer.suspend()
    try {
      const { mark, from } = offer
      const { signal } = controller
      if (signal.aborted) return
      logger.info('installing a checkpoint from the leader', { from: from.id, index: mark.index })
      const writer = checkpoints.begin(mark, 'installed')
      const staged = await this.#fetch(install, writer)
      if (staged === undefined) {
        await writer.abandon()
        logger.info('checkpoint install aborted', { from: from.id, index: mark.index })
        return
      }
      // An empty write waits until the log has persisted this node's current term. The checkpoint must not be durable
      // before the term in which its last entry was committed.
      await entries.retain([])
      await writer.commit()
      checkpointer.adopt(staged.references)
      // `installed` returns false if normal replication has caught up with the checkpoint's index meanwhile. The node
      // then keeps its log and state, and uses the checkpoint only at its next start.
      if (!this.#options.driver.installed(mark, () => staged.restore(mark))) return
      this.#installed++
      logger.info('checkpoint installed', { from: from.id, index: mark.index, references: staged.references.size })
      checkpointer.installed()
      this.#options.lost?.report(install.lost ?? [])
    } finally {
      // Cancel the install's pending queries, which would otherwise be retried forever, perhaps to a leader that is
      // gone.
      controller.abort()
      this.#staged = undefined
      resume()
    }
  }

  /** Returns undefined if the install has failed, was aborted, or has become unnecessary. */
  async #fetch(install: Install, writer: CheckpointWriter): Promise<StagedState | undefined> {
    const { offer } = install
    const reader = this.#options.read()
    if (!(await this.#fetchChunks(install, reader, writer))) return undefined
    const staged = this.#tryRead(offer, () => reader.finish())
    if (staged === undefined) return undefined
    await this.#options.segments.stage(staged.references.segments ?? [], offer.mark.index, staged.bucket)
    if (!(await this.#fetchBodies(install, staged.references))) return undefined
    if (!(await this.#fetchSegments(install, staged.references))) return undefined
    // Normal replication may have reached the checkpoint during the transfer, which makes the install unnecessary.
    return this.#isStale(offer) ? undefined : staged
  }

  #isStale(offer: InstallOffer): boolean {
    return this.#options.driver.status().commitIndex >= offer.mark.index
  }

  /**
   * Returns false if the install was aborted, the leader no longer has the checkpoint, a chunk cannot be decoded, or
   * the heap has no room for the leader's state beside this node's.
   */
  async #fetchChunks(install: Install, reader: StateReader, writer: CheckpointWriter) {
    const [{ offer }, { signal }, counter] = [install, install.controller, new PartCounter()]
    install.progress = () => counter.progress('state')
    const { client, heap, logger } = this.#options
    const { from, mark } = offer
    const checkHeap = heap?.watchInstall()
    this.#heapShortage = undefined
    const request = (n: number) => client.request(from.id, { what: 'chunk', mark: mark.index, n }, signal)
    const pulls = [request(0)]
    for (let n = 0; pulls.length > 0; n++) {
      const answer = await pulls.shift()
      if (answer?.what === 'gone') this.#refuse(offer)
      if (answer?.what !== 'chunk') return false
      while (pulls.length < PULLS_MAX && n + pulls.length + 1 < answer.chunks) pulls.push(request(n + pulls.length + 1))
      const isRead = this.#tryRead(offer, () => {
        reader.push(answer.bytes)
        return true
      })
      if (!isRead) return false
      const reason = checkHeap?.((n + 1) / answer.chunks)
      if (reason !== undefined) {
        this.#heapShortage = {
          index: mark.index,
          reason: `cannot catch up until the cluster holds less, since ${reason}`,
        }
        logger.error(this.#heapShortage.reason, { from: from.id })
        this.#refuse(offer, HEAP_SHORTAGE_RETRY_MS)
        return false
      }
      counter.bytes += answer.bytes.length
      counter.arrived++
      counter.expected = answer.chunks
      await writer.put(answer.bytes)
    }
    return true
  }

  /**
   * Runs `read`, a step of decoding the leader's checkpoint. Returns undefined if the bytes do not decode, because
   * another version wrote them or they were damaged in transit. The node then keeps running without that checkpoint.
   */
  #tryRead<T>(offer: InstallOffer, read: () => T): T | undefined {
    try {
      return read()
    } catch (error) {
      if (!(error instanceof CheckpointFormatError)) throw error
      this.#options.logger.error("cannot read the leader's checkpoint", { from: offer.from.id, error })
      this.#refuse(offer)
      return undefined
    }
  }

  #refuse({ mark }: InstallOffer, retryMs = RETRY_MS): void {
    this.#refused = { index: mark.index, untilMs: this.#options.clock.now() + retryMs }
  }

  /**
   * Fetches the missing pages of the checkpoint's stream segments, with retries, and returns whether that succeeded.
   * The retries end if the leader offers a newer checkpoint, because they may be waiting for a member that has since
   * been removed. Fetched pages stay on disk, so the next install need not fetch them again.
   */
  async #fetchSegments(install: Install, { segments = [] }: References): Promise<boolean> {
    const { offer, controller } = install
    const { signal } = controller
    if (segments.length > 0) install.progress = () => ({ part: 'streams', ...this.#options.segments.sizeOf(segments) })
    while (!(await this.#options.segments.fetch(segments, offer, signal))) {
      await pause(this.#options.clock, RETRY_MS, signal)
      if (signal.aborted || this.#isStale(offer) || install.newestIndex > offer.mark.index) return false
    }
    return !signal.aborted
  }

  /**
   * Fetches the entries that the checkpoint refers to, first from the leader and then from other peers. Returns true
   * once all are here or known to be lost. It gives up if it makes no progress and the leader offers a newer
   * checkpoint, which may no longer refer to the missing entries.
   */
  async #fetchBodies(install: Install, references: References): Promise<boolean> {
    const { offer, controller } = install
    const { signal } = controller
    const { bodies, clock, entries, peers } = this.#options
    this.#staged = references
    let wanted = await entries.missing(references)
    const counter = new PartCounter()
    counter.expected = wanted.length
    install.progress = () => counter.progress('messages')
    const onStored = (stored: readonly Entry[]): void => {
      counter.arrived += stored.length
      for (const { data } of stored) counter.bytes += data.length
    }
    for (;;) {
      const others = peers().filter((id) => id !== offer.from.id)
      const left = await bodies.fetch(wanted, [offer.from.id, ...others], signal, onStored)
      if (signal.aborted || this.#isStale(offer)) return false
      if (left.length === 0) return true
      const lost = await this.#options.lost?.find(offer, left, references, signal)
      if (lost?.indexes.size === left.length) {
        install.lost = lost.indexes
        return true
      }
      if (left.length === wanted.length && install.newestIndex > offer.mark.index) return false
      wanted = left
      await new Promise<void>((resolve) => clock.setTimer(RETRY_MS, resolve))
    }
  }
}
