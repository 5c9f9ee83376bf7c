/** Kafka groups of the type `consumer`. Unless a test says otherwise, the machine is restored after every entry. */
import { describe, expect, it } from 'vitest'
import { COMMAND_WORK_PER_ENTRY_MAX } from '../../../../node/machine/base/constants.ts'
import { assignors, poolsOf } from '../../../../node/machine/kafka/rules/assignors.ts'
import { ASSIGNORS, type PartitionId, splitPartitionId } from '../../../../wire/model/kafka/group-assignment.ts'
import { classicAssignment, classicSubscription } from '../../../support/kafka-metadata.ts'
import { quotaScene } from '../../quotas/scene.ts'
import { groupScene, joining, REBALANCE_MS, SESSION_MS } from '../../support/consumer-group-scene.ts'
import { codeOf, World } from '../../support/world.ts'
import { type Heartbeat, heartbeatOf, subscribing } from './consumers.ts'

function consumerScene(given?: World) {
  const made = groupScene(given)
  const { client, group } = made
  const membership = (id: string) => group()?.members.get(id)?.membership
  const epoch = (id: string) => membership(id)?.epoch ?? 0
  const assigned = (id: string) => [...membership(id)!.assigned.keys()].map((each) => splitPartitionId(each).partition)
  const joinClassic = (id: string, owned: number[] = []) => {
    const metadata = classicSubscription(['s'], [['s', owned]]).toString('base64')
    return made.join(id, { isNew: !group()?.members.has(id), protocols: [{ name: 'range', metadata }] })
  }
  return {
    ...{ ...made, epoch, assigned, joinClassic },
    /** Returns the member's partitions, or the code of the rejection. */
    beat: (id: string, fields: Partial<Heartbeat> = {}) => {
      const code = codeOf(client.control(heartbeatOf(id, epoch(id), fields)))
      return code === 'ok' ? assigned(id) : code
    },
    leave: (member: string, fields: object = {}) =>
      codeOf(client.control({ type: 'releaseGroupMember', group: 'g', member, epoch: epoch(member), ...fields })),
    /** Makes a stable classic group with the member `old`. */
    formClassic(partitions: number[], owned: number[] = [], userData: number[] = []) {
      joinClassic('old', owned)
      const assignments = [
        { member: 'old', assignment: classicAssignment([['s', partitions]], userData).toString('base64') },
      ]
      made.run({ type: 'syncConsumerGroup', group: 'g', member: 'old', generation: 1, assignments })
    },
  }
}

