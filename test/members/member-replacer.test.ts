import { beforeEach, describe, expect, it } from 'vitest'
import { MemberReplacer } from '../../node/members/member-replacer.ts'
import type { Membership, MembershipChange, RaftStatus } from '../../raft/index.ts'
import { silent } from '../checkpointing/support.ts'
import { machine } from '../support/machine-versions.ts'

const member = (id: string, incarnation = 'old') => ({ id, incarnation })

describe('the member replacer', () => {
  let membership: Membership
  let role: 'leader' | 'follower'
  /** The directory behind each open connection, by id. Each is fresh unless the test changes it. */
  let connections: Map<string, string>
  /** Incarnations that were once members. */
  let joined: Set<string>
  /**
   * The directory that has dialed this node, by id. Unless the test changes it, this is the one that answers at the
   * member's address.
   */
  let callers: Map<string, string | undefined>
  let applied: { membership: Membership | undefined; membershipIndex: number }
  let notices: unknown[][]
  let fatal: string[]
  let logged: string[]
  let changes: MembershipChange[]
  let replacer: MemberReplacer
  let boot: number

  const polls = (count: number) => {
    for (; count > 0; count--) {
      replacer.observe()
      changes.push(...replacer.due().map(({ change }) => change))
    }
  }

  beforeEach(() => {
    membership = {
      clusterId: 'c',
      voters: ['n1', 'n2', 'n3'].map((id) => member(id)),
      votersOutgoing: [],
      learners: [],
    }
    role = 'leader'
    connections = new Map([
      ['n2', 'old'],
      ['n3', 'old'],
    ])
    joined = new Set(['old'])
    callers = new Map()
    applied = { membership, membershipIndex: 7 }
    notices = []
    fatal = []
    logged = []
    changes = []
    boot = 1
    replacer = new MemberReplacer({
      logger: { ...silent, warn: (what) => void logged.push(what) },
      own: 'n1',
      driver: {
        status: () => ({ role, established: role === 'leader', membership }) as RaftStatus,
      },
      applied: {
        get membership() {
          return applied.membership
        },
        get membershipIndex() {
          return applied.membershipIndex
        },
      },
      mesh: {
        identities: (id) =>
          [connections.get(id), callers.has(id) ? callers.get(id) : connections.get(id)]
            .filter((incarnation) => incarnation !== undefined)
            .map((incarnation) => ({
              node: id,
              incarnation,
              bootId: boot,
              clusterId: 'c',
              joined: joined.has(incarnation),
              machine,
            })),
        sendReplaced: (to, notice) => void notices.push([to, notice]),
      },
      onFatal: (error) => void fatal.push(error.message),
    })
  })

  it('makes a member whose directory was emptied a learner, and then a voter again', () => {
    polls(10)
    expect(changes).toEqual([])
    connections.set('n3', 'new')
    polls(1)
    expect(changes).toEqual([])
    polls(1)
    expect(changes).toEqual([{ type: 'addLearner', member: member('n3', 'new') }])
    membership = { ...membership, learners: [member('n3', 'new')] }
    polls(2)
    expect(changes.slice(1)).toEqual([
      { type: 'promote', id: 'n3' },
      { type: 'promote', id: 'n3' },
    ])
  })

  it('does not add unknown nodes, and does not promote learners', () => {
    connections.set('n4', 'any')
    connections.set('n5', 'is')
    membership = { ...membership, learners: [member('n5', 'is')] }
    polls(10)
    expect(changes).toEqual([])
  })

  it('waits until it has seen the same directory for a while', () => {
    for (let flap = 0; flap < 8; flap++) {
      connections.set('n3', flap % 2 === 0 ? 'one' : 'two')
      polls(1)
    }
    expect(changes).toEqual([])
  })

  it('does not promote a learner whose place has another directory by now', () => {
    membership = { ...membership, learners: [member('n3', 'new')] }
    connections.set('n3', 'newer')
    polls(2)
    expect(changes).toEqual([{ type: 'addLearner', member: member('n3', 'newer') }])
  })

  it('takes a learner with another directory back as a learner', () => {
    membership = { ...membership, learners: [member('n5', 'was')] }
    connections.set('n5', 'is')
    polls(2)
    expect(changes).toEqual([{ type: 'addLearner', member: member('n5', 'is') }])
  })

  it('does not add a node that answers at the address of a member but does not dial this node', () => {
    connections.set('n3', 'new')
    callers.set('n3', undefined)
    polls(10)
    expect(changes).toEqual([])
  })

  it('does nothing if this node does not lead', () => {
    role = 'follower'
    connections.set('n3', 'new')
    polls(10)
    expect(changes).toEqual([])
  })

  describe('when a directory comes back that another one has replaced', () => {
    beforeEach(() => {
      membership = { ...membership, voters: [member('n1'), member('n2'), member('n3', 'new')] }
      applied = { membership, membershipIndex: 9 }
      joined.add('new')
    })

    const notice = [member('n3'), { index: 9, by: 'new' }]

    it('does not add it, notifies it at every poll, and logs that once', () => {
      polls(4)
      expect(changes).toEqual([])
      expect(notices).toEqual(Array(8).fill(notice))
      expect(logged).toEqual(['rejected a member whose data directory was replaced'])
      boot++
      polls(2)
      expect(logged).toHaveLength(2)
    })

    it('finds it behind a link that does not count, too', () => {
      connections.set('n3', 'new')
      callers.set('n3', 'old')
      polls(1)
      expect(notices).toEqual([notice])
    })

    it('adds a fresh directory even if it has some of the log', () => {
      connections.set('n3', 'fresh')
      polls(2)
      expect(changes).toEqual([{ type: 'addLearner', member: member('n3', 'fresh') }])
      expect(notices).toEqual([])
    })

    it('waits until the change that replaces it is committed', () => {
      const before = {
        ...membership,
        voters: ['n1', 'n2', 'n3'].map((id) => member(id)),
        learners: [member('n3', 'new')],
      }
      applied = { membership: before, membershipIndex: 8 }
      polls(5)
      expect([changes, notices]).toEqual([[], []])
    })

    it('does nothing about a directory that is about to be listed again', () => {
      membership = { ...membership, learners: [member('n3')] }
      polls(5)
      expect(notices).toEqual([])
    })

    it('does nothing on a node that does not lead', () => {
      role = 'follower'
      polls(5)
      expect(notices).toEqual([])
    })

    it('does nothing about a node that was removed by its id, since an operator may add it again', () => {
      membership = { ...membership, voters: [member('n1'), member('n2')] }
      applied = { membership, membershipIndex: 10 }
      polls(5)
      expect([changes, notices]).toEqual([[], []])
    })
  })

  it("stops a node whose own directory was replaced, unless its own log is newer than that leader's", () => {
    replacer.onReplaced({ index: 6, by: 'new' })
    expect(fatal).toEqual([])
    replacer.onReplaced({ index: 7, by: 'new' })
    expect(fatal).toEqual([expect.stringContaining("node 'n1' is the directory new now")])
  })
})
