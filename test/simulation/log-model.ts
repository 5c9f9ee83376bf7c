/**
 * A model of one node's log. Every append that the driver submits to storage passes here, so the model knows which
 * entries the log holds, which of them are synced, and so which states a crash may leave.
 *
 * It never inspects the storage. It relies on the port's contract, that a resolved append is durable, and checks
 * recovery against it.
 */
import type { Entry, HardState, LogIndex, LogStorage, NodeId, RecoveredLog, Term } from '../../raft/index.ts'
import { Violation } from './violation.ts'

type Batch = Parameters<LogStorage['append']>[0]

/** An append or a reset that storage has not confirmed. */
interface Write {
  readonly batch: Batch
  readonly hashes: readonly number[]
  /** For a reset: the committed entries up to the new base, which a checkpoint reflects. */
  readonly prefix?: Prefix
}

/** The first rows of a log. */
export interface Prefix {
  readonly terms: readonly Term[]
  readonly hashes: readonly number[]
}

const noHardState: HardState = { term: 0, vote: '', commit: 0 }

/** FNV-1a over type and data. */
export function contentHash(entry: Entry): number {
  let hash = 0x811c9dc5 ^ entry.type
  const { data } = entry
  for (let i = 0; i < data.length; i++) hash = Math.imul(hash ^ (data[i] as number), 0x01000193)
  return hash
}

/** A log and a hard state as plain columns. The entry at `index` is in row `index - 1`. */
export class LogView {
  readonly terms: Term[] = []
  readonly hashes: number[] = []
  hardState: HardState = noHardState

  get lastIndex(): LogIndex {
    return this.terms.length
  }

  /** 0 before the log, undefined beyond it. */
  termAt(index: LogIndex): Term | undefined {
    return index === 0 ? 0 : this.terms[index - 1]
  }

  /** Continues the log after a checkpoint. The entries that it reflects count as held, and replace all others. */
  reset({ terms, hashes }: Prefix): void {
    this.terms.splice(0, this.terms.length, ...terms)
    this.hashes.splice(0, this.hashes.length, ...hashes)
  }

  put(entry: Entry, hash: number): void {
    this.terms.length = entry.index - 1
    this.hashes.length = entry.index - 1
    this.terms.push(entry.term)
    this.hashes.push(hash)
  }

  equals(recovered: RecoveredLog): boolean {
    const { hardState, firstIndex, baseTerm, lastIndex, termRanges } = recovered
    if (lastIndex !== this.lastIndex || this.termAt(firstIndex - 1) !== baseTerm) return false
    const { term, vote, commit } = this.hardState
    if (hardState.term !== term || hardState.vote !== vote) return false
    // The log also records the commit index that a checkpoint implies. The oracle checks that value elsewhere.
    if (hardState.commit < Math.min(commit, lastIndex) || hardState.commit > lastIndex) return false
    return termRanges.every((run, at) => {
      const end = (termRanges[at + 1]?.firstIndex ?? lastIndex + 1) - 1
      return this.terms[run.firstIndex - 1] === run.term && this.terms[end - 1] === run.term
    })
  }
}

export class LogModel {
  readonly id: NodeId
  /** Everything that was appended, synced or not. */
  held = new LogView()
  /** The part that storage has confirmed as synced. */
  synced = new LogView()
  /** The synced log before a wipe. Its acknowledgements may still be in flight, and count: it was never replaced. */
  former = new LogView()
  /** Every vote that is synced, by term. */
  readonly syncedVotes = new Map<Term, NodeId>()
  /** True after a wipe: the node is a new incarnation, and no longer the original member. */
  isReplaced = false
  /** Entries lost in crashes, all of them unsynced. */
  entriesLost = 0
  /** How often the log was truncated. */
  truncations = 0
  readonly #unsynced: Write[] = []

  constructor(id: NodeId) {
    this.id = id
  }

