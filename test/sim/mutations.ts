/**
 * The mutations of the Raft simulator: each breaks one rule of Raft or of the log in a line or two. If an invariant in
 * the sources would detect the mutation by itself, it is removed too, so that the simulator has to detect it.
 *
 * A worker applies a mutation while it loads the sources, and changes no file (test/simulation/worker.ts).
 */

import { type Mutation, mutate } from '../simulation/mutation.ts'

const elections: readonly Mutation[] = [
  mutate(
    'vote twice in a term',
    '§5.2: each server votes for at most one candidate in a given term',
    ['raft/roles/follower.ts', 'if (binds && !isVoteFree(state, message)) return false', ''],
    ['raft/state/state.ts', 'invariant(given === candidate.id, () =>', 'invariant(given !== undefined, () =>'],
  ),
  mutate('forget the vote in a crash', 'figure 2: votedFor is persistent', [
    'raft/state/state.ts',
    "this.#vote = termSeen > hardState.term ? '' : hardState.vote",
    "this.#vote = ''",
  ]),
  mutate('forget the term in a crash', 'figure 2: currentTerm is persistent', [
    'raft/state/state.ts',
    'this.#term = Math.max(hardState.term, termSeen)',
    'this.#term = this.log.lastTerm',
  ]),
  mutate(
    'count the own vote before it is synced',
    'trap 4, for votes',
    [
      'raft/roles/candidate.ts',
      '  state.becomeCandidate()\n  requestVotes(state, {})',
      '  state.becomeCandidate()\n  voteForSelf(state)\n  requestVotes(state, {})',
    ],
    ['raft/state/outbox.ts', "if (message.type === 'voteRequest') return !message.pre\n", ''],
  ),
  mutate('vote for a log that is behind', '§5.4.1: the election restriction', [
    'raft/roles/follower.ts',
    'return state.log.isUpToDate(message.lastIndex, message.lastTerm)',
    'return true',
  ]),
  mutate('compare logs by length alone', '§5.4.1: the later last term is more up-to-date', [
    'raft/state/log.ts',
    'return lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.#lastIndex)',
    'return lastTerm >= 0 && lastIndex >= this.#lastIndex',
  ]),
  mutate('elect with less than a majority', '§5.2: votes from a majority', [
    'raft/base/quorum.ts',
    'const majority = majorityOf(members.length)',
    'const majority = Math.floor(members.length / 2)',
  ]),
  mutate('campaign without a pre-vote', 'dissertation §9.6, trap 7', [
    'raft/roles/candidate.ts',
    '  requestVotes(state, { isPre: true })\n  concludePreVote(state)',
    '  state.becomeCandidate()\n  requestVotes(state, {})',
  ]),
  mutate('vote while the leader is alive', 'dissertation §4.2.3, trap 8', [
    'raft/raft.ts',
    '      if (state.inLease && message.transfer === undefined) return false\n',
    '',
  ]),
  mutate('lead on without a quorum', 'dissertation §6.2, trap 8', [
    'raft/roles/leader.ts',
    'if (state.ticks - heard > state.tuning.electionTicks)',
    'if (state.ticks - heard > 1e9)',
  ]),
  mutate('ignore that the leader is dead', 'a refused redial is evidence', [
    'raft/raft.ts',
    'else if (state.leader === id) state.forgetLeader()',
    '',
  ]),
  mutate(
    'count an emptied directory as the member that it was',
    'trap 19: forgotten promises bind nobody',
    ['raft/raft.ts', 'if (message.toIncarnation === incarnation) return true', 'return true'],
    ['raft/raft.ts', '!this.#isForUs(message) || this.#isFromImpostor(message)', '!this.#isForUs(message)'],
    [
      'raft/base/membership.ts',
      'return one.id === other.id && one.incarnation === other.incarnation',
      'return one.id === other.id',
    ],
  ),
]

