/**
 * The arithmetic of majorities, plain and joint (§6 of the paper). All decisions of "a majority of the cluster" are
 * made here: the commit index, elections, the leader's lease and ReadIndex rounds.
 *
 * The functions are generic: the caller passes a function that returns the value of each member, so members can have
 * any type.
 */

/**
 * The voters from which quorums are formed. During a joint membership change, a quorum is a majority of the new voters
 * and also a majority of the old ones.
 */
export interface Electorate<M> {
  readonly voters: readonly M[]
  /** The voters before a joint change; empty if no such change is in progress. */
  readonly votersOutgoing: readonly M[]
}

export function majorityOf(voters: number): number {
  return Math.floor(voters / 2) + 1
}

export type VoteResult = 'won' | 'lost' | 'pending'

/**
 * The greatest value that a quorum has reached, for example the greatest index that a majority holds. Returns Infinity
 * if there are no voters at all; no caller passes such an electorate.
 */
export function reachedByQuorum<M>(electorate: Electorate<M>, reachedBy: (member: M) => number): number {
  return Math.min(
    reachedByMajority(electorate.voters, reachedBy),
    reachedByMajority(electorate.votersOutgoing, reachedBy),
  )
}

/**
 * Returns the greatest value that a majority of the members has reached. It compares each member with every other one:
 * a leader calls this for every response, and for few members that is cheaper than sorting and allocates nothing.
 */
function reachedByMajority<M>(members: readonly M[], reachedBy: (member: M) => number): number {
  if (members.length === 0) return Number.POSITIVE_INFINITY
  const half = members.length / 2
  let reached = Number.NEGATIVE_INFINITY
  for (const member of members) {
    const value = reachedBy(member)
    if (value <= reached) continue
    let count = 0
    for (const other of members) if (reachedBy(other) >= value) count++
    if (count > half) reached = value
  }
  return reached
}

/** The result of an election so far. `voteOf` returns undefined for a member that has not answered. */
export function voteResult<M>(electorate: Electorate<M>, voteOf: (member: M) => boolean | undefined): VoteResult {
  const incoming = majorityVote(electorate.voters, voteOf)
  const outgoing = majorityVote(electorate.votersOutgoing, voteOf)
  if (incoming === 'lost' || outgoing === 'lost') return 'lost'
  return incoming === 'won' && outgoing === 'won' ? 'won' : 'pending'
}

function majorityVote<M>(members: readonly M[], voteOf: (member: M) => boolean | undefined): VoteResult {
  if (members.length === 0) return 'won'
  const majority = majorityOf(members.length)
  let granted = 0
  let rejected = 0
  for (const member of members) {
    const vote = voteOf(member)
    if (vote === true) granted++
    else if (vote === false) rejected++
  }
  if (granted >= majority) return 'won'
  return members.length - rejected < majority ? 'lost' : 'pending'
}
