/**
 * The core's view of the log: the terms of all entries, the newest entries themselves, and how far the log is submitted
 * to storage, persisted, committed and applied (§5.3). The log begins after its base. The entries up to the base are
 * compacted, and a checkpoint reflects them (§7).
 *
 * The log never reads the disk: the driver loads entries that are no longer in memory. It never copies the data of an
 * entry.
 */
import { invariant } from '../base/invariant.ts'
import type { RecoveredLog, SnapshotMark } from '../base/ports.ts'
import type { Entry, LogIndex, Term } from '../base/types.ts'

/**
 * The size that is counted for each entry in addition to its data, so that empty entries also fill caches and send
 * windows.
 */
const ENTRY_OVERHEAD_BYTES = 64

/**
 * An eviction shrinks the entry cache to this share of its limit. Each eviction moves the array's items, so it should
 * make room for many appends.
 */
const EVICT_TO = 7 / 8
/** While the entry cache is below this size, it keeps applied entries even if no reader has needed them. */
const CACHE_BYTES_MIN = 2 * 1024 * 1024
/**
 * The entry cache keeps as many applied entries as the slowest reader's lag times this factor. So the lag can grow
 * without a cache miss.
 */
const LAG_HEADROOM = 2
/**
 * Each `shrinkCache` multiplies the number of applied entries that the cache keeps by this factor. The number halves in
 * about five calls, so the cache still serves a reader that comes every few seconds.
 */
const SHRINK_TO = 7 / 8

export function entryBytes(entry: Entry): number {
  return entry.data.length + ENTRY_OVERHEAD_BYTES
}

/**
 * Returns the array index after the last entry that fits into `bytesMax`, counting from `start`. The first entry is
 * always included.
 */
export function endOfRange(entries: readonly Entry[], start: number, bytesMax: number): number {
  let end = start + 1
  let bytes = entryBytes(entries[start]!)
  while (end < entries.length) {
    bytes += entryBytes(entries[end]!)
    if (bytes > bytesMax) break
    end++
  }
  return end
}

/** Identifies the log entry after which a log continues, such as the last entry that a checkpoint reflects. */
export interface LogPosition {
  readonly index: LogIndex
  readonly term: Term
}

/**
 * The Raft log as the core sees it. Its *base* is the last compacted entry.
 *
 * Invariants:
 * 1. Entries in memory are consecutive and end at lastIndex. Some may be below the base, since the cache keeps
 *    compacted entries.
 * 2. Terms never decrease along the log.
 * 3. baseIndex <= appliedIndex <= commitIndex <= lastIndex, and commitIndex never decreases.
 * 4. Entries at or below commitIndex are never removed, unless a checkpoint reflects them.
 * 5. persistedIndex <= submittedIndex <= lastIndex.
 * 6. Entries that the log holds and that are not in memory are persisted.
 */
export class RaftLog {
  readonly #entries: Entry[] = []
  /** The log index of the oldest entry in memory; lastIndex + 1 if there is none. */
  #memoryFirst: LogIndex
  #memoryBytes = 0
  readonly #memoryBytesMax: number
  /** How many applied entries the cache keeps for readers that lag. */
  #keptEntries = 0
  /**
   * The log index at which each term begins, from the last compacted entry on. This gives the term of every entry, with
   * memory that grows per election and not per entry.
   */
  #ranges: { readonly firstIndex: LogIndex; readonly term: Term }[]
  #baseIndex: LogIndex
  /** True from a reset (emptying) of the log until the driver is told to reset the stored log too. */
  #isResetPending = false
  #lastIndex: LogIndex
  #submittedIndex: LogIndex
  #persistedIndex: LogIndex
  #commitIndex: LogIndex
  #appliedIndex: LogIndex

