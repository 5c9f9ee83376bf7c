/** Moves of messages to another queue, on a machine that is restored from a checkpoint after every entry. */
import { expect, it } from 'vitest'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { SettingChanges } from '../../../wire/model/queue-settings.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import type { TestFrame } from '../support/frames.ts'
import { codeOf, deliveriesOf, messagesOf, resultOf } from '../support/world.ts'

function moving(settings: SettingChanges = {}) {
  const world = new MirroredWorld()
  world.raise(MACHINE_VERSION)
  const client = world.open()
  client.control({ type: 'configureQueue', queue: 'jobs', settings })
  client.control({ type: 'configureQueue', queue: 'parking', settings: {} })
  const move = (fields: { to?: string; max?: number; perSecond?: number } = {}) =>
    client.control({ type: 'move', queue: 'jobs', to: 'parking', ...fields })
  const counts = () => ['jobs', 'parking'].map((queue) => world.machine.queues.stats(queue)!.ready)
  const moves = () => world.machine.queues.stats('jobs')!.redrives
  return { world, client, move, counts, moves }
}

it('A move takes all ready messages, in their order, and resets their counters', () => {
  const { world, client, move, counts, moves } = moving({ ttlMs: 60_000 })
  client.publish('#jobs', '#jobs', '#jobs', '#jobs')
  const published = world.entries.length
  const { consumer } = client.consume('jobs', 3)
  client.settle(consumer, 1, 1, 'failed')
  client.settle(consumer, 2, 1, 'released', 5_000)
  client.control({ type: 'cancel', consumer })
  // The second message is delayed.
  const redrive = resultOf(move()).redrive as number
  client.publish('#jobs')
  world.finish()
  expect(counts()).toEqual([1, 3])
  expect(moves()).toEqual([{ redrive, to: 'parking', isMove: true, moved: 3, isDone: true }])
  expect(world.machine.totals).toMatchObject({ moved: 3, joined: 3, redriven: 0 })
  // The time to live of the former queue no longer counts.
  world.advance(70_000)
  const { effects } = client.consume('parking')
  expect(messagesOf(effects)).toEqual([0, 2, 3].map((place) => [published, place]))
  expect(deliveriesOf(effects)).toMatchObject([{ attempts: [1, 1, 1] }])
})

it('A move takes suspects too, and the consumer that was kept free for them gets other messages again', () => {
  const { world, client, move, counts } = moving()
  client.publish('#jobs')
  const dying = () => {
    const worker = world.open({ detachGraceMs: 0 })
    worker.consume('jobs', 1)
    return () => {
      worker.detach()
      world.advance(1)
    }
  }
  dying()()
  const die = dying()
  client.publish('#jobs')
  client.consume('jobs', 2)
  die()
  // The message has crashed two consumers, so it waits until the third one holds nothing else.
  expect(messagesOf(client.publish('#jobs'))).toEqual([])
  client.control({ type: 'pauseQueue', queue: 'jobs' })
  move({ max: 1 })
  world.finish()
  expect(counts()).toEqual([1, 1])
  expect(messagesOf(client.control({ type: 'resumeQueue', queue: 'jobs' }))).toHaveLength(1)
})

it('A move keeps keys and priorities, and frees the key of a message that leaves', () => {
  const { world, client, move } = moving()
  const publish = (key: string, priority: number) => {
    const frame = { ...client.publishFrame('#jobs'), attributes: { key, priority } }
    world.apply(frame as TestFrame)
    return [world.entries.length, 0]
  }
  const [first, second, urgent] = [publish('a', 4), publish('a', 4), publish('b', 9)]
  move()
  world.finish()
  const { consumer, effects } = client.consume('parking')
  expect(messagesOf(effects)).toEqual([urgent, first])
  expect(messagesOf(client.settle(consumer, 2, 1))).toEqual([second])
})

it('A move takes no more than its max, keeps to its rate, and can be ended', () => {
  const { world, client, move, counts, moves } = moving()
  client.publish(...new Array<string>(10).fill('#jobs'))
  move({ max: 3 })
  world.finish()
  expect(counts()).toEqual([7, 3])
  const redrive = resultOf(move({ perSecond: 2 })).redrive as number
  world.advance(500)
  const [, parked] = counts()
  expect(parked).toBeGreaterThan(3)
  expect(parked).toBeLessThan(6)
  expect(codeOf(client.control({ type: 'endRedrive', queue: 'jobs', redrive }))).toBe('ok')
  world.advance(10_000)
  expect(counts()[1]).toBe(parked)
  expect(moves()).toMatchObject([
    { max: 3, moved: 3 },
    { moved: parked! - 3, isDone: true },
  ])
})

it.each([
  ['a client that can report it', true, [1, 2]],
  ['an older client, which would take it for a success', undefined, [0, 3]],
])('A move stops at a full queue for %s, or does not', (_, mayStop, expected) => {
  const { world, client, counts } = moving()
  client.control({ type: 'configureQueue', queue: 'parking', settings: { maxLength: 2, overflow: 'reject' } })
  client.publish('#jobs', '#jobs', '#jobs')
  client.control({ type: 'move', queue: 'jobs', to: 'parking', ...(mayStop && { mayStop }) })
  world.advance(1)
  expect(counts()).toEqual(expected)
})

it('A long move takes several entries', () => {
  const { world, client, move, counts } = moving()
  for (let i = 0; i < 5; i++) client.publish(...new Array<string>(8_000).fill('#jobs'))
  move()
  world.advance(1)
  expect(counts()[0]).toBeGreaterThan(0)
  for (let i = 0; i < 10; i++) world.advance(1)
  expect(counts()).toEqual([0, 40_000])
})

it('A move to nowhere, to the same queue or with wrong numbers is rejected', () => {
  const { client, move } = moving()
  expect(codeOf(move({ to: 'gone' }))).toBe('NotFound')
  expect(codeOf(move({ to: 'jobs' }))).toBe('Precondition')
  expect(codeOf(move({ max: 0 }))).toBe('Validation')
  expect(codeOf(move({ perSecond: 0.5 }))).toBe('Validation')
  expect(codeOf(client.control({ type: 'move', queue: 'jobs' } as never))).toBe('Validation')
})
