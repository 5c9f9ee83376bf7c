/**
 * Checks Raft's safety properties while a cluster runs: figure 3 of the paper, and the durability that the paper
 * assumes of a node that crashes. It observes every append, message, election, commit, apply and read of every node,
 * and keeps just enough history to check the next step in constant time.
 *
 * It never trusts the code under test: a leader's commit index is a claim that is checked against the logs.
 */
import {
  decodeMembership,
  type Entry,
  EntryType,
  type LogIndex,
  type LogStorage,
  type Membership,
  type Message,
  type NodeId,
  type Term,
} from '../../raft/index.ts'
import { contentHash, LogModel } from '../simulation/log-model.ts'
import { Violation } from '../simulation/violation.ts'
import { commandOf } from './commands.ts'

/** Map keys pack an index and a term into one number. No run reaches this many terms. */
const termsMax = 1 << 20

function check(holds: boolean, invariant: string, detail: () => string): void {
  if (!holds) throw new Violation(invariant, detail())
}

export class Oracle {
  readonly models = new Map<NodeId, LogModel>()
  /** The committed entries, as first reported by any node. Entry `index` is in row `index - 1`. */
  readonly #committedTerms: Term[] = []
  readonly #committedHashes: number[] = []
  readonly #stateHashes: number[] = []
  /** Command → the index at which it was applied. */
  readonly #commands = new Map<number, LogIndex>()
  /** Every entry that any log ever held: (index, term) → its hash and the term before it. */
  readonly #entries = new Map<number, { readonly hash: number; readonly previousTerm: Term }>()
  /** Term → its leader, as `node/process number`. */
  readonly #leaders = new Map<Term, string>()
  /** Votes that were sent: `voter/incarnation` → term → candidate. */
  readonly #votes = new Map<string, Map<Term, NodeId>>()
  readonly #majority: number
  /** The newest membership that any node has applied. */
  membership: Membership | undefined

  constructor(ids: readonly NodeId[]) {
    for (const id of ids) this.models.set(id, new LogModel(id))
    this.#majority = Math.floor(ids.length / 2) + 1
  }

  get committedIndex(): LogIndex {
    return this.#committedTerms.length
  }

  /** How many terms had a leader. */
  get elections(): number {
    return this.#leaders.size
  }

  model(id: NodeId): LogModel {
    return this.models.get(id) as LogModel
  }

  /** The driver submits a batch to storage. */
  onAppend(id: NodeId, batch: Parameters<LogStorage['append']>[0]): void {
    const model = this.model(id)
    const { held } = model
    const { hardState, entries } = batch
    if (hardState !== undefined) {
      const before = held.hardState
      check(
        hardState.term >= before.term,
        'the term never decreases',
        () => `${id}: ${hardState.term} after ${before.term}`,
      )
      check(
        hardState.term > before.term || before.vote === '' || hardState.vote === before.vote,
        'the vote is constant within a term',
        () => `${id} in term ${hardState.term}: '${hardState.vote}' after '${before.vote}'`,
      )
    }
    const first = entries[0]
    if (first !== undefined) this.#checkTruncation(model, first.index)
    const hashes = entries.map(contentHash)
    let previousTerm = first === undefined ? 0 : held.termAt(first.index - 1)
    entries.forEach((entry, at) => {
      check(
        previousTerm !== undefined,
        'a log has no gap',
        () => `${id} appends ${entry.index} after ${held.lastIndex}`,
      )
      this.#checkMatching(id, entry, hashes[at] as number, previousTerm as Term)
      previousTerm = entry.term
    })
    model.appended(batch, hashes)
  }

