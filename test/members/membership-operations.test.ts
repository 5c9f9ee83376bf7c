import { beforeEach, describe, expect, it } from 'vitest'
import { MembershipOperations } from '../../node/members/membership-operations.ts'
import type { ChangeRejection, Membership, MembershipChange, RaftStatus } from '../../raft/index.ts'
import { MACHINE_VERSION_MIN } from '../../wire/machine-version.ts'
import { HandClock, rest } from '../checkpointing/support.ts'

const member = (id: string, incarnation = `${id}-a`) => ({ id, incarnation })

/** A leader that refuses changes as the test says, and applies them when the test says so. */
class Leader {
  role: 'leader' | 'follower' = 'leader'
  leader: string | undefined = 'n1'
  term = 3
  refusals: ChangeRejection[] = []
  readonly changes: MembershipChange[] = []
  transfers: (string | undefined)[] = []
  mayTransfer = true
  applied: Membership = {
    clusterId: 'c',
    voters: ['n1', 'n2', 'n3'].map((id) => member(id)),
    votersOutgoing: [],
    learners: [],
    machineVersion: MACHINE_VERSION_MIN,
  }
  readonly connections = new Map([['n4', 'n4-a']])
  joined = false
  readonly machineOfN4 = { known: 4, allowed: 4, inForce: 3 }
  machine = { version: 3, known: 4, waitsFor: [] as string[] }
  readonly clock = new HandClock()
  readonly operations = new MembershipOperations({
    clock: this.clock,
    own: 'n1',
    isSoleFounder: false,
    addresses: { toShare: (id) => (id <= 'n5' ? `ws://${id}:1` : undefined), toDial: (url) => url },
    identify: async () => 'it does not answer',
    hasRoomForId: () => true,
    driver: {
      status: () =>
        ({
          role: this.role,
          leader: this.leader,
          term: this.term,
          membership: this.applied,
          peers: [
            {
              id: 'n4',
              incarnation: 'n4-a',
              role: 'learner',
              matchIndex: 1,
              lagEntries: 77,
              mode: 'probe',
              isReplicating: false,
              activeTick: 0,
              doubt: 0,
            },
          ],
        }) as unknown as RaftStatus,
      changeMembership: (change) => {
        const refusal = this.refusals.shift()
        if (refusal !== undefined) return refusal
        this.changes.push(change)
        return { term: this.term, index: 9 }
      },
      transferLeadership: (to) => {
        this.transfers.push(to)
        return this.mayTransfer
      },
    },
    applied: () => this.applied,
    upgrade: { status: () => this.machine },
    incompleteOn: async () => 0,
    peer: (id) => {
      const incarnation = this.connections.get(id)
      return incarnation === undefined
        ? undefined
        : { node: id, incarnation, bootId: 1, clusterId: 'c', joined: this.joined, machine: this.machineOfN4 }
    },
  })
}

/** The result of a promise, if it has settled. */
function outcomeOf(promise: Promise<unknown>) {
  const seen: { value?: unknown; error?: unknown } = {}
  promise.then(
    (value) => Object.assign(seen, { value }),
    (error) => Object.assign(seen, { error }),
  )
  return seen
}

