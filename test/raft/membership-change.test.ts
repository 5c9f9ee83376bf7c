/**
 * Changes of the members, as scenarios with whole clusters: learners, promotions, removals, replaced incarnations, and
 * the traps 15 to 20 on the way (§6 of the paper; dissertation §4.1–4.3).
 */
import { describe, expect, test } from 'vitest'
import {
  type Entry,
  EntryType,
  encodeMembership,
  type Membership,
  type MembershipChange,
  Raft,
} from '../../raft/index.ts'
import { Random } from '../support/random.ts'
import { Cluster } from './support/cluster.ts'
import { recoveredLog } from './support/entries.ts'
import { heartbeat, leaderOf, ofType, Solo, TRIO, voteRequest } from './support/solo.ts'
import type { TestNode } from './support/test-node.ts'

const TUNING = { electionTicks: 10, heartbeatTicks: 2 }
const member = (id: string, incarnation = 1) => ({ id, incarnation: `${id}.${incarnation}` })
const members = (...ids: string[]) => ids.map((id) => member(id))

function bootstrapped(ids: readonly string[] = TRIO): Cluster {
  const cluster = new Cluster(ids, { tuning: TUNING })
  cluster.elect()
  return cluster
}

function change(cluster: Cluster, asked: MembershipChange): unknown {
  const result = cluster.leader!.core.changeMembership(asked)
  cluster.settle()
  return typeof result === 'string' ? result : 'begun'
}

function membershipEntry(index: number, term: number, membership: Partial<Membership>): Entry {
  const data = encodeMembership({ clusterId: 'cluster', voters: [], votersOutgoing: [], learners: [], ...membership })
  return { index, term, type: EntryType.membership, data }
}

/** Adds n4 as a voter. */
function grow(cluster: Cluster): TestNode {
  const node = cluster.add('n4')
  change(cluster, { type: 'addLearner', member: member('n4') })
  cluster.tick(5)
  change(cluster, { type: 'promote', id: 'n4' })
  return node
}

test('three of five members elect a leader, though one of them knows another only by its former incarnation', () => {
  // y was wiped, and a, b, z and the new y promoted it again while x lagged. Now a and b are gone, and only the new y
  // can win.
  const ids = ['a', 'b', 'x', 'y', 'z']
  const voters = [...members('a', 'b', 'x', 'z'), member('y', 2)]
  const log = [
    membershipEntry(1, 1, { voters: members(...ids) }),
    membershipEntry(2, 1, { voters: members(...ids), learners: [member('y', 2)] }),
    membershipEntry(3, 1, { voters, votersOutgoing: members(...ids) }),
    membershipEntry(4, 1, { voters }),
  ]
  const held: Record<string, number> = { x: 1, y: 4, z: 3 }
  const nodes = new Map(
    Object.entries(held).map(([id, count], i) => {
      const recovered = recoveredLog({ term: 1, vote: '', commit: 1 }, log.slice(0, count))
      const incarnation = id === 'y' ? 'y.2' : `${id}.1`
      const generator = new Random(i + 1)
      const random = () => generator.fraction()
      return [id, new Raft({ id, incarnation, memberIds: ids, recovered, random, generateClusterId: () => 'cluster' })]
    }),
  )
  const leaders = () => [...nodes.values()].filter((node) => node.status().role === 'leader')
  for (let tick = 0; tick < 5_000 && leaders().length === 0; tick++) {
    for (const node of nodes.values()) node.tick()
    exchange(nodes)
  }
  expect(leaders()).toHaveLength(1)
})

/** Carries out all work and delivers all messages until nothing is left to do. */
function exchange(nodes: ReadonlyMap<string, Raft>): void {
  for (let isBusy = true; isBusy;) {
    isBusy = false
    for (const node of nodes.values()) {
      while (node.hasReady()) {
        const { messages, messagesAfterSync, token } = node.ready()
        if (token !== undefined) node.persisted(token)
        for (const message of [...messages, ...messagesAfterSync]) nodes.get(message.to)?.step(message)
        isBusy = true
      }
    }
  }
}