describe('a member', () => {
  it('keeps a partition until it confirms the revocation, which no delayed heartbeat or join does', () => {
    const { beat, epoch, group } = consumerScene()
    expect([beat('a'), beat('b')]).toEqual([[0, 1], []])
    const before = epoch('a')
    expect(beat('a', { hasRevoked: true })).toEqual([0])
    for (const delayed of [before, 0])
      expect([beat('a', { epoch: delayed, hasRevoked: true }), beat('b')]).toEqual([[0], []])
    expect([beat('a', { hasRevoked: true }), beat('b'), group().state]).toEqual([[0], [1], 'stable'])
  })

  it('is not removed by a delayed leave after it has joined again', () => {
    const { beat, epoch, leave } = consumerScene()
    beat('a')
    const before = epoch('a')
    beat('a', { epoch: 0 })
    expect([leave('a', { epoch: before }), leave('a'), leave('a')]).toEqual(['StaleGeneration', 'ok', 'UnknownMember'])
  })

  it('is removed when its rebalance timeout or its session ends', () => {
    const { beat, world, group } = consumerScene()
    for (const id of ['a', 'b', 'a']) beat(id)
    world.advance(REBALANCE_MS - 100)
    expect([beat('a'), beat('b')]).toEqual([[0], []])
    world.advance(100)
    expect([group().state, beat('b')]).toEqual(['assigning', [1, 0]])
    world.advance(SESSION_MS)
    expect(group().state).toBe('empty')
  })

  it('commits with an earlier epoch only for partitions that it has owned since', () => {
    const { beat, epoch, commit, leave } = consumerScene()
    const second = { offsets: [{ stream: 's', partition: 1, offset: 1, metadata: '' }] }
    for (const id of ['a', 'b', 'a']) beat(id)
    const revoking = epoch('a')
    expect([commit('a', revoking - 1, 1, second), commit('a', revoking + 1, 1)]).toEqual(['ok', 'StaleGeneration'])
    beat('a', { hasRevoked: true })
    expect([commit('a', revoking, 1), commit('a', revoking, 1, second)]).toEqual(['ok', 'StaleGeneration'])
    leave('b')
    expect([beat('a'), commit('a', revoking, 1, second)]).toEqual([[0, 1], 'StaleGeneration'])
  })

  it('that is static restarts without a rebalance', () => {
    const { beat, leave, group } = consumerScene()
    const instance = 'i'
    expect([beat('a', { instance }), beat('b', { instance })]).toEqual([[0, 1], 'Precondition'])
    const { generation } = group()
    leave('a', { isTemporary: true })
    expect([beat('a'), beat('b', { instance }), group().generation]).toEqual(['StaleGeneration', [0, 1], generation])
    expect(beat('a', { instance, epoch: generation })).toBe('MemberFenced')
  })

  it.each([
    { member: '' },
    { epoch: -1 },
    { assignor: 'other' },
    { rack: 5 },
    { rebalanceTimeoutMs: null },
    { subscription: undefined },
    { subscription: null },
    { subscription: subscribing('x'.repeat(256)) },
    { subscription: { ...subscribing(), regex: 1 } },
  ])('with invalid fields creates no group (%#)', (fields) => {
    const { beat, group } = consumerScene()
    expect([beat('a', fields as Partial<Heartbeat>), group()]).toEqual(['Validation', undefined])
  })
})

describe('a classic group', () => {
  it('changes its type and back while its member keeps committing', () => {
    const { formClassic, joinClassic, beat, sync, epoch, assigned, commit, leave, group } = consumerScene()
    formClassic([0, 1])
    expect([beat('new'), commit('old', 1, 1)]).toEqual([[], 'ok'])
    // The JoinGroup may be a delayed one, so it frees nothing.
    expect([joinClassic('old'), beat('new')]).toEqual(['ok', []])
    const generation = epoch('old')
    expect([sync('old', generation), assigned('old'), beat('new')]).toEqual(['ok', [0], [1]])
    leave('new')
    expect([group().assignment, group().state, commit('old', generation, 2)]).toEqual([undefined, 'joining', 'ok'])
  })

  it('passes on no partition that a cooperative member is still revoking', () => {
    const { formClassic, joinClassic, beat, sync, epoch } = consumerScene()
    formClassic([0], [0, 1])
    const rejoin = (...owned: number[]) => {
      expect([joinClassic('old', owned), sync('old', epoch('old'))]).toEqual(['ok', 'ok'])
      return beat('new')
    }
    expect([beat('new'), rejoin(0, 1), rejoin(0)]).toEqual([[], [], [1]])
  })

  it('stays classic during its rebalance, and if its formats are unknown', () => {
    const [rebalancing, custom, opaque] = [consumerScene(), consumerScene(), consumerScene()]
    rebalancing.joinClassic('old')
    custom.formClassic([0], [], [7])
    opaque.form()
    const codes = [rebalancing, custom, opaque].map(({ beat }) => beat('new'))
    expect(codes).toEqual(['Rebalancing', 'InconsistentProtocol', 'InconsistentProtocol'])
  })
})