  /** The driver resets a log to a checkpoint's mark, which must be a committed entry. */
  onReset(id: NodeId, { index, term }: Parameters<LogStorage['reset']>[0]): void {
    const model = this.model(id)
    check(
      term === this.#committedTerms[index - 1],
      'a checkpoint covers only committed entries',
      () => `${id} resets its log to ${index} of term ${term}, committed there is ${this.#committedTerms[index - 1]}`,
    )
    this.#checkTruncation(model, index + 1)
    model.reset({ terms: this.#committedTerms.slice(0, index), hashes: this.#committedHashes.slice(0, index) })
  }

  /** A state machine is restored from a checkpoint. */
  onRestore(id: NodeId, index: LogIndex, stateHash: number): void {
    check(
      this.#stateHashes[index - 1] === stateHash,
      'equal applied means equal state',
      () => `${id} is restored to another state at ${index}`,
    )
  }

  /** Checks that truncating the log at `index` removes no committed entry. */
  #checkTruncation(model: LogModel, index: LogIndex): void {
    const { held } = model
    const last = Math.min(held.lastIndex, this.committedIndex)
    for (let cut = index; cut <= last; cut++) {
      check(
        held.termAt(cut) !== this.#committedTerms[cut - 1],
        'a committed entry is never truncated',
        () => `${model.id} truncates its log at ${index}, and entry ${cut} of term ${held.termAt(cut)} is committed`,
      )
    }
  }

  /** Log matching (§5.3), by induction: an (index, term) names one entry, and one entry before it. */
  #checkMatching(id: NodeId, entry: Entry, hash: number, previousTerm: Term): void {
    const { index, term } = entry
    const key = index * termsMax + term
    const known = this.#entries.get(key)
    if (known === undefined) {
      this.#entries.set(key, { hash, previousTerm })
      return
    }
    check(
      known.hash === hash && known.previousTerm === previousTerm,
      'logs match',
      () => `${id} holds entry ${index} of term ${term} after term ${previousTerm}, others after ${known.previousTerm}`,
    )
  }

  /** The state that a message reports must be synced on its sender (figure 2: "persistent … before responding"). */
  onSend(message: Message): void {
    const { from, to, term } = message
    const model = this.model(from)
    if (message.type === 'voteResponse' && message.granted && !message.pre) {
      this.#recordVote(from, message.fromIncarnation, term, to)
      // A later term on disk protects the vote as well: the node can no longer vote in this term.
      check(
        model.syncedVotes.get(term) === to || model.synced.hardState.term > term,
        'a vote is synced before it is sent',
        () => `${from} sent ${to} its vote in term ${term}, synced is '${model.syncedVotes.get(term) ?? ''}'`,
      )
    } else if (message.type === 'appendResponse' && message.success) {
      const { synced } = model
      // A response to a deposed leader may be late: its successor may have truncated the acknowledged entries.
      check(
        synced.hardState.term > term || (synced.hardState.term === term && synced.lastIndex >= message.index),
        'entries are synced before they are acknowledged',
        () =>
          `${from} acknowledged ${message.index} to ${to} in term ${term}, synced are ${synced.lastIndex} in ${synced.hardState.term}`,
      )
    } else if (message.type === 'appendRequest') {
      this.onCommit(from, message.commit)
    }
  }

