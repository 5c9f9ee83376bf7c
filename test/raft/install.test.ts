/**
 * Checkpoints in place of entries (§7): when a leader offers one, what a follower does with it, and that no committed
 * entry is lost, whatever the replaced log contained.
 */
import { describe, expect, test } from 'vitest'
import { EntryType, encodeMembership, type SnapshotMark } from '../../raft/index.ts'
import { Cluster } from './support/cluster.ts'
import { textEntry } from './support/entries.ts'
import {
  appendOf,
  bootstrappedLog,
  heartbeat,
  logsOf,
  ofType,
  Solo,
  type SoloOptions,
  sentBy,
  TRIO,
  voteRequest,
} from './support/solo.ts'

const MEMBERSHIP = bootstrappedLog(TRIO, [1])[0]!
const markAt = (index: number, term: number): SnapshotMark => ({ index, term, membership: MEMBERSHIP })
const installRequest = (term: number, index: number, lastTerm: number) => ({
  type: 'installRequest' as const,
  term,
  index,
  lastTerm,
  membership: MEMBERSHIP,
})

/** A leader of term 2. Its log holds the entries 5 and 6 and its no-op 7. Everything before is compacted. */
function compactedLeader(options: SoloOptions = {}): Solo {
  const solo = new Solo({ terms: [1, 1, 1, 1, 1, 1], base: 4, ...options })
  solo.win()
  solo.take()
  return solo
}

/** The peer n2 rejects the leader's probe: its log ends at `lastIndex`, in term 1. */
const rejection = (lastIndex: number, refused = 6) => ({
  type: 'appendResponse' as const,
  term: 2,
  success: false,
  index: refused,
  hintIndex: lastIndex,
  hintTerm: lastIndex === 0 ? 0 : 1,
})

const beat = { type: 'heartbeatResponse', term: 2, round: 0 } as const

