/**
 * Makes the node's own checkpoints (snapshots), and drops the log that they make unnecessary. When enough of the log
 * was applied since the last checkpoint, a snapshot of the machine is taken. It is encoded in time slices while the
 * machine continues. It is written beside the old checkpoint, which it replaces in one synced step (paper §7).
 *
 * Invariants:
 * 1. One checkpoint is made at a time, and none while an install is written.
 * 2. A checkpoint is never ahead of the log that is synced here. Otherwise a crash would leave a node that has a state,
 *    but not the term and log entries that belong to it.
 * 3. The log keeps what a peer may still need: the entries that followers are missing, within a bound in bytes, and all
 *    entries above a mark that is being installed somewhere (trap 28). While the disk is nearly full, nothing is kept
 *    for peers that do not respond.
 * 4. A checkpoint is never ahead of the segments that are synced here. Until then the log keeps their messages.
 */

import { type GroupId, invariant, type LogIndex, type RaftStatus, type SnapshotMark } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { every } from '../base/clock.ts'
import { nextTurn, SLICE_MS } from '../base/time-slice.ts'
import type { MachineCheckpoint } from '../machine/index.ts'
import type { CompactionPlan } from '../storage/compaction.ts'
import type { CheckpointInfo, CheckpointWriter } from '../storage/store/checkpoints.ts'
import { entryCutter } from './entry-cutter.ts'
import type { CheckpointingBasics, CheckpointStore, References, SegmentKeeper } from './ports.ts'
import { TrailingLog } from './trailing-log.ts'

/**
 * Bytes of log below a checkpoint that stay even if no follower needs them, so that a briefly absent peer needs no
 * install.
 */
const TRAILING_BYTES = 16 * 1024 * 1024

/**
 * While a peer installs a checkpoint, the log after that checkpoint is kept, up to this many times
 * `trailingLogBytesMax` or PINNED_BYTES_MIN, whichever is more. That bounds the disk use. A slower peer restarts its
 * install, and keeps the bodies that it has.
 */
const PINNED_FACTOR_MAX = 4
const PINNED_BYTES_MIN = 64 * 1024 * 1024

/** While other work makes event-loop turns this long, the time slices of a checkpoint are as long, milliseconds. */
const LONG_TURN_MS = 15
const TURN_DECAY = 0.9
const CHUNKS_PER_WRITE = 16
/**
 * A crash before a checkpoint is complete also replays what was applied while it was written. So a checkpoint gets long
 * time slices and writes of this many chunks once applying has had `LAG_MS_MAX` more of the event loop.
 */
const LAGGING_CHUNKS_PER_WRITE = 64
const LAG_MS_MAX = 250

/** How often a new checkpoint checks whether the log is synced up to its last entry, milliseconds. */
const SYNC_POLL_MS = 10

/**
 * A checkpoint of at most this size, bytes, is quick to write. So one is made before a stop, and periodically under low
 * traffic.
 */
const CHEAP_BYTES_MAX = 16 * 1024 * 1024

/**
 * Checkpoint interval under low traffic, milliseconds. Acks add little log, but consumed messages occupy the disk until
 * the next checkpoint.
 */
const QUIET_MS = 60_000

/**
 * A start applies the entries after the checkpoint again, and Redis scripts add little log for their work. So a
 * checkpoint is also due when those entries took this many times as long as the last checkpoint took of the event loop.
 * Each node adds its `firstShare`, so that the members' checkpoints do not always coincide.
 */
const REPLAY_FACTOR_MAX = 3
/** A checkpoint counts as taking at least this long, milliseconds. So a replay of two seconds is always allowed. */
const WORK_MS_MIN = 700

/**
 * How often to free space while the disk is nearly full, milliseconds. The log hardly grows then, so no checkpoint
 * would become due.
 */
const LOW_SPACE_MS = 5_000

/**
 * Staggers the members' checkpoints (see `firstShareOf`). The value is the inverse of the golden ratio, whose multiples
 * spread evenly, so two nodes rarely make checkpoints at the same time, even after several crashes.
 */
const SHARE_OFFSET = 0.618

/**
 * A snapshot of the machine: `steps` encodes it into chunks, and `references` lists the log entries that it
 * refers to. That list is complete only after the last step.
 */
