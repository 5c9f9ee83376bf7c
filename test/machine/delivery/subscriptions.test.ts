import { expect, it } from 'vitest'
import { deliveriesOf, World } from '../support/world.ts'

/** The positions in each effect, for two subscriptions of one session and then one of another session. */
function batchesAt(machineVersion: number): (readonly number[])[] {
  const world = new World()
  world.machine.raise(machineVersion)
  const [one, other] = [world.open(), world.open()]
  one.queue('q', 't')
  for (const client of [one, one, other])
    client.control({ type: 'consume', queue: 'q', prefetch: 3, visibilityTimeoutMs: 1_000, reportsStarts: true })
  return deliveriesOf(one.publish(...Array(9).fill('t'))).map(({ positions }) => positions)
}

it('the subscriptions of a session get one batch each, in the order of the queue, and leave others their turns', () => {
  expect(batchesAt(10)).toEqual([
    [0, 1, 3],
    [2, 5, 7],
    [4, 6, 8],
  ])
})

it('the subscriptions of a session alternate under machine version 9', () => {
  expect(batchesAt(9)).toEqual([
    [0, 3, 6],
    [1, 4, 7],
    [2, 5, 8],
  ])
})