  /**
   * Continues the log that storage has recovered. If the state machine was restored from `checkpoint`, the log must
   * reach the checkpoint's index and hold every entry after it.
   */
  constructor(recovered: RecoveredLog, memoryBytesMax: number, checkpoint?: SnapshotMark) {
    const { firstIndex, lastIndex, baseTerm, termRanges, hardState } = recovered
    const start = checkpoint?.index ?? 0
    invariant(
      firstIndex - 1 <= start && start <= lastIndex,
      () => `a checkpoint at ${start} and a log of ${firstIndex} to ${lastIndex} do not meet`,
    )
    this.#memoryBytesMax = memoryBytesMax
    this.#baseIndex = firstIndex - 1
    this.#ranges = [
      { firstIndex: this.#baseIndex, term: baseTerm },
      ...termRanges.filter(({ term }) => term > baseTerm),
    ]
    this.#lastIndex = lastIndex
    this.#memoryFirst = lastIndex + 1
    this.#submittedIndex = lastIndex
    this.#persistedIndex = lastIndex
    // A write that a crash cut short may have stored the commit index, but not all entries up to it. The commit index
    // is then lowered to the log's end.
    this.#commitIndex = Math.max(Math.min(hardState.commit, lastIndex), start)
    this.#appliedIndex = start
    const startTerm = checkpoint?.term ?? 0
    invariant(
      this.termAt(start) === startTerm,
      () => `the checkpoint at ${start} is of term ${startTerm}, the log's entry of ${this.termAt(start)}`,
    )
  }

  /** The index just before the log's first entry. All entries up to it are committed, checkpointed and compacted. */
  get baseIndex(): LogIndex {
    return this.#baseIndex
  }

  get lastIndex(): LogIndex {
    return this.#lastIndex
  }

  get lastTerm(): Term {
    return this.#ranges.at(-1)!.term
  }

  /** The log is submitted to storage up to this index, but perhaps not synced. */
  get submittedIndex(): LogIndex {
    return this.#submittedIndex
  }

  /** The log survives a crash of this node up to this index. */
  get persistedIndex(): LogIndex {
    return this.#persistedIndex
  }

  get commitIndex(): LogIndex {
    return this.#commitIndex
  }

  get appliedIndex(): LogIndex {
    return this.#appliedIndex
  }

  get memoryBytes(): number {
    return this.#memoryBytes
  }

