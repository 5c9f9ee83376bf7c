import { describe, expect, it } from 'vitest'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { deliveriesOf, World } from '../support/world.ts'

describe('two subscriptions of one session on a queue', () => {
  it('get their deliveries in the order of the queue, while the checkpoint lists their jobs by consumer', () => {
    const world = new World()
    world.machine.raise(MACHINE_VERSION)
    const client = world.open()
    client.queue('q', 't')
    for (const _ of [1, 2])
      client.control({ type: 'consume', queue: 'q', prefetch: 5, visibilityTimeoutMs: 1_000, reportsStarts: true })
    const attributes = [0, 1, 2, 3].map((i) => ({ dedupId: `job${i}`, dedupMode: 1 }))
    const effects = world.apply({ ...client.publishFrame('#q', '#q', '#q', '#q'), attributes })
    expect(deliveriesOf(effects).flatMap(({ positions }) => positions)).toEqual([0, 1, 2, 3])
    // Nodes of 0.7.0 write these bytes for the same log.
    const checkpoint = Buffer.concat([...world.machine.checkpoint().chunks()]).toString('latin1')
    expect(checkpoint.match(/job\d/g)).toEqual(['job0', 'job2', 'job1', 'job3'])
  })
})
