import { expect, it } from 'vitest'
import { newestWorld } from '../support/attributed.ts'
import { bytesOf, restoredFrom } from '../support/checkpoints.ts'

it('a node that has restarted lists the overridden settings of a queue in the same order as the others', () => {
  const world = newestWorld()
  const client = world.open()
  client.control({ type: 'declareQueue', queue: 'q' })
  client.control({ type: 'overrideSettings', queues: 'q', settings: { ttlMs: 50, maxAttempts: 2 } })
  for (const machine of [world.machine, restoredFrom(bytesOf(world.machine.checkpoint()))]) {
    expect(machine.queues.stats('q')!.overridden).toEqual(['maxAttempts', 'ttlMs'])
  }
})
