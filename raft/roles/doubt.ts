/**
 * How the answers of a member in doubt count. A member is in doubt if its disk may have lost promises that it had
 * synced (trap 22): entries that it confirmed, its vote, its term. It keeps every promise that it makes after the loss.
 * Storage finds out that data was lost, and numbers each such loss; the numbers rise.
 *
 * Elections. The vote of a member in doubt, also its vote for itself, counts only if every voter grants its vote. These
 * votes bind all voters to the new term. We assume that each quorum has a voter that lost nothing, so the votes
 * contradict no earlier promise:
 * - Such a voter holds every entry that was committed before. It first confirmed the entry and then granted its vote,
 *   so the winner's log has the entry too (§5.4.3).
 * - Nobody else leads or is a candidate in the new term or in a later one, since that member would have refused its
 *   vote.
 *
 * The votes must be unanimous, not only the pre-votes. A pre-vote does not bind its voter, which may confirm an append
 * or become a candidate right after it.
 *
 * Old messages. Messages that a member sent before the loss may still arrive. If the member led a term then, it must
 * not win the same term again, so a node that voted for it in that term refuses its pre-vote request for the term. If
 * the member was a candidate then, votes may still arrive for a log that it has lost since. So vote requests carry the
 * candidate's doubt, answers repeat the number, and the candidate drops answers with another number.
 *
 * Commits, lease and reads. A leader does not count the answers of a member in doubt until the member holds an entry
 * that was appended after the leader heard of the doubt, and that was committed without this member. Then the member's
 * log reaches beyond every entry that it can have confirmed in this term. The member may also have promised its vote to
 * a candidate of a later term. That candidate cannot win, since the quorum that committed the entry refuses it. If the
 * leader was elected unanimously, it counts the member at once. The doubt is then over when the first entry of the
 * leader's term is committed and the member holds it.
 *
 * Answers that a member sent before the loss carry a lower number, and the leader drops them. Once a doubt is over, the
 * member's answers carry 0 again. An old answer can carry 0 too, and is then accepted, but it confirms less than the
 * leader already knows.
 */
import { isSameMember, type Member } from '../base/membership.ts'
import { EntryType } from '../base/types.ts'
import type { Progress } from '../state/progress.ts'
import type { RaftState, Vote } from '../state/state.ts'

// ---- elections

/**
 * Whether every voter has granted its vote, this node included. During a membership change, the voters of both lists
 * must grant. Only then do the votes of members in doubt count.
 */
function isUnanimous(state: RaftState): boolean {
  return electors(state).every((member) => voteOf(state, member)?.granted === true)
}

/** How a member's answer counts: as a vote, as a refusal, or not yet (undefined). */
export function countedVote(state: RaftState, member: Member): boolean | undefined {
  const vote = voteOf(state, member)
  if (vote === undefined || vote.doubt === 0 || !vote.granted) return vote?.granted
  if (isUnanimous(state)) return true
  const isRefused = electors(state).some((other) => voteOf(state, other)?.granted === false)
  return isRefused ? false : undefined
}

function voteOf(state: RaftState, member: Member): Vote | undefined {
  return state.votes.find(({ voter }) => isSameMember(voter, member))
}

function electors({ membership }: RaftState): readonly Member[] {
  return membership === undefined ? [] : [...membership.voters, ...membership.votersOutgoing]
}

/**
 * Records the doubts that the voters reported with their votes. Called when the election is won and the first entry of
 * the term is appended.
 */
export function rememberDoubts(state: RaftState): void {
  const counts = isUnanimous(state)
  for (const { voter, doubt } of state.votes) {
    const progress = state.progressOf(voter)
    if (progress !== undefined && doubt !== 0) progress.enterDoubt(doubt, state.leadIndex, counts)
  }
}

// ---- what a leader hears

/**
 * Handles the doubt that a peer reports in an answer. Returns false if the peer sent the answer before it lost data:
 * such an answer says nothing about the peer's disk of today. Called for each answer of a peer, so the usual case comes
 * first.
 */
export function hearDoubt(state: RaftState, progress: Progress, doubt: number): boolean {
  if (doubt === progress.doubt) return true
  if (doubt < progress.doubt) return doubt === 0 && isDoubtOver(state, progress)
  // Holding this entry will prove the peer. An idle cluster would append no other one.
  const provingIndex = state.appendOwn(EntryType.noop, NO_DATA)
  progress.enterDoubt(doubt, provingIndex, false)
  return true
}

const NO_DATA = new Uint8Array(0)

/** Whether this leader knows that the peer's doubt is over. Once true, it stays true until the peer reports a new doubt. */
function isDoubtOver(state: RaftState, { doubt, matchIndex, provingIndex }: Progress): boolean {
  return doubt !== 0 && matchIndex >= provingIndex && state.log.commitIndex >= provingIndex
}

/** Counts the peer again if its doubt is over. Returns the number of that doubt, so that the peer can be told; else 0. */
export function settleDoubt(state: RaftState, progress: Progress): number {
  if (!isDoubtOver(state, progress)) return 0
  progress.counts = true
  return progress.doubt
}

/**
 * Ends this leader's own doubt when the first entry of its term is committed and synced here. A leader in doubt was
 * elected by all voters.
 */
export function settleOwnDoubt(state: RaftState): void {
  const { log, leadIndex } = state
  if (state.doubt !== 0 && log.commitIndex >= leadIndex && log.persistedIndex >= leadIndex) state.endDoubt()
}