describe('learners', () => {
  test('get the log and heartbeats and learn of commits, after one plain entry', () => {
    const cluster = bootstrapped()
    cluster.propose('before')
    const n4 = cluster.add('n4')
    expect(change(cluster, { type: 'addLearner', member: member('n4') })).toBe('begun')
    cluster.tick(10)
    cluster.propose('after')
    cluster.settle()
    expect(n4.appliedTexts).toEqual(['before', 'after'])
    expect(n4.status).toMatchObject({ leader: cluster.leader!.id, isMember: true, isVoter: false })
    expect(n4.status.membership).toMatchObject({ votersOutgoing: [], learners: [member('n4')] })
  })

  test('do not count: neither for commits nor for the lease', () => {
    const cluster = bootstrapped()
    const leader = cluster.leader!
    cluster.add('n4')
    change(cluster, { type: 'addLearner', member: member('n4') })
    cluster.tick(5)
    for (const { id } of cluster.followers()) if (id !== 'n4') cluster.crash(id)
    cluster.propose('x')
    cluster.settle()
    expect(cluster.node('n4').written.length).toBe(leader.written.length)
    expect(leader.appliedTexts).toEqual([])
    cluster.tick(30)
    expect(leader.status.role).not.toBe('leader')
  })

  test('never campaign', () => {
    const cluster = bootstrapped()
    const n4 = cluster.add('n4')
    change(cluster, { type: 'addLearner', member: member('n4') })
    cluster.tick(5)
    for (const id of TRIO) cluster.crash(id)
    cluster.tick(200)
    expect(n4.status).toMatchObject({ role: 'follower', elections: 0 })
    expect(cluster.sent.some(({ type, from }) => type === 'voteRequest' && from === 'n4')).toBe(false)
  })

  test('answer vote requests, since a promoted learner may not know yet that it counts (trap 17)', () => {
    const solo = new Solo()
    const demoted = membershipEntry(2, 1, { voters: members('n2', 'n3'), learners: [member('n1')] })
    solo.receive('n2', { type: 'appendRequest', term: 1, prevIndex: 1, prevTerm: 1, entries: [demoted], commit: 1 })
    expect(solo.status).toMatchObject({ isVoter: false, isMember: true })
    solo.ticks(60)
    expect(solo.receive('n2', voteRequest(2, 2, 1))).toMatchObject([{ type: 'voteResponse', granted: true }])
  })

  test('come and go without a joint membership, and a new incarnation of a learner replaces the old one', () => {
    const cluster = bootstrapped()
    change(cluster, { type: 'addLearner', member: member('n4') })
    expect(change(cluster, { type: 'addLearner', member: member('n4') })).toBe('alreadyMember')
    change(cluster, { type: 'addLearner', member: member('n4', 2) })
    expect(cluster.leader!.status.membership!.learners).toEqual([member('n4', 2)])
    change(cluster, { type: 'remove', id: 'n4' })
    expect(cluster.leader!.status.membership!.learners).toEqual([])
    const memberships = cluster.leader!.log.filter(({ type }) => type === EntryType.membership)
    expect(memberships).toHaveLength(4)
  })
})

