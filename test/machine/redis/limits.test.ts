/** What stops a Redis transaction before it begins, and what it does to the ids of its entry. */
import { expect, it } from 'vitest'
import { PendingList } from '../../../node/machine/redis/state/group.ts'
import { limits } from '../../../wire/limits.ts'
import type { Operation } from '../../../wire/redis/operations.ts'
import { fc, runs } from '../../support/property.ts'
import { scene } from '../support/scene.ts'
import { type Client, codeOf, resultOf, World } from '../support/world.ts'
import { pipelineFrame, pipelineResultOf } from './client.ts'

const push = (name: string): Operation => ({ type: 'push', name, end: 'left', count: 1 })
const append = (name: string, count = 1): Operation => ({ type: 'append', name, count, creates: true })

const move = (name: string, to: string, others?: string[]): Operation => {
  return { type: 'pop', name, others, end: 'right', max: 1, to: { name: to, end: 'left' } }
}

function frameOf(client: Client, ...transactions: Operation[][]) {
  const frame = pipelineFrame(
    client,
    transactions.map((operations) => ({ operations })),
  )
  client.sequence += frame.topics.length
  return frame
}

it('A pipeline that creates several queues and streams leaves the later frames their own ids', () => {
  const { world, client } = scene()
  const creating = frameOf(client, [
    push('a'),
    append('s'),
    push('b'),
    { type: 'put', name: 'v', count: 1 },
    append('t'),
  ])
  const consume = client.controlFrame({ type: 'consume', queue: 'b', prefetch: 1, visibilityTimeoutMs: 1000 })
  const effects = world.apply(
    creating,
    consume,
    client.controlFrame({ type: 'declareStream', stream: 'u', retention: {} }),
  )
  const ids = world.machine.streams.allMetadata().map(({ id }) => id)
  expect(new Set([...ids, resultOf(effects).consumer]).size).toBe(5)
  expect(ids).toEqual(ids.toSorted((a, b) => a - b))
})

it('A transaction waits for an entry that has enough spare ids', () => {
  const { world, client } = scene(new World())
  const advances = Array(limits.entryFramesMax - 2).fill({ kind: 'node', command: { type: 'advance' } })
  const { results, stop } = pipelineResultOf(world.apply(frameOf(client, [push('a')], [push('b')]), ...advances))!
  expect([results.length, stop, world.machine.queues.kindOf('b')]).toEqual([1, undefined, undefined])
})

it('A quota stops the whole transaction, and the later ones', () => {
  const { world, client: admin } = scene()
  admin.control({ type: 'setUser', user: 'root', rights: { admin: true }, tokens: { main: 'a'.repeat(64) } })
  admin.control({ type: 'setUser', user: 'ann', rights: { queues: ['#'], publish: ['#'] }, quotas: { queues: 2 } })
  const ann = world.open({ user: 'ann' })
  const { results, stop } = pipelineResultOf(
    world.apply(frameOf(ann, [push('a')], [push('a'), push('b'), append('s')], [push('a')])),
  )!
  expect([results.length, stop]).toEqual([1, expect.objectContaining({ code: 'LimitExceeded' })])
  expect([world.machine.redis.describe('a').length, world.machine.queues.kindOf('b')]).toEqual([1, undefined])
})

it.for<[string, Operation[]]>([
  ['a push that creates it', [{ type: 'push', name: 'small', end: 'left', count: 2 }]],
  ['moves that create it', [move('two', 'small'), move('two', 'small')]],
  ['a move of a new message', [push('small'), push('a'), move('a', 'small')]],
  ['a move of a moved message', [push('small'), move('two', 'a'), move('a', 'small')]],
  ['a move of an appended message', [push('small'), append('s'), move('bound', 'small')]],
  ['a move from a further list', [push('small'), move('a', 'small', ['two'])]],
])('The length limit of a list stops %s', ([, operations]) => {
  for (const settings of [{ maxLength: 1 }, { maxBytes: 3 }]) {
    const { world, client, set } = scene()
    set('small', { ...settings, overflow: 'reject' })
    client.queue('bound', 's')
    world.apply(frameOf(client, [push('two'), push('two')]))
    expect(pipelineResultOf(world.apply(frameOf(client, operations)))).toMatchObject({ stop: { code: 'QueueFull' } })
    world.apply(frameOf(client, [push('a'), move('a', 'small')]))
    expect(world.machine.redis.describe('small').length).toBe(1)
  }
})

const pop = (name: string, fields = {}): Operation => ({ type: 'pop', name, end: 'right', max: 1, ...fields })
const failing: Operation = { type: 'deleteGroup', name: 'none', group: 'g' }