describe('a leader that has compacted entries that a peer needs', () => {
  test('offers its newest checkpoint, and sends no entries', () => {
    const leader = compactedLeader({ checkpoint: 5 })
    const sent = leader.receive('n2', rejection(3))
    expect(ofType(sent, 'appendRequest')).toEqual([])
    expect(ofType(sent, 'installRequest')).toMatchObject([
      { to: 'n2', term: 2, index: 5, lastTerm: 1, membership: { index: 1 } },
    ])
    expect(leader.status.peers[0]).toMatchObject({ id: 'n2', mode: 'install', matchIndex: 0 })
  })

  test('sends entries to a peer that needs exactly the first entry that is left', () => {
    const leader = compactedLeader()
    const sent = ofType(leader.receive('n2', rejection(4)), 'appendRequest')
    expect(sent).toMatchObject([{ prevIndex: 4, prevTerm: 1 }])
  })

  test('finds the last index at which the logs can agree, though that is its own base', () => {
    const leader = compactedLeader({ terms: [1, 1, 1, 1, 3, 3], hardState: { term: 4 } })
    const refused = { ...rejection(5), term: 5, hintTerm: 2 }
    expect(ofType(leader.receive('n2', refused), 'appendRequest')).toMatchObject([{ prevIndex: 4, prevTerm: 1 }])
  })

  test('repeats the offer with its heartbeats, however often there is something to send', () => {
    const leader = compactedLeader({ tuning: { heartbeatTicks: 3 } })
    expect(ofType(leader.receive('n2', rejection(0)), 'installRequest')).toHaveLength(1)
    for (let i = 0; i < 5; i++) {
      leader.propose('more')
      leader.processReady()
      expect(ofType(leader.receive('n2', beat), 'installRequest')).toEqual([])
    }
    leader.ticks(3)
    expect(ofType(leader.receive('n2', beat), 'installRequest')).toHaveLength(1)
    expect(ofType(leader.receive('n2', beat), 'installRequest')).toEqual([])
  })

  test('offers the checkpoint again at once when the link to the peer is new', () => {
    const leader = compactedLeader()
    leader.receive('n2', rejection(0))
    leader.core.peerUp('n2')
    leader.processReady()
    expect(ofType(leader.take(), 'installRequest')).toHaveLength(1)
  })

  test('offers a newer checkpoint as soon as it has one', () => {
    const leader = compactedLeader()
    leader.receive('n2', rejection(0))
    leader.accepts('n3', 7)
    leader.core.checkpointed(leader.core.mark(7))
    leader.core.peerUp('n2')
    leader.processReady()
    expect(ofType(leader.take(), 'installRequest')).toMatchObject([{ index: 7, lastTerm: 2 }])
  })

  test('continues with entries once the peer acknowledges the checkpoint', () => {
    const leader = compactedLeader({ checkpoint: 5 })
    leader.receive('n2', rejection(0))
    leader.accepts('n2', 5)
    const [load] = leader.readies.flatMap((ready) => ready.loads)
    expect(load).toMatchObject({ peer: { id: 'n2' }, from: 6 })
    leader.core.loaded(load!, leader.log.slice(1))
    leader.processReady()
    expect(ofType(leader.take(), 'appendRequest')).toMatchObject([
      { prevIndex: 5, prevTerm: 1, entries: [{ index: 6 }, { index: 7 }] },
    ])
    expect(leader.status.peers[0]).toMatchObject({ mode: 'replicate', matchIndex: 5 })
  })

  test('offers its checkpoint in place of an entry that its disk can no longer read', () => {
    const leader = compactedLeader({ terms: [1, 1, 1, 1, 1, 1], base: 0 })
    leader.accepts('n3', 7)
    leader.accepts('n2', 2)
    const [load] = leader.readies.flatMap((ready) => ready.loads)
    expect(load).toMatchObject({ from: 3 })
    leader.core.checkpointed(leader.core.mark(6))
    leader.take()
    leader.core.loaded(load!, [])
    leader.processReady()
    expect(ofType(leader.take(), 'installRequest')).toMatchObject([{ index: 6 }])
    // This answers an earlier append. The peer still needs the unreadable entry.
    leader.accepts('n2', 2)
    expect(leader.status.peers[0]).toMatchObject({ id: 'n2', mode: 'install' })
    leader.core.peerUp('n2')
    leader.processReady()
    expect(ofType(leader.take(), 'installRequest')).toHaveLength(1)
    leader.accepts('n2', 6)
    expect(leader.status.peers[0]).toMatchObject({ mode: 'replicate', matchIndex: 6 })
  })

  test('stops if an entry is gone that no checkpoint reflects', () => {
    const leader = compactedLeader({ terms: [1, 1, 1, 1, 1, 1], base: 0, checkpoint: 0 })
    leader.accepts('n3', 7)
    leader.accepts('n2', 2)
    const [load] = leader.readies.flatMap((ready) => ready.loads)
    expect(() => leader.core.loaded(load!, [])).toThrow(/storage read undefined for 3/)
  })

  test('is not misled by an stale response that confirms less than is needed, nor by an stale rejection', () => {
    const leader = compactedLeader()
    leader.receive('n2', rejection(0))
    expect(leader.accepts('n2', 3)).toEqual([])
    expect(leader.receive('n2', rejection(2))).toEqual([])
    expect(leader.status.peers[0]).toMatchObject({ mode: 'install', matchIndex: 3 })
  })

  test('probes again if a rejection shows that the peer has come far enough by other means', () => {
    const leader = compactedLeader()
    leader.receive('n2', rejection(0))
    const sent = ofType(leader.receive('n2', rejection(5)), 'appendRequest')
    expect(sent).toMatchObject([{ prevIndex: 5 }])
    expect(leader.status.peers[0]!.mode).toBe('probe')
  })

  test('commits nothing because of an offer, and sends the peer no commit index for entries that it may not hold (trap 6)', () => {
    const leader = compactedLeader()
    leader.receive('n2', rejection(0))
    leader.accepts('n3', 7)
    expect(leader.status.commitIndex).toBe(7)
    const beats = ofType(leader.ticks(20), 'heartbeat').filter((message) => message.to === 'n2')
    expect(new Set(beats.map((message) => message.commit))).toEqual(new Set([0]))
  })

  test('makes an offer though entries were in flight or being read when they were compacted', () => {
    const leader = compactedLeader({ terms: [1, 1, 1, 1, 1, 1], base: 0 })
    leader.accepts('n3', 7)
    const load = () => leader.readies.flatMap((ready) => ready.loads)
    leader.accepts('n2', 2)
    expect(load()).toMatchObject([{ from: 3 }])
    leader.core.checkpointed(leader.core.mark(6))
    leader.core.compact(6)
    // Storage may have read the entries before the compaction, or may have found nothing after it.
    for (const entries of [[], leader.log.slice(2, 4)]) {
      leader.core.loaded(load()[0]!, entries)
      leader.processReady()
      const sent = leader.take()
      expect(ofType(sent, 'appendRequest')).toEqual([])
      expect(leader.status.peers[0]).toMatchObject({ id: 'n2', mode: 'install' })
    }
    leader.receive('n2', beat)
  })

  test('does not probe for a lost window among compacted entries', () => {
    const leader = compactedLeader({ terms: [1], base: 0, tuning: { inflightBytesMax: 1 } })
    for (const peer of ['n2', 'n3']) leader.accepts(peer, 2)
    // One append at a time: n2's next entry is 4, and its response about 3 never comes.
    for (const index of [3, 4, 5]) {
      leader.propose('a')
      leader.sync()
      leader.accepts('n3', index)
    }
    leader.core.checkpointed(leader.core.mark(5))
    leader.core.compact(5)
    const sent = leader.receive('n2', beat).filter((message) => message.to === 'n2')
    expect(sent.map((message) => message.type)).toEqual(['installRequest'])
  })

  test('probes a peer at the log’s end again when the link is new, and offers nothing while the peer’s log is unknown', () => {
    const leader = compactedLeader()
    leader.core.peerUp('n2')
    leader.processReady()
    const sent = leader.take().filter((message) => message.to === 'n2')
    expect(sent.map((message) => message.type)).toEqual(['appendRequest'])
  })
})