type StateSnapshot = Pick<MachineCheckpoint, 'steps'> & { references(): References }

export interface CheckpointerOptions extends CheckpointingBasics {
  readonly group: GroupId
  readonly checkpoints: Pick<CheckpointStore, 'current' | 'begin'>
  /** The log entries that hold the messages of the checkpoint found at startup. Ignored if there was no checkpoint. */
  readonly references: References
  /** Takes a snapshot of the machine. No entry is applied until that is done. */
  readonly snapshot: () => Promise<StateSnapshot>
  readonly queuedMessages?: () => number
  /** Whether the node still replays the log after its start. A checkpoint would delay that. */
  readonly isStarting?: () => boolean
  readonly segments: Pick<SegmentKeeper, 'hold' | 'holdsBackCheckpoints'>
  readonly driver: {
    status(): Pick<RaftStatus, 'appliedIndex' | 'persistedIndex' | 'firstIndex'> & {
      /** The leader's replication state of its peers; empty on other nodes. */
      readonly peers: readonly { readonly matchIndex: LogIndex; readonly mode: string }[]
    }
    mark(index: LogIndex): SnapshotMark
    checkpointed(mark: SnapshotMark): void
    compact(throughIndex: LogIndex): void
  }
  readonly compact: (plan: CompactionPlan) => Promise<unknown>
  /**
   * What compaction must keep for installs, backups and replies in progress: single entries (`pinned`), and the whole
   * log from the index `logFloor` on.
   */
  readonly pins: { pinned(): References[]; logFloor(): LogIndex | undefined }
  /** How much log must be applied at least before the next checkpoint is due, bytes. */
  readonly checkpointBytes: number
  /**
   * The share of `checkpointBytes` after which the first checkpoint is due when traffic begins. Default 1. Each node needs
   * its own share: all nodes apply the same log, so equal shares would make them busy at the same time.
   */
  readonly firstShare?: number
  /** The most log that is kept for lagging followers, bytes. */
  readonly trailingLogBytesMax: number
  readonly onMade: () => void
}

/** The newest checkpoint that is synced to disk, and the log entries that hold its messages. Both change together. */
export interface DurableCheckpoint {
  /** The index, term and membership at which the checkpoint was made. Undefined if there is no checkpoint yet. */
  readonly mark: SnapshotMark | undefined
  readonly references: References
}

export interface CheckpointerStats {
  readonly made: number
  /** How long the last checkpoint took to make, milliseconds. */
  readonly lastMs: number
}

/**
 * Returns the fraction of the checkpoint interval after which this member makes its first checkpoint, so that the
 * members take turns. Three members get about 0.21, 0.54 and 0.87. Exact thirds would not do: a restarted node adds its
 * fraction to the position of its last checkpoint, and would land on another member's turn.
 */
export function firstShareOf(id: string, members: readonly string[]): number {
  return (members.filter((member) => member < id).length + SHARE_OFFSET) / members.length
}

export class Checkpointer {
  readonly #options: CheckpointerOptions
  readonly #trailing: TrailingLog
  readonly #pinnedBytesMax: number
  readonly #pinned: TrailingLog
  #durable: DurableCheckpoint
  /** Bytes that count towards the next checkpoint: applied log entries, and stream segments that were removed. */
  #bytes = 0
  #dueBytes: number
  #messages = 0
  /** How long it took to apply the entries since the last snapshot, milliseconds. */
  #applyMs = 0
  /** How long the last checkpoint kept the event loop busy, milliseconds. Unknown, and so 0, after a start. */
  #workMs = 0
  /**
   * Whether the last checkpoint was triggered by the load. If so, the next one is due after a full interval and not
   * after `firstShare` of it, which keeps the nodes' checkpoints at different times.
   */
  #isBusy = false
  /** Whether the current checkpoint is damaged. If so, a new one is made even if no entry was applied since. */
  #isDamaged = false
  #running: Promise<void> | undefined
  /**
   * The compaction that is waiting to run, if any. With `keepsLog`, the log keeps its first index, and only older
   * entries that no message needs any more are deleted.
   */
  #uncompacted: { readonly keepsLog: boolean } | undefined
  #isCompacting = false
  /** Compaction may drop the log up to this index even if an unresponsive follower still needs it. */
  #droppedIndex = 0
  #isStopped = false
  /** How many callers have suspended checkpoints, since none may be made during an install or a stop. */
  #suspensions = 0
  /** When the last checkpoint was begun. */
  #startedMs = Number.NEGATIVE_INFINITY
  /** When the disk was last reported as nearly full (`#shortMs`), and when `reclaimSpace` last acted on that. */
  #shortMs = Number.NEGATIVE_INFINITY
  #reclaimedMs = Number.NEGATIVE_INFINITY
  #stopPolling: (() => void) | undefined
  #stats: CheckpointerStats = { made: 0, lastMs: 0 }

