/**
 * Detects safety violations of the whole cluster while it runs: two leaders in a term, a committed entry that changes,
 * a term or a commit index that decreases, replicas that differ at the same index.
 *
 * The guarantees of a single log or vote are checked by test/sim, which sees every message and every write.
 */

import { Machine } from '../../node/machine/index.ts'
import type { Entry, LogIndex, RecoveredLog, Role, Term } from '../../raft/index.ts'
import { brokenInvariants } from '../machine/invariants/invariants.ts'
import { contentHash } from '../simulation/log-model.ts'
import { Violation } from '../simulation/violation.ts'

/** The Raft state of a node at one moment. */
export interface Observation {
  readonly role: Role
  readonly term: Term
  readonly commitIndex: LogIndex
  readonly appliedIndex: LogIndex
  /** The first index of the log. */
  readonly firstIndex: LogIndex
}

/** States are compared only at multiples of this index, since a hash reads the whole state. */
const HASH_EVERY = 16

/** The entries that one node has written, by index. */
export class LogRecord {
  readonly #entries = new Map<LogIndex, { readonly term: Term; readonly hash: number }>()
  #lastIndex = 0

  appended(entries: readonly Entry[]): void {
    for (const entry of entries) {
      for (let index = entry.index + 1; index <= this.#lastIndex; index++) this.#entries.delete(index)
      this.#entries.set(entry.index, { term: entry.term, hash: contentHash(entry) })
      this.#lastIndex = entry.index
    }
  }

  /** Drops the entries that the restarted process has lost to a crash or to corruption. */
  recovered({ firstIndex, lastIndex }: Pick<RecoveredLog, 'firstIndex' | 'lastIndex'>): void {
    for (const index of this.#entries.keys()) {
      if (index < firstIndex || index > lastIndex) this.#entries.delete(index)
    }
    this.#lastIndex = lastIndex
  }

  /** The log restarts after `index`, or the directory was wiped. */
  reset(index: LogIndex): void {
    this.#entries.clear()
    this.#lastIndex = index
  }

  at(index: LogIndex): { readonly term: Term; readonly hash: number } | undefined {
    return this.#entries.get(index)
  }
}

export class Oracle {
  readonly #records = new Map<string, LogRecord>()
  readonly #leaders = new Map<Term, string>()
  readonly #committed = new Map<LogIndex, { readonly term: Term; readonly hash: number; readonly by: string }>()
  readonly #states = new Map<LogIndex, { readonly hash: string; readonly by: string }>()
  committedIndex = 0
  statesCompared = 0

  /** How many terms had a leader. */
  get elections(): number {
    return this.#leaders.size
  }

  record(id: string): LogRecord {
    const known = this.#records.get(id)
    if (known !== undefined) return known
    const record = new LogRecord()
    this.#records.set(id, record)
    return record
  }

  see(id: string, processNumber: number, before: Observation, now: Observation, machine: Machine): void {
    const { role, term, commitIndex, appliedIndex, firstIndex } = now
    const fell = term < before.term || commitIndex < before.commitIndex || appliedIndex < before.appliedIndex
    if (fell || appliedIndex > commitIndex) {
      const what = `${id}: ${JSON.stringify(now)} after ${JSON.stringify(before)}`
      throw new Violation('term, commit and applied index never decrease', what)
    }
    if (role === 'leader') this.#leads(`${id}/${processNumber}`, term)
    // A committed entry may not be submitted to the log yet, but an applied one is. Entries that a checkpoint replaced
    // were never applied here; the comparison of later states covers them.
    for (let index = Math.max(before.appliedIndex + 1, firstIndex); index <= appliedIndex; index++)
      this.#applies(id, index)
    if (appliedIndex > before.appliedIndex && appliedIndex % HASH_EVERY === 0) this.compare(id, machine)
  }

  /** Checks the machine's invariants, and that replicas with the same applied index have the same state. */
  compare(id: string, machine: Machine): void {
    const { appliedIndex } = machine
    // The machine of a release has other internal names. Its hash must still equal that of the present machines.
    const [broken] = machine instanceof Machine ? machine.inspect(brokenInvariants) : []
    if (broken !== undefined) {
      throw new Violation('the machine keeps its invariants', `${id} at ${appliedIndex}: ${broken}`)
    }
    const hash = machine.stateHash()
    const known = this.#states.get(appliedIndex)
    if (known === undefined) this.#states.set(appliedIndex, { hash, by: id })
    else {
      this.statesCompared++
      if (known.hash !== hash) {
        throw new Violation('equal applied means equal state', `${id} and ${known.by} differ at ${appliedIndex}`)
      }
    }
  }

  #leads(who: string, term: Term): void {
    const known = this.#leaders.get(term)
    if (known === undefined) this.#leaders.set(term, who)
    else if (known !== who) throw new Violation('one leader per term', `${known} and ${who} lead in term ${term}`)
  }

  #applies(id: string, index: LogIndex): void {
    const own = this.record(id).at(index)
    const known = this.#committed.get(index)
    // A crash may undo a reset of the log. The old entries are then back, but no longer recorded here.
    if (own === undefined) return
    if (known === undefined) {
      this.#committed.set(index, { ...own, by: id })
      this.committedIndex = Math.max(this.committedIndex, index)
    } else if (known.term !== own.term || known.hash !== own.hash) {
      const what = `${id} applied entry ${index} of term ${own.term}, ${known.by} one of term ${known.term}`
      throw new Violation('a committed entry never changes', what)
    }
  }
}