describe('a promotion', () => {
  test('goes through a joint membership, whose second half follows by itself', () => {
    const cluster = bootstrapped()
    const n4 = grow(cluster)
    cluster.tick(5)
    expect(n4.status).toMatchObject({ isVoter: true, isMember: true })
    const membership = n4.status.membership!
    expect(membership.voters.map(({ id }) => id).sort()).toEqual(['n1', 'n2', 'n3', 'n4'])
    expect(membership).toMatchObject({ votersOutgoing: [], learners: [] })
    cluster.propose('on')
    cluster.settle()
    expect(n4.appliedTexts).toEqual(['on'])
  })

  test.each([
    ['is silent', (cluster: Cluster) => cluster.isolate('n4')],
    ['has not answered yet', (cluster: Cluster) => cluster.crash('n4')],
  ])('of a learner that %s is rejected', (_, harm) => {
    const cluster = bootstrapped()
    cluster.add('n4')
    change(cluster, { type: 'addLearner', member: member('n4') })
    harm(cluster)
    cluster.tick(15)
    expect(change(cluster, { type: 'promote', id: 'n4' })).toBe('notCaughtUp')
  })

  test('of a learner that lacks more than a hundred committed entries is rejected until it has them', () => {
    const leader = leaderOf()
    leader.accepts('n2', 2)
    leader.core.changeMembership({ type: 'addLearner', member: member('n4') })
    leader.sync()
    leader.accepts('n2', 3)
    leader.accepts('n4', 3)
    for (let i = 0; i < 101; i++) leader.propose('x')
    leader.sync()
    leader.accepts('n2', 104)
    expect(leader.core.changeMembership({ type: 'promote', id: 'n4' })).toBe('notCaughtUp')
    leader.accepts('n4', 4)
    expect(leader.core.changeMembership({ type: 'promote', id: 'n4' })).toEqual({ term: 2, index: 105 })
  })

  test('of a voter or a non-member is rejected', () => {
    const cluster = bootstrapped()
    expect(change(cluster, { type: 'promote', id: 'n2' })).toBe('alreadyMember')
    expect(change(cluster, { type: 'promote', id: 'n9' })).toBe('unknownMember')
  })
})

describe('a joint membership', () => {
  /** n1 campaigns while the cluster is moving from n1, n2, n3 to n1, n4, n5. */
  function movingLeader(): Solo {
    const solo = new Solo({ terms: [1] })
    const joint = membershipEntry(2, 1, {
      voters: members('n1', 'n4', 'n5'),
      votersOutgoing: members('n1', 'n2', 'n3'),
    })
    solo.receive('n2', { type: 'appendRequest', term: 1, prevIndex: 1, prevTerm: 1, entries: [joint], commit: 1 })
    while (solo.status.role === 'follower') solo.ticks(1)
    return solo
  }

  const granted = (term: number, pre: boolean) => ({ type: 'voteResponse', term, pre, granted: true }) as const

  function elected(): Solo {
    const solo = movingLeader()
    for (const from of ['n2', 'n4']) solo.receive(from, granted(2, true))
    for (const from of ['n2', 'n4']) solo.receive(from, granted(2, false))
    expect(solo.status.role).toBe('leader')
    return solo
  }

  test('elects by a majority of each list', () => {
    const solo = movingLeader()
    for (const from of ['n2', 'n3']) solo.receive(from, granted(2, true))
    expect(solo.status.role).toBe('preCandidate')
    solo.receive('n4', granted(2, true))
    for (const from of ['n4', 'n5']) solo.receive(from, granted(2, false))
    expect(solo.status.role).toBe('candidate')
    solo.receive('n3', granted(2, false))
    expect(solo.status.role).toBe('leader')
  })

  test('elects with a member in doubt only if all voters of both lists grant', () => {
    const solo = movingLeader()
    solo.receive('n2', { ...granted(2, true), doubt: 5 })
    for (const from of ['n4', 'n5']) solo.receive(from, granted(2, true))
    expect(solo.status.role).toBe('preCandidate')
    solo.receive('n3', granted(2, true))
    expect(solo.status.role).toBe('candidate')
  })

  test.each([
    ['n2', 'n3'],
    ['n4', 'n5'],
  ])('commits nothing by a majority of one list alone (%s and %s)', (one, other) => {
    const solo = elected()
    for (const from of [one, other]) solo.accepts(from, 3)
    expect(solo.status.commitIndex).toBe(1)
    solo.accepts(one === 'n2' ? 'n4' : 'n2', 3)
    expect(solo.status.commitIndex).toBe(3)
  })

  test('is ended by the next leader too, once it has committed an entry of its own term', () => {
    const solo = elected()
    expect(solo.status.membership!.votersOutgoing).toHaveLength(3)
    for (const from of ['n2', 'n4']) solo.accepts(from, 3)
    expect(solo.status.membership).toMatchObject({ voters: members('n1', 'n4', 'n5'), votersOutgoing: [] })
    expect(solo.log.at(-1)).toMatchObject({ index: 4, term: 2, type: EntryType.membership })
  })

  test('counts two incarnations of one id separately', () => {
    const solo = new Solo({ terms: [1] })
    const voters = [member('n1'), member('n2', 2), member('n3')]
    const joint = membershipEntry(2, 1, { voters, votersOutgoing: members('n1', 'n2', 'n3') })
    solo.receive('n3', { type: 'appendRequest', term: 1, prevIndex: 1, prevTerm: 1, entries: [joint], commit: 1 })
    while (solo.status.role === 'follower') solo.ticks(1)
    const envelope = { from: 'n2', to: 'n1', fromIncarnation: 'n2.2', toIncarnation: 'n1.1', doubt: 0 } as const
    solo.core.step({ ...envelope, asked: 0, ...granted(2, true) })
    expect(solo.status.role).toBe('preCandidate')
    solo.receive('n2', granted(2, true))
    solo.core.step({ ...envelope, asked: 0, ...granted(2, false) })
    solo.receive('n2', granted(2, false))
    solo.sync()
    expect(solo.status.role).toBe('leader')
    expect(solo.status.peers.map(({ incarnation }) => incarnation).sort()).toEqual(['n2.1', 'n2.2', 'n3.1'])
    const accepted = { type: 'appendResponse', term: 2, success: true, index: 3, hintIndex: 0, hintTerm: 0 } as const
    solo.core.step({ ...envelope, ...accepted })
    expect(solo.status.commitIndex).toBe(1)
    solo.accepts('n2', 3)
    expect(solo.status.commitIndex).toBe(3)
  })
})