describe('what a log may compact', () => {
  test('is what the newest durable checkpoint reflects, and no more', () => {
    const leader = compactedLeader({ base: 0 })
    leader.accepts('n2', 7)
    expect(() => leader.core.compact(1)).toThrow('checkpointed is 0')
    leader.core.checkpointed(leader.core.mark(5))
    expect(leader.status).toMatchObject({ checkpointIndex: 5, firstIndex: 1 })
    expect(() => leader.core.compact(6)).toThrow('checkpointed is 5')
    leader.core.compact(4)
    expect(leader.status).toMatchObject({ checkpointIndex: 5, firstIndex: 5, lastIndex: 7 })
  })

  test('a checkpoint names an applied entry that the log knows, and is never ahead of the synced log', () => {
    const leader = compactedLeader()
    leader.accepts('n2', 7)
    expect(leader.core.mark(4)).toMatchObject({ index: 4, term: 1, membership: { index: 1 } })
    expect(() => leader.core.mark(3)).toThrow('begins after 4')
    leader.propose('a')
    expect(() => leader.core.mark(8)).toThrow('applied is 7')
    leader.processReady()
    // Both others hold it, so it is committed and applied here before this disk has it.
    const held = { type: 'appendResponse', term: 2, success: true, index: 8, hintIndex: 0, hintTerm: 0 } as const
    for (const from of ['n2', 'n3']) leader.core.step(sentBy(from, 'n1', held))
    leader.processReady()
    const mark = leader.core.mark(8)
    expect(() => leader.core.checkpointed(mark)).toThrow('persisted 7')
    leader.sync()
    leader.core.checkpointed(mark)
    expect(leader.status.checkpointIndex).toBe(8)
    expect(() => leader.core.checkpointed({ ...mark, index: 9 })).toThrow('applied is 8')
  })

  test('an older checkpoint does not replace a newer one', () => {
    const leader = compactedLeader({ checkpoint: 6 })
    leader.core.checkpointed(markAt(5, 1))
    expect(leader.status.checkpointIndex).toBe(6)
  })
})

