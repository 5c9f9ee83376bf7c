/**
 * The recovered log of one group. Recovery builds it record by record while it scans the segments.
 *
 * An entry at or below the last index replaces the entry at that index and all after it (paper §5.3), with their
 * memberships (trap 18). So a truncation needs no record of its own.
 *
 * Segments may be missing, on purpose or by damage, and records between intact ones may be bad. So the entries form
 * *chains*: in a chain each entry follows the one before it, by index and term (record.ts). An entry that follows no
 * known entry begins a new chain. After damage it is unknown whether the lost records replaced the last entries before
 * it. So only the entries that were known to be committed before the damage stay, unless a later entry follows the
 * others.
 *
 * Invariants:
 * 1. Chains are disjoint and ascending by index; a record at `index` leaves nothing above it in any of them.
 * 2. Entries at or below `#settled` were committed while this log held them.
 *
 * This file does no I/O.
 */
import {
  type Entry,
  EntryType,
  type GroupId,
  type HardState,
  type LogIndex,
  type RecoveredLog,
  type Term,
} from '../../../raft/index.ts'
import type { PlacedRecord } from '../log/batch.ts'
import { decodeLogEnd, groupStateRecord, type PlainRecord, voteOf } from '../log/group-state.ts'
import { LogIndexTable } from '../log/log-index.ts'
import { RecordType, termBits } from '../log/record.ts'
import { TermRanges } from '../log/term-ranges.ts'
import { RetainedTable } from './retained-table.ts'

const emptyHardState: HardState = { term: 0, vote: '', commit: 0 }

/**
 * The kind of a gap that recovery finds between two records: the missing records were either removed as obsolete, or
 * are damaged and may still be valid.
 */
export type Hole = 'removed' | 'damaged'

export interface EntryId {
  readonly index: LogIndex
  readonly term: Term
}

/** A contiguous piece of the Raft log that recovery has found. Missing or damaged records separate the pieces. */
interface Chain {
  readonly index: LogIndexTable
  readonly terms: TermRanges
}

export class GroupHistory {
  readonly group: GroupId
  readonly retained = new RetainedTable()
  /** Index and term of this group's newest checkpoint; 0 and 0 when there is none. */
  readonly #checkpoint: EntryId
  #chains: Chain[] = [newChain(0, 0)]
  #hardState = emptyHardState
  #memberships: Entry[] = []
  #newestMembership: Entry | undefined
  #settled: LogIndex = 0
  /**
   * The kind of gap that recovery has passed: removed or damaged records. Undefined if there was no gap, or once a
   * later record has shown where the group's log ends.
   */
  #hole: Hole | undefined
  /** Whether the end of the log is known: no damage or missing segment may hide later entries. */
  #isEndKnown = true
  #isHardStateKnown = true
  #voidsFrom: number | undefined
  #firstUnmet: LogIndex | undefined

  constructor(group: GroupId, checkpoint: EntryId, before: Hole | undefined) {
    this.group = group
    this.#checkpoint = checkpoint
    if (before !== undefined) this.onHole(before)
  }

  /** Notes that recovery has passed removed or damaged records, some of which may have belonged to this Raft group. */
  onHole(hole: Hole): void {
    if (this.#hole !== 'damaged') this.#hole = hole
    if (hole === 'removed') return
    this.#isEndKnown = false
    this.#isHardStateKnown = false
  }

  /** Replays the next record. If it contradicts earlier records, returns a description of the contradiction. */
  accept({ header, offset, body }: PlacedRecord, segment: number): string | undefined {
    const { type, index, term } = header
    if (header.isRetained) {
      if (body !== undefined) this.retained.put(index, segment, offset, header.bodyBytes)
      return undefined
    }
    switch (type) {
      case RecordType.hardState:
        return this.#acceptHardState(term, index, body)
      case RecordType.groupState:
        return this.#acceptGroupState(term, index, body)
      case RecordType.base:
        this.#acceptBase(index, term)
        return undefined
      default:
        return this.#acceptEntry(
          { index, term, type: type as EntryType },
          header.previousTerm,
          { segment, offset },
          body,
        )
    }
  }

  /**
   * Returns the oldest segment whose entries were invalidated, by a truncation or a reset, since the last call. Returns
   * undefined if no entry was invalidated.
   */
  takeVoidsFrom(): number | undefined {
    const from = this.#voidsFrom
    this.#voidsFrom = undefined
    return from
  }

