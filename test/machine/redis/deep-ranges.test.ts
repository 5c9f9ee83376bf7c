// @needs large-state
/** LRANGE and LINDEX skip to any position of a list. */
import { expect, it } from 'vitest'
import { limits } from '../../../wire/limits.ts'
import type { ListEnd, Operation } from '../../../wire/redis/operations.ts'
import type { LogRange, Results } from '../../../wire/redis/results.ts'
import { fc, runs } from '../../support/property.ts'
import { scene } from '../support/scene.ts'
import { World } from '../support/world.ts'
import { pipelineFrame, pipelineResultOf } from './client.ts'

const name = 'jobs'
const push = (end: ListEnd, count: number): Operation => ({ type: 'push', name, end, count })

function list(version?: number) {
  const { world, client, send, configure } = scene(new World(), version)
  configure(name)
  const run = (operation: Operation) => {
    const frame = pipelineFrame(client, [{ operations: [operation] }], 2)
    client.sequence += frame.topics.length
    return pipelineResultOf(world.apply(frame))!.results[0]![0] as Results['peek'] &
      Results['pop'] &
      Results['describe']
  }
  const read = (operations: Operation[]) =>
    world.machine.redis.read(
      client.session,
      operations.map((each) => ({ operations: [each] })),
      world.machine.wallMs,
    )!
  return { run, read, send, peek: (start: number, stop: number) => run({ type: 'peek', name, start, stop }) }
}

const places = (messages: readonly Pick<LogRange, 'index' | 'position'>[]) =>
  messages.map(({ index, position }) => `${index} ${position}`)

it('reads what pops then return, at any position, after changes at both ends and in the middle', async () => {
  const end = fc.constantFrom<ListEnd>('left', 'right')
  const step = fc.record({
    end,
    does: fc.constantFrom('push', 'push', 'pop', 'remove'),
    size: fc.nat(700),
    count: fc.nat(3),
  })
  const property = fc.property(fc.array(step, { minLength: 4 }), fc.integer({ min: 1, max: 300 }), (steps, page) => {
    const { run, peek } = list()
    for (const { end, does, size, count } of steps) {
      if (does === 'push') for (let i = 0; i < size; i++) run(push(end, count + 1))
      else if (does === 'pop') run({ type: 'pop', name, end, max: size })
      else run({ type: 'remove', name, messages: peek(size, size + count).messages })
    }
    const { length } = run({ type: 'describe', name })
    const read: string[] = []
    for (let first = 0; first <= length; first += page) read.push(...places(peek(first, first + page - 1).messages))
    const popped = Array.from({ length }, () => run({ type: 'pop', name, end: 'left', max: 1 }).logRanges[0]!)
    expect(read.join()).toBe(places(popped).join())
  })
  await fc.assert(property, { numRuns: runs(100), endOnFailure: true })
})

function longList(version?: number) {
  const made = list(version)
  for (let i = 0; i < 3; i++) made.run(push('right', 50_000))
  return made
}

it('limits the size of a reply, and not its position', () => {
  const { run, peek } = longList()
  expect(peek(50_000, -1).messages).toHaveLength(limits.peekedMessagesMax)
  expect(JSON.stringify(peek(49_999, -1))).toContain(
    'only 100000 messages of a list can be read in place by one command',
  )
  expect(places(peek(-1, -1).messages)).toEqual(places(run({ type: 'pop', name, end: 'right', max: 1 }).logRanges))
})

it('answers a whole pipeline of short ranges at once, but not of long ones or of a queue with priorities', () => {
  const { read, send } = longList()
  const answered = (stop: number) => read(new Array(100).fill({ type: 'peek', name, start: 0, stop })).results.length
  expect(answered(1)).toBe(100)
  expect(answered(49_999)).toBeLessThan(20)
  send(name, { priority: 9 })
  expect(answered(1)).toBeLessThan(20)
})

it('reads only the oldest elements of a queue with priorities', () => {
  const { send, peek } = longList()
  send(name, { priority: 9 })
  expect(peek(99_999, 99_999).messages).toHaveLength(1)
  expect(JSON.stringify(peek(100_000, 100_000))).toContain('while it has messages with priorities')
})

it('reads only the oldest elements in machine version 7', () => {
  const { peek } = longList(7)
  expect(peek(99_999, 99_999).messages).toHaveLength(1)
  expect(JSON.stringify(peek(100_000, 100_000))).toContain(
    '"only the oldest 100000 messages of a list can be read in place"',
  )
})