describe('limits', () => {
  it('The quota groupMembers counts the members of both protocols, and reserved ids', () => {
    const { ann, bob, used, world } = quotaScene({ groupMembers: 2 })
    const classic = (id: string) => joining(id, { group: 'classic', isNew: true, isPending: true })
    const commands = [heartbeatOf('a', 0), classic('b'), heartbeatOf('a', 0), joining('b', { group: 'classic' })]
    expect(commands.map((each) => codeOf(ann.control(each)))).toEqual(['ok', 'ok', 'ok', 'ok'])
    for (const command of [heartbeatOf('c', 0), classic('c')]) {
      expect([codeOf(ann.control(command)), codeOf(bob.control(command))]).toEqual(['LimitExceeded', 'ok'])
    }
    world.advance(SESSION_MS + 1)
    expect(used('groupMembers')).toBe(0)
  })

  it('The quota and the limit committedOffsets bound the subscribed partitions', () => {
    const { ann, bob, client } = quotaScene({ committedOffsets: 3 })
    client.control({ type: 'growStream', stream: 's', partitions: 3 })
    client.control({ type: 'setLimit', limit: 'committedOffsets', value: 6 })
    const codes = [ann, ann, bob, bob].map((each, i) => codeOf(each.control(heartbeatOf('a', 0, { group: `g${i}` }))))
    expect(codes).toEqual(['ok', 'LimitExceeded', 'ok', 'LimitExceeded'])
    expect(codeOf(ann.control(heartbeatOf('b', 0, { group: 'g0' })))).toBe('ok')
  })

  it('A group whose topics outgrow the limit committedOffsets keeps its partitions, and gets the others later', () => {
    const { client, beat, epoch, joinClassic, leave } = consumerScene()
    const setLimit = (value: number) => client.control({ type: 'setLimit', limit: 'committedOffsets', value })
    const matching = (...matches: string[]) => ({ subscription: { topics: [], regex: '.*', matches } })
    client.control({ type: 'growStream', stream: 's', partitions: 3 })
    setLimit(3)
    const before = [beat('a', matching('s')), epoch('a')]
    client.control({ type: 'growStream', stream: 's', partitions: 4 })
    expect([beat('a', matching('s')), epoch('a')]).toEqual(before)
    client.control({ type: 'declareStream', stream: 't', retention: {} })
    expect(beat('a', matching('s', 't'))).toEqual([0, 1, 2])
    expect([beat('b', { subscription: subscribing('t') }), beat('b'), leave('b')]).toEqual(['LimitExceeded', [], 'ok'])
    setLimit(5)
    expect(beat('a', matching('s', 't'))).toHaveLength(5)
    client.control({ type: 'growStream', stream: 's', partitions: 9 })
    client.control({ type: 'deleteStream', stream: 't' })
    expect([beat('a', matching('s')), joinClassic('c')]).toEqual([[0, 1, 2, 3], 'ok'])
  })

  it('Equal subscriptions count once toward the topics of a group (without restores)', () => {
    const { beat } = consumerScene(new World())
    const topics = Array.from({ length: 25_001 }, (_, i) => `t${i}`)
    const join = (id: string, names: string[]) => beat(id, { subscription: { ...subscribing(), topics: names } })
    expect([join('a', topics), join('b', topics), join('c', topics.slice(1))]).toEqual([[], [], 'LimitExceeded'])
  })

  it.each(ASSIGNORS)("The assignor %s divides the largest group within one entry's budget", (name) => {
    const subscription = { topics: [], regex: '', streams: Array.from({ length: 50 }, (_, i) => `${i}`) }
    const members = Array.from({ length: 1000 }, () => subscription)
    const { pools } = poolsOf(members, (stream) => ({ id: Number(stream), partitions: 1000 }))
    const first = assignors[name](
      pools,
      members.map(() => new Set<PartitionId>()),
    )
    const { targets, work } = assignors[name](pools, first.targets)
    expect(new Set(targets.map(({ size }) => size))).toEqual(new Set([50]))
    expect(work).toBeLessThan(COMMAND_WORK_PER_ENTRY_MAX)
  })
})