describe('a follower that has compacted entries', () => {
  const compactedFollower = () => new Solo({ terms: [1, 1, 1, 1, 2, 2], base: 4 })

  test('takes an append from before its base as matching up to there, since all of that was committed (trap 29)', () => {
    const solo = compactedFollower()
    const [answer] = solo.receive('n2', appendOf(3, 1, 1, [1, 1]))
    expect(answer).toMatchObject({ type: 'appendResponse', success: true, index: 4 })
    expect(solo.status).toMatchObject({ lastIndex: 6, firstIndex: 5 })
  })

  test('takes the entries after its base from such an append', () => {
    const solo = compactedFollower()
    const [answer] = solo.receive('n2', appendOf(3, 2, 1, [1, 1, 2, 3, 3], 6))
    expect(answer).toMatchObject({ success: true, index: 7 })
    expect(solo.log.map((entry) => entry.term)).toEqual([2, 3, 3])
    expect(solo.status).toMatchObject({ commitIndex: 6, lastIndex: 7 })
  })

  test('rejects an append with another entry at its base: that leader was elected before the base was committed', () => {
    const solo = compactedFollower()
    const [answer] = solo.receive('n2', appendOf(3, 2, 1, [1, 2]))
    expect(answer).toMatchObject({ success: false })
    expect(solo.log.map((entry) => entry.term)).toEqual([2, 2])
  })

  test('rejects an append that does not meet its log, and never hints at a compacted entry', () => {
    const solo = compactedFollower()
    const [answer] = solo.receive('n2', appendOf(3, 6, 1, [3]))
    expect(answer).toMatchObject({ success: false, index: 6, hintIndex: 4, hintTerm: 1 })
  })

  test('votes by the end of its log, even if that is the base', () => {
    const solo = new Solo({ terms: [1, 1, 2], base: 3 })
    expect(ofType(solo.receive('n2', voteRequest(3, 2, 2)), 'voteResponse')).toMatchObject([{ granted: false }])
    expect(ofType(solo.receive('n3', voteRequest(4, 3, 2)), 'voteResponse')).toMatchObject([{ granted: true }])
  })
})

describe('a follower that is offered a checkpoint', () => {
  test('acknowledges it if it already has the entry, and knows now that the entry is committed', () => {
    const solo = new Solo({ terms: [1, 1, 1] })
    const sent = solo.receive('n2', installRequest(2, 2, 1))
    expect(sent).toMatchObject([{ type: 'appendResponse', success: true, index: 2, term: 2 }])
    expect(solo.status).toMatchObject({ commitIndex: 2, lastIndex: 3, leader: 'n2' })
    expect(solo.readies.every((ready) => ready.install === undefined)).toBe(true)
  })

  test('acknowledges it only once its log is synced (trap 1)', () => {
    const solo = new Solo({ terms: [1] })
    solo.receiveUnsynced('n2', appendOf(2, 1, 1, [2, 2]))
    expect(solo.receiveUnsynced('n2', installRequest(2, 3, 2))).toEqual([])
    solo.sync()
    expect(ofType(solo.take(), 'appendResponse')).toMatchObject([{ index: 3 }, { index: 3 }])
  })

  test('acknowledges it too if it has compacted the entry, since the entry was committed', () => {
    const solo = new Solo({ terms: [1, 1, 2, 2], base: 3 })
    expect(solo.receive('n2', installRequest(3, 2, 1))).toMatchObject([{ success: true, index: 2 }])
  })

  test('passes each offer on to its host, repeated or not, and sends no response', () => {
    const solo = new Solo({ terms: [1, 1, 1] })
    for (let i = 0; i < 2; i++) {
      solo.readies.length = 0
      expect(solo.receive('n2', installRequest(3, 9, 2))).toEqual([])
      const offers = solo.readies.flatMap(({ install }) => install ?? [])
      expect(offers).toEqual([{ from: { id: 'n2', incarnation: 'n2.1' }, term: 3, mark: markAt(9, 2) }])
    }
    expect(solo.status).toMatchObject({ lastIndex: 3, commitIndex: 0, leader: 'n2' })
  })

  test('stays an ordinary member until the checkpoint is complete: it answers, votes and campaigns by its old log', () => {
    const solo = new Solo({ terms: [1, 1, 1] })
    solo.receive('n2', installRequest(3, 9, 2))
    expect(solo.receive('n2', heartbeat(3))).toMatchObject([{ type: 'heartbeatResponse' }])
    solo.core.peerDown('n2')
    expect(ofType(solo.receive('n3', voteRequest(4, 3, 1)), 'voteResponse')).toMatchObject([{ granted: true }])
    const votes = ofType(solo.ticks(300), 'voteRequest')
    expect(votes[0]).toMatchObject({ pre: true, lastIndex: 3, lastTerm: 1 })
  })

  test('follows a leader whose incarnation its own membership does not list yet', () => {
    const solo = new Solo({ terms: [1, 1, 1] })
    solo.readies.length = 0
    solo.core.step({ ...sentBy('n2', 'n1', installRequest(3, 9, 2)), fromIncarnation: 'n2.2' })
    solo.sync()
    expect(solo.readies.flatMap(({ install }) => install ?? [])).toMatchObject([{ from: { incarnation: 'n2.2' } }])
  })

  test('does not campaign, since each offer is a sign of life from its leader', () => {
    const solo = new Solo({ terms: [1, 1, 1], tuning: { electionTicks: 10 } })
    for (let i = 0; i < 10; i++) {
      solo.ticks(5)
      solo.receive('n2', installRequest(3, 9, 2))
    }
    expect(solo.status).toMatchObject({ role: 'follower', leader: 'n2', elections: 0 })
  })

  test('rejects the offer of a former leader, so that this leader learns of the newer term (trap 8)', () => {
    const solo = new Solo({ terms: [1, 1, 1], hardState: { term: 5 } })
    expect(solo.receive('n2', installRequest(3, 9, 2))).toMatchObject([
      { type: 'appendResponse', success: false, term: 5 },
    ])
    expect(solo.readies.every((ready) => ready.install === undefined)).toBe(true)
  })
})

