import { describe, expect, it } from 'vitest'
import { CheckpointReader } from '../../../../node/machine/index.ts'
import { checkCommit, storeOffsets } from '../../../../node/machine/kafka/rules/offsets.ts'
import { kafkaOf } from '../../../../node/machine/protocols.ts'
import { ApplyContext } from '../../../../node/machine/state/apply-context.ts'
import type { KafkaGroupCommand } from '../../../../wire/model/consumer-group.ts'
import { brokenInvariants } from '../../invariants/invariants.ts'
import { groupScene, joining, offering, REBALANCE_MS, SESSION_MS } from '../../support/consumer-group-scene.ts'
import { World } from '../../support/world.ts'

const DAY_MS = 24 * 3_600_000

describe('a rebalance', () => {
  it('waits for all members and for reserved ids, and then for the assignments of the leader', () => {
    const { join, sync, phase, group } = groupScene()
    join('a', { isNew: true })
    expect([phase(), sync('a'), phase()]).toEqual(['syncing 1 a', 'ok', 'stable 1 a'])
    join('c', { isNew: true, isPending: true })
    expect(phase()).toBe('stable 1 a')
    join('b', { isNew: true })
    expect([sync('a'), join('a'), phase()]).toEqual(['Rebalancing', 'ok', 'joining 1 a b'])
    join('c')
    expect([sync('b', 1), sync('b'), phase()]).toEqual(['StaleGeneration', 'ok', 'syncing 2 a b c'])
    sync('a')
    expect([...group().members.values()].map(({ assignment }) => atob(assignment))).toEqual(['a', 'b', 'c'])
  })

  it('elects the protocol that most members prefer among those that all support', () => {
    const { join, group } = groupScene()
    join('a', { isNew: true, protocols: offering('range', 'sticky') })
    for (const id of ['b', 'c']) join(id, { isNew: true, protocols: offering('own', 'sticky', 'range') })
    expect(join('d', { isNew: true, protocols: offering('own') })).toBe('InconsistentProtocol')
    join('a', { protocols: offering('range', 'sticky') })
    expect(group().protocol).toBe('sticky')
  })

  it('goes on without a member that is heard and does not join, and without a leader that does not assign', () => {
    const { world, form, join, sync, phase } = groupScene()
    form()
    for (const id of ['c', 'b']) join(id, { isNew: id === 'c' })
    world.advance(REBALANCE_MS)
    expect(phase()).toBe('syncing 3 b c')
    sync('c')
    world.advance(REBALANCE_MS)
    expect(phase()).toBe('joining 3 c')
  })

  it('is not started by a follower that only asks again, or by a static member that restarts', () => {
    const { form, join, commit, phase, group } = groupScene()
    form(true)
    join('b')
    join('new', { isNew: true, instance: 'a-1' })
    expect([phase(), group().leader, group().members.get('new')!.assignment]).toEqual([
      'stable 2 b new',
      'new',
      btoa('a'),
    ])
    expect([join('a', { instance: 'a-1' }), commit('a', 2, 1, { instance: 'a-1' })]).toEqual([
      'MemberFenced',
      'MemberFenced',
    ])
  })
})

describe('a member', () => {
  it('is removed when it has not been heard for its session timeout', () => {
    const { world, form, hear, phase } = groupScene()
    form()
    world.advance(SESSION_MS - 1)
    hear('b')
    expect(phase()).toBe('stable 2 a b')
    world.advance(1)
    expect(phase()).toBe('joining 2 b')
  })

  it('gets its timeout anew when a node is lost, but only once', () => {
    const { world, form, phase } = groupScene()
    form()
    const phases = [1, 2, 3].map((bootId) => {
      world.advance(0.7 * SESSION_MS)
      world.node({ type: 'nodeLost', node: 'n2', bootId })
      return phase()
    })
    expect(phases).toEqual(['stable 2 a b', 'stable 2 a b', 'empty 3'])
  })
})

