/**
 * Members whose disk may have lost synced state (trap 22): what they may still do, how their responses count, and how
 * the doubt ends. raft/roles/doubt.ts explains the rules. Cluster scenarios come first, then the rules one by one.
 */
import { describe, expect, test } from 'vitest'
import type { Message } from '../../raft/index.ts'
import { Cluster } from './support/cluster.ts'
import { heartbeat, leaderOf, ofType, Solo, TRIO, vote, voteRequest } from './support/solo.ts'
import type { TestNode } from './support/test-node.ts'

const FIVE = ['n1', 'n2', 'n3', 'n4', 'n5'] as const
const TUNING = { electionTicks: 10, heartbeatTicks: 2 }

function bootstrapped(ids: readonly string[] = TRIO): Cluster {
  const cluster = new Cluster(ids, { tuning: TUNING })
  cluster.elect()
  cluster.tick(3)
  return cluster
}

/** Crashes the node, makes it lose all but its first `kept` entries, and restarts it. */
function loseEntries(cluster: Cluster, node: TestNode, kept = 1): void {
  node.loseData(kept)
  cluster.restart(node.id)
}

describe('a cluster with a member in doubt', () => {
  test('counts that member again without any help, even when idle', () => {
    const cluster = bootstrapped()
    cluster.propose('a')
    cluster.settle()
    const [victim] = cluster.followers()
    loseEntries(cluster, victim!)
    cluster.tick(10)
    expect(victim!.status.doubt).toBe(0)
    expect(victim!.appliedTexts).toEqual(['a'])
    expect(cluster.leader!.status.peers.map(({ doubt }) => doubt)).toEqual([0, 0])
  })

  test('neither commits nor keeps a leader if it needs that member', () => {
    const cluster = bootstrapped()
    const leader = cluster.leader!
    const [victim, other] = cluster.followers()
    cluster.crash(other!.id)
    loseEntries(cluster, victim!)
    cluster.propose('a')
    cluster.tick(5)
    expect(leader.appliedTexts).toEqual([])
    expect(leader.status.peers.find(({ id }) => id === victim!.id)!.doubt).toBeGreaterThan(0)
    cluster.tick(30)
    expect(cluster.leader).toBeUndefined()
  })

  test('does not lose an entry that two members had, if one of them has lost it and the other one is down', () => {
    const cluster = bootstrapped()
    const leader = cluster.leader!
    const [victim, behind] = cluster.followers()
    cluster.isolate(behind!.id)
    cluster.propose('committed')
    cluster.settle()
    expect(leader.appliedTexts).toEqual(['committed'])
    cluster.crash(leader.id)
    loseEntries(cluster, victim!)
    cluster.heal()
    cluster.tick(300)
    expect(cluster.leader).toBeUndefined()
    cluster.restart(leader.id)
    cluster.elect()
    cluster.tick(10)
    for (const node of cluster.nodes.values()) expect(node.appliedTexts).toEqual(['committed'])
    expect(victim!.status.doubt).toBe(0)
  })

  test('has no leader while another member is down, since all voters must answer', () => {
    const cluster = bootstrapped()
    const [one, two, three] = [...cluster.nodes.values()]
    for (const node of [one, two, three]) cluster.crash(node!.id)
    loseEntries(cluster, one!)
    cluster.restart(two!.id)
    cluster.tick(200)
    expect(cluster.leader).toBeUndefined()
    cluster.restart(three!.id)
    cluster.elect()
    cluster.tick(5)
    expect(one!.status.doubt).toBe(0)
  })

  test.each([{ ids: TRIO }, { ids: FIVE }])(
    'comes back after a power loss that left all members in doubt: $ids',
    ({ ids }) => {
      const cluster = bootstrapped(ids)
      cluster.propose('a')
      cluster.tick(3)
      for (const node of cluster.nodes.values()) {
        // Every member is in doubt, although no entry is actually lost.
        node.loseData(node.log.length)
        cluster.restart(node.id)
      }
      cluster.elect()
      cluster.tick(5)
      for (const node of cluster.nodes.values()) {
        expect(node.status.doubt).toBe(0)
        expect(node.appliedTexts).toEqual(['a'])
      }
    },
  )

  test('makes progress without two of five members that are in doubt, and elects without them', () => {
    const cluster = bootstrapped(FIVE)
    const leader = cluster.leader!
    const [a, b] = cluster.followers()
    cluster.propose('a')
    cluster.settle()
    for (const node of [a, b]) node!.loseData(1)
    cluster.crash(leader.id)
    cluster.restart(leader.id)
    cluster.elect()
    for (const node of [a, b]) cluster.restart(node!.id)
    cluster.tick(10)
    for (const node of cluster.nodes.values()) expect(node.status.doubt).toBe(0)
  })

  test('with two of five in doubt and one dead commits nothing, and has no leader until the dead one is back', () => {
    const cluster = bootstrapped(FIVE)
    const leader = cluster.leader!
    const [a, b, dead] = cluster.followers()
    for (const node of [a, b]) loseEntries(cluster, node!)
    cluster.crash(dead!.id)
    cluster.propose('x')
    cluster.tick(5)
    expect(leader.appliedTexts).toEqual([])
    cluster.tick(100)
    expect(cluster.leader).toBeUndefined()
    cluster.restart(dead!.id)
    cluster.elect()
  })

  test('recovers if that member is the only one, since it is all voters itself', () => {
    const cluster = bootstrapped(['n1'])
    cluster.propose('a')
    cluster.settle()
    const [only] = [...cluster.nodes.values()]
    loseEntries(cluster, only!, 3)
    expect(only!.status.doubt).toBeGreaterThan(0)
    cluster.elect()
    cluster.tick(1)
    expect(only!.status.doubt).toBe(0)
    expect(only!.appliedTexts).toEqual(['a'])
  })

  test('bootstraps no new cluster if every log was lost', () => {
    const cluster = bootstrapped()
    for (const node of cluster.nodes.values()) loseEntries(cluster, node, 0)
    cluster.tick(300)
    expect(cluster.leader).toBeUndefined()
    for (const node of cluster.nodes.values()) expect(node.status).toMatchObject({ lastIndex: 0, elections: 0 })
  })

  test('that is new can be bootstrapped by all members, and entry 1 ends the doubt', () => {
    const cluster = new Cluster(TRIO)
    const victim = cluster.node('n2')
    loseEntries(cluster, victim, 0)
    cluster.elect()
    cluster.tick(20)
    expect(victim.status).toMatchObject({ doubt: 0, isVoter: true })
    expect(cluster.leader!.status.membership!.voters.map(({ id }) => id)).toEqual([...TRIO])
  })

  test('that is new can be bootstrapped by a member in doubt', () => {
    const cluster = new Cluster(TRIO)
    for (const node of cluster.nodes.values()) loseEntries(cluster, node, 0)
    cluster.elect()
    cluster.tick(20)
    for (const node of cluster.nodes.values()) expect(node.status.doubt).toBe(0)
  })

  test('needs the votes of all voters of both lists during a change of members', () => {
    const cluster = bootstrapped()
    cluster.add('n4')
    cluster.leader!.core.changeMembership({ type: 'addLearner', member: { id: 'n4', incarnation: 'n4.1' } })
    cluster.tick(5)
    const leader = cluster.leader!
    const [victim, other] = cluster.followers()
    // The joint membership reaches all members, but it is not committed, since no responses come back.
    cluster.drop = ({ type }) => type === 'appendResponse'
    expect(leader.core.changeMembership({ type: 'promote', id: 'n4' })).toMatchObject({})
    cluster.settle()
    for (const node of cluster.nodes.values()) expect(node.status.membership!.votersOutgoing).toHaveLength(3)
    for (const node of cluster.nodes.values()) cluster.crash(node.id)
    cluster.drop = () => false
    // n1, n2 and n3 would be a majority of both lists. But one of them is in doubt, and another one is down.
    victim!.loseData(victim!.log.length)
    for (const id of [victim!.id, leader.id, 'n4']) cluster.restart(id)
    cluster.crash(other!.id)
    cluster.tick(200)
    expect(cluster.leader).toBeUndefined()
    cluster.restart(other!.id)
    cluster.elect()
    cluster.tick(10)
    expect(victim!.status).toMatchObject({ doubt: 0, isVoter: true })
    expect(cluster.leader!.status.membership!.votersOutgoing).toEqual([])
  })

  test('promotes no learner that is in doubt', () => {
    const leader = leaderOf()
    leader.accepts('n2', 2)
    leader.core.changeMembership({ type: 'addLearner', member: { id: 'n4', incarnation: 'n4.1' } })
    leader.sync()
    leader.accepts('n2', 3)
    leader.receive('n4', {
      type: 'appendResponse',
      term: 2,
      success: true,
      index: 3,
      hintIndex: 0,
      hintTerm: 0,
      doubt: 5,
    })
    expect(leader.core.changeMembership({ type: 'promote', id: 'n4' })).toBe('notCaughtUp')
  })
})

