/**
 * One group's log: the `LogStorage` that Raft's driver gets. It also has the group's *retained* entries: entries that
 * are no longer part of the log, but that messages still refer to.
 *
 * Entries of the log are either on disk or in memory. Those whose batch is synced are on disk and in the index. The
 * newer ones, the tail, are still objects in memory, so that reads see them at once. `append` changes both
 * synchronously, so a truncation never waits for the disk. If the write of an entry completes after the entry was
 * truncated, the result is recognised and ignored.
 *
 * Invariants:
 * 1. The tail continues the index without a gap: tail[0].index === index.lastIndex + 1.
 * 2. Terms never decrease along the log (paper §5.3), nor does the hard state's.
 * 3. A retained entry was committed, here or where it came from. So it is the same on every node, except that messages
 *    which were settled may be cut out of it. The log itself has only whole entries.
 */
import {
  type Entry,
  type HardState,
  invariant,
  type LogIndex,
  type LogStorage,
  type RecoveredLog,
} from '../../../raft/index.ts'
import type { DamagedLogError } from '../errors.ts'
import type { GroupState } from '../log/group-state.ts'
import { PlacementBuilder, type RecordLocation } from '../log/log-index.ts'
import type { LogReader } from '../log/log-reader.ts'
import { encodeBase, encodeHardState, type PendingAppend, type PlacementSink } from '../log/pending-append.ts'
import { RECORD_HEADER_BYTES } from '../log/record.ts'
import type { GroupHistory } from './group-history.ts'
import { type EntryCutter, HeldEntries, type Need } from './held-entries.ts'
import { CHUNK_ROWS } from './retained-chunk.ts'

/** The most entries that one call of `read` returns, limited because they are all decoded in one event-loop turn. */
const READ_ENTRIES_MAX = 4_096

/**
 * New entries stay in an in-memory list until they are synced. The list is trimmed when it has this many synced
 * entries, or when all its entries are synced.
 */
const TAIL_SLACK = 1024

/** How many entry indexes `missing` looks up in one turn of the event loop, which takes about a millisecond. */
const ROWS_PER_TURN = 8 * 1024
/** How many entries a compaction strips of their unneeded messages in one step. Each entry takes some microseconds. */
const CUTS_PER_STEP = 64

/** The interface through which one Raft group's log uses the node's write-ahead log, which all groups share. */
export interface SharedLog {
  readonly reader: LogReader
  readonly entryBytesMax: number
  /** The segment in use. The next batch is written to this segment or to a later one. */
  readonly segment: number
  submit(append: PendingAppend): void
  /** The error that ended the write-ahead log, with which later calls reject. Undefined while the log is usable. */
  readonly failure: Error | undefined
  /** Whether the log is being closed, or has failed. */
  readonly isEnding: boolean
  turn(): Promise<void>
  /** Calls `step` until it returns false or the log is ending. Yields to the event loop every few milliseconds. */
  repeat(step: () => boolean): Promise<void>
}

type Base = Parameters<LogStorage['reset']>[0]

export class GroupLog implements LogStorage, PlacementSink {
  /** Called when an entry at or below the checkpoint turns out to be damaged, and this node has no intact copy left. */
  onDamaged: ((index: LogIndex) => void) | undefined
  /** The locations of this group's entries on disk: those in the Raft log, and older ones that messages refer to. */
  readonly held: HeldEntries
  readonly #shared: SharedLog
  readonly #state: GroupState
  #recovered: RecoveredLog
  #hardState: HardState
  readonly #tail: Entry[] = []
  /** How many entries at the front of the in-memory list `#tail` are already synced, and only wait to be trimmed. */
  #tailDone = 0
  /** Entries at or below this index are committed and covered by a checkpoint, so other nodes have them too. */
  #checkpoint: LogIndex
  /** The number of appends in progress that truncate or reset the log, and so invalidate records on disk. */
  #voiding = 0
  /** The highest index known to be committed, according to the hard states that are on disk or being written. */
  #settled: LogIndex