const replication: readonly Mutation[] = [
  mutate('commit an older term by counting', '§5.4.2, figure 8, trap 3', [
    'raft/roles/leader.ts',
    'if (index <= log.commitIndex || index < state.leadIndex) return',
    'if (index <= log.commitIndex) return',
  ]),
  mutate('commit with less than a majority', '§5.3: stored on a majority', [
    'raft/base/quorum.ts',
    'if (count > half) reached = value',
    'if (count > half - 1) reached = value',
  ]),
  mutate('skip the check of the previous entry', '§5.3: the consistency check', [
    'raft/roles/follower.ts',
    'return log.termAt(prevIndex) === prevTerm',
    'return log.termAt(prevIndex) !== undefined',
  ]),
  mutate('keep entries that conflict', 'figure 2, AppendEntries rule 3', [
    'raft/state/log.ts',
    'this.termAt(entry.index) !== entry.term && entry.index > this.#baseIndex,',
    'this.termAt(entry.index) === undefined && entry.index > this.#baseIndex,',
  ]),
  mutate(
    'cut what a late append does not mention',
    'figure 2, AppendEntries rule 3: only a conflict cuts',
    ['raft/state/log.ts', 'return differing === -1 ? entries.length : differing', 'return Math.min(0, differing)'],
    ['raft/state/log.ts', 'invariant(index > this.#commitIndex, () =>', 'invariant(index > 0, () =>'],
  ),
  mutate('commit beyond what the append has matched', 'figure 2, AppendEntries rule 5', [
    'raft/roles/follower.ts',
    'Math.min(message.commit, last)',
    'Math.min(message.commit, log.lastIndex)',
  ]),
  mutate(
    'tell every follower the whole commit index in heartbeats',
    'trap 6',
    [
      'raft/roles/leader.ts',
      'const commit = Math.min(progress.confirmedIndex, commitIndex)',
      'const commit = commitIndex',
    ],
    [
      'raft/roles/follower.ts',
      'if (commit > log.lastIndex) {',
      'log.commitTo(Math.min(commit, log.lastIndex))\n  if (commit < 0) {',
    ],
  ),
  mutate('never notice that a whole window was lost', 'trap 14', [
    'raft/roles/leader.ts',
    'if (isWaiting && isEndKnown) sendAppend(state, progress, [])',
    '',
  ]),
  mutate('read without asking a quorum', 'dissertation §6.4, trap 10', [
    'raft/roles/leader.ts',
    'state.reads.confirm(round,',
    'state.reads.confirm(Math.max(round, state.reads.lastRound),',
  ]),
  mutate('read before an entry of the own term is committed', 'dissertation §6.4, trap 10', [
    'raft/roles/leader.ts',
    'return state.reads.hasWaiting && state.log.commitIndex >= state.leadIndex',
    'return state.reads.hasWaiting',
  ]),
  mutate("answer a follower's read before an entry of the own term is committed", 'RAFT.md, reads at a follower', [
    'raft/roles/leader.ts',
    'const isCommitCurrent = state.log.commitIndex >= state.leadIndex',
    'const isCommitCurrent = true',
  ]),
  mutate("answer a follower's read at once although the two are no quorum", 'RAFT.md, reads at a follower', [
    'raft/roles/leader.ts',
    'return quorumOf(state, 1, (progress) => (progress === peer ? 1 : 0)) === 1',
    'return true',
  ]),
  mutate('confirm the term with a read request while in doubt', 'RAFT.md, reads at a follower; trap 22', [
    'raft/roles/follower.ts',
    'const proof = state.doubt === 0 && ',
    'const proof = ',
  ]),
  mutate('confirm later reads with an earlier response', 'RAFT.md, reads at a follower; trap 10', [
    'raft/pending-reads.ts',
    'if (id > requestId) break',
    '',
  ]),
]

