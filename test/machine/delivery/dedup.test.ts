import { describe, expect, it } from 'vitest'
import { CheckpointReader } from '../../../node/machine/index.ts'
import { DedupKey } from '../../../node/machine/state/dedup/key.ts'
import { limits } from '../../../wire/limits.ts'
import { attributedFrame, newestWorld, publishAttributed } from '../support/attributed.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { entryOf } from '../support/frames.ts'
import { codeOf, typesOf } from '../support/world.ts'

const WINDOW_MS = 60_000
const once = (dedupId: string, dedupMs = WINDOW_MS) => ({ dedupId, dedupMs })

function scene() {
  const world = new MirroredWorld()
  world.raise(4)
  const client = world.open()
  client.queue('q', 'a.*')
  return { world, client, published: () => world.machine.queues.stats('q')!.published }
}

/** The outcome for the publisher of a duplicate. */
const duplicate = (sequence: number, session: number, first: number) => ({
  type: 'outcome',
  outcome: { sequence, result: { session, sequence: first } },
})

describe('a message with an id that is known', () => {
  it('is not stored, and its outcome names the first message', () => {
    const { world, client, published } = scene()
    const other = world.open()
    const effects = publishAttributed(world, client, ['a.b', once('x')], ['a.b', once('x')], ['a.b'])
    expect(effects).toMatchObject([duplicate(4, client.session, 3), { type: 'confirm', upTo: 5 }])
    expect(publishAttributed(world, other, ['a.b', once('x')])).toMatchObject([
      duplicate(1, client.session, 3),
      { type: 'confirm', upTo: 1 },
    ])
    expect(published()).toBe(2)
    expect(world.machine.totals).toMatchObject({ published: 2, duplicates: 2 })
  })

  it('counts for its topic or queue alone, and not for a later queue of the same name', () => {
    const { world, client, published } = scene()
    publishAttributed(world, client, ['a.b', once('x')], ['a.c', once('x')], ['#q', once('x')], ['#q', once('x')])
    expect(published()).toBe(3)
    client.control({ type: 'deleteQueue', queue: 'q' })
    client.control({ type: 'declareQueue', queue: 'q' })
    publishAttributed(world, client, ['#q', once('x')])
    expect(published()).toBe(1)
  })

  it('is stored again when the time of the id is over, counted from the first message', () => {
    const { world, client, published } = scene()
    publishAttributed(world, client, ['a.b', once('x', 1_500)], ['a.b', once('long')])
    world.timeMs += 1_499
    publishAttributed(world, client, ['a.b', once('x', 1_500)])
    expect(published()).toBe(2)
    world.timeMs += 1
    publishAttributed(world, client, ['a.b', once('x', 1_500)], ['a.b', once('x')], ['a.b', once('long')])
    expect(published()).toBe(3)
    world.advance(WINDOW_MS)
    expect(world.machine.nextTimerMs()).toBeUndefined()
  })

  it('is confirmed as the first one when its frame is resent, also after the id has expired', () => {
    const { world, client, published } = scene()
    publishAttributed(world, client, ['a.b', once('x')])
    const again = attributedFrame(client, [['a.b', once('x')]])
    world.applyBytes(entryOf(world.timeMs, [again]))
    world.advance(2 * WINDOW_MS)
    expect(world.applyBytes(entryOf(world.timeMs, [again]))).toMatchObject([
      duplicate(4, client.session, 3),
      { type: 'confirm', upTo: 4 },
    ])
    expect(published()).toBe(1)
  })

  it('is as good as the first one if no queue is bound any more', () => {
    const { world, client } = scene()
    publishAttributed(world, client, ['a.b', once('x')])
    client.control({ type: 'unbind', queue: 'q', pattern: 'a.*' })
    const effects = publishAttributed(world, client, ['a.b', { ...once('x'), requireQueue: 1 }])
    expect(effects).toMatchObject([duplicate(5, client.session, 3), { type: 'confirm' }])
  })
})

describe('an id', () => {
  it('is not remembered if the message reached no queue, or was rejected', () => {
    const { world, client, published } = scene()
    publishAttributed(world, client, ['b', once('x')], ['b', { ...once('x'), requireQueue: 1 }], ['#none', once('x')])
    client.queue('q', 'b')
    publishAttributed(world, client, ['b', once('x')])
    expect(published()).toBe(1)
  })

  it('is compared and not remembered without a time', () => {
    const { world, client, published } = scene()
    publishAttributed(world, client, ['a.b', { dedupId: 'x' }], ['a.b', { dedupId: 'x' }], ['a.b', once('x')])
    expect(published()).toBe(3)
    publishAttributed(world, client, ['a.b', { dedupId: 'x' }])
    expect(published()).toBe(3)
  })

  it('waits for capacity for its outcome, as a rejection does', () => {
    const { world, client } = scene()
    publishAttributed(world, client, ['a.b', once('x')])
    const repeats = Array.from({ length: limits.outcomesPerSessionMax + 1 }, () => ['a.b', once('x')] as const)
    const effects = publishAttributed(world, client, ...repeats)
    expect(typesOf(effects.slice(-2))).toEqual(['confirm', 'gap'])
  })
})

it('New ids are rejected while the table is full, and the known ones stay', () => {
  const world = newestWorld()
  const client = world.open()
  client.queue('q', 'a')
  publishAttributed(world, client, ['a', once('x')])
  const reader = new CheckpointReader()
  for (const chunk of world.machine.checkpoint().chunks()) reader.push(chunk)
  const restored = reader.finish()
  const state = restored.take()
  // One long key fills the table, in place of a hundred thousand.
  const name = new DedupKey(' '.repeat(limits.dedupCharactersMax - 'a x'.length - 'a y'.length))
  state.dedup.add(name, { session: 1, sequence: 1 }, world.timeMs + WINDOW_MS, world.timeMs)
  world.machine.restore({ ...restored, group: 0, take: () => state } as typeof restored)
  expect(codeOf(publishAttributed(world, client, ['a', once('y')]))).toBe('none')
  const effects = publishAttributed(world, client, ['a', once('z')], ['a', once('x')], ['b', once('z')], ['a'])
  expect(effects).toMatchObject([
    { type: 'outcome', outcome: { sequence: 5, code: 'LimitExceeded' } },
    { type: 'outcome', outcome: { sequence: 6, result: { sequence: 3 } } },
    { type: 'confirm', upTo: 8 },
  ])
  world.advance(WINDOW_MS + 1000)
  expect(codeOf(publishAttributed(world, client, ['a', once('z')]))).toBe('none')
})
