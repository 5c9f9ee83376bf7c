/**
 * How the responses of a member in doubt count. A member is *in doubt* if its disk may have lost state that it had
 * synced (trap 22): entries that it acknowledged, its vote, its term. State that it syncs after the loss is reliable.
 * Storage detects the loss, and gives each loss a higher number than the one before.
 *
 * Elections. The vote of a member in doubt, also its vote for itself, counts only if every voter grants its vote. These
 * votes bind all voters to the new term. We assume that each quorum has a voter that lost nothing, so the votes
 * contradict no earlier vote or acknowledgement:
 * - Such a voter holds every entry that was committed before. It first acknowledged the entry and then granted its
 *   vote, so the winner's log has the entry too (§5.4.3).
 * - No other member is leader or candidate in the new term or in a later one, since that member would have rejected the
 *   vote request.
 *
 * The votes must be unanimous, not only the pre-votes. A pre-vote does not bind its voter, which may acknowledge an
 * append or become a candidate right after it.
 *
 * Old messages. Messages that a member sent before the loss may still arrive. If the member led a term then, it must
 * not win the same term again, so a node that voted for it in that term rejects its pre-vote request for the term. If
 * the member was a candidate then, votes may still arrive for a log that it has lost since. So vote requests carry the
 * candidate's doubt, responses echo the number, and the candidate drops responses with another number.
 *
 * Commits, lease and reads. A leader does not count the responses of a member in doubt until the member holds an entry
 * that was appended after the leader learned of the doubt, and that was committed without this member. Then the
 * member's log extends beyond every entry that it can have acknowledged in this term. The member may also have voted
 * for a candidate of a later term. That candidate cannot win, since the quorum that committed the entry rejects it. If
 * the leader was elected unanimously, it counts the member at once. The doubt is then over when the first entry of the
 * leader's term is committed and the member holds it.
 *
 * Responses that a member sent before the loss carry a lower number, and the leader drops them. Once a doubt is over,
 * the member's responses carry 0 again. An old response can carry 0 too, and is then accepted, but it acknowledges less
 * than the leader already knows.
 */
import { isSameMember, type Member } from '../base/membership.ts'
import { EntryType } from '../base/types.ts'
import type { Progress } from '../state/progress.ts'
import type { RaftState, Vote } from '../state/state.ts'

/**
 * Whether every voter has granted its vote, including this node. During a membership change, that means both the old
 * and the new voters. The vote of a member that may have lost data counts only in such a unanimous election.
 */
function isUnanimous(state: RaftState): boolean {
  return electors(state).every((member) => voteOf(state, member)?.granted === true)
}

/**
 * How a member's vote counts: granted (true), rejected (false), or not yet (undefined). A vote granted by a member that
 * may have lost data counts only if all voters grant theirs.
 */
export function countedVote(state: RaftState, member: Member): boolean | undefined {
  const vote = voteOf(state, member)
  if (vote === undefined || vote.doubt === 0 || !vote.granted) return vote?.granted
  if (isUnanimous(state)) return true
  const isRejected = electors(state).some((other) => voteOf(state, other)?.granted === false)
  return isRejected ? false : undefined
}

function voteOf(state: RaftState, member: Member): Vote | undefined {
  return state.votes.find(({ voter }) => isSameMember(voter, member))
}

function electors({ membership }: RaftState): readonly Member[] {
  return membership === undefined ? [] : [...membership.voters, ...membership.votersOutgoing]
}

/**
 * Called on a new leader after it has appended the first entry of its term. Records which voters reported a possible
 * data loss with their votes. These voters count in quorums right away only if the election was unanimous.
 */
export function recordDoubts(state: RaftState): void {
  const counts = isUnanimous(state)
  for (const { voter, doubt } of state.votes) {
    const progress = state.progressOf(voter)
    if (progress !== undefined && doubt !== 0) progress.enterDoubt(doubt, state.leadIndex, counts)
  }
}

/**
 * Processes the `doubt` number in a peer's response, which reports a possible data loss. Returns false if the response
 * is from before the peer's latest loss, and so does not describe the peer's current disk. This runs for each response,
 * so the common case comes first.
 */
export function handleReportedDoubt(state: RaftState, progress: Progress, doubt: number): boolean {
  if (doubt === progress.doubt) return true
  if (doubt < progress.doubt) return doubt === 0 && isDoubtOver(state, progress)
  // The peer reports a new data loss, and is trusted again once it holds an entry that was committed after this report.
  // Append a no-op for that, since an idle cluster would append nothing.
  const provingIndex = state.appendOwn(EntryType.noop, NO_DATA)
  progress.enterDoubt(doubt, provingIndex, false)
  return true
}

const NO_DATA = new Uint8Array(0)

/**
 * Whether a peer that may have lost data can be trusted again: it holds a committed entry that was appended after the
 * leader learned of the loss. This stays true until the peer reports a new loss.
 */
function isDoubtOver(state: RaftState, { doubt, matchIndex, provingIndex }: Progress): boolean {
  return doubt !== 0 && matchIndex >= provingIndex && state.log.commitIndex >= provingIndex
}

/**
 * Lets a peer that may have lost data count in quorums again, if the peer can be trusted by now. Returns the number
 * that identifies the loss, for the next heartbeat to report to the peer. Returns 0 if there is nothing to report.
 */
export function settleDoubt(state: RaftState, progress: Progress): number {
  if (!isDoubtOver(state, progress)) return 0
  progress.counts = true
  return progress.doubt
}

/**
 * Clears this leader's own mark of possible data loss once the first entry of its term is committed and synced here.
 * That is safe because a leader with such a mark was elected by all voters.
 */
export function settleOwnDoubt(state: RaftState): void {
  const { log, leadIndex } = state
  if (state.doubt !== 0 && log.commitIndex >= leadIndex && log.persistedIndex >= leadIndex) state.endDoubt()
}