  constructor(options: CheckpointerOptions) {
    this.#options = options
    this.#durable = { mark: options.checkpoints.current?.mark, references: options.references }
    this.#trailing = new TrailingLog(options.trailingLogBytesMax)
    this.#pinnedBytesMax = Math.max(PINNED_BYTES_MIN, PINNED_FACTOR_MAX * options.trailingLogBytesMax)
    this.#pinned = new TrailingLog(this.#pinnedBytesMax)
    this.#dueBytes = this.#nextDue()
  }

  get stats(): CheckpointerStats {
    return this.#stats
  }

  /** The newest synced checkpoint. The store's `current` one may be newer, since it changes before it is synced. */
  get durable(): DurableCheckpoint {
    return this.#durable
  }

  get references(): References {
    return this.#durable.references
  }

  /** Counts a log entry that took `ms` to apply, and starts a checkpoint if one is due. */
  applied(index: LogIndex, bytes: number, ms: number): void {
    this.#trailing.applied(index, bytes)
    this.#pinned.applied(index, bytes)
    this.#bytes += bytes
    this.#applyMs += ms
    if (this.#isDueToLoad) this.#start()
  }

  /**
   * Removed stream segments count towards the next checkpoint, because only a checkpoint lets their files be deleted.
   */
  freed(bytes: number): void {
    this.#bytes += bytes
  }

  /** Called once the node runs. Resumes the last compaction, which a stop or a crash may have interrupted. */
  start(): void {
    this.#messages = this.#queuedMessages
    // Do not shorten the log here, because it is not known yet how much of it the peers still need.
    if (this.#durable.mark !== undefined) this.#compact({ keepsLog: true })
    this.#stopPolling = every(this.#options.clock, QUIET_MS, () => {
      // This timer may fire on all nodes at once. So a node whose load has just triggered a checkpoint skips it,
      // which keeps the checkpoints of busy nodes at different times.
      const hasRecent = this.#isBusy && this.#options.clock.now() - this.#startedMs < QUIET_MS / 2
      if (this.#bytes > 0 && (this.#isCheap || this.#hasShrunk || this.#replayFactor > 1) && !hasRecent) this.#start()
    })
  }

  /** Called repeatedly while the disk is nearly full: a new checkpoint may free much of the log. */
  reclaimSpace(): void {
    const nowMs = this.#options.clock.now()
    this.#shortMs = nowMs
    if (nowMs - Math.max(this.#startedMs, this.#reclaimedMs) < LOW_SPACE_MS) return
    this.#reclaimedMs = nowMs
    if (this.#bytes > 0 && this.#mayWrite) this.#start()
    // No checkpoint is needed, or none can be written now. But the log that was kept for peers can be dropped.
    else if (this.#durable.mark !== undefined) this.#compact({ keepsLog: false })
  }

  /**
   * Resolves when a durable checkpoint covers the applied entry `index`, and makes one if necessary. Rejects if no
   * checkpoint can be made because a stream could not be sealed.
   */
  async reach(index: LogIndex): Promise<void> {
    while ((this.#durable.mark?.index ?? 0) < index && !this.#isStopped) {
      if (this.#options.segments.holdsBackCheckpoints) {
        throw new MeshError(
          'Precondition',
          'this node makes no checkpoints, since it could not seal a stream: see its log',
        )
      }
      this.#start()
      // Check again after this wait: the running checkpoint may be older than `index`, and none starts during an
      // install.
      await (this.#running ?? new Promise<void>((resolve) => this.#options.clock.setTimer(SYNC_POLL_MS, resolve)))
    }
  }

  /**
   * Starts a checkpoint. Called when a failed or stalled seal of a stream has stopped blocking checkpoints. A
   * checkpoint may have been abandoned meanwhile, and the durable one may refer to segment files that were removed.
   */
  catchUp(): void {
    this.#start()
  }

  /** Starts a new checkpoint as soon as possible, even if no entry was applied: for example after damage. */
  renew(): void {
    this.#isDamaged = true
    this.#dueBytes = this.#nextDue()
    this.#start()
  }

  /** Starts a compaction that drops the log up to `index`, unless a responsive follower or an install needs it. */
  dropLogThrough(index: LogIndex): void {
    this.#droppedIndex = index
    if (this.#durable.mark !== undefined) this.#compact({ keepsLog: false })
  }

  /** Makes no checkpoints until the returned function is called. Resolves when nothing is being written any more. */
  async suspend(): Promise<() => void> {
    this.#suspensions++
    await this.#running
    let resumed = false
    return () => {
      if (resumed) return
      resumed = true
      this.#suspensions--
      if (this.#bytes >= this.#dueBytes) this.#start()
    }
  }

  /** For a graceful stop: makes a last checkpoint, if that is quick, so that the next start has little to apply. */
  async finish(): Promise<void> {
    if (this.#bytes > 0 && this.#isCheap) this.#start()
    await this.#running
    this.stop()
  }

  /** Starts no more work, and abandons the checkpoint in progress. */
  stop(): void {
    this.#isStopped = true
    this.#suspensions++
    this.#stopPolling?.()
  }

  /** Called when a checkpoint from the leader has become the current one. */
  adopt(references: References): void {
    this.#durable = { mark: this.#options.checkpoints.current!.mark, references }
    this.#isDamaged = false
    this.#isBusy = false
    this.#bytes = 0
    this.#dueBytes = this.#nextDue()
  }

  /**
   * Called when the leader's checkpoint has replaced the machine's state and the log begins after it. Starts a
   * compaction, which drops all old entries that the checkpoint does not refer to.
   */
  installed(): void {
    this.#messages = this.#queuedMessages
    this.#applyMs = 0
    this.#trailing.clear()
    this.#pinned.clear()
    this.#compact({ keepsLog: false })
  }

  get #mayWrite(): boolean {
    return this.#suspensions === 0 && !this.#options.segments.holdsBackCheckpoints
  }

  get #isCheap(): boolean {
    return (this.#options.checkpoints.current?.bytes ?? 0) <= CHEAP_BYTES_MAX
  }

  get #isDueToLoad(): boolean {
    return this.#bytes >= this.#dueBytes || this.#replayFactor > REPLAY_FACTOR_MAX + (this.#options.firstShare ?? 1)
  }

  /** The time to replay the entries since the last checkpoint, divided by the time to make a new one. */
  get #replayFactor(): number {
    return this.#options.isStarting?.() ? 0 : this.#applyMs / Math.max(WORK_MS_MIN, this.#workMs)
  }

  /**
   * Whether most messages of the last checkpoint are gone. A purge adds too little log to trigger a checkpoint, yet only
   * a new checkpoint frees disk space and may fit on a nearly full follower.
   */
  get #hasShrunk(): boolean {
    return this.#queuedMessages < this.#messages / 2
  }

  get #queuedMessages(): number {
    return this.#options.queuedMessages?.() ?? 0
  }

  /** Whether the disk was reported as nearly full a moment ago. */
  get #isShort(): boolean {
    return this.#options.clock.now() - this.#shortMs < LOW_SPACE_MS
  }

  #nextDue(): number {
    if (this.#isDamaged) return 0
    // A large state is written again only after the log has grown by the state's size. So the checkpoints that this
    // triggers are at most half of all writing.
    const { checkpointBytes, checkpoints, firstShare = 1 } = this.#options
    return (this.#isBusy ? 1 : firstShare) * Math.max(checkpointBytes, checkpoints.current?.bytes ?? 0)
  }

  #start(): void {
    if (this.#running !== undefined || !this.#mayWrite) return
    const { made } = this.#stats
    this.#running = this.#turn()
      .then(() => this.#make())
      .catch(this.#options.onFatal)
      .finally(() => {
        this.#running = undefined
        // Start the next checkpoint if it became due meanwhile, since no further entry may arrive to trigger it.
        if (this.#stats.made > made && this.#bytes >= this.#dueBytes) this.#start()
      })
  }

  /**
   * Resolves in a later event-loop turn. A checkpoint waits for this before it starts, because while a batch of entries
   * is applied, the machine and the Raft driver may be one entry apart.
   */
  #turn(): Promise<void> {
    return nextTurn(this.#options.clock)
  }

  async #make(): Promise<void> {
    if (!this.#mayWrite) return
    const { checkpoints, clock, driver, logger } = this.#options
    const { appliedIndex } = driver.status()
    const currentIndex = checkpoints.current?.mark.index ?? 0
    if (appliedIndex < currentIndex || (appliedIndex === currentIndex && !this.#isDamaged)) return
    const startedMs = clock.now()
    this.#startedMs = startedMs
    const mark = driver.mark(appliedIndex)
    this.#isBusy = this.#isDueToLoad
    this.#bytes = 0
    this.#messages = this.#queuedMessages
    this.#applyMs = 0
    // Entries that are applied from here on count for the next checkpoint, even if this one is abandoned.
    this.#dueBytes = this.#nextDue()
    const segments = this.#options.segments.hold()
    const snapshot = await this.#options.snapshot()
    this.#workMs = 0
    const info = this.#mayWrite ? await this.#write(mark, snapshot, segments.isWritten) : undefined
    segments.release()
    if (info === undefined) return
    this.#durable = { mark, references: snapshot.references() }
    this.#isDamaged = false
    this.#dueBytes = this.#nextDue()
    driver.checkpointed(mark)
    const lastMs = clock.now() - startedMs
    this.#stats = { made: this.#stats.made + 1, lastMs }
    logger.info('checkpoint', { index: mark.index, bytes: info.bytes, references: this.references.size, ms: lastMs })
    this.#options.onMade()
    this.#compact({ keepsLog: false })
  }

  /**
   * Writes the snapshot to the store, and makes it the current checkpoint once the log and the stream segments
   * are synced. If an install, a stop or a failed seal interrupts this, it deletes what it wrote and returns undefined.
   */
  async #write(
    mark: SnapshotMark,
    snapshot: StateSnapshot,
    isSealed: () => boolean,
  ): Promise<CheckpointInfo | undefined> {
    const writer = this.#options.checkpoints.begin(mark, 'local')
    const isComplete = await this.#putChunks(snapshot, writer)
    // Wait until the log and the stream segments are synced up to the checkpoint (invariants 2 and 4).
    while (this.#mayWrite && (this.#options.driver.status().persistedIndex < mark.index || !isSealed())) {
      await new Promise<void>((resolve) => this.#options.clock.setTimer(SYNC_POLL_MS, resolve))
    }
    if (isComplete && this.#mayWrite) return writer.commit()
    await writer.abandon()
    return undefined
  }

  /**
   * Writes all chunks, or returns false if it is interrupted.
   *
   * Usually this writes one chunk at a time. But a write takes several event-loop turns, and on a node whose turns are
   * long the checkpoint would then take minutes. So such a node uses longer time slices and larger writes, and so does
   * one that is busy applying entries.
   */
  async #putChunks(snapshot: StateSnapshot, writer: CheckpointWriter): Promise<boolean> {
    const { clock } = this.#options
    const chunks: Uint8Array[] = []
    let [startMs, turnMs] = [clock.now(), 0]
    let written: Promise<void> | undefined
    for (const chunk of snapshot.steps()) {
      if (!this.#mayWrite) break
      if (chunk !== undefined) chunks.push(chunk)
      const isLagging = this.#applyMs > this.#workMs + LAG_MS_MAX
      const isBusy = isLagging || turnMs >= LONG_TURN_MS
      const isFull = chunks.length >= (isLagging ? LAGGING_CHUNKS_PER_WRITE : isBusy ? CHUNKS_PER_WRITE : 1)
      if (!isFull && clock.now() - startMs < (isBusy ? LONG_TURN_MS : SLICE_MS)) continue
      this.#workMs += clock.now() - startMs
      if (isFull) {
        if (written !== undefined) await written
        startMs = clock.now()
        written = writer.put(...chunks.splice(0))
        this.#workMs += clock.now() - startMs
        // A lagging checkpoint encodes the next chunks during the write, and sees its error when it next waits for it.
        if (isLagging) written.catch(() => {})
        else await written
      }
      const pausedMs = clock.now()
      await this.#turn()
      startMs = clock.now()
      // Long and short turns alternate, so a long one is forgotten gradually.
      turnMs = Math.max(startMs - pausedMs, TURN_DECAY * turnMs)
    }
    const isComplete = this.#mayWrite
    await written
    if (isComplete && chunks.length > 0) await writer.put(...chunks)
    return isComplete
  }

  /**
   * Starts a compaction of the log, or queues it if one is running, which is throttled and may take long. A later
   * request replaces the queued one.
   */
  #compact(wanted: { readonly keepsLog: boolean }): void {
    this.#uncompacted = wanted
    if (this.#isCompacting) return
    this.#isCompacting = true
    this.#compactAll()
      .catch((error: unknown) => {
        // An error after a stop is not fatal: the log has been closed, and so rejects the compaction.
        if (!this.#isStopped) this.#options.onFatal(error)
      })
      .finally(() => {
        this.#isCompacting = false
      })
  }

  async #compactAll(): Promise<void> {
    const { compact, driver, group, pins } = this.#options
    while (this.#uncompacted !== undefined && !this.#isStopped) {
      const { keepsLog } = this.#uncompacted
      this.#uncompacted = undefined
      const { mark, references: live } = this.#durable
      invariant(mark !== undefined, 'the log is compacted only after a checkpoint')
      const firstIndex = keepsLog ? driver.status().firstIndex : this.#firstIndex(mark)
      if (firstIndex > driver.status().firstIndex) driver.compact(firstIndex - 1)
      await compact({
        group,
        firstIndex,
        checkpointIndex: mark.index,
        live,
        // A checkpoint from the leader may have been installed while this compaction waited to run. Keep the log
        // entries with its messages too.
        pinned: () =>
          this.#durable.references === live ? pins.pinned() : [this.#durable.references, ...pins.pinned()],
        cutter: entryCutter,
        isSuperseded: () => this.#uncompacted !== undefined,
        isLowOnSpace: this.#isShort,
      })
    }
  }

  /**
   * Returns the index at which the log is to begin after compaction. Within size limits, it keeps the entries that
   * lagging followers and peers that install a checkpoint still need (invariant 3).
   */
  #firstIndex(mark: SnapshotMark): LogIndex {
    const { driver, pins, trailingLogBytesMax } = this.#options
    const { appliedIndex, firstIndex, peers, persistedIndex } = driver.status()
    // Never drop entries beyond those that are applied and synced here. The checkpoint may be ahead of them, if
    // replication caught up just before the install of that checkpoint ended.
    const behind = Math.min(mark.index, appliedIndex, persistedIndex) + 1
    // Keep log entries only for followers that catch up from the log, not for those that are sent a checkpoint. While
    // the disk is nearly full, also keep none for a follower that does not respond (mode `probe`).
    const followers = peers.filter(({ mode }) => mode === 'replicate' || (mode === 'probe' && !this.#isShort))
    const nextIndexes = followers.map(({ matchIndex }) => matchIndex + 1)
    const byDefault = this.#isShort ? behind : (this.#trailing.startOf(TRAILING_BYTES) ?? behind)
    const wanted = Math.min(behind, byDefault, ...nextIndexes)
    const bytesMax = this.#isShort ? Math.min(TRAILING_BYTES, trailingLogBytesMax) : trailingLogBytesMax
    const responsive = peers.filter(({ mode }) => mode === 'replicate').map(({ matchIndex }) => matchIndex + 1)
    const dropped = Math.min(this.#droppedIndex + 1, ...responsive)
    const capped = Math.max(wanted, dropped, this.#trailing.startOf(bytesMax) ?? behind)
    const pinned = Math.max(pins.logFloor() ?? behind, this.#pinned.startOf(this.#pinnedBytesMax) ?? behind)
    return Math.max(firstIndex, Math.min(behind, capped, pinned))
  }
}
