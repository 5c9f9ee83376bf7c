// @needs large-state
/** The limits of streams, and the bounds on the work that they cause in one entry. */

import { describe, expect, it } from 'vitest'
import {
  ALL_TAILS_BYTES_MAX,
  ALL_TAILS_RANGES_MAX,
  ROUTING_PER_ENTRY_MAX,
  WORK_PER_ENTRY_MAX,
} from '../../../node/machine/base/constants.ts'
import type { Effect } from '../../../node/machine/index.ts'
import { limits } from '../../../wire/limits.ts'
import { brokenInvariants } from '../invariants/invariants.ts'
import { restoredFrom } from '../support/checkpoints.ts'
import { small, streamScene } from '../support/stream-scene.ts'
import { readAll } from '../support/streams.ts'
import { codeOf, typesOf, World } from '../support/world.ts'

/** A thousand streams, all on one topic. */
function withAllStreams() {
  const scene = streamScene(new World())
  for (let i = 0; i < limits.partitionsMax; i++) scene.declare(`s.${i}`)
  return scene
}

function codesOf(effects: readonly Effect[]): unknown[] {
  return effects.flatMap((effect) => (effect.type === 'outcome' ? [effect.outcome.code] : []))
}

describe('all streams together', () => {
  it('have a limited number of partitions', () => {
    const { world, client, declare } = streamScene(new World())
    const most = limits.partitionsMax
    client.control({ type: 'setLimit', limit: 'partitions', value: most })
    expect(codeOf(declare('s', {}, most + 1))).toBe('Validation')
    declare('s', {}, most - 2)
    expect(codeOf(declare('other', {}, 3))).toBe('LimitExceeded')
    expect(world.machine.streams.info('other')).toBeUndefined()
    expect([declare('other', {}, 2), declare('other', {}, 2), declare('s')].map(codeOf)).toEqual(['ok', 'ok', 'ok'])
    expect([declare('other', {}, 3), declare('third')].map(codeOf)).toEqual(['LimitExceeded', 'LimitExceeded'])
    client.control({ type: 'deleteStream', stream: 'other' })
    expect(codeOf(declare('s', {}, most))).toBe('ok')
  })

  it('have a limited number of bindings, and so has each of them', () => {
    const { world, client } = streamScene(new World())
    const most = limits.bindingsPerStreamMax
    client.control({ type: 'setLimit', limit: 'streamBindings', value: limits.streamBindingsMax })
    const patterns = (count: number) => Array.from({ length: count }, (_, i) => `p.${i}`)
    const declare = (stream: string, count: number) =>
      codeOf(client.control({ type: 'declareStream', stream, retention: {}, bind: patterns(count) }))
    const bind = (stream: string, pattern: string) => codeOf(client.control({ type: 'bindStream', stream, pattern }))
    expect([declare('s.0', most + 1), declare('s.0', most)]).toEqual(['Validation', 'ok'])
    expect([bind('s.0', 'new'), bind('s.0', 'p.0')]).toEqual(['LimitExceeded', 'ok'])
    for (let i = 1; i < limits.streamBindingsMax / most; i++) expect(declare(`s.${i}`, most)).toBe('ok')
    expect(declare('last', 1)).toBe('LimitExceeded')
    expect(world.machine.streams.info('last')).toBeUndefined()
    expect([declare('last', 0), bind('last', 'new')]).toEqual(['ok', 'LimitExceeded'])
    client.control({ type: 'unbindStream', stream: 's.0', pattern: 'p.0' })
    expect(bind('last', 'new')).toBe('ok')
  })

  it('take a long delayed batch, although they could not take each of its messages as a batch', () => {
    const { world, publish } = withAllStreams()
    expect(codeOf(publish(small(limits.frameMessagesMax), { delayMs: 9 }))).toBe('none')
    expect(world.machine.streams.info('s.7')!.delayed).toBe(limits.frameMessagesMax)
  })

  it('reject delayed publishes at their limit, for their queues too, and take all others', () => {
    const { world, client, publish, held } = withAllStreams()
    const { machine } = world
    const most = limits.delayedBatchesMax / limits.partitionsMax
    const later = { delayMs: 9 }
    client.queue('q', 't')
    const transact = (...topics: string[]) =>
      world.apply({ ...client.publishFrame(...topics), attributes: later, acks: [] })
    publish(
      small(most - 1),
      small(most - 1).map((_, i) => ({ ...later, key: `${i}` })),
    )
    expect(codesOf(transact('t', 'other', 't'))).toEqual(['QueueFull'])
    expect(codesOf(publish(small(2), [later, { delayMs: 8 }]))).toEqual(['QueueFull'])
    expect(machine.streams.totals.delayedRanges).toBe(limits.delayedBatchesMax)
    expect(machine.queues.stats('q')!.delayed).toBe(most)

    expect(codesOf(client.publish('t'))).toEqual([])
    expect(held('s.0').next).toBe(1)
    client.control({ type: 'deleteStream', stream: 's.1' })
    expect(codesOf(transact('other'))).toEqual([])
    expect(machine.streams.totals.delayedRanges).toBe(limits.delayedBatchesMax - most)
    expect(machine.inspect(brokenInvariants)).toEqual([])
  })

  it('seal their long tails together when they have too many runs, and leave a slow stream in the log', () => {
    const { world, client, declare, publish } = streamScene(new World())
    const { machine } = world
    for (let i = 0; i < 100; i++) declare(`s.${i}`)
    client.control({ type: 'declareStream', stream: 'slow', retention: {} })
    world.apply({ ...client.publishFrame('other'), attributes: { stream: 'slow' } })
    const count = ALL_TAILS_RANGES_MAX / 100
    const effects = publish(
      small(count),
      small(count).map((_, i) => ({ key: `${i}` })),
    )
    expect(effects.filter(({ type }) => type === 'seal')).toHaveLength(100)
    expect(machine.streams.totals.segments).toBe(100)
    expect(machine.streams.totals.tailRanges / ALL_TAILS_RANGES_MAX).toBeCloseTo(0.5)
    expect(machine.inspect(brokenInvariants)).toEqual([])
  })

  it('seal only the longest tails at once when there are more than a stream may have', () => {
    const { world, client } = streamScene(new World())
    const count = 3 * limits.partitionsMax
    const isLong = (i: number) => i % 3 === 2
    for (let i = 0; i < count; i++)
      client.control({
        type: 'declareStream',
        stream: `s.${i}`,
        retention: {},
        bind: isLong(i) ? ['t', 'more'] : ['t'],
      })
    const sealsOf = (topic: string, size: number) =>
      world.apply({ ...client.publishFrame(topic), sizes: [size] }).filter((effect) => effect.type === 'seal')
    expect(sealsOf('more', 10_000)).toEqual([])
    const sealed = sealsOf('t', Math.ceil((ALL_TAILS_BYTES_MAX - 10_000 * limits.partitionsMax) / count))
    expect(sealed).toHaveLength(250)
    const withSegments = world.machine.inspect(({ streams }) =>
      [...streams.values()].flatMap(({ partitions }, i) => (partitions[0]!.segments.length > 0 ? [i] : [])),
    )
    expect(withSegments.filter(isLong).length).toBe(250)
    expect(world.machine.inspect(brokenInvariants)).toEqual([])
  })
})

