/**
 * The write-ahead log: one per node, shared by all its Raft groups. Its segments are also the message store.
 *
 * Group commit: while one batch is being written, everything that arrives becomes the next. So one write and one sync
 * serve all groups. Only one batch is in progress at a time. So batch n + 1 exists only if batch n is synced, and
 * recovery relies on that.
 *
 * Fail-stop: after a failed write every pending and later call rejects and nothing is written again, because the kernel
 * may count pages as clean that never reached the disk (trap 21). Only a restart recovers.
 *
 * This class does not limit the appends that wait: Raft limits the bytes that are not yet committed.
 */
import { join } from 'node:path'
import { type GroupId, invariant } from '../../raft/index.ts'
import { TimeSlice } from '../base/time-slice.ts'
import { Compaction, type CompactionPlan, type CompactionResult } from './compaction.ts'
import { DamagedLogError, StorageFailedError } from './errors.ts'
import type { File } from './files/files.ts'
import { GroupHistory } from './group/group-history.ts'
import { GroupLog, type SharedLog } from './group/group-log.ts'
import { BATCH_HEADER_BYTES } from './log/batch.ts'
import { type Batch, BatchBuilder, placeBatch, withOpening } from './log/batch-builder.ts'
import { GroupState, type PlainRecord } from './log/group-state.ts'
import { IdleMarker } from './log/idle-marker.ts'
import { LogReader } from './log/log-reader.ts'
import type { PendingAppend } from './log/pending-append.ts'
import { RecordType } from './log/record.ts'
import { segmentName } from './log/segment.ts'
import type { SegmentCatalog } from './log/segment-catalog.ts'
import { SegmentSpares, SPARES_MAX } from './log/segment-spares.ts'
import { recordBytesThatFit, SegmentWriter } from './log/segment-writer.ts'
import { groupKey } from './start/log-scan.ts'
import type { Recovery } from './start/recovery.ts'
import type { RecoveryReport } from './start/recovery-report.ts'
import type { SegmentManifest } from './store/segment-manifest.ts'
import { recoverWith, type WalOptions, walDefaults } from './wal-options.ts'

export type { WalOptions } from './wal-options.ts'

export interface WalStats {
  /** The number of batches that were written and synced since the log was opened, including empty ones. */
  readonly syncs: number
  readonly records: number
  readonly bytes: number
  readonly segments: number
}

/**
 * The size limit of an entry in the log, far above any real entry. A limit is needed because offsets in a segment have
 * 32 bits, and a start reads a whole segment into memory.
 */
const ENTRY_BYTES_MAX = 512 * 1024 * 1024

/** The most steps of background work that `repeat` runs in one event-loop turn, even if the clock does not advance. */
const STEPS_PER_TURN = 8

interface Member {
  readonly state: GroupState
  readonly log: GroupLog
}

const noGroup: GroupId = { id: 0, incarnation: 0 }

export class Wal implements SharedLog {
  readonly reader: LogReader
  readonly entryBytesMax: number
  readonly report: RecoveryReport
  readonly #options: WalOptions
  readonly #catalog: SegmentCatalog
  readonly #spares: SegmentSpares
  readonly #writer: SegmentWriter
  readonly #builder: BatchBuilder
  readonly #members = new Map<string, Member>()
  readonly #marker: IdleMarker
  readonly #stats = { syncs: 0, records: 0, bytes: 0 }
  #running: Promise<void> | undefined
  /** The appends of the batch that is being written, which are rejected if the write fails. */
  #inProgress: readonly PendingAppend[] = []
  /** Identifies the write that has begun and is not durable yet, so that a stalled write can be detected. */
  #pendingWrite: number | undefined
  #markerWanted = false
  /** The segment that holds the last synced batch. */
  #syncedSegment: number
  #compaction: Promise<unknown> = Promise.resolve()
  /**
   * Segments with a sequence number below this value must be rewritten and deleted, to erase old data (`beginErasure`).
   */
  #erasedEnd = 0
  #endPause: (() => void) | undefined
  /** A paused compaction resumes early when the log's count of written bytes reaches this value. */
  #pauseEnd = Number.POSITIVE_INFINITY
  #isEnding = false
  #failure: StorageFailedError | undefined
  #closed: Promise<void> | undefined