describe('a wiped directory', () => {
  test('comes back as a learner, and takes the place of its former incarnation', () => {
    const cluster = bootstrapped()
    cluster.propose('kept')
    cluster.settle()
    const [wiped] = cluster.followers()
    wiped!.wipe(`${wiped!.id}.2`)
    cluster.restart(wiped!.id)
    expect(change(cluster, { type: 'addLearner', member: member(wiped!.id, 2) })).toBe('begun')
    cluster.tick(10)
    expect(wiped!.appliedTexts).toEqual(['kept'])
    expect(change(cluster, { type: 'promote', id: wiped!.id })).toBe('begun')
    cluster.tick(5)
    const { voters, votersOutgoing, learners } = cluster.leader!.status.membership!
    expect(voters).toContainEqual(member(wiped!.id, 2))
    expect(voters).toHaveLength(3)
    expect([...votersOutgoing, ...learners]).toEqual([])
    // The new member counts now, so the leader needs no other member.
    const third = cluster.followers().find((node) => node !== wiped)!
    cluster.crash(third.id)
    cluster.propose('with the new one')
    cluster.settle()
    expect(wiped!.status.commitIndex).toBe(cluster.leader!.status.lastIndex)
  })
})

describe('one change at a time (trap 15)', () => {
  test('a second change is rejected before the first one is committed', () => {
    const cluster = bootstrapped()
    const leader = cluster.leader!
    cluster.isolate(leader.id)
    change(cluster, { type: 'addLearner', member: member('n4') })
    expect(change(cluster, { type: 'addLearner', member: member('n5') })).toBe('changePending')
    cluster.heal()
    cluster.tick(3)
    expect(change(cluster, { type: 'addLearner', member: member('n5') })).toBe('begun')
  })

  test('a change is rejected as long as a joint membership has not ended', () => {
    const leader = leaderOf()
    leader.accepts('n2', 2)
    expect(leader.core.changeMembership({ type: 'remove', id: 'n3' })).toEqual({ term: 2, index: 3 })
    expect(leader.core.changeMembership({ type: 'remove', id: 'n2' })).toBe('changePending')
    leader.sync()
    leader.accepts('n2', 3)
    // The joint membership is committed, and the final one is in progress.
    expect(leader.log.at(-1)!.index).toBe(4)
    expect(leader.core.changeMembership({ type: 'remove', id: 'n2' })).toBe('changePending')
    leader.accepts('n2', 4)
    expect(leader.core.changeMembership({ type: 'remove', id: 'n2' })).toEqual({ term: 2, index: 5 })
  })

  test('a new leader first commits an entry of its own term (raft-dev erratum)', () => {
    // The new leader knows that its membership is committed. But another leader may have begun a change since.
    const leader = new Solo({ terms: [1], hardState: { commit: 1 } })
    leader.win()
    expect(leader.core.changeMembership({ type: 'remove', id: 'n3' })).toBe('changePending')
    leader.accepts('n2', 2)
    expect(leader.core.changeMembership({ type: 'remove', id: 'n3' })).toEqual({ term: 2, index: 3 })
  })

  test('only a leader changes anything', () => {
    const solo = new Solo()
    expect(solo.core.changeMembership({ type: 'remove', id: 'n3' })).toBe('notLeader')
  })
})