describe('one entry', () => {
  it('stores messages in many streams up to its routing budget, and the sender resends the others', () => {
    const { world, publish, held } = withAllStreams()
    const keys = small(2000).map((_, i) => ({ key: `${i}` }))
    expect(typesOf(publish(small(2000), keys)).slice(-2)).toEqual(['confirm', 'gap'])
    expect(held('s.7').next).toBeCloseTo(ROUTING_PER_ENTRY_MAX / limits.partitionsMax, -1)
    expect(world.machine.lastWork!.routing).toBeLessThanOrEqual(ROUTING_PER_ENTRY_MAX + limits.partitionsMax)
  })

  it.each(['delayMs', 'deliverAtMs'])('appends only a part of many batches that are due together (%s)', (name) => {
    const { world, declare, publish, held } = streamScene(new World())
    const { machine } = world
    const count = 3 * 8000
    declare('s')
    const due = { [name]: name === 'delayMs' ? 50 : machine.wallMs + 50 }
    const attributes = small(8000).map((_, i) => ({ ...due, key: `${i % 2}` }))
    for (let i = 0; i < 3; i++) publish(small(8000), attributes)
    world.advance(50)
    expect(held().next).toBeGreaterThan(0)
    expect(held().next).toBeLessThanOrEqual(WORK_PER_ENTRY_MAX)

    const restored = restoredFrom(machine.checkpoint().chunks())
    expect(restored.nextTimerMs() ?? restored.nextScheduleMs()).toBeDefined()
    const effects = world.advance(1)
    expect(restored.apply(world.entries.length, 1, world.entries.at(-1)!)).toEqual(effects)
    expect(restored.stateHash()).toBe(machine.stateHash())
    const messages = readAll(machine, 's')[0]!
    expect(messages).toHaveLength(count)
    expect(messages.filter(([offset, index, at]) => offset !== 8000 * (index - messages[0]![1]) + at)).toEqual([])
  })
})
