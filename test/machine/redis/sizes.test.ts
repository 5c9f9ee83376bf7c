/** Pops and moves count toward `maxBytes` with the sizes of the elements that they really take. */
import { expect, it } from 'vitest'
import type { ListEnd, Operation } from '../../../wire/redis/operations.ts'
import { fc, runs } from '../../support/property.ts'
import { Chooser } from '../random/draws.ts'
import { scene } from '../support/scene.ts'
import { World } from '../support/world.ts'
import { pipelineFrame, pipelineResultOf } from './client.ts'

const push = (name: string, end: ListEnd = 'right'): Operation => ({ type: 'push', name, end, count: 1 })
const pop = (end: ListEnd, name = 'from'): Operation<'pop'> => ({ type: 'pop', name, end, max: 1 })
const move = (end: ListEnd, name = 'from', to = 'to'): Operation => ({
  ...pop(end, name),
  to: { name: to, end: 'right' },
})

/** The list `from` has elements of the given sizes, and the list `to` has room for `maxBytes`. */
function lists(sizes: readonly number[], maxBytes = 10, version?: number, given?: World) {
  const made = scene(given, version)
  const { world, client, set } = made
  set('to', { maxBytes, overflow: 'reject' })
  const run = (operations: Operation[], size = 2) => {
    const frame = pipelineFrame(client, [{ operations }], size)
    client.sequence += frame.topics.length
    return pipelineResultOf(world.apply(frame))!
  }
  for (const size of sizes) run([push('from')], size)
  return { ...made, run, fits: (operations: Operation[], size?: number) => run(operations, size).stop === undefined }
}

it.for<[string, number[], Operation[], boolean]>([
  ['a small last element', [20, 5], [move('right')], true],
  ['a large last element', [5, 20], [move('right')], false],
  ['a small second element', [20, 5, 20], [pop('left'), move('left')], true],
  ['a large second element', [5, 20, 5], [pop('left'), move('left')], false],
  ['two elements that fill the list', [8, 2, 20], [move('left'), move('left')], true],
  ['two elements that overfill the list', [2, 9, 2], [move('left'), move('left')], false],
  ['an element that was pushed to the front', [20], [push('from', 'left'), move('left')], true],
  ['an element that was moved before', [20, 5], [move('right', 'from', 'via'), move('left', 'via')], true],
])('A move of %s', ([, sizes, operations, fits]) => {
  expect(lists(sizes).fits(operations)).toBe(fits)
})

it('In machine version 5 a move counts the size of the oldest element', () => {
  expect(lists([20, 5], 10, 5).fits([move('right')])).toBe(false)
})

it.for([{ priority: 9 }, { priority: 9, key: 'k' }])('A move counts the message that goes first, with %j', (first) => {
  const { world, client, fits } = lists([20])
  world.apply({ ...client.publishFrame('#from'), sizes: [5], attributes: [first] })
  expect([fits([move('left')]), fits([move('left')])]).toEqual([true, false])
})

it('A move passes over the elements that its transaction removes', () => {
  const { run, fits } = lists([20, 5])
  const { messages } = run([{ type: 'peek', name: 'from', start: 0, stop: 0 }]).results[0]![0] as never
  expect(fits([{ type: 'remove', name: 'from', messages }, move('left')])).toBe(true)
})

it.for([
  [[2, 8], true],
  [[8, 2], false],
] as const)('A pop of the last of %j frees its own size', ([sizes, fits]) => {
  const made = lists([])
  for (const size of sizes) made.run([push('to')], size)
  expect(made.fits([pop('right', 'to'), push('to')], 8)).toBe(fits)
})

it('Random moves are refused if and only if the moved elements exceed the limit', async () => {
  const property = fc.property(fc.noBias(fc.nat()), (seed) => {
    const random = new Chooser(seed)
    const end = () => random.oneOf<ListEnd>('left', 'right')
    const { run, fits } = lists([], 16, undefined, new World())
    const model: number[] = []
    const add = (at: ListEnd, size: number) => (at === 'left' ? model.unshift(size) : model.push(size))
    for (let left = random.below(12); left > 0; left--) {
      const [at, size] = [end(), 1 + random.below(12)]
      run([push('from', at)], size)
      add(at, size)
    }
    let moved = 0
    const operations = Array.from({ length: 1 + random.below(6) }, () => {
      const [at, operationAt] = [end(), random.oneOf(move, move, pop, (each: ListEnd) => push('from', each))]
      const operation = operationAt(at)
      if (operation.type === 'push') add(at, 3)
      const size = operation.type === 'pop' ? (at === 'left' ? model.shift() : model.pop()) : 0
      if (operationAt === move) moved += size ?? 0
      return operation
    })
    expect(fits(operations, 3)).toBe(moved <= 16)
  })
  await fc.assert(property, { numRuns: Math.max(200, runs(1000)) })
})