describe('operations on the members', () => {
  let world: Leader
  beforeEach(() => {
    world = new Leader()
  })

  it('are refused by a node that does not lead, which names the leader', async () => {
    world.role = 'follower'
    world.leader = 'n2'
    const answer = await world.operations.run({ what: 'remove', id: 'n3', timeoutMs: 1 })
    expect(answer).toEqual({ done: false, leader: 'n2' })
    expect(world.changes).toEqual([])
  })

  it('add the directory that the leader has a link to, and answer when the change is committed', async () => {
    const seen = outcomeOf(world.operations.run({ what: 'add', id: 'n4', promote: false, timeoutMs: 1_000 }))
    await world.clock.advance(100)
    expect(world.changes).toEqual([{ type: 'addLearner', member: { ...member('n4'), url: 'ws://n4:1' } }])
    expect(seen).toEqual({})
    world.applied = { ...world.applied, learners: [member('n4')] }
    await world.clock.advance(100)
    expect(seen.value).toEqual({ done: true, voters: ['n1', 'n2', 'n3'], learners: ['n4'], leader: 'n1' })
  })

  it('add no node before the machine version of the previous release is reached', async () => {
    world.applied = { ...world.applied, machineVersion: MACHINE_VERSION_MIN - 1 }
    const add = world.operations.run({ what: 'add', id: 'n4', promote: false, timeoutMs: 1 })
    await expect(add).rejects.toMatchObject({
      code: 'Precondition',
      message: expect.stringContaining('has not reached the machine version of the previous release'),
    })
    expect(world.changes).toEqual([])
  })

  it('end their waits when the node has stopped', async () => {
    const seen = outcomeOf(world.operations.run({ what: 'promote', id: 'n4', timeoutMs: 60_000 }))
    world.operations.stop()
    for (let poll = 0; poll < 2; poll++) await world.clock.advance(20)
    expect(seen.error).toMatchObject({ code: 'Closed', outcome: 'unknown' })
  })

  it('add no node whose release lacks the active machine version', async () => {
    world.machine = { version: 5, known: 5, waitsFor: [] }
    const add = world.operations.run({ what: 'add', id: 'n4', promote: false, timeoutMs: 1 })
    await expect(add).rejects.toMatchObject({
      code: 'Precondition',
      message: "'n4' needs a newer release, which knows machine version 5",
    })
    expect(world.changes).toEqual([])
  })

  it.each([
    ['stopped', () => world.connections.delete('n4'), "no link to 'n4'"],
    ['went back to an old release', () => Object.assign(world.machineOfN4, { known: 3 }), 'needs a newer release'],
  ])('add no node that %s while another change was in progress', async (_, change, text) => {
    world.machine = { version: 4, known: 4, waitsFor: [] }
    world.refusals = ['changePending', 'changePending']
    const seen = outcomeOf(world.operations.run({ what: 'add', id: 'n4', promote: false, timeoutMs: 10_000 }))
    await world.clock.advance(20)
    expect(seen).toEqual({})
    change()
    await world.clock.advance(20)
    expect(seen.error).toMatchObject({ code: 'Precondition', message: expect.stringContaining(text) })
    expect(world.changes).toEqual([])
  })

  it('do not upgrade if a member went back to an old release while another change was in progress', async () => {
    world.refusals = ['changePending', 'changePending']
    const seen = outcomeOf(world.operations.run({ what: 'upgrade', timeoutMs: 10_000 }))
    await world.clock.advance(20)
    world.machine = { ...world.machine, waitsFor: ['n2 is old'] }
    await world.clock.advance(20)
    expect(seen.error).toMatchObject({ code: 'Precondition', message: expect.stringContaining('n2 is old') })
    expect(world.changes).toEqual([])
  })

  it('promote an added node when it has caught up, and wait for both halves of the change', async () => {
    const seen = outcomeOf(world.operations.run({ what: 'add', id: 'n4', promote: true, timeoutMs: 10_000 }))
    world.applied = { ...world.applied, learners: [member('n4')] }
    world.refusals = ['changePending', 'notCaughtUp', 'notCaughtUp']
    for (let poll = 0; poll < 6; poll++) await world.clock.advance(20)
    expect(world.changes).toEqual([
      { type: 'addLearner', member: { ...member('n4'), url: 'ws://n4:1' } },
      { type: 'promote', id: 'n4' },
    ])
    const voters = [...world.applied.voters, member('n4')]
    world.applied = { ...world.applied, voters, votersOutgoing: world.applied.voters, learners: [] }
    await world.clock.advance(20)
    expect(seen).toEqual({})
    world.applied = { ...world.applied, votersOutgoing: [] }
    await world.clock.advance(20)
    expect(seen.value).toMatchObject({ done: true, voters: ['n1', 'n2', 'n3', 'n4'], learners: [] })
  })

  it('promote a node that is a learner already if a voter is wanted', async () => {
    world.applied = { ...world.applied, learners: [member('n4')] }
    const seen = outcomeOf(world.operations.run({ what: 'add', id: 'n4', promote: true, timeoutMs: 10_000 }))
    await world.clock.advance(20)
    expect(world.changes).toEqual([{ type: 'promote', id: 'n4' }])
    world.applied = { ...world.applied, voters: [...world.applied.voters, member('n4')], learners: [] }
    await world.clock.advance(20)
    expect(seen.value).toMatchObject({ done: true })
  })

  it('do not add a node that the leader cannot reach', async () => {
    const add = (id: string) => world.operations.run({ what: 'add', id, promote: false, timeoutMs: 1 })
    await expect(add('n5')).rejects.toMatchObject({ code: 'Precondition', message: expect.stringContaining('no link') })
    await expect(add('n9')).rejects.toMatchObject({
      code: 'NotFound',
      message: expect.stringContaining('give its URL'),
    })
    await expect(add('n1')).rejects.toMatchObject({ code: 'Precondition', message: "'n1' is a member already" })
    expect(world.changes).toEqual([])
  })

  it('do not add a directory that another one has replaced, but add one that was removed', async () => {
    world.joined = true
    world.applied = { ...world.applied, learners: [member('n4', 'n4-b')] }
    const add = () => world.operations.run({ what: 'add', id: 'n4', promote: false, timeoutMs: 100 })
    await expect(add()).rejects.toMatchObject({
      code: 'Precondition',
      message: expect.stringContaining('was replaced'),
    })
    expect(world.changes).toEqual([])
    world.applied = { ...world.applied, learners: [] }
    const seen = outcomeOf(add())
    world.applied = { ...world.applied, learners: [member('n4')] }
    await world.clock.advance(20)
    expect(world.changes).toEqual([{ type: 'addLearner', member: { ...member('n4'), url: 'ws://n4:1' } }])
    expect(seen.value).toMatchObject({ learners: ['n4'] })
  })

  it.each([
    ['unknownMember', 'NotFound'],
    ['alreadyMember', 'Precondition'],
    ['lastVoter', 'Precondition'],
    ['quorumAtRisk', 'Precondition'],
    ['notLeader', 'NoQuorum'],
  ] as const)('refused as %s fail at once with %s, and nothing was done', async (refusal, code) => {
    world.refusals = [refusal]
    const removed = world.operations.run({ what: 'remove', id: 'n3', timeoutMs: 60_000 })
    await expect(removed).rejects.toMatchObject({ code, outcome: 'not-applied' })
  })

  it.each([
    ['notCaughtUp', 'it lacks 77 entries'],
    ['changePending', 'another membership change'],
  ] as const)('end at their deadline while Raft reports %s', async (refusal, message) => {
    world.refusals = Array.from({ length: 1_000 }, () => refusal)
    const seen = outcomeOf(world.operations.run({ what: 'promote', id: 'n4', timeoutMs: 100 }))
    for (let poll = 0; poll < 8; poll++) await world.clock.advance(20)
    expect(seen.error).toMatchObject({ code: 'Timeout', outcome: 'not-applied' })
    expect(String(seen.error)).toContain(message)
  })

  it('are refused with a reason that fits', async () => {
    const refused = (what: 'add' | 'promote', id: string) => {
      world.refusals = ['alreadyMember']
      return world.operations.run({ what, id, promote: false, timeoutMs: 1 })
    }
    await expect(refused('promote', 'n2')).rejects.toThrow("'n2' is a voter already")
    await expect(refused('add', 'n4')).rejects.toThrow("'n4' is a member already")
  })

  it('do not name a leader that is no longer a member', async () => {
    const seen = outcomeOf(world.operations.run({ what: 'remove', id: 'n1', timeoutMs: 1_000 }))
    world.applied = { ...world.applied, voters: ['n2', 'n3'].map((id) => member(id)) }
    await world.clock.advance(20)
    expect(seen.value).toEqual({ done: true, voters: ['n2', 'n3'], learners: [], leader: undefined })
  })

  it('report that a change may still be committed if no majority confirms it in time', async () => {
    const seen = outcomeOf(world.operations.run({ what: 'remove', id: 'n3', timeoutMs: 100 }))
    for (let poll = 0; poll < 8; poll++) await world.clock.advance(20)
    expect(seen.error).toMatchObject({ code: 'NoQuorum', outcome: 'unknown' })
  })

  it('hand leadership over, and answer when another node leads', async () => {
    const seen = outcomeOf(world.operations.run({ what: 'transfer', to: 'n2', timeoutMs: 1_000 }))
    await world.clock.advance(20)
    expect(world.transfers).toEqual(['n2'])
    // There is no leader in the next term yet.
    world.term = 4
    world.leader = undefined
    await world.clock.advance(20)
    expect(seen).toEqual({})
    world.leader = 'n2'
    await world.clock.advance(20)
    expect(seen.value).toMatchObject({ done: true, leader: 'n2' })

    world.mayTransfer = false
    const refused = world.operations.run({ what: 'transfer', to: undefined, timeoutMs: 1_000 })
    await expect(refused).rejects.toMatchObject({ code: 'Precondition' })
    await expect(world.operations.run({ what: 'transfer', to: 'n1', timeoutMs: 1 })).rejects.toThrow('leads already')
  })

  it('fail when no node takes over in time', async () => {
    const seen = outcomeOf(world.operations.run({ what: 'transfer', to: undefined, timeoutMs: 100 }))
    for (let poll = 0; poll < 8; poll++) await world.clock.advance(20)
    expect(seen.error).toMatchObject({ code: 'Timeout' })
    await rest()
  })
})