  private constructor(options: WalOptions, recovery: Recovery, file: File | undefined) {
    const { files, directory, identity, clock } = options
    const segmentBytes = options.segmentBytes ?? walDefaults.segmentBytes
    const capacity = recordBytesThatFit(segmentBytes) - Math.floor(segmentBytes * walDefaults.openingShare)
    this.#options = options
    this.report = recovery.report
    this.#catalog = recovery.catalog
    this.#syncedSegment = recovery.end.sequence
    this.entryBytesMax = ENTRY_BYTES_MAX
    this.reader = new LogReader(files, directory, identity)
    this.#builder = new BatchBuilder(Math.min(options.batchBytesMax ?? walDefaults.batchBytesMax, capacity))
    this.#marker = new IdleMarker(clock, options.idleMarkerMs ?? walDefaults.idleMarkerMs, () => {
      if (this.#failure !== undefined || this.#running !== undefined) return false
      void this.#writeMarker()
      return true
    })
    const onFailure = (cause: unknown) => this.#fail(cause)
    this.#spares = new SegmentSpares({ files, directory, segmentBytes })
    const writing = { files, directory, identity, segmentBytes, spares: this.#spares, onFailure }
    this.#writer = new SegmentWriter(writing, recovery.end, file)
    for (const history of recovery.groups.values()) this.#addMember(history, history.stateRecord())
  }

  /**
   * Recovers the log that is there, or begins a new one. Rejects with DamagedLogError or the error of `onDoubt` before
   * anything is changed, or with StorageFailedError.
   */
  static async open(options: WalOptions): Promise<Wal> {
    const refusal: { error?: unknown } = {}
    try {
      const recovery = await recoverWith(options, refusal)
      const { sequence, segmentBytes } = recovery.end
      const path = join(options.directory, segmentName(sequence))
      const file = segmentBytes === 0 ? undefined : await options.files.open(path)
      const wal = new Wal(options, recovery, file)
      await wal.#begin(recovery)
      const failure = wal.#failure
      if (failure !== undefined) {
        await wal.close()
        throw failure
      }
      return wal
    } catch (error) {
      if (error instanceof DamagedLogError || error instanceof StorageFailedError || 'error' in refusal) throw error
      throw new StorageFailedError(`the log in ${options.directory} cannot be opened`, { cause: error })
    }
  }