  constructor(shared: SharedLog, history: GroupHistory, state: GroupState, checkpoint: LogIndex) {
    this.#shared = shared
    this.#state = state
    this.#recovered = history.recovered()
    this.#hardState = this.#recovered.hardState
    this.held = new HeldEntries(history.index, history.terms, history.retained)
    this.#checkpoint = Math.min(checkpoint, history.settled)
    this.#settled = history.settled
  }

  /** The log as it was when it was opened, or when it was last reset. */
  recovered(): RecoveredLog {
    return this.#recovered
  }

  /**
   * Appends the entries and the hard state, and resolves when they are synced. The entries' data must not change until
   * the promise settles.
   */
  append(batch: { readonly hardState?: HardState; readonly entries: readonly Entry[] }): Promise<void> {
    const { entries } = batch
    if (this.#shared.failure !== undefined) return Promise.reject(this.#shared.failure)
    const first = entries[0]
    const hardState = this.#limitCommit(batch.hardState, first)
    if (hardState !== undefined) this.#takeHardState(hardState)
    const voidsFrom = first === undefined ? undefined : this.#truncateFor(first.index)
    const previousTerm = this.held.terms.lastTerm
    for (const entry of entries) this.#take(entry)
    this.#settled = Math.max(this.#settled, Math.min(this.#hardState.commit, this.#lastIndex))
    return this.#submit({
      head: hardState && encodeHardState(hardState),
      entries,
      isRetained: false,
      previousTerm,
      voidsFrom,
      sink: this,
    })
  }

  /**
   * Empties the log, which then continues after `base`. Committed entries stay readable as message bodies until a
   * compaction finds that they are not needed.
   */
  reset(base: Base): Promise<void> {
    if (this.#shared.failure !== undefined) return Promise.reject(this.#shared.failure)
    // Before the reset, store a commit index that covers the checkpoint's entries, so that a restart keeps them. These
    // entries are committed, and this node has acknowledged them. A failed write is ignored here, since the reset then
    // fails too.
    this.persistCommit().catch(() => {})
    const voidsFrom =
      this.held.index.lowestSegmentFrom(this.#settled + 1) ?? (this.#tail.length > 0 ? this.#shared.segment : undefined)
    this.#tail.length = this.#tailDone
    this.held.reset(base, this.#settled)
    this.#settled = Math.min(this.#settled, base.index)
    this.#checkpoint = base.index
    const { index, term } = base
    const hardState = { ...this.#hardState, commit: Math.min(this.#hardState.commit, index) }
    this.#recovered = {
      hardState,
      firstIndex: index + 1,
      baseTerm: term,
      lastIndex: index,
      termRanges: [],
      memberships: [],
    }
    return this.#submit({
      head: encodeBase(base),
      entries: [],
      isRetained: false,
      previousTerm: 0,
      voidsFrom,
      sink: undefined,
    })
  }

  async read(from: LogIndex, bytesMax: number): Promise<Entry[]> {
    if (this.#shared.failure !== undefined) throw this.#shared.failure
    const last = Math.min(this.#lastIndex, from + READ_ENTRIES_MAX - 1)
    if (from < this.held.index.firstIndex || from > last) return []
    // The entries to take from disk and from memory are both chosen here, synchronously, so a later truncation does not
    // change what this read returns.
    let bytes = 0
    let to = from
    for (; to <= last && !this.held.isDamaged(to); to++) {
      bytes += this.#bytesOf(to)
      if (bytes > bytesMax && to > from) break
    }
    const onDisk = Math.max(from, Math.min(to, this.held.index.lastIndex + 1))
    const young = to > onDisk ? this.#tail.slice(this.#tailAt(onDisk), this.#tailAt(to)) : []
    if (from === onDisk) return young
    const old = await this.#readPlaced(this.held.slice(from, onDisk))
    // The result must be consecutive, so it ends before the first damaged entry.
    const gap = old.findIndex((entry, i) => entry.index !== from + i)
    if (gap !== -1) return old.slice(0, gap)
    return old.length < onDisk - from ? old : old.concat(young)
  }

  /**
   * Stores committed entries as retained entries: outside the Raft log, for the messages that they hold. Resolves once
   * they are synced and readable.
   */
  retain(entries: readonly Entry[]): Promise<void> {
    if (this.#shared.failure !== undefined) return Promise.reject(this.#shared.failure)
    for (const entry of entries) this.#checkSize(entry)
    return this.#submit({
      head: undefined,
      entries,
      isRetained: true,
      previousTerm: 0,
      voidsFrom: undefined,
      sink: this.#retainedSink,
    })
  }

  /** Whether the entry is in the log or retained, and not known to be damaged. */
  holds(index: LogIndex): boolean {
    return this.held.has(index) || (index > this.held.index.lastIndex && index <= this.#lastIndex)
  }

  /**
   * Returns those of the given entries that are not durably stored here. Entries of the log above `committed` count as
   * missing, because they may still be replaced or dropped by a reset; by default `committed` is the log's own commit
   * index. A long list takes several turns of the event loop, so the caller must protect the entries from compaction
   * first.
   */
  async missing(
    references: Iterable<LogIndex>,
    committed = Math.max(this.#settled, this.#checkpoint),
  ): Promise<LogIndex[]> {
    const missing: LogIndex[] = []
    let rows = 0
    for (const index of references) {
      if (!this.held.hasCommitted(index, committed)) missing.push(index)
      if (++rows % ROWS_PER_TURN === 0) await this.#shared.turn()
    }
    return missing
  }

  /**
   * Reads the stored entries from `from` on in index order, whether in the Raft log or retained, and skips missing
   * indexes. Returns at least one entry, if there is any, and stops before `bytesMax` of data is passed.
   */
  async readHeld(from: LogIndex, bytesMax: number): Promise<Entry[]> {
    for (let next = from; ;) {
      if (this.#shared.failure !== undefined) throw this.#shared.failure
      const placement = new PlacementBuilder()
      const bytes = this.held.collect(next, bytesMax, placement)
      const { lastIndex } = this.held.index
      // If `bytesMax` has ended the read before the last entry on disk, adding entries from memory would leave a gap.
      const isCutShort = (placement.indexes.at(-1) ?? lastIndex) < lastIndex
      const young = isCutShort ? [] : this.#youngFrom(Math.max(next, lastIndex + 1), bytesMax - bytes, placement)
      if (placement.indexes.length === 0) return young
      const old = await this.#readPlaced(placement)
      if (this.#isStoredElsewhere(placement, old)) continue
      next = (placement.indexes.at(-1) as LogIndex) + 1
      const found = old.concat(young)
      if (found.length > 0) return found
    }
  }

  /**
   * Reads `bytes` bytes of a stored entry's data, from `start` on. The caller must verify them. Undefined if the entry is
   * not on disk with the size `entryBytes`.
   */
  async readPart(index: LogIndex, entryBytes: number, start: number, bytes: number): Promise<Buffer | undefined> {
    if (this.#shared.failure !== undefined) throw this.#shared.failure
    const placement = new PlacementBuilder()
    if (this.held.collect(index, 0, placement, index) !== entryBytes) return undefined
    const offset = placement.offsets[0]! + RECORD_HEADER_BYTES + start
    return await this.#shared.reader.readPart({ sequence: placement.sequences[0]!, offset, bytes })
  }

  /** Whether a truncation or reset is not synced yet, so that a restart now might recover the discarded entries. */
  get isVoiding(): boolean {
    return this.#voiding > 0
  }

  /**
   * Writes a commit index to the log that covers the checkpoint's entries. If the log has gaps, recovery keeps only the
   * entries that the log itself shows to be committed. Recovery cannot rely on the checkpoint for that, since another
   * checkpoint may have replaced it by then.
   */
  async persistCommit(): Promise<void> {
    const commit = Math.max(this.#settled, this.#checkpoint)
    if (commit > this.#hardState.commit) await this.append({ hardState: { ...this.#hardState, commit }, entries: [] })
  }

  /**
   * Drops the entries below `firstIndex` from the Raft log, but none that is not synced yet. Of all entries below that
   * index, only those that `need` selects stay readable.
   */
  async compact(firstIndex: LogIndex, checkpoint: LogIndex, need: Need): Promise<void> {
    this.#checkpoint = Math.max(this.#checkpoint, checkpoint)
    // Drop the entries before any `await`, because `need` lists the needed entries only as of this moment. The segment
    // files are removed later, after `persistCommit`.
    const first = Math.min(firstIndex, this.held.index.lastIndex + 1)
    this.held.compact(first, this.#lastIndex, need)
    // Free the memory that tracked the dropped entries. Readers no longer see them, so a shutdown may cut this short.
    await this.#shared.repeat(() => this.held.compactSome(CHUNK_ROWS))
    await this.persistCommit()
  }

  /** Writes the entries at these locations once more, as retained entries. Returns the bytes of their records. */
  async rewrite(placement: PlacementBuilder, cutter?: EntryCutter): Promise<number> {
    const entries = await this.#readPlaced(placement)
    if (cutter !== undefined) await this.#cutAll(entries, cutter)
    await this.retain(entries)
    return entries.reduce((sum, { data }) => sum + RECORD_HEADER_BYTES + data.length, 0)
  }

  /** If the log closes or fails meanwhile, the remaining entries stay whole. */
  #cutAll(entries: Entry[], cutter: EntryCutter): Promise<void> {
    let next = 0
    return this.#shared.repeat(() => {
      const end = Math.min(entries.length, next + CUTS_PER_STEP)
      for (; next < end; next++) entries[next] = cutter.cut(entries[next]!)
      return next < entries.length
    })
  }

  /** Missing and damaged entries are left out. */
  readRetained(indexes: readonly LogIndex[]): Promise<Entry[]> {
    const placement = new PlacementBuilder()
    for (const index of indexes) {
      const location = this.held.retainedLocation(index)
      if (location !== undefined) placement.add(index, location.sequence, location.offset, location.bodyBytes)
    }
    return this.#readPlaced(placement)
  }

  /**
   * Reads about `bytesMax` of the stored entries from `from` to `last`, and reports damaged ones to `onDamaged`.
   * Entries above the checkpoint are not read, because damage to them is fatal. Returns the index at which to continue,
   * or undefined at the end.
   */
  async verify(
    from: LogIndex,
    last: LogIndex,
    bytesMax: number,
  ): Promise<{ next: LogIndex; bytes: number } | undefined> {
    if (this.#shared.failure !== undefined) throw this.#shared.failure
    const placement = new PlacementBuilder()
    const bytes = this.held.collect(from, bytesMax, placement, Math.min(last, this.#checkpoint))
    const end = placement.indexes.at(-1)
    if (end === undefined) return undefined
    await this.#shared.reader.verify(this.#state.group, placement, this.#onCorrupt)
    return { next: end + 1, bytes }
  }

  onPlaced(entry: Entry, segment: number, offset: number): void {
    // Ignore the write of an entry that a later append has truncated. Such an entry is no longer in `#tail`, and
    // neither are the entries after it.
    if (this.#tail[this.#tailDone] !== entry) return
    this.held.index.push(segment, offset, entry.data.length)
    this.#tailDone++
    if (this.#tailDone === this.#tail.length || this.#tailDone >= TAIL_SLACK) {
      this.#tail.splice(0, this.#tailDone)
      this.#tailDone = 0
    }
  }

  readonly #retainedSink: PlacementSink = {
    onPlaced: (entry, segment, offset) => this.held.put(entry, segment, offset),
  }

  /** The fields are copied by name, because an object spread would cost more than the rest of this function. */
  #submit(append: Omit<PendingAppend, 'state' | 'resolve' | 'reject'>): Promise<void> {
    const { sink, head, entries, isRetained, previousTerm, voidsFrom } = append
    if (voidsFrom !== undefined) this.#voiding++
    return new Promise((settle, reject) => {
      const resolve = voidsFrom === undefined ? settle : this.#afterVoiding(settle)
      const state = this.#state
      this.#shared.submit({ state, sink, head, entries, isRetained, previousTerm, voidsFrom, resolve, reject })
    })
  }

  #afterVoiding(settle: () => void): () => void {
    return () => {
      this.#voiding--
      settle()
    }
  }

  /**
   * If an append replaces entries, lowers the commit index in its hard state to below these entries. The hard state is
   * written before the new entries, perhaps in an earlier batch. So a crash in between would otherwise mark the old
   * entries as committed. The next write stores the full commit index.
   */
  #limitCommit(hardState: HardState | undefined, first: Entry | undefined): HardState | undefined {
    if (hardState === undefined || first === undefined || first.index > this.#lastIndex) return hardState
    return hardState.commit < first.index ? hardState : { ...hardState, commit: first.index - 1 }
  }

  #takeHardState(hardState: HardState): void {
    invariant(hardState.term >= this.#hardState.term, 'the term of the hard state never falls')
    this.#hardState = hardState
  }

  /**
   * Truncates the log so that an entry of this index can follow. Returns the lowest segment that may hold truncated
   * entries.
   */
  #truncateFor(index: LogIndex): number | undefined {
    const { firstIndex, lastIndex } = this.held.index
    invariant(index >= firstIndex && index <= this.#lastIndex + 1, 'entries follow each other without a gap')
    if (index > this.#lastIndex) return undefined
    const voidsFrom = this.held.index.lowestSegmentFrom(index) ?? this.#shared.segment
    this.#tail.length = Math.max(this.#tailDone, this.#tailAt(index))
    this.held.terms.truncate(index)
    if (index <= lastIndex) this.held.truncate(index)
    return voidsFrom
  }

  #take(entry: Entry): void {
    invariant(entry.index === this.#lastIndex + 1, 'only the first entry of an append may cut the log')
    this.#checkSize(entry)
    const { terms } = this.held
    invariant(entry.term >= terms.lastTerm, 'terms never fall along the log')
    terms.push(entry.index, entry.term)
    this.#tail.push(entry)
  }

  #checkSize(entry: Entry): void {
    invariant(entry.data.length <= this.#shared.entryBytesMax, 'an entry fits into a segment')
  }

  get #lastIndex(): LogIndex {
    return this.held.index.lastIndex + this.#tail.length - this.#tailDone
  }

  #tailAt(index: LogIndex): number {
    return this.#tailDone + index - this.held.index.lastIndex - 1
  }

  #bytesOf(index: LogIndex): number {
    const { held } = this
    if (index <= held.index.lastIndex) return held.index.bodyBytesOf(index)
    return (this.#tail[this.#tailAt(index)] as Entry).data.length
  }

  /**
   * Returns entries from `from` on that are still only in memory, up to `bytesMax` of data. If the read has no entries
   * from disk (`placed` is empty), the first entry is returned whatever its size.
   */
  #youngFrom(from: LogIndex, bytesMax: number, placed: PlacementBuilder): Entry[] {
    const young: Entry[] = []
    let bytes = 0
    for (let index = from; index <= this.#lastIndex; index++) {
      const entry = this.#tail[this.#tailAt(index)] as Entry
      bytes += entry.data.length
      if (bytes > bytesMax && placed.indexes.length + young.length > 0) break
      young.push(entry)
    }
    return young
  }

  /**
   * Whether a read has missed a damaged entry that has an intact copy elsewhere on disk. If so, the read is repeated.
   */
  #isStoredElsewhere({ indexes }: PlacementBuilder, read: readonly Entry[]): boolean {
    if (read.length === indexes.length) return false
    const found = new Set(read.map(({ index }) => index))
    return indexes.some((index) => !found.has(index) && this.held.has(index))
  }

  #readPlaced(placement: PlacementBuilder): Promise<Entry[]> {
    return this.#shared.reader.read(this.#state.group, placement, this.#onCorrupt)
  }

  /**
   * Handles an entry that fails its checksum. A log entry above the checkpoint throws, because the cluster may depend
   * on this node's copy. Any other entry is only marked as damaged, because other nodes have it too.
   */
  readonly #onCorrupt = (index: LogIndex, location: RecordLocation, error: DamagedLogError): void => {
    if (index > this.#checkpoint && this.held.isOfLog(index, location)) throw error
    if (this.held.markDamaged(index, location) && !this.held.has(index)) this.onDamaged?.(index)
  }
}