describe('a membership that is truncated from the log (trap 18)', () => {
  test('is no longer in effect on the follower that held it', () => {
    const solo = new Solo({ id: 'n3', terms: [1] })
    const removal = membershipEntry(2, 1, { voters: members('n1', 'n2'), votersOutgoing: members(...TRIO) })
    const end = membershipEntry(3, 1, { voters: members('n1', 'n2') })
    solo.receive('n1', {
      type: 'appendRequest',
      term: 1,
      prevIndex: 1,
      prevTerm: 1,
      entries: [removal, end],
      commit: 1,
    })
    expect(solo.status).toMatchObject({ isMember: false, isVoter: false })
    solo.receive('n2', { type: 'appendRequest', term: 2, prevIndex: 1, prevTerm: 1, entries: [], commit: 1 })
    const noop = { index: 2, term: 2, type: EntryType.noop, data: new Uint8Array(0) }
    solo.receive('n2', { type: 'appendRequest', term: 2, prevIndex: 1, prevTerm: 1, entries: [noop], commit: 1 })
    expect(solo.status).toMatchObject({ isMember: true, isVoter: true })
  })

  test('leaves the former leader and its cluster with the members from before', () => {
    const cluster = bootstrapped()
    const former = cluster.leader!
    cluster.isolate(former.id)
    former.core.changeMembership({ type: 'remove', id: cluster.followers()[0]!.id })
    cluster.tickUntil('another leads', () => cluster.leader !== former && cluster.leader?.status.established === true)
    cluster.heal()
    cluster.tick(10)
    expect(former.status.membership!.voters).toHaveLength(3)
    expect(former.status.membership!.votersOutgoing).toEqual([])
  })
})