const durability: readonly Mutation[] = [
  mutate('answer before the sync', 'trap 1', [
    'raft/state/outbox.ts',
    'if (needsSync(message)) this.messagesAfterSync.push(message)',
    'if (needsSync(message) && this.messages.length < 0) this.messagesAfterSync.push(message)',
  ]),
  mutate('count the leader before its own sync', 'trap 4', [
    'raft/roles/leader.ts',
    'quorumOf(state, log.persistedIndex,',
    'quorumOf(state, log.lastIndex,',
  ]),
  mutate('lose the vote on the way to the disk', 'figure 2: votedFor is persistent', [
    'node/storage/log/pending-append.ts',
    'return Buffer.from(vote)',
    "return Buffer.from('')",
  ]),
  mutate('resolve an append before it is written', 'the log: a resolved append survives every crash', [
    'node/storage/wal.ts',
    'await this.#writer.write(buffers, batchBytes)',
    'void this.#writer.write(buffers, batchBytes)',
  ]),
  mutate('take a failed write for a good one', 'trap 21', [
    'node/storage/wal.ts',
    '    } catch (error) {\n      this.#fail(error)\n    }\n    // Mark the write loop',
    '    } catch {\n      for (const append of this.#inProgress) append.resolve()\n    }\n    // Mark the write loop',
  ]),
  mutate('drop the last batch at a start', 'trap 22', [
    'node/storage/start/log-scan.ts',
    'for (const batch of walkBatches(bytes, seed)) {\n      if (last',
    'for (const batch of walkBatches(bytes, seed)) {\n      if (endOfContent(bytes, batch.end) === batch.end) break\n      if (last',
  ]),
  mutate('take a torn body for a whole one', 'trap 23', [
    'node/storage/log/record.ts',
    'return crc32(body) === header.bodyChecksum ? body : undefined',
    'return body',
  ]),
  mutate('use a file whose name is not synced', 'trap 25', [
    'node/storage/log/segment-preparation.ts',
    '    await files.syncDirectory(directory)\n',
    '',
  ]),
]

const checkpoints: readonly Mutation[] = [
  mutate(
    'take what was forgotten for a conflict',
    'trap 29',
    [
      'raft/state/log.ts',
      'this.termAt(entry.index) !== entry.term && entry.index > this.#baseIndex,',
      'this.termAt(entry.index) !== entry.term,',
    ],
    ['raft/state/log.ts', 'invariant(index > this.#commitIndex, () =>', 'invariant(index > 0, () =>'],
  ),
  mutate('tell of an install before it is synced', 'trap 1', [
    'raft/driver.ts',
    '      this.#writes.push({ token, messages: messagesAfterSync })\n',
    '      if (reset !== undefined) for (const message of messagesAfterSync) this.#transport.send(message)\n' +
      '      this.#writes.push({ token, messages: reset === undefined ? messagesAfterSync : [] })\n',
  ]),
  mutate('apply what was read before an install', '§7: the checkpoint reflects it already', [
    'raft/driver.ts',
    '        if (installs !== this.#installs) return\n',
    '',
  ]),
  mutate('send entries that the log has forgotten', '§7: the peer needs a checkpoint', [
    'raft/roles/leader.ts',
    'if (progress.nextIndex <= Math.max(log.baseIndex, progress.unreadableIndex)) {',
    'if (progress.nextIndex < 0) {',
  ]),
  mutate('leave an emptied log on the disk as it was', '§7: the log goes on behind the checkpoint', [
    'node/storage/group/group-log.ts',
    'head: encodeBase(base),',
    'head: undefined,',
  ]),
]

const stalls: readonly Mutation[] = [
  mutate('end the excuse with the own stall', 'ADR 67: other members may be slower', [
    'raft/stalls.ts',
    'const AFTERMATH_FACTOR = 2',
    'const AFTERMATH_FACTOR = 0',
  ]),
  mutate('excuse silence without end', 'ADR 67: a leader that fails silently is replaced after the excuse', [
    'raft/stalls.ts',
    'this.#clock.now() < this.#aftermathUntilMs',
    'this.#aftermathUntilMs > 0',
  ]),
  mutate('excuse silence before the commit', 'ADR 67: nobody applies an entry that its leader has not committed', [
    'raft/stalls.ts',
    'if (isLeader) this.#proposals.push(',
    'if (false) this.#proposals.push(',
  ]),
  mutate('excuse a leader that campaigns', 'ADR 67: it has restarted or stepped down', [
    'raft/raft.ts',
    'message.from === state.leader && state.isSilenceExcused',
    'false',
  ]),
]

export const mutations: readonly Mutation[] = [...elections, ...replication, ...durability, ...checkpoints, ...stalls]