describe('what a leader counts', () => {
  const accepted = (index: number, doubt: number) =>
    ({ type: 'appendResponse', term: 2, success: true, index, hintIndex: 0, hintTerm: 0, doubt }) as const

  function established(): Solo {
    const leader = leaderOf()
    leader.accepts('n2', 2)
    leader.take()
    return leader
  }

  test('a leader resets the progress of a peer that reports a doubt, and drops late responses from before the loss', () => {
    const leader = established()
    leader.propose('a')
    leader.sync()
    leader.receive('n2', { type: 'heartbeatResponse', term: 2, round: 0, doubt: 5 })
    expect(leader.status.peers[0]).toMatchObject({ id: 'n2', matchIndex: 0, mode: 'probe', doubt: 5 })
    leader.receive('n2', accepted(3, 0))
    expect(leader.status).toMatchObject({ commitIndex: 2 })
    leader.receive('n2', accepted(3, 5))
    expect(leader.status.commitIndex).toBe(2)
    expect(leader.status.peers[0]).toMatchObject({ matchIndex: 3, doubt: 5 })
  })

  test('a peer counts again once it holds an entry that was appended after its return and committed by others', () => {
    const leader = established()
    leader.receive('n2', { type: 'heartbeatResponse', term: 2, round: 0, doubt: 5 })
    // The leader appended entry 3 for this purpose when it learned of the doubt.
    leader.receive('n2', accepted(2, 5))
    expect(ofType(leader.ticks(10), 'heartbeat').find(({ to }) => to === 'n2')).toMatchObject({ trusted: 0 })
    leader.accepts('n3', 3)
    expect(leader.status.commitIndex).toBe(3)
    expect(ofType(leader.ticks(10), 'heartbeat').find(({ to }) => to === 'n2')).toMatchObject({ trusted: 0 })
    leader.receive('n2', accepted(3, 5))
    expect(ofType(leader.ticks(10), 'heartbeat').find(({ to }) => to === 'n2')).toMatchObject({ trusted: 5 })
    leader.propose('with it')
    leader.sync()
    leader.receive('n2', accepted(4, 0))
    expect(leader.status.commitIndex).toBe(4)
  })

  test('an earlier entry does not end the doubt, though it is committed', () => {
    const leader = established()
    leader.propose('a')
    leader.sync()
    leader.receive('n2', { type: 'heartbeatResponse', term: 2, round: 0, doubt: 5 })
    leader.accepts('n3', 3)
    leader.receive('n2', accepted(3, 5))
    expect(ofType(leader.ticks(10), 'heartbeat').find(({ to }) => to === 'n2')).toMatchObject({ trusted: 0 })
  })

  test('a peer that loses data again is in doubt again, and responses from between the two losses are dropped', () => {
    const leader = established()
    leader.receive('n2', { type: 'heartbeatResponse', term: 2, round: 0, doubt: 5 })
    leader.receive('n2', { type: 'heartbeatResponse', term: 2, round: 0, doubt: 6 })
    leader.accepts('n3', 4)
    leader.receive('n2', accepted(4, 5))
    expect(leader.status.peers[0]).toMatchObject({ matchIndex: 0, doubt: 6 })
    expect(ofType(leader.ticks(10), 'heartbeat').find(({ to }) => to === 'n2')).toMatchObject({ trusted: 0 })
  })

  test('heartbeat responses of a peer in doubt do not keep the lease', () => {
    const leader = established()
    for (let i = 0; i < 3; i++) {
      leader.ticks(30)
      leader.receive('n2', { type: 'heartbeatResponse', term: 2, round: 0, doubt: 5 })
    }
    expect(leader.status.role).toBe('follower')
  })

  test('heartbeat responses of a peer in doubt confirm no read', () => {
    const leader = established()
    leader.core.readIndex(1)
    leader.processReady()
    leader.receive('n2', { type: 'heartbeatResponse', term: 2, round: 1, doubt: 5 })
    expect(leader.readies.flatMap(({ reads }) => reads)).toEqual([])
    leader.receive('n3', { type: 'heartbeatResponse', term: 2, round: 1 })
    expect(leader.readies.flatMap(({ reads }) => reads)).toHaveLength(1)
  })
})

