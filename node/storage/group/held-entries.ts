/**
 * The entries of one group that are on disk: those of its Raft log, and the retained ones, which have left the log but
 * which messages still refer to.
 *
 * This file does no I/O, and does not track entries that are not on disk yet.
 */
import type { Entry, LogIndex, Term } from '../../../raft/index.ts'
import { type LogIndexTable, PlacementBuilder, type RecordLocation } from '../log/log-index.ts'
import { RECORD_HEADER_BYTES } from '../log/record.ts'
import type { TermRanges } from '../log/term-ranges.ts'
import type { RetainedLocation } from './retained-chunk.ts'
import type { RetainedTable } from './retained-table.ts'

/** The indexes of the entries that messages refer to. */
export interface LiveEntries {
  has(index: LogIndex): boolean
  readonly size: number
  [Symbol.iterator](): Iterator<LogIndex>
}

/** Cuts messages that are no longer needed out of retained entries. Entries of the log itself are never cut. */
export interface EntryCutter {
  /** Returns how many messages of the entry are still needed, or undefined if the entry must stay whole. */
  needed(index: LogIndex): number | undefined
  /** Returns a copy of the entry without its unneeded messages, or the entry itself if nothing can be removed. */
  cut(entry: Entry): Entry
}

/** Bytes of needed records in one segment. */
export interface SegmentUse {
  log: number
  retained: number
}

/** Tells a compaction which entries must stay on disk although they are dropped from the Raft log. */
export interface Need {
  readonly live: readonly LiveEntries[]
  /**
   * Retained entries in this segment or a later one are kept in any case, because they may have been written after the
   * list `live` was made.
   */
  readonly keepFrom: number
}

/**
 * Tracks where a Raft group's entries are on disk, and which are damaged. An entry may be stored twice, in the log and
 * as a retained entry. One of the two copies may be damaged and the other intact.
 */
export class HeldEntries {
  /** The locations on disk of the entries that are part of the Raft log. */
  readonly index: LogIndexTable
  readonly terms: TermRanges
  readonly #retained: RetainedTable
  /** The indexes of the Raft log's entries that are damaged on disk. */
  readonly #damaged = new Set<LogIndex>()
  readonly #damagedRetained = new Set<LogIndex>()

  constructor(index: LogIndexTable, terms: TermRanges, retained: RetainedTable) {
    this.index = index
    this.terms = terms
    this.#retained = retained
  }

  has(index: LogIndex): boolean {
    return this.hasCommitted(index, this.index.lastIndex)
  }

  /** Whether an intact copy of the entry is on disk: a retained one, or one in the log at or below `committed`. */
  hasCommitted(index: LogIndex, committed: LogIndex): boolean {
    if (index <= committed && this.index.has(index) && !this.isDamaged(index)) return true
    return this.#retained.has(index) && !this.#isRetainedDamaged(index)
  }

  isDamaged(index: LogIndex): boolean {
    return this.#damaged.size > 0 && this.#damaged.has(index)
  }

