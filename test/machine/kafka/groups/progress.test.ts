/** What consumer groups and reader groups have read and missed. The machine is restored after every entry. */
import { expect, it } from 'vitest'
import type { ConsumerGroupStats } from '../../../../wire/model/consumer-group.ts'
import type { Operation } from '../../../../wire/redis/operations.ts'
import { fc, runs } from '../../../support/property.ts'
import { pipelineFrame } from '../../redis/client.ts'
import { MirroredWorld } from '../../support/checkpoints.ts'
import { scene } from '../../support/scene.ts'
import { World } from '../../support/world.ts'

/** The message at an offset has the id `1-${offset + 1}`. */
function stream(version?: number) {
  const world = new MirroredWorld()
  const { client } = scene(world, version)
  client.control({ type: 'declareStream', stream: 's', retention: {} })
  const run = (operation: object) => {
    const frame = pipelineFrame(client, [{ operations: [{ name: 's', ...operation } as Operation] }])
    client.sequence += frame.topics.length
    world.apply(frame)
  }
  return {
    world,
    client,
    run,
    append: (count: number) => run({ type: 'append', count, creates: false, id: '1-1', isLowest: true }),
    trim: (offset: number) => client.control({ type: 'trimStream', stream: 's', partition: 0, offset }),
    commit(offset: number, partition = 0) {
      const offsets = [{ stream: 's', partition, offset, metadata: '' }]
      client.control({ type: 'commitOffsets', group: 'a', member: '', generation: -1, offsets })
    },
    stats: () => [...world.machine.consumerGroups.stats()].flat(),
  }
}

it('both kinds of group count like a model that visits each message', async () => {
  const step = fc.tuple(fc.constantFrom('append', 'trim', 'read', 'rewind'), fc.integer({ min: 1, max: 6 }))
  const check = (steps: (readonly [string, number])[]) => {
    const { append, trim, commit, run, stats } = stream()
    commit(0)
    run({ type: 'createGroup', group: 'b', after: '0-0', creates: false })
    let [first, next, offset, read, missed] = [0, 0, 0, 0, 0]
    for (const [kind, count] of steps) {
      if (kind === 'append') {
        next += count
        append(count)
      } else if (kind === 'trim') {
        for (let i = 0; i < count && first < next; i++) if (first++ >= offset) missed++
        trim(first)
      } else if (kind === 'read') {
        offset = Math.max(offset, first)
        for (let i = 0; i < count && offset < next; i++, offset++) read++
        commit(offset)
        run({ type: 'take', group: 'b', consumer: 'ann', max: count, holds: false })
      } else {
        offset = Math.max(0, offset - count)
        commit(offset)
        run({ type: 'moveGroup', group: 'b', after: offset === 0 ? '0-0' : `1-${offset}` })
      }
      expect(stats()).toMatchObject(Array(2).fill({ read, missed, lag: next - Math.max(first, offset) }))
    }
  }
  await fc.assert(fc.property(fc.array(step, { minLength: 20, maxLength: 30 }), check), { numRuns: runs(100) })
})

it('a new group has not missed what was removed before it', () => {
  const { append, trim, commit, run, stats } = stream()
  append(5)
  trim(3)
  commit(0)
  run({ type: 'createGroup', group: 'b', after: '0-0', creates: false })
  expect(stats()).toMatchObject([{ missed: 0 }, { missed: 0 }])
})

it('a loss from before the upgrade stays counted, also when the offset of its partition is deleted', () => {
  const { world, client, append, trim, commit, stats } = stream(5)
  commit(0)
  append(5)
  trim(3)
  world.raise(6)
  client.control({ type: 'growStream', stream: 's', partitions: 2 })
  commit(0, 1)
  client.control({ type: 'deleteOffsets', group: 'a', generation: 0, partitions: [{ stream: 's', partition: 0 }] })
  expect(stats()).toMatchObject([{ missed: 3, offsets: [{ partition: 1 }] }])
})

it('a consumer group does not hide the reader group of the same name', () => {
  const { append, trim, commit, run, stats } = stream()
  run({ type: 'createGroup', group: 'a', after: '0-0', creates: false })
  append(5)
  commit(5)
  trim(3)
  expect(stats()).toMatchObject([{ missed: 3, lag: 2 }])
})

it('the statistics skip a group whose stream was deleted between two of their steps', () => {
  const { world, client } = scene()
  client.control({ type: 'declareStream', stream: 's', retention: {}, partitions: 1 })
  const offsets = [{ stream: 's', partition: 0, offset: 0, metadata: '' }]
  for (const group of 'ab') client.control({ type: 'commitOffsets', group, member: '', generation: -1, offsets })
  const rows: string[] = []
  for (const stats of world.machine.consumerGroups.stats()) {
    rows.push(...stats.map(({ group }) => group))
    client.control({ type: 'deleteStream', stream: 's' })
  }
  expect(rows).toEqual(['a'])
})

it('the statistics of a group with many streams come in sorted parts, and continue after a cursor', () => {
  const { world, client } = scene(new World())
  const { consumerGroups } = world.machine
  const names = Array.from({ length: 503 }, (_, i) => `s${1_000 + i}`)
  world.apply(...names.map((stream) => client.controlFrame({ type: 'declareStream', stream, retention: {} })))
  const offsets = names.map((stream) => ({ stream, partition: 0, offset: 0, metadata: '' })).reverse()
  client.control({ type: 'commitOffsets', group: 'g', member: '', generation: -1, offsets })
  const parts = consumerGroups.stats()
  const first: ConsumerGroupStats[] = parts.next().value
  client.control({ type: 'deleteStream', stream: names.pop()! })
  const rows = [first, ...parts].flat()
  expect(rows.map(({ stream }) => stream)).toEqual(names)
  expect([...consumerGroups.stats(consumerGroups.cursorAfter(rows[0]!))].flat()).toEqual(rows.slice(1))
})