  /**
   * Called after recovery has read the last record. Recovery may have found several chains of consecutive entries. The
   * chain that continues the checkpoint becomes the log. Returns whether all synced data of the group is present, as
   * far as the records show.
   */
  finish(): boolean {
    const { index: checkpoint, term } = this.#checkpoint
    const reaching = this.#chains.findLastIndex((chain) => chain.index.firstIndex - 1 <= checkpoint)
    const chosen = Math.max(0, reaching)
    const unmet = reaching === -1 ? this.#chains[0] : this.#chains[chosen + 1]
    this.#firstUnmet = unmet?.index.firstIndex
    const lower = this.#chains.slice(0, chosen)
    this.#chains = [this.#chains[chosen] as Chain]
    const isComplete = unmet === undefined && this.#isEndKnown
    this.#settled = Math.min(this.#settled, this.index.lastIndex)
    if (this.#chainWith(checkpoint, term) !== undefined) this.#settle(checkpoint)
    for (const chain of lower) this.#retainUpTo(chain, Math.min(this.#settled, chain.index.lastIndex))
    // After damage, lower the stored commit index to the entries that are known to be committed. The stored index may
    // refer to lost entries that had replaced the recovered entries.
    const commit = Math.min(this.#hardState.commit, isComplete ? this.index.lastIndex : this.#settled)
    this.#hardState = { ...this.#hardState, commit }
    this.#memberships = this.#memberships.filter(({ index }) => this.index.has(index))
    return isComplete && this.#isHardStateKnown
  }

  // The getters below return the results of recovery. They are valid only after `finish`.

  get index(): LogIndexTable {
    return (this.#chains[0] as Chain).index
  }

  get terms(): TermRanges {
    return (this.#chains[0] as Chain).terms
  }

  /**
   * The index of the first recovered entry that a gap cuts off; undefined if there is none. The gap is either after the
   * end of the usable log, or between the checkpoint and the log's first entry.
   */
  get firstUnmet(): LogIndex | undefined {
    return this.#firstUnmet
  }

  /** The index up to which the recovered entries are known to be committed. */
  get settled(): LogIndex {
    return this.#settled
  }

  /** The newest membership entry that was seen, whether or not it is still part of the log. */
  get newestMembership(): Entry | undefined {
    return this.#memberships.at(-1) ?? this.#newestMembership
  }

  /**
   * Returns a record with the group's hard state and the end of its log. Recovery writes it after it has found data
   * missing, so that later starts come to the same result.
   */
  stateRecord(): PlainRecord {
    const { term, commit, vote } = this.#hardState
    const end = { lastIndex: this.index.lastIndex, lastTerm: this.terms.lastTerm }
    return groupStateRecord(term, commit, Buffer.from(vote), end)
  }

  recovered(): RecoveredLog {
    return {
      hardState: this.#hardState,
      firstIndex: this.index.firstIndex,
      baseTerm: this.terms.baseTerm,
      lastIndex: this.index.lastIndex,
      termRanges: [...this.terms.ranges],
      memberships: this.#memberships,
    }
  }

  #acceptHardState(term: Term, commit: LogIndex, body: Buffer | undefined): string | undefined {
    if (body === undefined) {
      this.#isHardStateKnown = false
      return undefined
    }
    const before = this.#hardState.term
    if (term < before) return `the term falls from ${before} to ${term} in ${this.#name}`
    this.#hardState = { term, vote: body.toString(), commit }
    this.#isHardStateKnown = true
    if (this.#hole !== 'damaged') this.#settle(commit)
    return undefined
  }

  #acceptGroupState(term: Term, commit: LogIndex, body: Buffer | undefined): string | undefined {
    if (body === undefined) {
      this.#isHardStateKnown = false
      return undefined
    }
    const { lastIndex, lastTerm } = decodeLogEnd(body)
    const chain = this.#chainWith(lastIndex, lastTerm)
    if (chain !== undefined) this.#meet(chain, lastIndex)
    else if (this.#hole === undefined && this.#reachesBackTo(lastIndex))
      return `the log ends at entry ${lastIndex} of term ${lastTerm} in ${this.#name}`
    else this.#beginChain(lastIndex, lastTerm)
    return this.#acceptHardState(term, commit, voteOf(body))
  }

  #acceptBase(index: LogIndex, term: Term): void {
    this.#voidFrom(this.#settled + 1)
    for (const chain of this.#chains) this.#retainUpTo(chain, chain.index.lastIndex)
    this.#chains = [newChain(index, term)]
    this.#settled = Math.min(this.#settled, index)
    this.#memberships = []
    this.#hole = undefined
    this.#isEndKnown = true
  }

  #acceptEntry(
    entry: Omit<Entry, 'data'>,
    previousTerm: Term,
    { segment, offset }: { readonly segment: number; readonly offset: number },
    body: Buffer | undefined,
  ): string | undefined {
    const { index, term, type } = entry
    let chain = this.#chainWith(index - 1, previousTerm)
    if (chain !== undefined) this.#meet(chain, index - 1)
    else if (this.#hole === undefined && this.#reachesBackTo(index - 1))
      return `entry ${index} does not follow the entry before it in ${this.#name}`
    else chain = this.#beginChain(index - 1, previousTerm)
    if (term < chain.terms.lastTerm)
      return `entry ${index} has term ${term} after ${chain.terms.lastTerm} in ${this.#name}`
    if (body === undefined) {
      // The entry's body is damaged, which leaves a gap in the log. Start a new chain of consecutive entries after it.
      this.#chains.push(newChain(index, term))
      return undefined
    }
    chain.index.push(segment, offset, body.length)
    chain.terms.push(index, term)
    // Mark the recovered entries up to the last stored commit index as committed. That is safe because a stored commit
    // index never covers an entry that a later record replaces (group-log.ts).
    this.#settle(this.#hardState.commit)
    if (type === EntryType.membership) {
      // Copy the membership's bytes, because `body` is a view of the buffer that holds the whole segment.
      this.#newestMembership = { index, term, type, data: Uint8Array.from(body) }
      this.#memberships.push(this.#newestMembership)
    }
    return undefined
  }

  /**
   * Finds the chain (a series of consecutive recovered entries) for the entry with this index and term. The chain
   * either contains the entry or begins right after it.
   */
  #chainWith(index: LogIndex, term: Term): Chain | undefined {
    return this.#chains.findLast(
      (chain) =>
        index >= chain.index.firstIndex - 1 &&
        index <= chain.index.lastIndex &&
        termBits(chain.terms.termAt(index)) === termBits(term),
    )
  }

  /**
   * Whether recovery has read the log after `index` without a gap. If so, a record that does not match the entry at
   * `index` contradicts the log. After a gap, the matching entry may simply be missing.
   */
  #reachesBackTo(index: LogIndex): boolean {
    return index >= (this.#chains.at(-1) as Chain).index.firstIndex - 1
  }

  /**
   * Drops all recovered entries after the entry `lastIndex` of `chain`, because a newer record shows that the log ended
   * there. The earlier entries stay valid: two logs that share an entry's index and term agree up to that entry (paper
   * §5.3).
   */
  #meet(chain: Chain, lastIndex: LogIndex): void {
    if (chain !== this.#chains.at(-1) || lastIndex < chain.index.lastIndex) {
      this.#voidFrom(lastIndex + 1)
      this.#chains.length = this.#chains.indexOf(chain) + 1
    }
    this.#hole = undefined
    this.#isEndKnown = true
  }

  /** Called when recovery reads a record whose preceding entry is missing. */
  #beginChain(lastIndex: LogIndex, lastTerm: Term): Chain {
    this.#voidFrom(this.#hole === 'damaged' ? Math.min(this.#settled, lastIndex) + 1 : lastIndex + 1)
    const chain = newChain(lastIndex, lastTerm)
    this.#chains = [...this.#chains.filter(({ index }) => index.firstIndex <= lastIndex), chain]
    this.#hole = undefined
    this.#isEndKnown = lastIndex <= this.#checkpoint.index
    return chain
  }

