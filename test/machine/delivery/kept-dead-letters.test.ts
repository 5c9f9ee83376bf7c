/** What the upgrade to machine version 10 does to the TTL of the default dead-letter queue. */
import { expect, it } from 'vitest'
import { MirroredWorld } from '../support/checkpoints.ts'
import { DEAD_LETTERS, scene } from '../support/scene.ts'

const DAY_MS = 86_400_000

it.each([
  ['the default TTL', undefined, 1],
  ['a chosen TTL', 20 * DAY_MS, 0],
])('With %s, the upgrade decides whether a stored dead letter is there a month later', (_, ttlMs, left) => {
  const world = new MirroredWorld()
  const { configure, send, ready, runTimers } = scene(world, 9)
  if (ttlMs !== undefined) configure(DEAD_LETTERS, { ttlMs })
  configure('jobs', { ttlMs: 1 })
  send('jobs', {})
  world.advance(DAY_MS)
  world.raise(10)
  expect(ready(DEAD_LETTERS)).toEqual([1])
  runTimers(world.timeMs + 30 * DAY_MS)
  expect(ready(DEAD_LETTERS)).toEqual([left])
})