describe('a checkpoint that is installed', () => {
  const offered = (options: SoloOptions = {}): Solo => {
    const solo = new Solo({ terms: [1, 1, 1], ...options })
    solo.receive('n2', installRequest(3, 9, 2))
    solo.readies.length = 0
    return solo
  }

  test('replaces the log, and counts as applied without being reported as committed', () => {
    const solo = offered()
    expect(solo.core.installed(markAt(9, 2))).toBe(true)
    solo.sync()
    expect(solo.readies).toMatchObject([{ reset: { index: 9, term: 2 }, entries: [], committed: undefined }])
    expect(solo.status).toMatchObject({ commitIndex: 9, appliedIndex: 9, lastIndex: 9, persistedIndex: 9 })
    expect(solo.status).toMatchObject({ firstIndex: 10, checkpointIndex: 9 })
    expect(solo.committed).toEqual([])
  })

  test('is written though there is no leader to respond to', () => {
    const solo = new Solo({ terms: [1, 1, 1], hardState: { term: 2 } })
    solo.readies.length = 0
    expect(solo.core.installed(markAt(9, 2))).toBe(true)
    solo.sync()
    expect(solo.base).toEqual({ index: 9, term: 2 })
    expect(solo.take()).toEqual([])
  })

  test('withdraws an offer that has not reached the host yet', () => {
    const solo = offered()
    solo.core.step(sentBy('n2', 'n1', installRequest(3, 9, 2)))
    solo.core.installed(markAt(9, 2))
    solo.sync()
    expect(solo.readies.flatMap(({ install }) => install ?? [])).toEqual([])
  })

  test('is reported to the leader only once the new beginning of the log is synced (trap 1)', () => {
    const solo = offered()
    solo.core.installed(markAt(9, 2))
    solo.processReady()
    expect(solo.take()).toEqual([])
    expect(solo.status.persistedIndex).toBe(0)
    solo.sync()
    expect(solo.take()).toMatchObject([{ type: 'appendResponse', to: 'n2', success: true, index: 9, term: 3 }])
  })

  test('is followed by entries, which are written after it in the same order', () => {
    const solo = offered()
    solo.core.installed(markAt(9, 2))
    solo.core.step(sentBy('n2', 'n1', appendOf(3, 9, 2, [3, 3], 10)))
    solo.sync()
    expect(solo.readies[0]).toMatchObject({ reset: { index: 9 }, entries: [{ index: 10 }, { index: 11 }] })
    expect(solo.readies[0]!.committed).toEqual({ first: 10, last: 10 })
    expect(ofType(solo.take(), 'appendResponse').map(({ index }) => index)).toEqual([9, 11])
    expect(solo.status).toMatchObject({ persistedIndex: 11, lastIndex: 11 })
  })

  test('removes an uncommitted end that is not the leader’s, whether that end is longer or not', () => {
    for (const tail of [2, 12]) {
      const solo = offered({ terms: [1, 1, ...Array.from({ length: tail }, () => 1)], hardState: { commit: 2 } })
      expect(solo.core.installed(markAt(9, 2))).toBe(true)
      solo.sync()
      expect(solo.log).toEqual([])
      expect(solo.base).toEqual({ index: 9, term: 2 })
      expect(solo.status).toMatchObject({ lastIndex: 9, commitIndex: 9 })
    }
  })

  test('changes only what is offered to others if the entry has come by itself meanwhile', () => {
    const solo = offered()
    solo.receive('n2', appendOf(3, 3, 1, [2, 2, 2, 2, 2, 2, 3]))
    expect(solo.core.installed(markAt(9, 2))).toBe(false)
    solo.sync()
    expect(solo.status).toMatchObject({ lastIndex: 10, firstIndex: 1, commitIndex: 9, checkpointIndex: 9 })
    expect(solo.committed.at(-1)).toBe(9)
  })

  test('is outdated when the log has passed it, so that no committed entry is ever lost to a checkpoint', () => {
    const solo = offered({ terms: [1, 1, 1, 1, 1, 1, 1, 1, 2, 2, 2], hardState: { commit: 11 } })
    expect(solo.core.installed(markAt(9, 2))).toBe(false)
    expect(solo.core.installed(markAt(11, 2))).toBe(false)
    expect(solo.status).toMatchObject({ lastIndex: 11, commitIndex: 11, firstIndex: 1 })
    expect(solo.core.installed(markAt(12, 2))).toBe(true)
  })

  test('brings the members that were in effect at its entry', () => {
    const solo = offered()
    const voters = ['n1', 'n4'].map((id) => ({ id, incarnation: `${id}.1` }))
    const data = encodeMembership({ clusterId: 'cluster', voters, votersOutgoing: [], learners: [] })
    solo.core.installed({ ...markAt(9, 2), membership: { index: 7, term: 2, type: EntryType.membership, data } })
    solo.sync()
    expect(solo.status.membership!.voters.map(({ id }) => id)).toEqual(['n1', 'n4'])
    expect(ofType(solo.ticks(300), 'voteRequest').map(({ to }) => to)).toEqual(expect.arrayContaining(['n4']))
    expect(solo.core.mark(9).membership.index).toBe(7)
  })

  test('ends a campaign, which was based on the former log and its members', () => {
    const solo = offered()
    while (solo.status.role === 'follower') solo.ticks(1)
    expect(solo.core.installed(markAt(9, 2))).toBe(true)
    solo.sync()
    expect(solo.status).toMatchObject({ role: 'follower', leader: undefined, lastIndex: 9 })
  })

  test('is never installed on a leader, which has every committed entry', () => {
    const leader = compactedLeader()
    expect(() => leader.core.installed(markAt(20, 2))).toThrow('a leader lacks')
  })
})