  #voidFrom(index: LogIndex): void {
    for (const chain of this.#chains) {
      if (index > chain.index.lastIndex) continue
      const first = Math.max(index, chain.index.firstIndex)
      this.#noteVoid(chain, first)
      chain.index.truncate(first)
      chain.terms.truncate(first)
    }
    this.#settled = Math.min(this.#settled, index - 1)
    if ((this.#memberships.at(-1)?.index ?? 0) >= index) {
      this.#memberships = this.#memberships.filter((entry) => entry.index < index)
    }
  }

  #noteVoid(chain: Chain, first: LogIndex): void {
    if (!chain.index.has(first)) return
    const sequence = chain.index.sequenceOf(first)
    this.#voidsFrom = Math.min(this.#voidsFrom ?? sequence, sequence)
  }

  /** Adds the chain's entries up to `last` to the retained entries, so that they stay readable outside the log. */
  #retainUpTo({ index: table }: Chain, last: LogIndex): void {
    this.retained.takeOver(table, table.firstIndex, Math.min(last, table.lastIndex))
  }

  #settle(commit: LogIndex): void {
    const last = (this.#chains.at(-1) as Chain).index.lastIndex
    this.#settled = Math.max(this.#settled, Math.min(commit, last))
  }

  get #name(): string {
    return `group ${this.group.id} incarnation ${this.group.incarnation}`
  }
}

function newChain(lastIndex: LogIndex, lastTerm: Term): Chain {
  return { index: new LogIndexTable(lastIndex + 1), terms: new TermRanges(lastTerm) }
}
