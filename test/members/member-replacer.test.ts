import { beforeEach, describe, expect, it } from 'vitest'
import { MemberReplacer } from '../../node/members/member-replacer.ts'
import type { ChangeRejection, Membership, MembershipChange } from '../../raft/index.ts'
import { HandClock, silent } from '../checkpointing/support.ts'
import { machine } from '../support/machine-versions.ts'

const member = (id: string, incarnation = 'old') => ({ id, incarnation })

describe('the member replacer', () => {
  const clock = new HandClock()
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
  let refusal: ChangeRejection | undefined
  let replacer: MemberReplacer
  let boot: number

  const polls = async (count: number) => {
    for (; count > 0; count--) await clock.advance(500)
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
    refusal = undefined
    boot = 1
    replacer?.stop()
    replacer = new MemberReplacer({
      clock,
      logger: { ...silent, warn: (what) => void logged.push(what) },
      own: 'n1',
      urlOf: (id) => (id <= 'n5' ? `ws://${id}:1` : undefined),
      driver: {
        status: () => ({ role, established: role === 'leader', membership }),
        changeMembership: (change) => {
          changes.push(change)
          return refusal ?? { index: 1 }
        },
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
    replacer.start()
  })

  it('makes a member whose directory was emptied a learner, and then a voter again', async () => {
    await polls(10)
    expect(changes).toEqual([])
    connections.set('n3', 'new')
    await polls(2)
    expect(changes).toEqual([])
    await polls(1)
    expect(changes).toEqual([{ type: 'addLearner', member: member('n3', 'new') }])
    membership = { ...membership, learners: [member('n3', 'new')] }
    refusal = 'notCaughtUp'
    await polls(2)
    expect(changes.slice(1)).toEqual([
      { type: 'promote', id: 'n3' },
      { type: 'promote', id: 'n3' },
    ])
  })

  it('does not add unknown nodes, and does not promote learners', async () => {
    connections.set('n4', 'any')
    connections.set('n5', 'is')
    membership = { ...membership, learners: [member('n5', 'is')] }
    await polls(10)
    expect(changes).toEqual([])
  })

  it('waits until it has seen the same directory for a while', async () => {
    for (let flap = 0; flap < 8; flap++) {
      connections.set('n3', flap % 2 === 0 ? 'one' : 'two')
      await polls(2)
    }
    expect(changes).toEqual([])
  })

  it('does not promote a learner whose place has another directory by now', async () => {
    membership = { ...membership, learners: [member('n3', 'new')] }
    connections.set('n3', 'newer')
    await polls(3)
    expect(changes).toEqual([{ type: 'addLearner', member: member('n3', 'newer') }])
  })

  it('takes a learner with another directory back as a learner', async () => {
    membership = { ...membership, learners: [member('n5', 'was')] }
    connections.set('n5', 'is')
    await polls(3)
    expect(changes).toEqual([{ type: 'addLearner', member: member('n5', 'is') }])
  })

  it('does not add a node that answers at the address of a member but does not dial this node', async () => {
    connections.set('n3', 'new')
    callers.set('n3', undefined)
    await polls(10)
    expect(changes).toEqual([])
  })

  it('does nothing if this node does not lead', async () => {
    role = 'follower'
    connections.set('n3', 'new')
    await polls(10)
    expect(changes).toEqual([])
  })

  describe('when a directory comes back that another one has replaced', () => {
    beforeEach(() => {
      membership = { ...membership, voters: [member('n1'), member('n2'), member('n3', 'new')] }
      applied = { membership, membershipIndex: 9 }
      joined.add('new')
    })

    const notice = [member('n3'), { index: 9, by: 'new' }]

    it('does not add it, notifies it at every poll, and logs that once', async () => {
      await polls(4)
      expect(changes).toEqual([])
      expect(notices).toEqual(Array(8).fill(notice))
      expect(logged).toEqual(['rejected a member whose data directory was replaced'])
      boot++
      await polls(2)
      expect(logged).toHaveLength(2)
    })

    it('finds it behind a link that does not count, too', async () => {
      connections.set('n3', 'new')
      callers.set('n3', 'old')
      await polls(1)
      expect(notices).toEqual([notice])
    })

    it('adds a fresh directory even if it has some of the log', async () => {
      connections.set('n3', 'fresh')
      await polls(3)
      expect(changes).toEqual([{ type: 'addLearner', member: member('n3', 'fresh') }])
      expect(notices).toEqual([])
    })

    it('waits until the change that replaces it is committed', async () => {
      const before = {
        ...membership,
        voters: ['n1', 'n2', 'n3'].map((id) => member(id)),
        learners: [member('n3', 'new')],
      }
      applied = { membership: before, membershipIndex: 8 }
      await polls(5)
      expect([changes, notices]).toEqual([[], []])
    })

    it('does nothing about a directory that is about to be listed again', async () => {
      membership = { ...membership, learners: [member('n3')] }
      await polls(5)
      expect(notices).toEqual([])
    })

    it('does nothing on a node that does not lead', async () => {
      role = 'follower'
      await polls(5)
      expect(notices).toEqual([])
    })

    it('does nothing about a node that was removed by its id, since an operator may add it again', async () => {
      membership = { ...membership, voters: [member('n1'), member('n2')] }
      applied = { membership, membershipIndex: 10 }
      await polls(5)
      expect([changes, notices]).toEqual([[], []])
    })
  })

  it("stops a node whose own directory was replaced, unless its own log is newer than that leader's", () => {
    replacer.onReplaced({ index: 6, by: 'new' })
    expect(fatal).toEqual([])
    replacer.onReplaced({ index: 7, by: 'new' })
    expect(fatal).toEqual([expect.stringContaining("node 'n1' is the directory new now")])
  })

  it('reports once which members this node has no address of, whether or not it leads', async () => {
    role = 'follower'
    membership = { ...membership, learners: [member('n8')] }
    await polls(3)
    expect(logged).toEqual(['this node knows no address of some members'])
    membership = { ...membership, learners: [member('n8'), member('n9')] }
    await polls(3)
    expect(logged).toHaveLength(2)
  })
})