describe('committed offsets', () => {
  it('are taken only from a member of the present generation, or for an empty group', () => {
    const { form, join, commit, committed } = groupScene()
    expect([commit('a', 0, 1), commit('', -1, 2)]).toEqual(['StaleGeneration', 'ok'])
    form()
    expect([commit('a', 1, 3), commit('x', 2, 4), commit('', -1, 5)]).toEqual([
      'StaleGeneration',
      'UnknownMember',
      'UnknownMember',
    ])
    expect(committed()).toBe(2)
    join('a')
    expect(commit('b', 2, 6)).toBe('ok')
    join('b')
    expect([commit('b', 3, 7), committed()]).toEqual(['Rebalancing', 6])
  })

  it('expire seven days after the group has become empty', () => {
    const { world, form, commit, committed } = groupScene()
    form()
    commit('a', 2, 5)
    world.advance(SESSION_MS)
    world.advance(7 * DAY_MS - 1)
    expect(committed()).toBe(5)
    world.advance(1)
    expect(world.machine.consumerGroups.get('g')).toBeUndefined()
  })

  it('keep their retention when a commit of other offsets has a shorter one', () => {
    const { world, commit, committed } = groupScene()
    const offsets = [{ stream: 's', partition: 1, offset: 1, metadata: '' }]
    commit('', -1, 5, { retentionMs: 9 * DAY_MS })
    for (const retentionMs of [500, undefined]) commit('', -1, 0, { offsets, retentionMs })
    commit('', -1, 0, { group: 'brief', offsets, retentionMs: 500 })
    world.advance(500)
    expect(world.machine.consumerGroups.get('brief')).toBeUndefined()
    world.advance(8 * DAY_MS)
    expect(committed()).toBe(5)
  })

  it('do not pass to a stream that is created again', () => {
    const { client, declare, commit, committed } = groupScene()
    commit('', -1, 5)
    client.control({ type: 'deleteStream', stream: 's' })
    declare('s')
    expect(committed()).toBeUndefined()
  })

  it('go to another cluster without the members', () => {
    const { world, form, commit, committed, phase } = groupScene()
    form(true)
    commit('a', 2, 5)
    world.machine.leaveCluster(2 ** 31)
    expect([phase(), committed(), world.machine.inspect(brokenInvariants)]).toEqual(['empty 3', 5, []])
  })

  it('of a transaction are fenced when they are checked, and stored later for the streams that are still there', () => {
    const { world, client, join } = groupScene()
    join('a', { isNew: true })
    const reader = new CheckpointReader()
    for (const chunk of world.machine.checkpoint().chunks()) reader.push(chunk)
    const state = reader.finish().take()
    const offset = { stream: 's', partition: 0, offset: 3, metadata: 'm' }
    const check = (member: string, generation: number) =>
      checkCommit(state, state.sessions.get(client.session)!, { group: 'g', member, generation, offsets: [offset] })
    const stored = { ...offset, streamId: state.streams.get('s')!.id }
    expect([check('a', 1), check('', -1)]).toEqual(Array(2).fill({ group: 'g', offsets: [stored] }))
    expect([check('a', 0), check('b', 1)]).toMatchObject([{ code: 'StaleGeneration' }, { code: 'UnknownMember' }])

    storeOffsets(new ApplyContext(state, 99), 'new', [stored, { ...stored, partition: 1, streamId: 1 }])
    expect([...kafkaOf(state).consumerGroups.byName.get('new')!.offsets.get('s')!]).toMatchObject([
      [0, { offset: 3, metadata: 'm' }],
    ])
    expect(brokenInvariants(state)).toEqual([])
  })
})

it('A command with any field of a wrong type is rejected or harmless', () => {
  const { world, form, run } = groupScene(new World())
  const member = { group: 'g', member: 'a', instance: 'a-1', generation: 2 }
  const offset = { stream: 's', partition: 0, offset: 1, metadata: '' }
  const commands: KafkaGroupCommand[] = [
    { type: 'commitOffsets', ...member, offsets: [offset], retentionMs: 5 },
    { type: 'deleteOffsets', ...member, partitions: [offset] },
    { type: 'syncConsumerGroup', ...member, assignments: [{ member: 'a', assignment: '' }] },
    joining('a', { instance: 'a-1' }),
    { type: 'leaveConsumerGroup', ...member },
  ]
  const wrong = [undefined, null, -1, 0.5, Number.NaN, true, '', 'x'.repeat(70_000), [], [null], {}]
  const variantsOf = (fields: object): object[] =>
    Object.entries(fields).flatMap(([name, value]) => {
      const inner = Array.isArray(value) ? variantsOf(value[0]).map((each) => [each]) : []
      return [...wrong, ...inner].map((each) => ({ ...fields, [name]: each }))
    })
  form(true)
  for (const command of commands.flatMap(variantsOf)) {
    expect(run(command as KafkaGroupCommand)).not.toBe('none')
    expect(world.machine.inspect(brokenInvariants)).toEqual([])
  }
  for (const members of wrong) world.node({ type: 'membersHeard', members } as never)
  expect(world.machine.stateHash()).toHaveLength(16)
})
