/** Queues that are deleted when they are unused. */
import { describe, expect, it } from 'vitest'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { SettingChanges } from '../../../wire/model/queue-settings.ts'
import { MirroredWorld } from '../support/checkpoints.ts'

function scene(settings: SettingChanges = { expiresMs: 100 }) {
  const world = new MirroredWorld()
  world.raise(MACHINE_VERSION)
  const client = world.open()
  const configure = (queue: string, changes: SettingChanges) =>
    client.control({ type: 'configureQueue', queue, settings: changes })
  configure('q', settings)
  return { world, client, configure, isThere: () => world.machine.queues.names().includes('q') }
}

describe('A queue that expires', () => {
  it('is deleted with its messages, although messages are published to it', () => {
    const { world, client, isThere } = scene()
    client.publish('#q')
    world.advance(99)
    client.publish('#q')
    expect(isThere()).toBe(true)
    world.advance(1)
    expect(isThere()).toBe(false)
    expect(world.machine.totals.dropped).toBe(2)
  })

  it.each<[string, (all: ReturnType<typeof scene>) => unknown]>([
    ['declared', ({ configure }) => configure('q', {})],
    [
      'declared as it is',
      ({ client }) =>
        client.control({ type: 'configureQueue', queue: 'q', settings: { expiresMs: 100 }, mustMatch: true }),
    ],
    ['asked for a message', ({ client }) => client.receive('q')],
    ['counted', ({ client }) => client.control({ type: 'countQueue', queue: 'q' })],
  ])('restarts its time when it is %s', (_, use) => {
    const all = scene()
    const { world, isThere } = all
    world.advance(60)
    use(all)
    world.advance(60)
    expect(isThere()).toBe(true)
    world.advance(40)
    expect(isThere()).toBe(false)
  })

  it('stays while it has a consumer', () => {
    const { world, client, isThere } = scene()
    const { consumer } = client.consume('q')
    world.advance(1000)
    expect(isThere()).toBe(true)
    client.control({ type: 'cancel', consumer })
    world.advance(99)
    expect(isThere()).toBe(true)
    world.advance(1)
    expect(isThere()).toBe(false)
  })

  it('stays while others send it their dead letters, and when the operator says so', () => {
    const { world, client, configure, isThere } = scene()
    configure('jobs', { deadLetter: 'q' })
    world.advance(100)
    expect(isThere()).toBe(true)
    configure('jobs', { deadLetter: null })
    const operate = (settings: SettingChanges) => client.control({ type: 'overrideSettings', queues: '#', settings })
    operate({ expiresMs: 5000 })
    world.advance(4999)
    expect(isThere()).toBe(true)
    world.advance(1)
    expect(world.machine.queues.names()).toEqual(['meshmq.dead-letters'])
  })
})
