/**
 * Leadership transfer (dissertation §3.10): what the leader does until its successor leads, and which votes the
 * successor gets.
 */
import { describe, expect, test } from 'vitest'
import { Cluster } from './support/cluster.ts'
import { heartbeat, leaderOf, ofType, Solo, TRIO, voteRequest } from './support/solo.ts'

const TUNING = { electionTicks: 10, heartbeatTicks: 2 }

function established() {
  const leader = leaderOf()
  for (const from of ['n2', 'n3']) leader.accepts(from, 2)
  leader.take()
  return leader
}

describe('a leader that transfers leadership', () => {
  test('makes the named member the leader within a few messages, in the next term', () => {
    const cluster = new Cluster(TRIO, { tuning: TUNING })
    const former = cluster.elect()
    const { term } = former.status
    const [target] = cluster.followers()
    expect(former.core.transferLeadership(target!.id)).toBe(true)
    cluster.settle()
    expect(target!.status).toMatchObject({ role: 'leader', term: term + 1, established: true })
    for (const node of cluster.nodes.values()) expect(node.status.leader).toBe(target!.id)
  })

  test('brings its target up to its own log first, and accepts no proposals meanwhile', () => {
    const leader = established()
    leader.propose('a')
    leader.sync()
    expect(leader.core.transferLeadership('n2')).toBe(true)
    leader.processReady()
    expect(ofType(leader.take(), 'timeoutNow')).toEqual([])
    expect(leader.propose('b')).toBeUndefined()
    expect(leader.core.changeMembership({ type: 'remove', id: 'n3' })).toBe('changePending')
    expect(leader.status.transferee).toBe('n2')
    expect(ofType(leader.accepts('n2', 3), 'timeoutNow')).toMatchObject([{ to: 'n2', term: 2 }])
  })

  test('chooses the member with the most complete log if none is named', () => {
    const leader = established()
    leader.propose('a')
    leader.sync()
    leader.accepts('n3', 3)
    expect(leader.core.transferLeadership()).toBe(true)
    leader.processReady()
    expect(ofType(leader.take(), 'timeoutNow')).toMatchObject([{ to: 'n3' }])
  })

  test('stays leader if no successor is elected within an election timeout', () => {
    const leader = established()
    leader.core.transferLeadership('n2')
    for (let i = 0; i < 6; i++) {
      leader.ticks(10)
      for (const from of ['n2', 'n3']) leader.receive(from, { type: 'heartbeatResponse', term: 2, round: 0 })
    }
    expect(leader.status).toMatchObject({ role: 'leader', transferee: undefined })
    expect(leader.propose('on')).toBeDefined()
  })

  test('aborts the transfer at once when the link to its target closes', () => {
    const leader = established()
    leader.core.transferLeadership('n2')
    leader.core.peerDown('n2')
    expect(leader.propose('on')).toBeDefined()
  })

  test('resends TimeoutNow, since messages can be lost', () => {
    const leader = established()
    leader.core.transferLeadership('n2')
    leader.sync()
    const sent = ofType(leader.take(), 'timeoutNow').length
    leader.ticks(10)
    const again = leader.receive('n2', { type: 'heartbeatResponse', term: 2, round: 0 })
    expect([sent, ofType(again, 'timeoutNow').length]).toEqual([1, 1])
  })

  test('rejects a second target, and ignores repeats of the first one', () => {
    const leader = established()
    expect(leader.core.transferLeadership('n2')).toBe(true)
    expect(leader.core.transferLeadership('n2')).toBe(true)
    expect(leader.core.transferLeadership('n3')).toBe(false)
  })

  test('does not transfer to a learner, a non-member, itself, a member in doubt, or one whose log is not known', () => {
    const leader = established()
    leader.core.changeMembership({ type: 'addLearner', member: { id: 'n4', incarnation: 'n4.1' } })
    leader.sync()
    for (const from of ['n2', 'n3', 'n4']) leader.accepts(from, 3)
    for (const id of ['n1', 'n4', 'n9']) expect(leader.core.transferLeadership(id)).toBe(false)
    leader.receive('n2', { type: 'heartbeatResponse', term: 2, round: 0, doubt: 7 })
    expect(leader.core.transferLeadership('n2')).toBe(false)
    leader.core.peerUp('n3')
    expect(leader.core.transferLeadership()).toBe(false)
  })

  test('must lead: any other member rejects', () => {
    expect(new Solo().core.transferLeadership()).toBe(false)
  })
})

describe('a member that receives TimeoutNow', () => {
  const timeoutNow = (term: number) => ({ type: 'timeoutNow', term }) as const

  test('campaigns at once, without a pre-vote, and marks its requests as a transfer', () => {
    const solo = new Solo()
    solo.receive('n2', heartbeat(1))
    const sent = solo.receive('n2', timeoutNow(1))
    expect(sent).toMatchObject([
      { type: 'voteRequest', pre: false, term: 2, transfer: true, to: 'n2' },
      { type: 'voteRequest', pre: false, term: 2, transfer: true, to: 'n3' },
    ])
  })

  test('does so only for the leader that it follows, in the term of that leader', () => {
    const solo = new Solo({ terms: [1, 3] })
    solo.receive('n2', heartbeat(3))
    expect(solo.receive('n3', timeoutNow(3))).toEqual([])
    expect(solo.receive('n2', timeoutNow(2))).toEqual([])
    expect(solo.status).toMatchObject({ role: 'follower', term: 3 })
  })

  test('gets votes from members within the leader’s lease, which other candidates do not get (dissertation §4.2.3)', () => {
    const solo = new Solo()
    solo.receive('n2', heartbeat(1))
    expect(solo.receive('n3', voteRequest(2, 1, 1))).toEqual([])
    expect(solo.receive('n3', { ...voteRequest(2, 1, 1), transfer: true })).toMatchObject([{ granted: true, term: 2 }])
  })

  test('gets no vote for a log that is behind, though the leader asked for the election (§5.4.1)', () => {
    const solo = new Solo({ terms: [1, 1] })
    solo.receive('n2', heartbeat(1))
    expect(solo.receive('n3', { ...voteRequest(2, 1, 1), transfer: true })).toMatchObject([{ granted: false }])
  })
})
