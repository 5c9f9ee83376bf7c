/**
 * The state that recovery needs before a group's next record: its hard state, and where its log ends.
 *
 * Every segment's first batch begins with a `groupState` record for each group. So any older segments may be removed.
 * And if some of them are damaged, recovery still has the group's hard state, and can determine whether the log is
 * complete.
 *
 *     header: term and commit of the hard state    body: u64 last index, u64 last term, vote
 *
 * This file does no I/O.
 */
import type { Entry, GroupId, LogIndex, Term } from '../../../raft/index.ts'
import { RECORD_HEADER_BYTES, RecordType } from './record.ts'
import { readUint64, writeUint64 } from './uint64.ts'

const VOTE_AT = 16
const noVote = Buffer.alloc(0)

/** A metadata record of the write-ahead log, such as a Raft hard state, as opposed to a log entry. */
export interface PlainRecord {
  readonly type: RecordType
  readonly term: number
  readonly index: number
  readonly body: Buffer
}

export interface LogEndMark {
  readonly lastIndex: LogIndex
  readonly lastTerm: Term
}

export class GroupState {
  readonly group: GroupId
  isWritten = false
  #term: Term = 0
  #commit: LogIndex = 0
  #vote: Buffer = noVote
  #lastIndex: LogIndex = 0
  #lastTerm: Term = 0

  constructor(group: GroupId) {
    this.group = group
  }

  get bytes(): number {
    return RECORD_HEADER_BYTES + VOTE_AT + this.#vote.length
  }

  /** Updates the group's tracked hard state or log end from a metadata record that was just written. */
  applyRecord({ type, term, index, body }: PlainRecord): void {
    this.isWritten = true
    if (type === RecordType.hardState) {
      this.#term = term
      this.#commit = index
      this.#vote = body
    } else if (type === RecordType.base) {
      this.#lastIndex = index
      this.#lastTerm = term
    } else if (type === RecordType.groupState) {
      this.#term = term
      this.#commit = index
      this.#vote = voteOf(body)
      const { lastIndex, lastTerm } = decodeLogEnd(body)
      this.#lastIndex = lastIndex
      this.#lastTerm = lastTerm
    }
  }

  applyEntry({ index, term }: Entry): void {
    this.isWritten = true
    this.#lastIndex = index
    this.#lastTerm = term
  }

  toRecord(): PlainRecord {
    const { lastIndex, lastTerm } = { lastIndex: this.#lastIndex, lastTerm: this.#lastTerm }
    return groupStateRecord(this.#term, this.#commit, this.#vote, { lastIndex, lastTerm })
  }
}

export function groupStateRecord(term: Term, commit: LogIndex, vote: Buffer, end: LogEndMark): PlainRecord {
  const body = Buffer.alloc(VOTE_AT + vote.length)
  writeUint64(body, 0, end.lastIndex)
  writeUint64(body, 8, end.lastTerm)
  vote.copy(body, VOTE_AT)
  return { type: RecordType.groupState, term, index: commit, body }
}

export function decodeLogEnd(body: Buffer): LogEndMark {
  return { lastIndex: readUint64(body, 0), lastTerm: readUint64(body, 8) }
}

export function voteOf(body: Buffer): Buffer {
  return body.subarray(VOTE_AT)
}
