/** A state that continues in another cluster: no client and no node of the former one is left in it. */

import { expect, it } from 'vitest'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { brokenInvariants } from '../invariants/invariants.ts'
import { bytesOf, restoredFrom } from '../support/checkpoints.ts'
import { World } from '../support/world.ts'

it('All sessions end gracefully, and their messages are requeued in order', () => {
  const world = new World()
  world.machine.raise(MACHINE_VERSION)
  const [first, second] = [world.open(), world.open({ node: 'n2' })]
  first.queue('jobs', 'a')
  first.control({ type: 'declareQueue', queue: 'own', exclusive: true })
  first.publish('a', 'a', 'a')
  second.consume('jobs', 2)
  const { machine } = world
  const index = machine.appliedIndex + 2 ** 30
  expect(machine.queues.inFlight('jobs', 9)).toHaveLength(2)
  machine.leaveCluster(index)
  expect(machine.inspect(brokenInvariants)).toEqual([])
  expect(machine.queues.names()).toEqual(['jobs', 'meshmq.dead-letters'])
  expect(machine.queues.stats('jobs')).toMatchObject({ ready: 3, unsettled: 0, consumers: 0 })
  const { positions, attempts } = machine.queues.peek('jobs', 9)!
  expect(positions).toEqual([...positions].sort((a, b) => a - b))
  expect(attempts).toEqual([1, 1, 0])
  expect([...machine.sessions.boots()]).toEqual([])
  const restored = restoredFrom(bytesOf(machine.checkpoint()))
  expect(restored.appliedIndex).toBe(index)
  expect(restored.stateHash()).toBe(machine.stateHash())
})

it.each([3, MACHINE_VERSION])(
  'An auto-delete queue stays auto-delete, and keeps its messages (version %i)',
  (version) => {
    const world = new World()
    world.machine.raise(version)
    const [first, second] = [world.open(), world.open({ node: 'n2' })]
    first.queue('jobs', 'a', { durable: false })
    first.queue('own', 'a', { durable: false, exclusive: true })
    first.publish('a', 'a', 'a')
    first.consume('own', 1)
    first.consume('jobs', 1)
    second.consume('jobs', 1)
    second.detach()
    const { machine } = world
    machine.leaveCluster(2 ** 30)
    expect(machine.inspect(brokenInvariants)).toEqual([])
    expect(machine.queues.stats('own')).toBeUndefined()
    const restored = restoredFrom(bytesOf(machine.checkpoint()))
    expect(restored.queues.stats('jobs')).toMatchObject({ durable: false, ready: 3, unsettled: 0, consumers: 0 })
  },
)