it.for<[string, Operation[], boolean]>([
  ['a pop and a push', [pop('full'), push('full')], true],
  ['a push and a pop', [push('full'), pop('full')], true],
  ['a move away and a push', [move('full', 'other'), push('full')], true],
  ['a deletion and two pushes', [{ type: 'delete', name: 'full' }, push('full'), push('full')], true],
  ['a pop and two pushes', [pop('full'), push('full'), push('full')], false],
  ['a pop of more than it has, and three pushes', [pop('full', { max: 9 }), ...Array(3).fill(push('full'))], false],
  ['a rotation and a push', [move('full', 'full'), push('full')], false],
  ['a skipped pop and a push', [failing, pop('full', { isChained: true }), push('full')], false],
  ['a move to a stream and a push', [move('full', 'stream'), push('full')], false],
])('A full list counts the net change of %s', ([, operations, isApplied]) => {
  for (const settings of [{ maxLength: 2 }, { maxBytes: 4 }]) {
    const { world, client, set } = scene()
    set('full', { ...settings, overflow: 'reject' })
    world.apply(frameOf(client, [push('full'), push('full'), append('stream')]))
    const { stop } = pipelineResultOf(world.apply(frameOf(client, operations)))!
    expect(stop).toEqual(isApplied ? undefined : expect.objectContaining({ code: 'QueueFull' }))
    expect(world.machine.redis.describe('full').length).toBe(2)
  }
})

it('An XADD prevents a second partition for five minutes', () => {
  const { world, client } = scene()
  const grow = () => codeOf(client.control({ type: 'declareStream', stream: 's', retention: {}, partitions: 2 }))
  world.apply(frameOf(client, [append('s')]))
  world.advance(200_000)
  world.apply(frameOf(client, [append('s')]))
  world.advance(290_000)
  expect(grow()).toBe('Precondition')
  world.advance(10_000)
  expect(grow()).toBe('ok')
})

it('A group that moves back within a transaction does not pass the limit of pending entries', () => {
  const { world, client } = scene(new World())
  const max = limits.returnedMessagesMax
  const create = (group: string, after?: string): Operation => {
    return { type: 'createGroup', name: 's', group, after, creates: false }
  }
  const take = (group: string): Operation => ({ type: 'take', name: 's', group, consumer: 'ann', max, holds: true })
  const stopOf = (...all: Operation[][]) => pipelineResultOf(world.apply(frameOf(client, ...all)))!.stop
  stopOf([append('s', max), create('g')])
  const filling = Array.from({ length: limits.pendingEntriesMax / max }, (_, n) => [
    create(`${n}`, '0-0'),
    take(`${n}`),
  ])
  while (filling.length > 0) expect(stopOf(...filling.splice(0, 10))).toBeUndefined()
  expect(stopOf([take('g')])).toBeUndefined()
  const full = { message: expect.stringContaining('pending entries') }
  expect(stopOf([{ type: 'moveGroup', name: 's', group: 'g', after: '0-0' }, take('g')])).toMatchObject(full)
  expect(stopOf([{ type: 'deleteGroup', name: 's', group: 'g' }, create('g', '0-0'), take('g')])).toMatchObject(full)
})

it('A pop counts as use of all its queues, also if it takes nothing from them', () => {
  const { world, client, configure } = scene()
  for (const name of ['a', 'b', 'unused']) configure(name, { expiresMs: 5000 })
  world.advance(4000)
  world.apply(frameOf(client, [push('a'), { type: 'pop', name: 'a', others: ['b'], end: 'right', max: 1 }]))
  world.advance(4000)
  expect(['a', 'b', 'unused'].filter((name) => world.machine.queues.stats(name))).toEqual(['a', 'b'])
})

it('A transaction with too much work is refused, and an entry takes only so many of those below that', () => {
  const { world, client } = scene(new World())
  world.apply(frameOf(client, [append('s', limits.returnedMessagesMax)]))
  const range: Operation = {
    type: 'range',
    name: 's',
    from: '0-0',
    to: '9999999999999-0',
    max: limits.returnedMessagesMax,
  }
  expect(pipelineResultOf(world.apply(frameOf(client, Array(100).fill(range))))).toMatchObject({
    stop: { code: 'LimitExceeded' },
  })
  const { results, stop } = pipelineResultOf(world.apply(frameOf(client, ...Array(100).fill([range]))))!
  expect([results.length, stop]).toEqual([13, undefined])
})

it('A pipeline whose messages have other destinations is malformed, and one before version 5 does not decode', () => {
  const { world, client } = scene()
  expect(codeOf(world.apply({ ...frameOf(client, [push('a')]), topics: ['#b'] }))).toBe('Validation')
  const old = scene(new World(), 4)
  expect(codeOf(old.world.apply(frameOf(old.client, [push('a')])))).toBe('Protocol')
})

it('A pending list keeps its order across its chunks', async () => {
  const change = fc.tuple(fc.boolean(), fc.nat(1500), fc.nat(600))
  const property = fc.property(fc.array(change, { minLength: 10 }), (changes) => {
    const [list, ids] = [new PendingList(), new Set<number>()]
    for (const [adds, first, count] of changes) {
      for (let id = first; id < first + count; id += 1 + (count % 3)) {
        if (adds) list.put({ id: BigInt(id) } as never)
        else expect(list.remove(BigInt(id)) !== undefined).toBe(ids.delete(id))
        if (adds) ids.add(id)
      }
    }
    const sorted = [...ids].sort((a, b) => a - b)
    expect([list.size, list.slice(700n, 2000).map(({ id }) => Number(id))]).toEqual([
      ids.size,
      sorted.filter((id) => id >= 700),
    ])
  })
  await fc.assert(property, { numRuns: runs(100) })
})