  appended(given: Batch, hashes: readonly number[]): void {
    const batch = this.#asWritten(given)
    this.#unsynced.push({ batch, hashes })
    if (batch.hardState !== undefined) this.held.hardState = batch.hardState
    const first = batch.entries[0]
    if (first !== undefined && first.index <= this.held.lastIndex) this.truncations++
    batch.entries.forEach((entry, at) => {
      this.held.put(entry, hashes[at] as number)
    })
  }

  /** The batch as the log writes it: a write that replaces entries does not record the new ones as committed. */
  #asWritten(batch: Batch): Batch {
    const { hardState, entries } = batch
    const first = entries[0]
    if (hardState === undefined || first === undefined || first.index > this.held.lastIndex) return batch
    return { ...batch, hardState: { ...hardState, commit: Math.min(hardState.commit, first.index - 1) } }
  }

  /** Empties the log, which continues after `prefix`. */
  reset(prefix: Prefix): void {
    this.#unsynced.push({ batch: { entries: [] }, hashes: [], prefix })
    this.held.reset(prefix)
    this.truncations++
  }

  /** The oldest unsynced write is durable. */
  resolved(): void {
    const { batch, hashes, prefix } = this.#unsynced.shift() as Write
    if (prefix !== undefined) this.synced.reset(prefix)
    if (batch.hardState !== undefined) this.#syncHardState(batch.hardState)
    batch.entries.forEach((entry, at) => {
      this.synced.put(entry, hashes[at] as number)
    })
  }

  /**
   * Checks the log that a restarted process has recovered. It must be the synced records, followed by a prefix of the
   * unsynced ones: less means that durable data was lost, and anything else was never written.
   */
  recovered(found: RecoveredLog): void {
    if (!this.#matchPrefix(found)) {
      const { hardState, lastIndex } = this.synced
      throw new Violation(
        'recovery keeps what was synced',
        `${this.id} synced ${JSON.stringify(hardState)} and ${lastIndex} entries, ` +
          `found ${JSON.stringify(found.hardState)} and ${found.lastIndex} entries in ${JSON.stringify(found.termRanges)}`,
      )
    }
    this.entriesLost += Math.max(0, this.held.lastIndex - this.synced.lastIndex)
    this.#unsynced.length = 0
    this.held.hardState = this.synced.hardState
    this.held.terms.splice(0, this.held.lastIndex, ...this.synced.terms)
    this.held.hashes.splice(0, this.held.hashes.length, ...this.synced.hashes)
  }

  /** Checks that a graceful close left no append unsynced. */
  closed(): void {
    if (this.#unsynced.length === 0) return
    throw new Violation(
      'a graceful stop loses nothing',
      `${this.id} closed its log with ${this.#unsynced.length} appends pending`,
    )
  }

  /** The directory was wiped: the next process is a new incarnation. */
  wiped(): void {
    this.#unsynced.length = 0
    this.syncedVotes.clear()
    this.former = this.synced
    this.isReplaced = true
    this.held = new LogView()
    this.synced = new LogView()
  }

  /** Returns a function that puts the synced log back into its present state, as a restored copy does. */
  backUp(): () => void {
    const copy = new LogView()
    copy.reset(this.synced)
    copy.hardState = this.synced.hardState
    return () => {
      this.#unsynced.length = 0
      this.former = this.synced
      this.synced = copy
    }
  }

  /** Moves unsynced records to `synced`, one by one, until it equals what was found. */
  #matchPrefix(found: RecoveredLog): boolean {
    if (this.synced.equals(found)) return true
    for (const { batch, hashes, prefix } of this.#unsynced) {
      if (prefix !== undefined) {
        this.synced.reset(prefix)
        if (this.synced.equals(found)) return true
      }
      if (batch.hardState !== undefined) {
        this.#syncHardState(batch.hardState)
        if (this.synced.equals(found)) return true
      }
      for (const [at, entry] of batch.entries.entries()) {
        this.synced.put(entry, hashes[at] as number)
        if (this.synced.equals(found)) return true
      }
    }
    return false
  }

  #syncHardState(hardState: HardState): void {
    this.synced.hardState = hardState
    if (hardState.vote !== '') this.syncedVotes.set(hardState.term, hardState.vote)
  }
}