describe('a removal', () => {
  test('of a follower: the follower learns of it, does not campaign and causes no election', () => {
    const cluster = bootstrapped()
    const leader = cluster.leader!
    const [gone] = cluster.followers()
    expect(change(cluster, { type: 'remove', id: gone!.id })).toBe('begun')
    cluster.tick(5)
    const { term } = leader.status
    expect(gone!.status).toMatchObject({ isMember: false, isVoter: false })
    expect(gone!.status.commitIndex).toBe(leader.status.commitIndex)
    // The leader has stopped sending to the removed member long ago.
    cluster.tick(300)
    expect(gone!.status).toMatchObject({ role: 'follower', elections: 0 })
    expect(leader.status).toMatchObject({ role: 'leader', term })
    cluster.sent.length = 0
    cluster.tick(20)
    expect(cluster.sent.filter(({ to }) => to === gone!.id)).toEqual([])
  })

  test('of a member that was away: the member asks for votes in vain, and then learns of its removal', () => {
    const cluster = bootstrapped()
    const leader = cluster.leader!
    const [gone] = cluster.followers()
    cluster.isolate(gone!.id)
    change(cluster, { type: 'remove', id: gone!.id })
    cluster.tick(300)
    expect(gone!.status.isMember).toBe(true)
    const { term } = leader.status
    cluster.heal()
    cluster.tick(60)
    expect(gone!.status).toMatchObject({ isMember: false, elections: 0 })
    expect(leader.status).toMatchObject({ role: 'leader', term })
  })

  test('of a leader: the leader leads until the removal is committed, without counting itself (trap 20)', () => {
    const leader = leaderOf()
    for (const from of ['n2', 'n3']) leader.accepts(from, 2)
    leader.core.changeMembership({ type: 'remove', id: 'n1' })
    leader.sync()
    for (const from of ['n2', 'n3']) leader.accepts(from, 3)
    expect(leader.status.membership).toMatchObject({ voters: members('n2', 'n3'), votersOutgoing: [] })
    leader.accepts('n2', 4)
    // n1's own disk and n2 are no majority of n2 and n3.
    expect(leader.status).toMatchObject({ role: 'leader', commitIndex: 3 })
    leader.ticks(1)
    expect(leader.status.role).toBe('leader')
    leader.accepts('n3', 4)
    expect(leader.status.commitIndex).toBe(4)
  })

  test('of a leader: the leader transfers leadership and steps down, so that no election timeout passes', () => {
    const cluster = bootstrapped()
    const former = cluster.leader!
    change(cluster, { type: 'remove', id: former.id })
    const ticks = cluster.tickUntil(
      'another leads',
      () => cluster.leader !== former && !!cluster.leader?.status.established,
    )
    expect(ticks).toBeLessThan(5)
    cluster.tick(10)
    expect(former.status).toMatchObject({ role: 'follower', isMember: false })
    cluster.propose('on')
    cluster.tick(3)
    expect(cluster.leader!.appliedTexts).toEqual(['on'])
  })

  test('is rejected if the remaining voters could not commit it, since it could not be reverted either', () => {
    const leader = leaderOf()
    leader.accepts('n3', 2)
    const beat = { type: 'heartbeatResponse', term: leader.status.term, round: 0 } as const
    for (let tick = 0; tick < 200; tick++) {
      leader.ticks(1)
      leader.receive('n3', beat)
    }
    // n2 is dead. Without n3, only the leader would be left of n1 and n2.
    expect(leader.core.changeMembership({ type: 'remove', id: 'n3' })).toBe('quorumAtRisk')
    expect(leader.core.changeMembership({ type: 'remove', id: 'n2' })).toMatchObject({ index: 3 })
  })

  test('of a leader whose successor does not come: the leader steps down after an election timeout', () => {
    const leader = leaderOf()
    for (const from of ['n2', 'n3']) leader.accepts(from, 2)
    leader.core.changeMembership({ type: 'remove', id: 'n1' })
    leader.sync()
    for (const from of ['n2', 'n3']) leader.accepts(from, 3)
    for (const from of ['n2', 'n3']) leader.accepts(from, 4)
    expect(ofType(leader.ticks(1), 'timeoutNow')).toHaveLength(1)
    leader.ticks(58)
    expect(leader.status.role).toBe('leader')
    leader.ticks(2)
    expect(leader.status.role).toBe('follower')
    expect(leader.ticks(500)).toEqual([])
  })

  test('that is not committed leaves the removed member the right to campaign, since only its log may be able to win', () => {
    const cluster = bootstrapped()
    const former = cluster.leader!
    const [one, other] = cluster.followers()
    // The joint membership is committed. Only the leader holds the next one, in which the leader is missing.
    change(cluster, { type: 'remove', id: other!.id })
    cluster.tick(3)
    cluster.drop = ({ type, to }) =>
      type === 'appendRequest' && to === one!.id && former.status.membership!.votersOutgoing.length === 0
    former.core.changeMembership({ type: 'remove', id: former.id })
    cluster.settle()
    cluster.propose('only here')
    cluster.settle()
    expect([former.status.isVoter, one!.status.isVoter]).toEqual([false, true])
    cluster.drop = () => false
    cluster.crash(former.id)
    cluster.restart(former.id)
    cluster.tickUntil('the other leads', () => one!.status.role === 'leader' && one!.status.established)
    expect(one!.appliedTexts).toEqual(['only here'])
    expect(one!.status.membership!.voters).toEqual([member(one!.id)])
    cluster.tick(15)
    expect(former.status).toMatchObject({ role: 'follower', isVoter: false })
  })

  test('of the last voter, or of an unknown member, is rejected', () => {
    const cluster = bootstrapped(['n1'])
    expect(change(cluster, { type: 'remove', id: 'n1' })).toBe('lastVoter')
    expect(change(cluster, { type: 'remove', id: 'n9' })).toBe('unknownMember')
  })

  test('of a dead member lets the other two continue, and a second removal lets the last one continue', () => {
    const cluster = bootstrapped()
    const [dead, other] = cluster.followers()
    cluster.crash(dead!.id)
    change(cluster, { type: 'remove', id: dead!.id })
    cluster.tick(3)
    change(cluster, { type: 'remove', id: other!.id })
    cluster.tick(3)
    cluster.crash(other!.id)
    cluster.propose('alone')
    cluster.tick(30)
    expect(cluster.leader!.appliedTexts).toEqual(['alone'])
    expect(cluster.leader!.status.membership!.voters).toHaveLength(1)
  })
})