describe('a member that starts from a checkpoint', () => {
  test('applies the entries after the checkpoint, and counts those before it as committed', () => {
    const solo = new Solo({ terms: [1, 1, 1, 1, 1], base: 2, checkpoint: 3, hardState: { commit: 4 } })
    expect(solo.readies.flatMap((ready) => ready.committed ?? [])).toEqual([{ first: 4, last: 4 }])
    expect(solo.status).toMatchObject({ firstIndex: 3, checkpointIndex: 3, appliedIndex: 4, commitIndex: 4 })
    expect(solo.status.membership!.voters).toHaveLength(3)
  })

  test('takes from its log only the memberships after the checkpoint', () => {
    const solo = new Solo({ terms: [1, 1, 1], checkpoint: 2 })
    expect(solo.status.membership!.voters).toHaveLength(3)
    expect(solo.core.mark(2).membership).toMatchObject({ index: 1 })
  })

  test('ignores the stored commit index if it is in doubt, since that index may mean entries that are lost', () => {
    const solo = new Solo({ terms: [1, 1, 1, 1], checkpoint: 2, hardState: { commit: 4 }, doubt: 7 })
    expect(solo.status).toMatchObject({ commitIndex: 2, appliedIndex: 2 })
  })

  test('knows a term that only the checkpoint names, since checkpoint and hard state are synced apart', () => {
    const solo = new Solo({ terms: [1, 1, 3], base: 3, hardState: { term: 2, vote: 'n2' } })
    expect(solo.status.term).toBe(3)
    expect(ofType(solo.receive('n3', voteRequest(3, 3, 3)), 'voteResponse')).toMatchObject([{ granted: true, term: 3 }])
  })
})

