/**
 * How a member becomes leader: the pre-vote, the vote, and the election that bootstraps a cluster (§5.2;
 * dissertation §9.6).
 *
 * The vote of a member in doubt counts only if all voters grant their votes (doubt.ts). In a leadership transfer the
 * candidate skips the pre-vote, since the leader itself requested the election (dissertation §3.10).
 *
 * The first election of a cluster must be unanimous: every configured member must respond, with an empty log and the
 * same list of members. So two halves of the members cannot bootstrap two clusters, and the winner knows the
 * incarnation of every member for entry 1.
 *
 * The functions return true if the election is won. raft.ts then makes this node the leader.
 */

import { isSameMember, isVoter, type Member } from '../base/membership.ts'
import type { VoteResponse } from '../base/message.ts'
import { type VoteResult, voteResult } from '../base/quorum.ts'
import type { RaftState, Vote } from '../state/state.ts'
import { countedVote } from './doubt.ts'
import { senderOf } from './follower.ts'

/** Starts a campaign when the election timer expires. */
export function campaign(state: RaftState): void {
  if (!state.mayCampaign) {
    // This node is not allowed to campaign. It must still stop following the silent leader, so that it can vote for
    // others.
    state.becomeFollower(state.term)
    state.timer.reset()
    return
  }
  state.becomePreCandidate()
  // A pre-vote is not binding, so this node counts its own at once, without a sync.
  voteForSelf(state)
  requestVotes(state, { isPre: true })
  concludePreVote(state)
}

/**
 * Handles TimeoutNow: starts an election at once, without a pre-vote. Does nothing if this member could not win, or no
 * longer follows that leader.
 */
export function handleTimeoutNow(state: RaftState, leader: Member): void {
  const { doubt, mayCampaign, role } = state
  if (role !== 'follower' || !mayCampaign || doubt !== 0 || state.leader !== leader.id) return
  state.becomePreCandidate()
  state.becomeCandidate()
  requestVotes(state, { isTransfer: true })
}

/**
 * Handles a response to the vote or pre-vote in progress. It does not count if this node has lost data since it sent
 * the request (doubt.ts). Returns true if the response wins the election.
 */
export function handleVoteResponse(state: RaftState, message: VoteResponse): boolean {
  if (state.role !== (message.pre ? 'preCandidate' : 'candidate')) return false
  // Ignore a response to a request from before this node lost data: the vote may have been given for a longer log.
  if (message.asked !== state.doubt) return false
  const isStale = message.pre && message.granted && message.term !== state.term + 1
  if (isStale) return false
  const { granted, doubt } = message
  recordVote(state, { voter: senderOf(message), granted, doubt })
  if (!message.pre) return isElected(state)
  concludePreVote(state)
  return false
}

/**
 * Counts this node's vote for itself, which must be synced first: otherwise a crash could let it vote twice in the term
 * (trap 4). Returns true if that wins the election.
 */
export function countOwnVote(state: RaftState): boolean {
  voteForSelf(state)
  return isElected(state)
}

function voteForSelf(state: RaftState): void {
  recordVote(state, { voter: state.self, granted: true, doubt: state.doubt })
}

/**
 * A later response of a voter replaces its earlier one. Responses of members that are not voters are ignored. In a
 * cluster's first election the id alone identifies a voter.
 */
function recordVote(state: RaftState, vote: Vote): void {
  const { membership } = state
  if (membership !== undefined && !isVoter(membership, vote.voter)) return
  const isOfOther = ({ voter }: Vote) =>
    membership === undefined ? voter.id !== vote.voter.id : !isSameMember(voter, vote.voter)
  state.votes = [...state.votes.filter(isOfOther), vote]
}

function concludePreVote(state: RaftState): void {
  const result = tally(state)
  if (result === 'lost') state.becomeFollower(state.term)
  if (result !== 'won') return
  state.becomeCandidate()
  requestVotes(state, {})
}

function isElected(state: RaftState): boolean {
  const result = tally(state)
  if (result === 'lost') {
    state.becomeFollower(state.term)
    state.timer.loseVote()
  }
  if (result !== 'won') return false
  // Entry 1 needs the machine version, which is unknown if a member has become unreachable since its vote. The election
  // then times out, and is repeated.
  return state.membership !== undefined || (state.mayBootstrap() && state.bootstrapMachineVersion?.() !== 'unknown')
}

function tally(state: RaftState): VoteResult {
  const { votes, membership } = state
  if (membership !== undefined) {
    return voteResult(membership, (member) => countedVote(state, member))
  }
  const responses = state.memberIds.map((id) => votes.find(({ voter }) => voter.id === id)?.granted)
  if (responses.includes(false)) return 'lost'
  return responses.includes(undefined) ? 'pending' : 'won'
}

interface Campaign {
  readonly isPre?: boolean
  readonly isTransfer?: boolean
}

function requestVotes(state: RaftState, { isPre = false, isTransfer = false }: Campaign): void {
  const { membership, log } = state
  const request = {
    type: 'voteRequest',
    pre: isPre,
    lastIndex: log.lastIndex,
    lastTerm: log.lastTerm,
    doubt: state.doubt,
    ...(membership === undefined && { bootstrap: state.memberIds }),
    ...(isTransfer && { transfer: true as const }),
  } as const
  // A pre-vote request carries the term that its winner would have.
  const term = isPre ? state.term + 1 : state.term
  for (const member of electors(state)) if (!state.isSelf(member)) state.send(member, request, term)
}

function electors(state: RaftState): readonly Member[] {
  const { membership } = state
  if (membership === undefined) {
    return state.memberIds.map((id) => (id === state.self.id ? state.self : { id, incarnation: '' }))
  }
  return [...membership.voters, ...membership.votersOutgoing]
}
