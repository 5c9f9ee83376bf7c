/**
 * Membership changes (Raft paper §6; Ongaro's dissertation §4.1–4.3). The numbered traps are known mistakes of Raft
 * implementations, which docs/internals/TRAPS.md lists.
 *
 * Learners do not count toward a quorum, so one entry adds or removes them. Voters change through joint consensus, in
 * which a quorum is a majority of the old voters and also a majority of the new ones.
 *
 * This is the paper's variant: a membership takes effect on a node as soon as it is in the node's log, committed or
 * not. So no node can campaign with a membership that is committed but not yet applied (trap 16). The variant is safe
 * because two memberships that can be in effect at the same time are adjacent in the log, and their quorums overlap.
 * To ensure this, a change begins only when the previous membership is committed, and when the leader has committed an
 * entry of its own term, which shows it all memberships that were committed before (trap 15, Ongaro's raft-dev
 * erratum).
 *
 * A removed member gets the log for a while longer, so that it learns of its removal. A removed leader leads until its
 * removal is committed, and does not count itself (trap 20).
 *
 * A node never becomes a member just because it sends messages (trap 18).
 */

import { invariant } from '../base/invariant.ts'
import {
  allMembers,
  encodeMembership,
  isAmong,
  isSameMember,
  isVoter,
  type Member,
  type Membership,
  vanishedMembers,
} from '../base/membership.ts'
import type { VoteRequest } from '../base/message.ts'
import { EntryType, type LogIndex, type NodeId } from '../base/types.ts'
import { Progress } from '../state/progress.ts'
import type { RaftState } from '../state/state.ts'
import { senderOf } from './follower.ts'

export type MembershipChange =
  /** Starts to send the log to this member. It replaces another learner of the same id, and inherits the id's address. */
  | { readonly type: 'addLearner'; readonly member: Member }
  /** Sets the given `url` and `joinsAs` of members that are listed with exactly these incarnations. No quorum changes. */
  | { readonly type: 'update'; readonly members: readonly Member[] }
  /**
   * Makes a learner a voter, and the learner `together` in the same step. If an older incarnation of its id is a voter, the
   * learner replaces it.
   */
  | { readonly type: 'promote'; readonly id: NodeId; readonly together?: NodeId }
  /** Removes the voter and the learner that are listed under this id. Without a reason, its earlier removals become final. */
  | { readonly type: 'remove'; readonly id: NodeId; readonly reason?: 'vanished' }
  /** Upgrades the state machine's version from this entry on. All members must support that version. */
  | { readonly type: 'raise'; readonly machineVersion: number }

/**
 * Why a change was rejected:
 * - notLeader: this node is not the leader. Retry on another one.
 * - changePending: another change or this leader's first entry is not committed yet, or a leadership transfer is in
 *   progress.
 * - notCaughtUp: the learner lags too far behind, is inactive, or is in doubt.
 * - lastVoter: no voter would be left.
 * - notNewer: this machine version, or a newer one, is in effect already.
 * - quorumAtRisk: too few of the remaining voters are up and replicating, so nothing could be committed any more.
 */
export type ChangeRejection =
  | 'notLeader'
  | 'changePending'
  | 'notCaughtUp'
  | 'unknownMember'
  | 'alreadyMember'
  | 'lastVoter'
  | 'notNewer'
  | 'quorumAtRisk'

/** A learner may lag by this many committed entries and still be promoted: it catches up before it delays a commit. */
const PROMOTION_LAG_ENTRIES_MAX = 100

/** How long a removed member still gets the log, in election timeouts. It learns of its removal this way. */
const REMOVAL_GRACE_ELECTIONS = 10

/** The most removed members that get the log at the same time. */
const REMOVED_PEERS_MAX = 16

/** How many removed members a membership remembers: so many that have vanished, and so many others. */
const REMOVED_MEMBERS_MAX = 32

/** How many former addresses of a member are remembered: the first one, and the latest ones. */
const FORMER_URLS_MAX = 4

/**
 * Begins a membership change and returns the index of its first entry, or why it is rejected. The change is permanent
 * once that entry is committed. If the voters change, the leader later appends a second entry that drops the old
 * voters.
 */
export function changeMembership(state: RaftState, change: MembershipChange): LogIndex | ChangeRejection {
  if (state.role !== 'leader') return 'notLeader'
  if (state.transfer !== undefined) return 'changePending'
  const current = membershipOf(state)
  if (!isSettled(state) || current.votersOutgoing.length > 0) return 'changePending'
  const next = nextMembership(state, current, change)
  if (typeof next === 'string') return next
  if (next.votersOutgoing.length > 0 && !isViable(state, next.voters)) return 'quorumAtRisk'
  return appendMembership(state, next)
}