describe('votes in doubt', () => {
  test('count only when all voters grant, in the vote as well as in the pre-vote', () => {
    const solo = new Solo()
    solo.ticks(60)
    solo.receive('n2', { ...vote(2, true, true), doubt: 5 })
    expect(solo.status.role).toBe('preCandidate')
    solo.receive('n3', vote(2, true, true))
    expect(solo.status.role).toBe('candidate')
    const other = new Solo()
    other.ticks(60)
    other.receive('n2', vote(2, true, true))
    other.receive('n2', { ...vote(2, true), doubt: 5 })
    expect(other.status.role).toBe('candidate')
    other.receive('n3', vote(2, true))
    expect(other.status.role).toBe('leader')
  })

  test('a candidate gets no pre-vote for a term in which it has the vote already: it has lost state, and may have led that term', () => {
    // Messages that it sent as the leader of that term may still arrive. If it led the term again, they would be taken
    // for new ones.
    const solo = new Solo()
    expect(solo.receive('n2', voteRequest(2, 1, 1))).toMatchObject([{ granted: true }])
    expect(solo.receive('n2', voteRequest(2, 1, 1, true))).toMatchObject([{ granted: false }])
    expect(solo.receive('n2', voteRequest(3, 1, 1, true))).toMatchObject([{ granted: true }])
  })

  test('two members in doubt and one rejection elect no leader, since the member that rejects may hold what the two lost', () => {
    const solo = new Solo({ ids: FIVE })
    solo.ticks(60)
    for (const from of ['n2', 'n3']) solo.receive(from, { ...vote(2, true, true), doubt: 5 })
    solo.receive('n4', vote(2, true, true))
    expect(solo.status.role).toBe('preCandidate')
    solo.receive('n5', vote(1, false, true))
    expect(solo.status.role).toBe('follower')
  })

  test('a vote that was lost and given again makes no second leader of a term', () => {
    // n2 is a candidate of term 2, and n3's vote for it is in flight. Then n3 loses that vote. n1 had requested
    // pre-votes before all this.
    const cluster = new Cluster(TRIO, { tuning: TUNING })
    cluster.elect()
    cluster.tick(3)
    for (const { id } of cluster.nodes.values()) {
      cluster.crash(id)
      cluster.restart(id)
    }
    const [n1, n2, n3] = [...cluster.nodes.values()]
    const late = (from: string) => {
      const kept = cluster.network.filter((message) => message.from === from)
      cluster.network.length = 0
      return kept
    }
    const pump = (node: TestNode) => {
      while (cluster.processReady(node.id)) while (cluster.sync(node.id));
      while (cluster.sync(node.id));
    }
    cluster.tickAlone('n1', 20)
    pump(n1!)
    const asked = late('n1')
    cluster.deliverOne(asked.find(({ to }) => to === 'n2')!)
    pump(n2!)
    const answered = late('n2')
    cluster.tickAlone('n2', 20)
    pump(n2!)
    cluster.deliverOne(late('n2').find(({ to }) => to === 'n3')!)
    pump(n3!)
    for (const message of late('n3')) cluster.deliverOne(message)
    pump(n2!)
    cluster.deliverOne(late('n2').find(({ to }) => to === 'n3')!)
    pump(n3!)
    const voted = late('n3')
    expect(ofType(voted, 'voteResponse')).toMatchObject([
      { to: 'n2', granted: true, pre: false, term: n2!.status.term },
    ])
    loseEntries(cluster, n3!, 2)
    cluster.deliverOne(asked.find(({ to }) => to === 'n3')!)
    pump(n3!)
    for (const message of [...answered, ...late('n3')]) cluster.deliverOne(message)
    pump(n1!)
    for (const message of late('n1')) cluster.deliverOne(message)
    pump(n3!)
    for (const message of [...voted, ...late('n3')]) cluster.deliverOne(message)
    cluster.settle()
    expect(n2!.roles.some(({ role }) => role === 'leader')).toBe(true)
    expect(n1!.roles.some(({ role }) => role === 'leader')).toBe(false)
    cluster.tick(20)
    expect(n3!.status.doubt).toBe(0)
  })

  test('a vote that was granted before the candidate lost data does not count, since it was given to a log that is gone', () => {
    // A voter votes for a candidate that holds a committed entry which the third member lacks. The responses arrive
    // after the candidate has lost the entry and its own vote.
    const cluster = bootstrapped()
    const { id: one } = cluster.leader!
    const [voter, other] = cluster.followers().map(({ id }) => id) as [string, string]
    cluster.isolate(other)
    const kept = cluster.node(other).status.lastIndex
    cluster.propose('committed')
    cluster.settle()
    cluster.heal()
    for (const { id } of cluster.nodes.values()) {
      cluster.crash(id)
      cluster.restart(id)
    }
    /** Returns what the node sends after all its writes. */
    const takeSent = (id: string) => {
      while (cluster.processReady(id)) while (cluster.sync(id));
      while (cluster.sync(id));
      return cluster.network.splice(0)
    }
    const campaign = (id: string) => {
      cluster.tickAlone(id, 20)
      return takeSent(id)
    }
    const deliver = (to: string, messages: readonly Message[]) => {
      for (const message of messages) if (message.to === to) cluster.deliverOne(message)
      return takeSent(to)
    }
    const asked = campaign(one)
    const late = deliver(voter, asked)
    late.push(...deliver(voter, deliver(one, deliver(other, asked))))
    expect(late).toMatchObject([
      { type: 'voteResponse', to: one, granted: true, pre: true },
      { type: 'voteResponse', to: one, granted: true, pre: false },
    ])
    loseEntries(cluster, cluster.node(one), kept)
    const stood = deliver(one, [late[0]!, ...deliver(other, campaign(one))])
    deliver(one, [late[1]!, ...deliver(other, stood)])
    expect(cluster.node(one).roles.map(({ role }) => role)).not.toContain('leader')
    cluster.elect()
    cluster.tick(20)
    for (const node of cluster.nodes.values()) expect(node.appliedTexts).toEqual(['committed'])
  })

  test('a leader that all members elected counts those in doubt at once, and ends their doubts when its first entry is committed', () => {
    const solo = new Solo()
    solo.ticks(60)
    for (const pre of [true, false]) {
      solo.receive('n2', { ...vote(2, true, pre), doubt: 5 })
      solo.receive('n3', { ...vote(2, true, pre), doubt: 6 })
    }
    expect(solo.status.role).toBe('leader')
    expect(ofType(solo.ticks(10), 'heartbeat')).toMatchObject([{ trusted: 0 }, { trusted: 0 }])
    const accepted = { type: 'appendResponse', term: 2, success: true, index: 2, hintIndex: 0, hintTerm: 0 } as const
    solo.receive('n2', { ...accepted, doubt: 5 })
    expect(solo.status.commitIndex).toBe(2)
    expect(ofType(solo.ticks(10), 'heartbeat')).toMatchObject([
      { to: 'n2', trusted: 5 },
      { to: 'n3', trusted: 0 },
    ])
  })

  test('a leader that only a majority elected does not count members in doubt, though they voted for it', () => {
    const solo = new Solo({ ids: FIVE })
    solo.ticks(60)
    for (const pre of [true, false]) {
      solo.receive('n2', { ...vote(2, true, pre), doubt: 5 })
      solo.receive('n3', vote(2, true, pre))
      solo.receive('n4', vote(2, true, pre))
    }
    expect(solo.status.role).toBe('leader')
    const accepted = { type: 'appendResponse', term: 2, success: true, index: 2, hintIndex: 0, hintTerm: 0 } as const
    solo.receive('n2', { ...accepted, doubt: 5 })
    solo.accepts('n3', 2)
    expect(solo.status.commitIndex).toBe(0)
    solo.accepts('n4', 2)
    expect(solo.status.commitIndex).toBe(2)
  })
})

