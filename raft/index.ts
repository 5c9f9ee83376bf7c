/**
 * The only file of raft/ that other folders import. It exports the pure core (Raft) and the driver that runs the core
 * on real ports (RaftDriver).
 */

export { InvariantError, invariant, isInvariantError } from './base/invariant.ts'
export {
  allMembers,
  decodeMembership,
  encodeMembership,
  isAmong,
  isSameMember,
  type Member,
  type Membership,
  memberIds,
  vanishedMembers,
} from './base/membership.ts'
export type { AppendRequest, InstallRequest, Message, VoteRequest } from './base/message.ts'
export type { RaftOptions } from './base/options.ts'
export type {
  Clock,
  EntryClass,
  InstallOffer,
  LogStorage,
  RecoveredLog,
  Role,
  RoleChange,
  SnapshotMark,
  StateMachine,
  Transport,
} from './base/ports.ts'
export { type Electorate, majorityOf, reachedByQuorum } from './base/quorum.ts'
export type { LoadRequest, PersistToken, Ready } from './base/ready.ts'
export {
  type Entry,
  EntryType,
  type GroupId,
  type HardState,
  type Incarnation,
  isEntryType,
  type LogIndex,
  type NodeId,
  type Term,
} from './base/types.ts'
export { RaftDriver, type RaftDriverOptions } from './driver.ts'
export { ReadUnavailable } from './pending-reads.ts'
export { type Proposed, Raft } from './raft.ts'
export type { ChangeRejection, MembershipChange } from './roles/membership-change.ts'
export type { PeerStatus, RaftStatus } from './status.ts'