  #isRetainedDamaged(index: LogIndex): boolean {
    return this.#damagedRetained.size > 0 && this.#damagedRetained.has(index)
  }

  isOfLog(index: LogIndex, { sequence, offset }: RecordLocation): boolean {
    return this.index.has(index) && this.index.sequenceOf(index) === sequence && this.index.offsetOf(index) === offset
  }

  /**
   * Marks the entry's copy at this location as damaged. Returns false if it was marked already, or if the entry has
   * moved since it was read, for example by a repair.
   */
  markDamaged(index: LogIndex, location: RecordLocation): boolean {
    const retained = this.#retained.locationOf(index)
    const isRetained =
      retained?.sequence === location.sequence && retained.offset === location.offset && !this.#isRetainedDamaged(index)
    const isOfLog = this.isOfLog(index, location) && !this.isDamaged(index)
    if (isRetained) this.#damagedRetained.add(index)
    if (isOfLog) this.#damaged.add(index)
    return isRetained || isOfLog
  }

  put({ index, term, data }: Entry, sequence: number, offset: number): void {
    this.#retained.put(index, sequence, offset, data.length)
    this.#damagedRetained.delete(index)
    // If the Raft log's entry at this index is damaged, the new retained copy repairs it too. The terms must match: an
    // entry of another term is a different entry, which the leader has yet to replace.
    if (!this.isDamaged(index) || this.terms.termAt(index) !== term) return
    // A copy from which messages were removed cannot repair the log, because Raft replicates whole entries.
    if (data.length !== this.index.bodyBytesOf(index)) return
    this.#damaged.delete(index)
    this.index.move(index, sequence, offset, data.length)
  }

  /** Forgets the disk locations of the log's entries from `index` on. The caller must truncate `terms` too. */
  truncate(index: LogIndex): void {
    this.index.truncate(index)
    for (const damaged of this.#damaged) if (damaged >= index) this.#damaged.delete(damaged)
  }

  /** Restarts the log after `base`. Committed entries (up to `settled`) stay readable for their message bodies. */
  reset(base: { readonly index: LogIndex; readonly term: Term }, settled: LogIndex): void {
    this.#retainFromLog(Math.min(settled, this.index.lastIndex))
    this.index.restart(base.index + 1)
    this.terms.restart(base.term)
    this.#damaged.clear()
  }

  /**
   * Drops the entries below `firstIndex` from the Raft log, and keeps only the needed ones as retained entries. Readers
   * see this at once; `compactSome` frees the memory later. `lastIndex` is the end of the log, including entries that
   * are not on disk yet.
   */
  compact(firstIndex: LogIndex, lastIndex: LogIndex, { live, keepFrom }: Need): void {
    const first = this.index.firstIndex
    const had = new Set(this.#retainFromLog(firstIndex - 1))
    if (firstIndex > first) {
      this.terms.dropBefore(firstIndex, lastIndex)
      this.index.dropBefore(firstIndex)
    }
    for (const index of this.#damaged) if (index < firstIndex) this.#damaged.delete(index)
    const isFromLog = (index: LogIndex) => index >= first && !had.has(index)
    this.#retained.drop({
      before: Math.max(first, firstIndex),
      isNeeded: (index, sequence) => isLive(live, index) || (sequence >= keepFrom && !isFromLog(index)),
    })
  }

  /** Scans about `rowsMax` retained entries, and purges the dropped ones. Returns whether there is more to do. */
  compactSome(rowsMax: number): boolean {
    if (this.#retained.purge(rowsMax)) return true
    for (const index of this.#damagedRetained) if (!this.#retained.has(index)) this.#damagedRetained.delete(index)
    return false
  }

  /** Returns the disk locations of the log's entries `from` to `to` (exclusive). */
  slice(from: LogIndex, to: LogIndex): PlacementBuilder {
    const placement = new PlacementBuilder()
    for (let index = from; index < to; index++) this.#addFromLog(index, placement)
    return placement
  }

  /**
   * Adds the disk locations of the intact entries from `from` to `last` to `placement`, including retained entries.
   * Returns the size of their data. The size stays within `bytesMax`, except that the first entry is always added.
   */
  collect(from: LogIndex, bytesMax: number, placement: PlacementBuilder, last = Number.POSITIVE_INFINITY): number {
    let bytes = 0
    const add = (index: LogIndex, sequence: number, offset: number, bodyBytes: number): boolean => {
      if (index > last || (bytes + bodyBytes > bytesMax && placement.indexes.length > 0)) return false
      bytes += bodyBytes
      placement.add(index, sequence, offset, bodyBytes)
      return true
    }
    let next = Math.max(from, this.index.firstIndex)
    let hasCapacity = true
    const addLogBelow = (end: LogIndex): void => {
      for (; next < end && next <= this.index.lastIndex && hasCapacity; next++) {
        if (this.isDamaged(next)) continue
        hasCapacity = add(next, this.index.sequenceOf(next), this.index.offsetOf(next), this.index.bodyBytesOf(next))
      }
    }
    this.#retained.scan(from, (index, sequence, offset, bodyBytes) => {
      addLogBelow(index)
      if (this.#isRetainedDamaged(index)) return hasCapacity
      // If an entry is both retained and in the Raft log, use the retained copy. A retained entry is known to be
      // committed, whereas a leader may still replace the entry in the log.
      if (index === next) next++
      hasCapacity &&= add(index, sequence, offset, bodyBytes)
      return hasCapacity
    })
    addLogBelow(Number.POSITIVE_INFINITY)
    return bytes
  }

  /** Adds the bytes of this group's needed records in each segment to `use`, from which a compaction picks segments. */
  addUse(use: Map<number, SegmentUse>): void {
    const useOf = (sequence: number): SegmentUse => {
      const known = use.get(sequence)
      if (known !== undefined) return known
      const fresh = { log: 0, retained: 0 }
      use.set(sequence, fresh)
      return fresh
    }
    for (const [sequence, bytes] of this.index.use) useOf(sequence).log += bytes
    const damaged = this.#damagedUse()
    for (const [sequence, bytes] of this.#retained.use) {
      const needed = bytes - (damaged.get(sequence) ?? 0)
      if (needed > 0) useOf(sequence).retained += needed
    }
  }

  /** Returns the bytes of damaged retained entries in each segment. These bytes do not count as being in use. */
  #damagedUse(): Map<number, number> {
    const damaged = new Map<number, number>()
    for (const index of this.#damagedRetained) {
      const location = this.#retained.locationOf(index)
      if (location === undefined) continue
      const { sequence, bodyBytes } = location
      damaged.set(sequence, (damaged.get(sequence) ?? 0) + RECORD_HEADER_BYTES + bodyBytes)
    }
    return damaged
  }

  /**
   * Finds the retained entries that are stored in the given segments, and adds each entry's index to its segment's list
   * in `segments`. Scans at most `rowsMax` entries from the index `from` on. Returns the index at which to continue, or
   * undefined at the end.
   */
  findRetained(segments: ReadonlyMap<number, LogIndex[]>, from: LogIndex, rowsMax: number): LogIndex | undefined {
    return this.scanRetained(from, rowsMax, (index, sequence) => segments.get(sequence)?.push(index))
  }

  /** Returns the index at which to continue, or undefined at the end. */
  scanRetained(
    from: LogIndex,
    rowsMax: number,
    visit: (index: LogIndex, sequence: number, offset: number, bodyBytes: number) => void,
  ): LogIndex | undefined {
    let rows = 0
    let next: LogIndex | undefined
    this.#retained.scan(from, (index, sequence, offset, bodyBytes) => {
      if (rows++ === rowsMax) next = index
      else visit(index, sequence, offset, bodyBytes)
      return next === undefined
    })
    return next
  }

  retainedLocation(index: LogIndex): RetainedLocation | undefined {
    return this.#isRetainedDamaged(index) ? undefined : this.#retained.locationOf(index)
  }

  /**
   * Turns the undamaged entries of the Raft log up to `last` into retained entries, which stay readable after
   * compaction. Returns the indexes that already had a retained copy.
   */
  #retainFromLog(last: LogIndex): LogIndex[] {
    const had: LogIndex[] = []
    let next = this.index.firstIndex
    const retainUpTo = (end: LogIndex): void => {
      for (const index of this.#retained.takeOver(this.index, next, end)) had.push(index)
    }
    for (const damaged of [...this.#damaged].sort((a, b) => a - b)) {
      if (damaged > last) break
      retainUpTo(damaged - 1)
      next = damaged + 1
    }
    retainUpTo(last)
    for (const index of had) if (this.#isRetainedDamaged(index)) this.#retainInstead(index)
    return had
  }

  /** Replaces a damaged retained copy by the log's copy, which is intact. */
  #retainInstead(index: LogIndex): void {
    this.#retained.put(index, this.index.sequenceOf(index), this.index.offsetOf(index), this.index.bodyBytesOf(index))
    this.#damagedRetained.delete(index)
  }

  #addFromLog(index: LogIndex, placement: PlacementBuilder): void {
    placement.add(index, this.index.sequenceOf(index), this.index.offsetOf(index), this.index.bodyBytesOf(index))
  }
}

/** This runs for each retained entry in each compaction, so it uses a plain loop and no closure. */
function isLive(live: readonly LiveEntries[], index: LogIndex): boolean {
  for (let i = 0; i < live.length; i++) if (live[i]!.has(index)) return true
  return false
}