  /** Returns undefined if `index` is outside `baseIndex` to `lastIndex`. Index 0 has the term 0. */
  termAt(index: LogIndex): Term | undefined {
    if (index < this.#baseIndex || index > this.#lastIndex) return undefined
    return this.#ranges[this.#rangeOf(index)]!.term
  }

  /**
   * Returns the position in `#ranges` of the term of the entry `index`, which must not be compacted. The newest term is
   * tried first, since nearly all lookups are for it.
   */
  #rangeOf(index: LogIndex): number {
    let high = this.#ranges.length - 1
    if (this.#ranges[high]!.firstIndex <= index) return high
    let low = 0
    while (low < high) {
      const middle = (low + high + 1) >> 1
      if (this.#ranges[middle]!.firstIndex <= index) low = middle
      else high = middle - 1
    }
    return low
  }

  /**
   * Returns the greatest index at or below `index` whose term is at most `term`. The search skips whole terms (trap
   * 12). A result below `baseIndex` means that this log no longer holds such an entry.
   */
  lastIndexWithTermAtMost(index: LogIndex, term: Term): LogIndex {
    let candidate = Math.min(index, this.#lastIndex)
    while (candidate >= this.#baseIndex) {
      const range = this.#ranges[this.#rangeOf(candidate)]!
      if (range.term <= term) return candidate
      candidate = range.firstIndex - 1
    }
    return candidate
  }

  /** Whether a log with this end is at least as up-to-date as this log (§5.4.1). */
  isUpToDate(lastIndex: LogIndex, lastTerm: Term): boolean {
    return lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.#lastIndex)
  }

  /**
   * Counts how many entries at the start of an append this log already has. An entry counts if the log holds it with
   * the same term. A compacted entry counts too, since it is committed and so must match (trap 29).
   */
  countHeld(entries: readonly Entry[]): number {
    const differing = entries.findIndex(
      (entry) => this.termAt(entry.index) !== entry.term && entry.index > this.#baseIndex,
    )
    return differing === -1 ? entries.length : differing
  }

  /**
   * Whether this log holds, or has held, the committed entry (index, term). Committed entries are the same in all logs.
   */
  holdsCommitted(index: LogIndex, term: Term): boolean {
    return index <= this.#commitIndex || this.termAt(index) === term
  }

  append(entries: readonly Entry[]): void {
    for (const entry of entries) {
      const { index, term } = entry
      invariant(index === this.#lastIndex + 1, () => `invariant 1: entry ${index} after ${this.#lastIndex}`)
      invariant(term >= this.lastTerm, () => `invariant 2: term ${term} after ${this.lastTerm} at ${index}`)
      if (term > this.lastTerm) this.#ranges.push({ firstIndex: index, term })
      this.#entries.push(entry)
      this.#memoryBytes += entryBytes(entry)
      this.#lastIndex = index
    }
  }

  truncateFrom(index: LogIndex): void {
    invariant(index > this.#commitIndex, () => `invariant 4: truncation at ${index}, committed is ${this.#commitIndex}`)
    const keep = Math.max(0, index - this.#memoryFirst)
    for (const entry of this.#entries.splice(keep)) this.#memoryBytes -= entryBytes(entry)
    this.#memoryFirst = Math.min(this.#memoryFirst, index)
    while (this.#ranges.at(-1)!.firstIndex >= index) this.#ranges.pop()
    this.#lastIndex = index - 1
    this.#submittedIndex = Math.min(this.#submittedIndex, this.#lastIndex)
    this.#persistedIndex = Math.min(this.#persistedIndex, this.#lastIndex)
  }

  /** Compacts the entries up to `index`, which a checkpoint must reflect. They stay readable in the cache. */
  compact(index: LogIndex): void {
    if (index <= this.#baseIndex) return
    invariant(
      index <= this.#appliedIndex && index <= this.#persistedIndex,
      () => `compaction up to ${index}, applied is ${this.#appliedIndex}, persisted ${this.#persistedIndex}`,
    )
    const range = this.#rangeOf(index)
    this.#ranges.splice(0, range + 1, { firstIndex: index, term: this.#ranges[range]!.term })
    this.#baseIndex = index
  }

  /**
   * Empties the log, which then continues after `base`. A durable checkpoint reflects everything up to the base (§7).
   * Until storage has synced the reset, a crash brings back the previous log, whose committed part is still valid.
   */
  reset(base: LogPosition): void {
    invariant(
      base.index > this.#commitIndex,
      () => `invariant 3: reset to ${base.index}, committed is ${this.#commitIndex}`,
    )
    this.#persistedIndex = Math.min(this.#persistedIndex, this.#commitIndex)
    this.#entries.length = 0
    this.#memoryBytes = 0
    this.#memoryFirst = base.index + 1
    this.#ranges = [{ firstIndex: base.index, term: base.term }]
    this.#baseIndex = base.index
    this.#lastIndex = base.index
    this.#submittedIndex = base.index
    this.#commitIndex = base.index
    this.#appliedIndex = base.index
    this.#isResetPending = true
  }

  get isResetPending(): boolean {
    return this.#isResetPending
  }

  /**
   * Returns the reset of the log that storage has yet to perform, if any, and marks the reset as submitted. A reset
   * empties the log for a checkpoint. The result identifies the entry after which the log continues.
   */
  takeReset(): LogPosition | undefined {
    if (!this.#isResetPending) return undefined
    this.#isResetPending = false
    return { index: this.#baseIndex, term: this.#ranges[0]!.term }
  }

  /** Returns the entry if it is in memory. The cache grows if the read shows that a reader lags. */
  entry(index: LogIndex): Entry | undefined {
    this.#noteRead(index)
    return this.#entries[index - this.#memoryFirst]
  }

  /**
   * Returns consecutive entries from memory: at least one, and as many more as fit into `bytesMax`. Undefined if `from`
   * is not in memory.
   */
  entriesFrom(from: LogIndex, bytesMax: number): Entry[] | undefined {
    this.#noteRead(from)
    const start = from - this.#memoryFirst
    if (start < 0 || start >= this.#entries.length) return undefined
    return this.#entries.slice(start, endOfRange(this.#entries, start, bytesMax))
  }

  takeUnsubmitted(): readonly Entry[] {
    if (this.#submittedIndex === this.#lastIndex) return []
    const unsubmitted = this.#entries.slice(this.#submittedIndex + 1 - this.#memoryFirst)
    this.#submittedIndex = this.#lastIndex
    return unsubmitted
  }

  /**
   * Storage has synced the log up to (index, term). The call is ignored if the entry at that index was replaced
   * meanwhile, since the write of the new entry is still to be confirmed (trap 5).
   */
  persistedTo(index: LogIndex, term: Term): void {
    if (index <= this.#persistedIndex || this.termAt(index) !== term) return
    invariant(index <= this.#submittedIndex, () => `invariant 5: ${index} persisted, ${this.#submittedIndex} submitted`)
    this.#persistedIndex = index
    this.#evict()
  }

  commitTo(index: LogIndex): void {
    if (index <= this.#commitIndex) return
    invariant(
      index <= this.#lastIndex,
      () => `invariant 3: commit index ${index}, but the log ends at ${this.#lastIndex}: has it lost its end?`,
    )
    this.#commitIndex = index
  }

  appliedTo(index: LogIndex): void {
    invariant(
      index >= this.#appliedIndex && index <= this.#commitIndex,
      () => `invariant 3: applied ${index} after ${this.#appliedIndex}, committed is ${this.#commitIndex}`,
    )
    this.#appliedIndex = index
    this.#evict()
  }

  /** Lowers the number of applied entries that the cache keeps for lagging readers. Call it about once a second. */
  shrinkCache(): void {
    this.#keptEntries = Math.floor(this.#keptEntries * SHRINK_TO)
    this.#evict()
  }

  /**
   * Enlarges the entry cache if the read of `index` shows that a reader lags. The cache does not grow if the entry
   * would be too old even for a cache of the maximum size.
   */
  #noteRead(index: LogIndex): void {
    const lag = this.#appliedIndex + 1 - index
    if (LAG_HEADROOM * lag <= this.#keptEntries) return
    const isInReach = lag * this.#memoryBytes <= this.#memoryBytesMax * this.#entries.length
    if (isInReach) this.#keptEntries = LAG_HEADROOM * lag
  }

  /**
   * Drops the oldest entries: those that no reader is likely to need, and more if the cache is full. Entries that are
   * not synced or not committed always stay. Committed entries that are not applied yet stay until the cache has
   * reached twice its limit; then the driver must read them back.
   */
  #evict(): void {
    const max = this.#memoryBytesMax
    if (this.#memoryBytes > CACHE_BYTES_MIN) {
      const unneeded = this.#appliedIndex - this.#keptEntries
      const isWorthwhile = unneeded + 1 - this.#memoryFirst >= this.#entries.length * (1 - EVICT_TO)
      if (isWorthwhile) this.#drop(unneeded, CACHE_BYTES_MIN * EVICT_TO)
    }
    if (this.#memoryBytes > max) {
      this.#drop(this.#memoryBytes > 2 * max ? this.#commitIndex : this.#appliedIndex, max * EVICT_TO)
    }
  }

  #drop(last: LogIndex, bytes: number): void {
    const droppable = Math.min(this.#persistedIndex, last) + 1 - this.#memoryFirst
    let count = 0
    while (count < droppable && this.#memoryBytes > bytes) {
      this.#memoryBytes -= entryBytes(this.#entries[count]!)
      count++
    }
    if (count <= 0) return
    this.#entries.splice(0, count)
    this.#memoryFirst += count
  }
}
