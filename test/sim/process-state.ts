/**
 * The memory of one simulated process, from its start to its exit. Nothing in it survives a crash. A callback whose
 * `ProcessState` is not the node's current one belongs to a dead process, and is ignored.
 */
import type { Wal } from '../../node/storage/wal.ts'
import type { LogIndex, RaftDriver, RoleChange, Term } from '../../raft/index.ts'
import type { NodeClock } from '../simulation/node-clock.ts'
import type { Checkpointing } from './checkpointing.ts'

export interface ProcessState {
  readonly number: number
  readonly clock: NodeClock
  wal: Wal | undefined
  driver: RaftDriver | undefined
  checkpointing: Checkpointing | undefined
  role: RoleChange | undefined
  applied: LogIndex
  stateHash: number
  /** The last term in which this node was the first to know of a commit. */
  committedInTerm: Term
  /** The values at the last call of `checkProgress`. */
  seen: { readonly turns: number; readonly term: Term; readonly commitIndex: LogIndex }
  /** This process's proposals by log index, until an entry is applied at that index. */
  readonly proposals: Map<LogIndex, { readonly term: number; readonly command: number }>
}

export function newProcessState(number: number, clock: NodeClock): ProcessState {
  return {
    number,
    clock,
    wal: undefined,
    driver: undefined,
    checkpointing: undefined,
    role: undefined,
    applied: 0,
    stateHash: 0,
    committedInTerm: 0,
    seen: { turns: 0, term: 0, commitIndex: 0 },
    proposals: new Map(),
  }
}