  #recordVote(voter: NodeId, incarnation: string, term: Term, candidate: NodeId): void {
    const who = `${voter}/${incarnation}`
    let votes = this.#votes.get(who)
    if (votes === undefined) {
      votes = new Map()
      this.#votes.set(who, votes)
    }
    const before = votes.get(term)
    check(
      before === undefined || before === candidate,
      'a node votes once in a term',
      () => `${voter} voted for ${before} and for ${candidate} in term ${term}`,
    )
    votes.set(term, candidate)
  }

  /** A node leads: election safety (§5.2) and leader completeness (§5.4). */
  onLeader(id: NodeId, incarnation: string, processNumber: number, term: Term): void {
    const who = `${id}/${processNumber}`
    const before = this.#leaders.get(term)
    check(
      before === undefined || before === who,
      'one leader per term',
      () => `${before} and ${who} lead in term ${term}`,
    )
    if (before !== undefined) return
    this.#leaders.set(term, who)
    const { held, syncedVotes } = this.model(id)
    this.#recordVote(id, incarnation, term, id)
    check(syncedVotes.get(term) === id, 'a vote is synced before it is sent', () => `${id} leads by its unsynced vote`)
    const last = this.committedIndex
    check(
      last === 0 || held.termAt(last) === this.#committedTerms[last - 1],
      'a leader holds every committed entry',
      () => `${id} leads in term ${term}; committed are ${last} entries, it holds ${held.lastIndex}`,
    )
  }

  /** A node believes that its log is committed up to `index`. */
  onCommit(id: NodeId, index: LogIndex): void {
    const { held } = this.model(id)
    const known = this.committedIndex
    if (index <= known) {
      this.#checkCommitted(id, index, held.termAt(index), held.hashes[index - 1] as number)
      return
    }
    check(index <= held.lastIndex, 'what is committed is held', () => `${id}: ${index} of ${held.lastIndex}`)
    if (known > 0) this.#checkCommitted(id, known, held.termAt(known), held.hashes[known - 1] as number)
    this.#checkSynced(index, held.termAt(index) as Term, () => `${id} committed ${index}`)
    for (const model of this.models.values()) this.#checkElectable(model, index, held.termAt(index) as Term)
    for (let row = known; row < index; row++) {
      this.#committedTerms.push(held.terms[row] as Term)
      this.#committedHashes.push(held.hashes[row] as number)
    }
  }

  #checkCommitted(id: NodeId, index: LogIndex, term: Term | undefined, hash: number): void {
    if (index === 0) return
    check(
      term === this.#committedTerms[index - 1] && hash === this.#committedHashes[index - 1],
      'a committed entry never changes',
      () => `${id} has entry ${index} of term ${term}, committed was one of term ${this.#committedTerms[index - 1]}`,
    )
  }

  #checkSynced(index: LogIndex, term: Term, what: () => string): void {
    let synced = 0
    for (const { synced: now, former } of this.models.values()) {
      if (now.termAt(index) === term || former.termAt(index) === term) synced++
    }
    check(
      synced >= this.#majority,
      'what is committed is synced on a majority',
      () => `${what()} of term ${term}, synced on ${synced} of ${this.models.size}`,
    )
  }

  /**
   * Checks that every node whose log could win an election now holds the entry that was just committed: leader
   * completeness (§5.4.3) for all possible elections, not only those of this run. This rules out figure 8 of the paper.
   */
  #checkElectable(candidate: LogModel, index: LogIndex, term: Term): void {
    if (candidate.held.termAt(index) === term || candidate.isReplaced) return
    const { lastIndex } = candidate.held
    const lastTerm = candidate.held.termAt(lastIndex) as Term
    let voters = 0
    for (const { synced, isReplaced } of this.models.values()) {
      const voterTerm = synced.termAt(synced.lastIndex) as Term
      const isUpToDate = lastTerm > voterTerm || (lastTerm === voterTerm && lastIndex >= synced.lastIndex)
      if (isUpToDate && !isReplaced) voters++
    }
    check(
      voters < this.#majority,
      'what is committed can no longer be lost',
      () => `${candidate.id} could be elected without entry ${index} of term ${term}: it ends in term ${lastTerm}`,
    )
  }

  /** A node has applied an entry; `stateHash` stands for the state after it. State machine safety (§5.4.3). */
  onApply(id: NodeId, entry: Entry, stateHash: number): void {
    const { index, term } = entry
    if (index > this.committedIndex) this.onCommit(id, index)
    this.#checkCommitted(id, index, term, contentHash(entry))
    const known = this.#stateHashes[index - 1]
    if (known === undefined) this.#firstApplied(entry, stateHash)
    else check(known === stateHash, 'equal applied means equal state', () => `${id} differs at ${index}`)
  }

  #firstApplied({ index, type, data }: Entry, stateHash: number): void {
    this.#stateHashes[index - 1] = stateHash
    if (type === EntryType.membership) this.membership = decodeMembership(data)
    if (type !== EntryType.command) return
    const command = commandOf(data)
    const before = this.#commands.get(command)
    check(before === undefined, 'a command is applied once', () => `command ${command} is at ${before} and at ${index}`)
    this.#commands.set(command, index)
  }

  /** The index at which a command was applied. */
  indexOf(command: number): LogIndex | undefined {
    return this.#commands.get(command)
  }

  /** A command is acknowledged to its client. */
  onAcknowledge(id: NodeId, index: LogIndex): void {
    this.#checkSynced(index, this.#committedTerms[index - 1] as Term, () => `${id} acknowledged ${index}`)
  }

  /** Storage must return what the log held when the read began. `truncations` is the count at that time. */
  onRead(id: NodeId, entries: readonly Entry[], truncations: number): void {
    const model = this.model(id)
    const { held } = model
    for (const entry of entries) {
      const { index, term } = entry
      const hash = contentHash(entry)
      const isHeld = held.termAt(index) === term && held.hashes[index - 1] === hash
      check(
        isHeld || (model.truncations > truncations && this.#entries.get(index * termsMax + term)?.hash === hash),
        'the log returns what was written',
        () => `${id} read entry ${index} of term ${term}, held is term ${held.termAt(index)}`,
      )
    }
  }

  /** A linearizable read proceeds at `applied`. `minIndex` was committed when the read was requested. */
  onReadIndex(id: NodeId, minIndex: LogIndex, applied: LogIndex): void {
    check(
      applied >= minIndex,
      'a read sees what was committed before it began',
      () => `${id} reads at ${applied}, and ${minIndex} was committed before`,
    )
  }
}