describe('a member in doubt', () => {
  const inDoubt = (terms: readonly number[], hardState = {}) => new Solo({ terms, hardState, doubt: 5 })

  test('votes, appends and responds as usual, and reports its doubt', () => {
    const solo = inDoubt([1])
    expect(solo.receive('n2', voteRequest(2, 1, 1))).toMatchObject([{ granted: true, doubt: 5 }])
    expect(solo.readies.at(-1)!.hardState).toMatchObject({ term: 2, vote: 'n2' })
    expect(solo.receive('n3', voteRequest(2, 9, 1))).toMatchObject([{ granted: false, doubt: 5 }])
    expect(solo.receive('n2', heartbeat(2))).toMatchObject([{ type: 'heartbeatResponse', doubt: 5 }])
    const entries = [{ index: 2, term: 2, type: 0, data: new Uint8Array(0) }] as const
    const append = { type: 'appendRequest', term: 2, prevIndex: 1, prevTerm: 1, entries, commit: 0 } as const
    expect(solo.receive('n2', append)).toMatchObject([{ success: true, doubt: 5 }])
    expect(solo.receive('n2', { ...append, prevIndex: 9 })).toMatchObject([{ success: false, doubt: 5 }])
    expect(solo.receive('n3', heartbeat(1))).toMatchObject([{ success: false, doubt: 5 }])
  })

  test('accepts a commit index only with an append that matches its log', () => {
    const solo = inDoubt([1, 1, 1], { commit: 3 })
    expect(solo.status.commitIndex).toBe(0)
    // This is more than the member holds: the leader does not know yet what was lost.
    solo.receive('n2', heartbeat(1, 9))
    expect(solo.status.commitIndex).toBe(0)
    solo.receive('n2', { type: 'appendRequest', term: 1, prevIndex: 2, prevTerm: 1, entries: [], commit: 9 })
    expect(solo.status.commitIndex).toBe(2)
  })

  test('is trusted again when the leader names this doubt as over, and not when it names another one', () => {
    const solo = inDoubt([1])
    solo.receive('n2', { ...heartbeat(1), trusted: 4 })
    expect(solo.status.doubt).toBe(5)
    expect(solo.receive('n2', { ...heartbeat(1), trusted: 5 })).toMatchObject([{ doubt: 0 }])
    expect(solo.readies.map(({ trusted }) => trusted).filter((trusted) => trusted > 0)).toEqual([5])
    expect(solo.status.doubt).toBe(0)
  })

  test('that leads is trusted again once its own disk has the entry that the others committed, even in an idle cluster', () => {
    const solo = inDoubt([1])
    solo.ticks(60)
    for (const from of solo.others) solo.receive(from, { ...vote(2, true, true), asked: 5 })
    for (const from of solo.others) solo.receiveUnsynced(from, { ...vote(2, true), asked: 5 })
    expect(solo.status.role).toBe('leader')
    const accepted = { type: 'appendResponse', term: 2, success: true, index: 2, hintIndex: 0, hintTerm: 0 } as const
    for (const from of solo.others) solo.receiveUnsynced(from, accepted)
    expect(solo.status).toMatchObject({ commitIndex: 2, persistedIndex: 1, doubt: 5 })
    solo.sync()
    expect(solo.status.doubt).toBe(0)
    expect(solo.readies.map(({ trusted }) => trusted)).toContain(5)
  })

  test('does not take over from a leader', () => {
    const solo = inDoubt([1])
    solo.receive('n2', heartbeat(1))
    expect(solo.receive('n2', { type: 'timeoutNow', term: 1 })).toEqual([])
  })

  test('takes no part in a first election if its log is gone and its directory knows a cluster', () => {
    const solo = new Solo({ terms: [], doubt: 5, bootstrapped: true })
    expect(ofType(solo.ticks(200), 'voteRequest')).toEqual([])
    const request = { ...voteRequest(1, 0, 0), bootstrap: TRIO }
    expect(solo.receive('n2', request)).toMatchObject([{ granted: false, doubt: 5 }])
  })

  test('that has lost the record of its last term takes the term from its last entries, without a vote', () => {
    const solo = inDoubt([1, 4], { term: 2, vote: 'n3' })
    expect(solo.status.term).toBe(4)
    expect(solo.receive('n2', voteRequest(4, 2, 4))).toMatchObject([{ granted: true }])
  })
})

