// @needs large-state
import { describe, expect, it } from 'vitest'
import { limits } from '../../../../wire/limits.ts'
import { restoredFrom } from '../../support/checkpoints.ts'
import { groupScene, joining } from '../../support/consumer-group-scene.ts'
import { scene } from '../../support/scene.ts'
import { codeOf, World } from '../../support/world.ts'

describe('the limits of consumer groups', () => {
  it('let the largest metadata and assignment through a checkpoint, and reject larger ones', () => {
    const { world, join, run, commit } = groupScene()
    const [most, more] = [0, 1].map((extra) => btoa('x'.repeat(limits.memberDataBytesMax + extra))) as [string, string]
    const offer = (metadata: string) => ({
      isNew: true,
      protocols: ['x'].map((name) => ({ name, metadata })),
    })
    const assign = (assignment: string) =>
      run({
        type: 'syncConsumerGroup',
        group: 'g',
        member: 'a',
        generation: 1,
        assignments: [{ member: 'a', assignment }],
      })
    const note = (extra: number) => {
      const metadata = '№'.repeat(limits.offsetMetadataCharactersMax + extra)
      return commit('a', 1, 0, { offsets: [{ stream: 's', partition: 0, offset: 0, metadata }] })
    }
    expect(join('a', offer('№'.repeat(80_000)))).toBe('Validation')
    expect([join('a', offer(more)), join('a', offer(most))]).toEqual(['PayloadTooLarge', 'ok'])
    expect([assign(more), assign(most), note(1), note(0)]).toEqual(['PayloadTooLarge', 'ok', 'PayloadTooLarge', 'ok'])
    const restored = restoredFrom(world.machine.checkpoint().chunks()).consumerGroups.get('g')!.members.get('a')!
    expect([restored.assignment === most, restored.protocols[0]!.metadata === most]).toEqual([true, true])
  })

  it('allow only 64 KiB of metadata before machine version 6', () => {
    const { client } = scene(new World(), 5)
    const join = (bytes: number) =>
      codeOf(
        client.control(joining('a', { isNew: true, protocols: [{ name: 'x', metadata: btoa('x'.repeat(bytes)) }] })),
      )
    expect([join(2 ** 16 + 1), join(2 ** 16)]).toEqual(['PayloadTooLarge', 'ok'])
  })

  it('stop a full group from growing, but not its static members from restarting', () => {
    const { join } = groupScene(new World())
    join('static', { isNew: true, instance: 'i' })
    for (let i = 1; i < limits.membersPerConsumerGroupMax; i++) join(`m${i}`, { isNew: true, isPending: true })
    expect(join('more', { isNew: true })).toBe('LimitExceeded')
    expect([join('m1'), join('again', { isNew: true, instance: 'i' })]).toEqual(['ok', 'ok'])
  })

  it('leave characters for other groups when one has used all of its own', () => {
    const { join, commit } = groupScene(new World())
    const protocols = [{ name: '', metadata: 'A'.repeat(2 ** 16) }]
    const fitting = limits.charactersPerConsumerGroupMax / 2 ** 16
    const codes = Array.from({ length: fitting + 1 }, (_, i) => join(`m${i}`, { isNew: true, protocols }))
    expect(codes).toEqual([...Array(fitting).fill('ok'), 'LimitExceeded'])
    const offsets = [{ stream: 's', partition: 0, offset: 0, metadata: 'm' }]
    const longer = [
      { ...protocols[0]!, name: 'more' },
      { name: '', metadata: '' },
    ]
    expect([commit('m0', 1, 0, { offsets }), join('m1', { protocols: longer })]).toEqual([
      'LimitExceeded',
      'LimitExceeded',
    ])
    expect(join('a', { group: 'other', isNew: true, protocols })).toBe('ok')
  })

  it('stop new offsets, and let the present ones move', () => {
    const { declare, commit } = groupScene(new World())
    declare('s', {}, limits.partitionsMax)
    const offsets = Array.from({ length: limits.partitionsMax }, (_, partition) => {
      return { stream: 's', partition, offset: 1, metadata: '' }
    })
    for (let i = 0; i < limits.committedOffsetsMax / offsets.length; i++) commit('', -1, 1, { group: `g${i}`, offsets })
    expect([commit('', -1, 2), commit('', -1, 2, { group: 'g0' })]).toEqual(['LimitExceeded', 'ok'])
  })
})
