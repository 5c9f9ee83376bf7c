/** The in-flight messages of a queue, on a machine that is restored from a checkpoint after every entry. */
import { expect, it } from 'vitest'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { MirroredWorld } from '../support/checkpoints.ts'

it('The messages that are in flight for longest come first, with their consumers and times', () => {
  const world = new MirroredWorld()
  const [first, second] = [world.open(), world.open({ node: 'n2' })]
  first.queue('jobs', 'a')
  const held = (most: number) => world.machine.queues.inFlight('jobs', most)!
  const early = first.consume('jobs', 1)
  first.publish('a')
  // Machine version 3 does not store the time of delivery.
  expect(held(5)).toMatchObject([{ consumer: early.consumer, client: 'c', node: 'n1', attempt: 1 }])
  expect(held(5)[0]).not.toHaveProperty('sinceMs')

  world.raise(MACHINE_VERSION)
  world.advance(10)
  const late = second.consume('jobs', 3, 5_000)
  first.publish('a', 'a')
  const startMs = world.machine.wallMs
  world.advance(1_000)
  second.settle(late.consumer, 2, 1, 'extended', 60_000)
  first.publish('a')
  const times = held(5).map(({ consumer, sinceMs, untilMs }) => [consumer, sinceMs, untilMs])
  expect(times.slice(1)).toEqual([
    [late.consumer, startMs, startMs + 5_000],
    [late.consumer, startMs, startMs + 61_000],
    [late.consumer, startMs + 1_000, startMs + 6_000],
  ])
  expect(held(2).map(({ consumer }) => consumer)).toEqual([early.consumer, late.consumer])
  second.detach()
  expect(held(2)[1]).not.toHaveProperty('node')
  world.advance(3_000)
  expect(held(5)).toHaveLength(1)
  expect(world.machine.queues.inFlight('gone', 5)).toBeUndefined()
})