function nextMembership(state: RaftState, current: Membership, change: MembershipChange): Membership | ChangeRejection {
  switch (change.type) {
    case 'addLearner':
      return withLearner(current, change.member)
    case 'update':
      return withUpdated(current, change.members)
    case 'promote':
      return withPromoted(state, current, [change.id, change.together ?? change.id])
    case 'remove':
      return without(current, change.id, change.reason)
    case 'raise': {
      const { machineVersion } = change
      return machineVersion > (current.machineVersion ?? 0) ? { ...current, machineVersion } : 'notNewer'
    }
  }
}

function withLearner(current: Membership, member: Member): Membership | ChangeRejection {
  if (isAmong(allMembers(current), member)) return 'alreadyMember'
  const isOther = ({ id }: Member) => id !== member.id
  const previous = [...(current.removed ?? []), ...allMembers(current)].findLast(({ id }) => id === member.id)
  return {
    ...current,
    learners: [
      ...current.learners.filter(isOther),
      previous === undefined ? member : changed(withoutReason(previous), member),
    ],
    removed: current.removed?.filter((each) => !isSameMember(each, member)) ?? [],
  }
}

function withUpdated(current: Membership, members: readonly Member[]): Membership | ChangeRejection {
  if (!members.every((member) => isAmong(allMembers(current), member))) return 'unknownMember'
  const updated = (member: Member) =>
    changed(
      member,
      members.find((each) => isSameMember(each, member)),
    )
  return { ...current, voters: current.voters.map(updated).map(asVoter), learners: current.learners.map(updated) }
}

function changed(member: Member, changes: Partial<Member> | undefined): Member {
  const next = { ...member, ...changes }
  if (member.url === undefined || member.url === next.url) return next
  const urls = [...new Set([...(member.formerUrls ?? []), member.url])]
  return { ...next, formerUrls: urls.toSpliced(1, urls.length - FORMER_URLS_MAX) }
}

function asVoter({ joinsAs: _, ...voter }: Member): Member {
  return voter
}

function withoutReason({ reason: _, ...member }: Member): Member {
  return member
}

function withPromoted(state: RaftState, current: Membership, ids: readonly NodeId[]): Membership | ChangeRejection {
  const isNamed = ({ id }: Member) => ids.includes(id)
  const promoted = current.learners.filter(isNamed)
  const missing = ids.find((id) => !promoted.some((learner) => learner.id === id))
  if (missing !== undefined) return current.voters.some(({ id }) => id === missing) ? 'alreadyMember' : 'unknownMember'
  if (!promoted.every((learner) => isCaughtUp(state, learner))) return 'notCaughtUp'
  return {
    ...current,
    voters: [...current.voters.filter((voter) => !isNamed(voter)), ...promoted.map(asVoter)],
    votersOutgoing: current.voters,
    learners: current.learners.filter((learner) => !isNamed(learner)),
  }
}

/** A lagging voter could delay every commit that needs it (dissertation §4.2.1). */
function isCaughtUp(state: RaftState, member: Member): boolean {
  const progress = state.progressOf(member)
  if (progress === undefined || !isReplicating(state, progress)) return false
  return progress.matchIndex >= state.log.commitIndex - PROMOTION_LAG_ENTRIES_MAX
}

/**
 * Whether a majority of the proposed voters is up and replicating. If not, the cluster could commit nothing after the
 * membership change, not even its reversal.
 */
function isViable(state: RaftState, voters: readonly Member[]): boolean {
  const following = voters.filter((voter) => {
    const progress = state.progressOf(voter)
    return state.isSelf(voter) || (progress !== undefined && isReplicating(state, progress))
  })
  return 2 * following.length > voters.length
}

/** Whether the peer was recently active, its log is known to match the leader's, and it is not in doubt. */
export function isReplicating(state: RaftState, { counts, mode, activeTick }: Progress): boolean {
  return counts && mode === 'replicate' && state.ticks - activeTick <= state.tuning.electionTicks
}

function without(current: Membership, id: NodeId, reason: Member['reason']): Membership | ChangeRejection {
  const others = (members: readonly Member[]) => members.filter((member) => member.id !== id)
  const [voters, learners] = [others(current.voters), others(current.learners)]
  if (voters.length === 0) return 'lastVoter'
  const isVoterGone = voters.length < current.voters.length
  const known = [...allMembers(current), ...(reason === undefined ? vanishedMembers(current) : [])]
  if (!known.some((member) => member.id === id)) return 'unknownMember'
  // A member without an address is not remembered, since that would need a format that older releases cannot read.
  const gone = allMembers(current).filter((member) => member.id === id && member.url !== undefined)
  const all = [
    ...(current.removed ?? []).map((member) =>
      member.id === id && reason === undefined ? withoutReason(member) : member,
    ),
    ...gone.map((member) => asVoter(changed(member, { url: undefined, ...(reason && { reason }) }))),
  ]
  const removed = all.filter(
    (member, at) => all.slice(at).filter((later) => later.reason === member.reason).length <= REMOVED_MEMBERS_MAX,
  )
  return { ...current, voters, votersOutgoing: isVoterGone ? current.voters : [], learners, removed }
}

