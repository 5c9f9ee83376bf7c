/** The removal of messages that a group has not taken: bad handles, and the limits. */
import { expect, it } from 'vitest'
import { limits } from '../../../wire/limits.ts'
import { bytesOf, restoredFrom } from '../support/checkpoints.ts'
import { small, streamScene } from '../support/stream-scene.ts'
import { codeOf, resultOf, World } from '../support/world.ts'

function groupsScene(groups: number, user?: string) {
  const made = streamScene(new World())
  const { client, world } = made
  client.control({ type: 'declareStream', stream: 's', retention: {}, bind: ['#'] })
  if (user !== undefined) client.control({ type: 'setUser', user, rights: { queues: ['#'] } })
  const creator = user === undefined ? client : world.open({ user })
  for (let i = 0; i < groups; i++) creator.control({ type: 'declareGroup', stream: 's', queue: `s.${i}` })
  const ids = [...world.machine.streamGroups.ids()]
  const remove = (group: number, places: object[]) => {
    const messages = places.map((place) => ({
      index: 0,
      position: 0,
      unread: { queue: ids[group], partition: 0, ...place } as never,
    }))
    return client.control({ type: 'removeMessages', queue: `s.${group}`, messages })
  }
  return { ...made, remove }
}

it('rejects a malformed place, and counts only the places of unread messages', () => {
  const { publish, remove } = groupsScene(1)
  publish(small(2))
  for (const wrong of [{}, { offset: -1 }, { offset: '0' }])
    expect(codeOf(remove(0, [{ offset: 0 }, wrong]))).toBe('Validation')
  const places = [{ offset: 0 }, { offset: 0 }, { offset: 2 }, { offset: 1, partition: 1 }, { offset: 1, queue: 1 }]
  expect(resultOf(remove(0, places))).toEqual({ count: 1 })
})

it('limits the removed messages of a group and of all groups, until they are passed', () => {
  const { client, publish, remove, world } = groupsScene(5)
  const most = limits.removedUnreadPerGroupMax
  for (let count = 0; count <= most; count += 1_000) publish(small(1_000))
  for (let group = 0; group < limits.removedUnreadMax / most; group++) {
    for (let at = 0; at < most; at += 100)
      remove(
        group,
        Array.from({ length: 100 }, (_, i) => ({ offset: at + i })),
      )
    expect(codeOf(remove(group, [{ offset: most }]))).toBe('LimitExceeded')
  }
  expect(codeOf(remove(4, [{ offset: 0 }]))).toBe('LimitExceeded')
  expect(restoredFrom(bytesOf(world.machine.checkpoint())).queues.stats('s.0')!.group!.lag).toBe(1_000)
  client.control({ type: 'purgeQueue', queue: 's.0' })
  expect(resultOf(remove(4, [{ offset: 0 }]))).toEqual({ count: 1 })
})

it('gives the groups of one user half of the limit', () => {
  const { publish, remove } = groupsScene(10, 'ann')
  const each = limits.removedUnreadMax / 20
  for (let count = 0; count <= each; count += 1_000) publish(small(1_000))
  for (let group = 0; group < 10; group++) {
    for (let at = 0; at < each; at += 100) {
      const places = Array.from({ length: 100 }, (_, i) => ({ offset: at + i }))
      expect(codeOf(remove(group, places))).toBe('ok')
    }
  }
  expect(codeOf(remove(0, [{ offset: each }]))).toBe('LimitExceeded')
})