describe('a cluster whose logs are compacted', () => {
  /** A cluster with about fifteen entries. Only the victim, which is down, still needs the first ones. */
  function aheadOf(victim: string): Cluster {
    const cluster = new Cluster(TRIO, { logs: logsOf([1]), tuning: { electionTicks: 10, heartbeatTicks: 2 } })
    cluster.elect()
    cluster.crash(victim)
    cluster.elect()
    for (let i = 0; i < 12; i++) {
      cluster.propose(`${i}`)
      cluster.tick()
    }
    cluster.tick(5)
    for (const node of cluster.nodes.values()) {
      if (!node.isUp) continue
      cluster.checkpoint(node.id)
      cluster.compact(node.id, node.status.checkpointIndex)
      cluster.compactDisk(node.id, node.status.checkpointIndex)
    }
    return cluster
  }

  test('brings back a member that was gone too long, and continues with it', () => {
    const cluster = aheadOf('n3')
    cluster.restart('n3')
    cluster.tick(20)
    const victim = cluster.node('n3')
    expect(victim.offer).toMatchObject({ mark: { index: cluster.leader!.status.checkpointIndex } })
    expect(victim.applied.length).toBeLessThan(5)
    expect(cluster.fetch('n3')).toBe(true)
    expect(cluster.install('n3')).toBe(true)
    cluster.propose('after')
    cluster.tick(5)
    expect(victim.appliedTexts).toEqual(cluster.leader!.appliedTexts)
    expect(victim.appliedTexts.at(-1)).toBe('after')
    expect(cluster.leader!.status.peers.find(({ id }) => id === 'n3')).toMatchObject({ mode: 'replicate' })
  })

  test('a member that died between its checkpoint and its log starts from the checkpoint', () => {
    const cluster = aheadOf('n3')
    cluster.restart('n3')
    cluster.tick(20)
    cluster.fetch('n3')
    cluster.crash('n3')
    cluster.restart('n3')
    expect(cluster.node('n3').status).toMatchObject({ lastIndex: cluster.leader!.status.checkpointIndex })
    cluster.propose('after')
    cluster.tick(20)
    expect(cluster.node('n3').appliedTexts).toEqual(cluster.leader!.appliedTexts)
  })

  test('a member keeps its old log on disk until the new beginning is synced, and confirms nothing before', () => {
    const cluster = aheadOf('n3')
    cluster.restart('n3')
    cluster.tick(20)
    const victim = cluster.node('n3')
    const { lastIndex } = victim.status
    victim.isDiskHeld = true
    cluster.fetch('n3')
    cluster.install('n3')
    cluster.tick(2)
    expect(cluster.leader!.status.peers.find(({ id }) => id === 'n3')!.matchIndex).toBeLessThanOrEqual(lastIndex)
    expect(victim.base.index).toBe(0)
    expect(victim.written).toEqual([])
  })

  test('can elect a member that was installed, and this member serves others from its checkpoint', () => {
    const cluster = aheadOf('n3')
    cluster.restart('n3')
    cluster.tick(20)
    cluster.fetch('n3')
    cluster.install('n3')
    cluster.tick(5)
    const [lost, kept] = cluster.leader!.id === 'n1' ? ['n1', 'n2'] : ['n2', 'n1']
    cluster.crash(lost)
    cluster.campaign('n3')
    cluster.tickUntil('n3 leads', () => cluster.leader?.id === 'n3' && cluster.leader.status.established)
    for (let i = 0; i < 3; i++) cluster.propose(`more ${i}`)
    cluster.tick(5)
    expect(cluster.node(kept!).appliedTexts).toEqual(cluster.node('n3').appliedTexts)
    expect(cluster.node('n3').appliedTexts.at(-1)).toBe('more 2')
  })

  test('a follower ignores old entries that arrive late', () => {
    const cluster = aheadOf('n3')
    const late = { ...appendOf(cluster.leader!.status.term, 1, 1, []), entries: [textEntry(2, 1, 'old')] }
    const [follower] = cluster.followers().filter((node) => node.isUp)
    const { id } = cluster.leader!
    const before = follower!.status
    cluster.deliverOne(sentBy(id, follower!.id, late))
    cluster.settle()
    expect(follower!.status).toMatchObject({ lastIndex: before.lastIndex, commitIndex: before.commitIndex })
  })
})