/**
 * Called after a commit, to complete a change of voters, even if an earlier leader began the change. Once the joint
 * membership (old and new voters) is committed, this appends a membership with only the new voters.
 */
export function leaveJoint(state: RaftState): void {
  const current = membershipOf(state)
  if (current.votersOutgoing.length > 0 && isSettled(state)) appendMembership(state, { ...current, votersOutgoing: [] })
}

/** Whether the current membership and an entry of this leader's term are committed (trap 15). */
function isSettled({ memberships, leadIndex, log }: RaftState): boolean {
  return log.commitIndex >= Math.max(leadIndex, memberships.currentIndex)
}

export function appendMembership(state: RaftState, membership: Membership): LogIndex {
  const index = state.appendOwn(EntryType.membership, encodeMembership(membership))
  syncProgress(state)
  return index
}

function membershipOf({ membership }: RaftState): Membership {
  invariant(membership !== undefined, 'a leader knows the members')
  return membership
}

/**
 * Updates the leader's replication state for each peer, and the voters that form its quorums, right after the
 * membership has changed. On a leader, the membership never reverts to an earlier one.
 */
export function syncProgress(state: RaftState): void {
  const membership = membershipOf(state)
  const listed = allMembers(membership).filter((member) => !state.isSelf(member))
  const stayed = state.progress.filter(({ member }) => isAmong(listed, member))
  for (const progress of stayed) progress.dropTick = Number.POSITIVE_INFINITY
  const dropTick = state.ticks + REMOVAL_GRACE_ELECTIONS * state.tuning.electionTicks
  const gone = state.progress.filter(({ member }) => !isAmong(listed, member))
  for (const progress of gone) progress.dropTick = Math.min(progress.dropTick, dropTick)
  state.progress = [...stayed, ...gone.slice(-REMOVED_PEERS_MAX)]
  for (const member of listed) if (state.progressOf(member) === undefined) addProgress(state, member)
  const progressOfVoter = (member: Member) => (state.isSelf(member) ? undefined : state.progressOf(member))
  state.electorate = {
    voters: membership.voters.map(progressOfVoter),
    votersOutgoing: membership.votersOutgoing.map(progressOfVoter),
  }
}

/** Starts to send the log to a member. Probing begins at the log's end, since most members hold nearly all of it. */
function addProgress(state: RaftState, member: Member): Progress {
  const progress = new Progress(member, state.log.lastIndex, state.ticks, state.tuning.inflightBytesMax)
  state.progress = [...state.progress, progress]
  return progress
}

/**
 * Lets a removed member learn of its removal. The leader calls this for each vote request. If the sender is not a
 * member, it campaigns only because its log lacks its removal. So the leader sends it the log for a while. The sender
 * of a bootstrap request was never a member, and gets nothing (trap 18).
 */
export function notifyRemoved(state: RaftState, request: VoteRequest): void {
  if (request.bootstrap !== undefined) return
  const sender = senderOf(request)
  const known = state.progressOf(sender)
  if (known === undefined && removedPeers(state).length >= REMOVED_PEERS_MAX) return
  if (known !== undefined && known.dropTick === Number.POSITIVE_INFINITY) return
  const progress = known ?? addProgress(state, sender)
  progress.dropTick = state.ticks + REMOVAL_GRACE_ELECTIONS * state.tuning.electionTicks
  state.replicationDue = true
}

function removedPeers(state: RaftState): readonly Progress[] {
  return state.progress.filter(({ dropTick }) => dropTick !== Number.POSITIVE_INFINITY)
}

/** Called at each tick. A removed member gets the log at least until its removal is committed. */
export function dropRemovedPeers(state: RaftState): void {
  const isOver = (progress: Progress) => progress.dropTick <= state.ticks
  if (!isSettled(state) || !state.progress.some(isOver)) return
  state.progress = state.progress.filter((progress) => !isOver(progress))
}

/** The next tick at which the leader stops sending the log to a removed member; Infinity if none is due. */
export function nextDropTick(state: RaftState): number {
  let first = Number.POSITIVE_INFINITY
  for (const { dropTick } of state.progress) first = Math.min(first, dropTick)
  return isSettled(state) ? first : Number.POSITIVE_INFINITY
}

/** Whether the removal of this leader is committed. It must step down then (trap 20). */
export function isRemoved(state: RaftState): boolean {
  return isSettled(state) && !isVoter(membershipOf(state), state.self)
}
