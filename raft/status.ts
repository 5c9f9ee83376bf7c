/** The status of a member, for operators, metrics and tests. It is a copy: nothing in it changes later. */
import { allMembers, isAmong, isVoter, type Membership } from './base/membership.ts'
import type { RoleChange } from './base/ports.ts'
import type { Incarnation, LogIndex, NodeId } from './base/types.ts'
import { isReplicating } from './roles/membership-change.ts'
import type { PeerMode, Progress } from './state/progress.ts'
import type { RaftState } from './state/state.ts'

export interface PeerStatus {
  readonly id: NodeId
  readonly incarnation: Incarnation
  readonly role: 'voter' | 'learner'
  /** The peer's synced log is known to match the leader's up to this index. */
  readonly matchIndex: LogIndex
  /** The number of entries of the leader's log that the peer is not known to hold. */
  readonly lagEntries: number
  readonly mode: PeerMode
  /** Whether the peer has responded within an election timeout, its log matches the leader's, and it is not in doubt. */
  readonly isReplicating: boolean
  /** The leader's tick at the peer's latest response. */
  readonly activeTick: number
  /** Not 0 if the peer may have lost synced state, so its responses do not count. The number identifies the loss. */
  readonly doubt: number
}

export interface RaftStatus extends RoleChange {
  readonly commitIndex: LogIndex
  readonly appliedIndex: LogIndex
  readonly lastIndex: LogIndex
  readonly persistedIndex: LogIndex
  /** Index of the first entry that the log still holds; lastIndex + 1 if it holds none. */
  readonly firstIndex: LogIndex
  /** Index of the newest durable checkpoint; 0 if there is none. */
  readonly checkpointIndex: LogIndex
  /** Not 0 if this node may have lost synced state. The number identifies the loss. */
  readonly doubt: number
  /** The target of the leadership transfer in progress. */
  readonly transferee: NodeId | undefined
  /** The members of the cluster. Undefined until the cluster is bootstrapped and this node holds its first entry. */
  readonly membership: Membership | undefined
  /** Whether this node may vote. False for a learner, and for a voter's id that runs with a wiped data directory. */
  readonly isVoter: boolean
  /**
   * Whether the newest membership in this node's log lists this node. It is false while the log holds no membership,
   * while the log has not reached the entry that added this node, and after the node was removed. Such a node serves
   * no clients.
   */
  readonly isMember: boolean
  /** Elections in which this node was a candidate since it started. */
  readonly elections: number
  /** On a leader: the replication status of its peers. Empty on other nodes. */
  readonly peers: readonly PeerStatus[]
}

export function statusOf(state: RaftState): RaftStatus {
  const { log, membership } = state
  return {
    role: state.role,
    term: state.term,
    leader: state.leader,
    established: state.isEstablished,
    commitIndex: log.commitIndex,
    appliedIndex: log.appliedIndex,
    lastIndex: log.lastIndex,
    persistedIndex: log.persistedIndex,
    firstIndex: log.baseIndex + 1,
    checkpointIndex: state.checkpointIndex,
    doubt: state.doubt,
    transferee: state.transfer?.to.id,
    membership,
    isVoter: membership !== undefined && isVoter(membership, state.self),
    isMember: membership !== undefined && isAmong(allMembers(membership), state.self),
    elections: state.elections,
    peers: membership === undefined ? [] : peersOf(state, membership),
  }
}

/** Removed members that still get the log are left out. */
function peersOf(state: RaftState, membership: Membership): readonly PeerStatus[] {
  const members = state.progress.filter(({ member }) => isAmong(allMembers(membership), member))
  return members.map((progress: Progress) => {
    const { member, matchIndex, mode, counts, doubt, activeTick } = progress
    return {
      id: member.id,
      incarnation: member.incarnation,
      role: isVoter(membership, member) ? 'voter' : 'learner',
      matchIndex,
      lagEntries: state.log.lastIndex - matchIndex,
      mode,
      isReplicating: isReplicating(state, progress),
      activeTick,
      doubt: counts ? 0 : doubt,
    }
  })
}