describe('a member whose directory is an older copy of itself', () => {
  /** Copies a follower's directory, lets the cluster continue, and puts the copy back. */
  function putBack(cluster: Cluster, count = 5): TestNode {
    const [victim] = cluster.followers()
    const restore = victim!.backUp()
    for (let at = 0; at < count; at++) cluster.propose(`later ${at}`)
    cluster.settle()
    cluster.crash(victim!.id)
    restore()
    return victim!
  }

  /** Restarts the node, and reports the new links to the others, as the mesh does. */
  function comesBack(cluster: Cluster, { id }: TestNode): void {
    cluster.restart(id)
    for (const node of cluster.nodes.values()) if (node.id !== id && node.isUp) node.core.peerUp(id)
  }

  test('learns this from the leader, is in doubt at once, and gets everything again', () => {
    const cluster = bootstrapped()
    const victim = putBack(cluster)
    comesBack(cluster, victim)
    cluster.tick(20)
    expect([victim.dataLossReports, victim.doubt]).toEqual([1, 0])
    expect(victim.appliedTexts).toEqual(cluster.leader!.appliedTexts)
    expect(victim.appliedTexts).toHaveLength(5)
  })

  test('elects no node that lacks an entry which the member had acknowledged', () => {
    const cluster = bootstrapped()
    const leader = cluster.leader!
    const behind = cluster.followers()[1]!
    cluster.isolate(behind.id)
    const victim = putBack(cluster, 1)
    expect(leader.appliedTexts).toEqual(['later 0'])
    comesBack(cluster, victim)
    // The leader dies as soon as the member knows of its loss, and before the leader could send anything again.
    cluster.tickUntil('the doubt', () => victim.doubt > 0)
    cluster.crash(leader.id)
    cluster.heal()
    cluster.tick(300)
    if (cluster.leader !== undefined) expect(cluster.leader.appliedTexts).toEqual(['later 0'])
    cluster.restart(leader.id)
    cluster.elect()
    cluster.tick(10)
    for (const node of cluster.nodes.values()) expect(node.appliedTexts).toEqual(['later 0'])
  })

  test('commits no entry of its own that has been replaced since', () => {
    const cluster = bootstrapped()
    const old = cluster.leader!
    const [one, two] = cluster.followers()
    // The leader has entries that no other member gets. Its directory is copied in this state.
    cluster.isolate(old.id)
    for (const text of ['lost 1', 'lost 2', 'lost 3', 'lost 4']) cluster.propose(text, old)
    cluster.settle()
    const restore = old.backUp()
    cluster.tickUntil('another leader', () => [one, two].some((node) => node!.status.role === 'leader'))
    cluster.heal()
    const leader = [one, two].find((node) => node!.status.role === 'leader')!
    cluster.propose('kept 1', leader)
    cluster.propose('kept 2', leader)
    cluster.tick(5)
    expect(old.appliedTexts).toEqual(['kept 1', 'kept 2'])
    cluster.crash(old.id)
    restore()
    expect(old.log.length).toBeGreaterThan(leader.log.length)
    comesBack(cluster, old)
    cluster.tick(20)
    for (const node of cluster.nodes.values()) expect(node.appliedTexts).toEqual(['kept 1', 'kept 2'])
  })

  test('learns this each time', () => {
    const cluster = bootstrapped()
    const [victim] = cluster.followers()
    const restore = victim!.backUp()
    for (const text of ['a', 'b', 'c']) {
      cluster.propose(text)
      cluster.settle()
      cluster.crash(victim!.id)
      restore()
      comesBack(cluster, victim!)
      cluster.tick(20)
      expect(victim!.doubt).toBe(0)
    }
    expect(victim!.dataLossReports).toBe(3)
    expect(victim!.appliedTexts).toEqual(['a', 'b', 'c'])
  })
})