  async #begin({ end, accepted }: Recovery): Promise<void> {
    if (accepted !== undefined) {
      const heads = [...this.#members.values()].map(({ state }) => ({ state, head: state.toRecord() }))
      const noted = accepted.map(({ sequence, offset }) => ({
        state: new GroupState(noGroup),
        head: { type: RecordType.acceptedDamage, term: sequence, index: offset, body: Buffer.alloc(0) },
      }))
      // Write a state record for each Raft group, and a record for each damaged location that recovery has accepted.
      // They tell later recoveries that the missing entries stay missing, and that entries which do not connect to the
      // log are invalid.
      await Promise.allSettled([...heads, ...noted].map((record) => this.#submitPlain(record)))
    }
    // Write a first batch, so that every log that was ever opened has a segment with a header. From now on the absence
    // of such a segment is damage.
    if (end.segmentBytes === 0 || this.#writer.awaitsFirstBatch) await this.#writeMarker()
    await Promise.allSettled([...this.#members.values()].map(({ log }) => log.persistCommit()))
    // Only a later batch proves that this one was synced, and none may come. So schedule a marker (an empty batch).
    if (end.segmentBytes > 0) this.#marker.written()
  }

  /** The log of one group. Every call returns the same object. */
  group(group: GroupId): GroupLog {
    const known = this.#members.get(groupKey(group))
    return (known ?? this.#addMember(new GroupHistory(group, { index: 0, term: 0 }, undefined), undefined)).log
  }

  /** Counts from the opening of the log. Each publish reads this, so unlike `stats` it allocates nothing. */
  get writtenBytes(): number {
    return this.#stats.bytes
  }

  get stats(): WalStats {
    return { ...this.#stats, segments: this.#catalog.size }
  }

  /**
   * A number that identifies the log's write in progress, so that a stalled disk can be detected. The write includes
   * any wait for a new segment. Undefined if there is none.
   */
  get pendingWrite(): number | undefined {
    return this.#pendingWrite
  }

  get segment(): number {
    return this.#writer.end.sequence
  }

  get failure(): StorageFailedError | undefined {
    return this.#failure
  }

  get isEnding(): boolean {
    return this.#isEnding || this.#failure !== undefined
  }

  turn(): Promise<void> {
    return new Promise((resolve) => this.#options.clock.setTimer(0, resolve))
  }

  async repeat(step: () => boolean): Promise<void> {
    const slice = new TimeSlice(this.#options.clock)
    for (let steps = 1; step(); steps++) {
      if (steps < STEPS_PER_TURN && !slice.isOver) continue
      await this.turn()
      if (this.isEnding) return
      slice.begin()
      steps = 0
    }
  }

  submit(append: PendingAppend): void {
    this.#builder.add(append)
    this.#start()
  }

  /**
   * Forgets the group's log below the plan's first index, and removes the segments that become unneeded. Compactions
   * run one after the other. Rejects when the log fails or is closed meanwhile.
   */
  compact(plan: CompactionPlan): Promise<CompactionResult> {
    const { manifest, clock } = this.#options
    const compaction = this.#compaction.then(async () => {
      this.#throwIfFailed()
      invariant(manifest !== undefined, 'a log that is compacted has a manifest')
      const wal = this
      const sparesMax = plan.isLowOnSpace === true || this.isErasing ? 0 : SPARES_MAX
      if (sparesMax === 0) await this.#spares.retire([], 0)
      return new Compaction({
        reader: this.reader,
        catalog: this.#catalog,
        logs: [...this.#members.values()].map(({ log }) => log),
        syncedSegment: this.#syncedSegment,
        erasedEnd: this.isErasing ? this.#erasedEnd : 0,
        get isEnding() {
          return wal.isEnding
        },
        get written() {
          return wal.#stats.bytes
        },
        now: () => clock.now(),
        pause: (ms, bytes) => this.#pause(ms, bytes),
        repeat: (step) => this.repeat(step),
        removeFiles: (sequences) => this.#removeFiles(manifest, sequences, sparesMax),
      }).run(this.group(plan.group), plan)
    })
    this.#compaction = compaction.catch((error: unknown) => this.#fail(error))
    return compaction
  }

  /**
   * Starts to erase old data: begins a new segment, and deletes the files kept for reuse. Later compactions rewrite and
   * delete all earlier segments, however much of them is needed. Rejects if the log fails or is closed meanwhile.
   */
  beginErasure(): Promise<void> {
    const begun = this.#compaction.then(async () => {
      this.#throwIfFailed()
      await this.#spares.retire([], 0)
      await this.#writer.endSegment()
      await this.#writeMarker()
      this.#throwIfFailed()
      this.#erasedEnd = this.#syncedSegment
    })
    this.#compaction = begun.catch((error: unknown) => this.#fail(error))
    return begun
  }

  /** Whether an erasure of old data is unfinished: a segment from before the last `beginErasure` still exists. */
  get isErasing(): boolean {
    return this.#catalog.first < this.#erasedEnd
  }

  /**
   * Writes the pending appends and a marker that proves they were synced, then closes the files. Later appends and
   * reads reject.
   */
  close(): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  async #close(): Promise<void> {
    this.#isEnding = true
    this.#endPause?.()
    await this.#compaction
    await this.#running
    this.#marker.stop()
    if (this.#marker.isDue && this.#failure === undefined) await this.#writeMarker()
    this.#failure ??= new StorageFailedError('the log is closed')
    await Promise.all([this.#writer.close(), this.reader.close()])
  }

  #addMember(history: GroupHistory, found: PlainRecord | undefined): Member {
    const state = new GroupState(history.group)
    if (found !== undefined) state.applyRecord(found)
    const log = new GroupLog(this, history, state, this.#options.checkpoint?.mark.index ?? 0)
    const member = { state, log }
    this.#members.set(groupKey(history.group), member)
    return member
  }

  get #writtenStates(): GroupState[] {
    const states: GroupState[] = []
    for (const { state } of this.#members.values()) if (state.isWritten) states.push(state)
    return states
  }

  #submitPlain({ state, head }: { state: GroupState; head: PlainRecord }): Promise<void> {
    const plain = { sink: undefined, entries: [], isRetained: false, previousTerm: 0, voidsFrom: 0 }
    return new Promise((resolve, reject) => this.submit({ ...plain, state, head, resolve, reject }))
  }

  #writeMarker(): Promise<void> {
    this.#markerWanted = true
    return this.#start()
  }

  #start(): Promise<void> {
    this.#running ??= this.#run()
    return this.#running
  }

  async #run(): Promise<void> {
    try {
      // Other groups may append in the microtasks of this event-loop turn. Their records join this batch.
      await undefined
      while (!this.#builder.isEmpty || this.#markerWanted) {
        const batch = this.#builder.take()
        const marks = batch.records === 0 && this.#markerWanted
        this.#markerWanted = false
        // A batch without records needs no write. Its appends wait only for earlier appends, which are synced by now.
        if (batch.records > 0 || marks) await this.#write(batch)
        this.#settle(batch)
      }
    } catch (error) {
      this.#fail(error)
    }
    // Mark the write loop as ended with no await after its last check, so that no new append is missed.
    this.#running = undefined
  }

  async #write(taken: Batch): Promise<void> {
    this.#inProgress = taken.parts.map(({ append }) => append)
    this.#pendingWrite = this.#stats.syncs
    const states = this.#writtenStates
    const openingBytes = states.reduce((sum, state) => sum + state.bytes, 0)
    const location = await this.#writer.place(BATCH_HEADER_BYTES + taken.recordBytes, openingBytes)
    const { sequence, seed, offset } = location
    const batch = location.isFirst ? withOpening(taken, states) : taken
    const batchBytes = BATCH_HEADER_BYTES + batch.recordBytes
    const buffers = this.#builder.encode(batch, this.#writer.end.lastBatch + 1, states.length, seed, offset)
    const { clock, onSync } = this.#options
    this.#throwIfFailed()
    const startedAt = clock.now()
    await this.#writer.write(buffers, batchBytes)
    this.#pendingWrite = undefined
    // The preparation of the next segment may have failed meanwhile. From then on no append is acknowledged.
    this.#throwIfFailed()
    onSync?.(clock.now() - startedAt, batchBytes)
    this.#stats.syncs++
    this.#stats.records += batch.records
    this.#stats.bytes += batchBytes
    if (this.#stats.bytes >= this.#pauseEnd) this.#endPause?.()
    if (sequence !== this.#syncedSegment) this.#catalog.add(sequence, this.#writer.end.segmentBytes)
    this.#syncedSegment = sequence
    placeBatch(batch, sequence, offset)
    for (const { append } of taken.parts) {
      if (append.voidsFrom !== undefined) this.#catalog.guard(sequence, append.voidsFrom)
    }
    if (taken.records > 0) this.#marker.written()
    else this.#marker.marked()
  }

  #settle(batch: Batch): void {
    this.#inProgress = []
    for (const { append, completes } of batch.parts) if (completes) append.resolve()
  }

  #pause(ms: number, bytes: number): Promise<void> {
    if (this.#isEnding) return Promise.resolve()
    return new Promise((resolve) => {
      const cancel = this.#options.clock.setTimer(ms, resolve)
      this.#pauseEnd = this.#stats.bytes + bytes
      this.#endPause = () => {
        cancel()
        resolve()
      }
    })
  }

  async #removeFiles(manifest: SegmentManifest, sequences: readonly number[], sparesMax: number): Promise<void> {
    const segments = this.#catalog.remove(sequences)
    // Also list every missing segment before the oldest remaining segment as removed, since its loss no longer matters.
    const first = this.#catalog.first
    const lost: number[] = []
    for (let sequence = manifest.value.removedBelow; sequence < first; sequence++) lost.push(sequence)
    await manifest.remove([...new Set([...lost, ...sequences])])
    for (const sequence of sequences) await this.reader.forget(sequence)
    await this.#spares.retire(segments, sparesMax)
  }

  #throwIfFailed(): void {
    if (this.#failure !== undefined) throw this.#failure
  }

  #fail(cause: unknown): void {
    if (this.#failure !== undefined) return
    const failure = new StorageFailedError(`the log in ${this.#options.directory} cannot be written`, { cause })
    this.#failure = failure
    this.#endPause?.()
    this.#marker.stop()
    for (const append of [...this.#inProgress, ...this.#builder.clear()]) append.reject(failure)
    this.#options.onFailure?.(failure)
  }
}