test('a node that was never a member gets nothing, however often it requests a bootstrap election (trap 18)', () => {
  const cluster = bootstrapped()
  const stranger = cluster.add('n4')
  cluster.tick(100)
  expect(cluster.sent.some(({ from }) => from === 'n4')).toBe(true)
  expect(stranger.status).toMatchObject({ lastIndex: 0, leader: undefined })
  expect(cluster.leader!.status.membership!.learners).toEqual([])
})

describe('needless elections', () => {
  test('a node that was isolated for long rejoins without raising the term', () => {
    const cluster = bootstrapped()
    const { id, status } = cluster.leader!
    const { term } = status
    const [away] = cluster.followers()
    cluster.isolate(away!.id)
    cluster.tick(300)
    cluster.propose('meanwhile')
    cluster.heal()
    cluster.tick(50)
    expect(cluster.leader!.id).toBe(id)
    for (const node of cluster.nodes.values()) expect(node.status).toMatchObject({ term, leader: id })
    expect(away!.appliedTexts).toEqual(['meanwhile'])
  })

  test('a node that can send but not receive does not raise the term either', () => {
    const cluster = bootstrapped()
    const leader = cluster.leader!
    const { term } = leader.status
    const [deaf] = cluster.followers()
    cluster.cutOneWay(leader.id, deaf!.id)
    cluster.tick(200)
    expect(leader.status).toMatchObject({ role: 'leader', term })
    cluster.heal()
    cluster.tick(20)
    expect(deaf!.status).toMatchObject({ term, leader: leader.id })
  })

  test('a removed node with a later log gets no votes from members within a leader’s lease', () => {
    const solo = new Solo({ terms: [1] })
    solo.receive('n2', heartbeat(1))
    expect(solo.receive('n9', voteRequest(5, 9, 1, true))).toEqual([])
    expect(solo.receive('n9', voteRequest(5, 9, 1))).toEqual([])
    expect(solo.status.term).toBe(1)
  })
})

test('Learners that vanish push no final removal out of the list, and a final removal covers all of its id', () => {
  const cluster = bootstrapped()
  change(cluster, { type: 'raise', machineVersion: 11 })
  const pass = (id: string, incarnation: number, more: { reason?: 'vanished' }) => {
    change(cluster, { type: 'addLearner', member: { ...member(id, incarnation), url: 'u' } })
    expect(change(cluster, { type: 'remove', id, ...more })).toBe('begun')
  }
  const removed = () => cluster.leader!.core.status().membership!.removed!.map(({ id, reason }) => [id, reason])
  pass('final', 1, { reason: 'vanished' })
  pass('final', 2, {})
  for (let i = 0; i < 33; i++) pass(`v${i}`, 1, { reason: 'vanished' })
  const vanished = Array.from({ length: 32 }, (_, i) => [`v${i + 1}`, 'vanished'])
  expect(removed()).toEqual([['final', undefined], ['final', undefined], ...vanished])
  expect(change(cluster, { type: 'remove', id: 'v32', reason: 'vanished' })).toBe('unknownMember')
  expect(change(cluster, { type: 'remove', id: 'v32' })).toBe('begun')
  expect(removed().at(-1)).toEqual(['v32', undefined])
  expect(change(cluster, { type: 'remove', id: 'v32' })).toBe('unknownMember')
})
