import { describe, expect, it } from 'vitest'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { SettingChanges } from '../../../wire/model/queue-settings.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { type Client, messagesOf } from '../support/world.ts'

const HOUR_MS = 60 * 60 * 1000

/** A client of a world in which the queue `jobs` gets messages on the topic `a`. */
function begin(): { world: MirroredWorld; client: Client } {
  const world = new MirroredWorld()
  world.raise(4)
  const client = world.open({ leaseMs: HOUR_MS })
  client.queue('jobs', 'a')
  return { world, client }
}

function publish(world: MirroredWorld, client: Client, ttlMs: number): void {
  const frame = client.publishFrame('a')
  world.apply({ ...frame, attributes: { ttlMs } } as typeof frame)
}

describe('a message with a TTL', () => {
  it('expires on time after it has waited for a retry', () => {
    const { world, client } = begin()
    const { consumer } = client.consume('jobs', 1)
    publish(world, client, 1000)
    publish(world, client, 10)
    world.advance(10)
    expect(world.machine.queues.stats('jobs')).toMatchObject({ ready: 0, unsettled: 1, deadLettered: 1 })
    client.settle(consumer, 1, 1, 'released', 50)
    client.control({ type: 'cancel', consumer })
    world.advance(50)
    expect(world.machine.queues.stats('jobs')).toMatchObject({ ready: 1, deadLettered: 1 })
    world.advance(940)
    expect(world.machine.queues.stats('jobs')).toMatchObject({ ready: 0, deadLettered: 2 })
  })
})

it('A suspect that no consumer takes expires on time, and frees its key', () => {
  const { world, client } = begin()
  for (const ttlMs of [10_000, 60_000]) {
    const frame = client.publishFrame('a')
    world.apply({ ...frame, attributes: { key: 'k', ttlMs } } as typeof frame)
  }
  for (let i = 0; i < 2; i++) {
    const victim = world.open()
    victim.consume('jobs', 1)
    victim.detach()
    world.advance(1000)
  }
  expect(world.machine.queues.stats('jobs')).toMatchObject({ ready: 2, unsettled: 0 })
  world.advance(8000)
  expect(world.machine.queues.stats('jobs')).toMatchObject({ ready: 1, deadLettered: 1 })
  expect(messagesOf(client.consume('jobs').effects)).toHaveLength(1)
})

it('Dead letters keep the TTL that applied when they arrived, whatever applies to older ones', () => {
  const { world, client } = begin()
  const { consumer } = client.consume('jobs')
  const dead = 'meshmq.dead-letters'
  client.publish('a', 'a')
  client.settle(consumer, 1, 1, 'rejected')
  client.control({ type: 'overrideSettings', queues: dead, settings: { ttlMs: 1000 } })
  client.settle(consumer, 2, 1, 'rejected')
  expect(world.machine.queues.stats(dead)).toMatchObject({ ready: 2 })
  world.advance(1000)
  expect(world.machine.queues.stats(dead)).toMatchObject({ ready: 1 })
  expect(world.machine.queues.deadLetters(dead)).toEqual([{ queue: 'jobs', reason: 'rejected', messages: 1 }])
})

describe('A message whose time to live is 0', () => {
  const scene = () => {
    const world = new MirroredWorld()
    world.raise(MACHINE_VERSION)
    const client = world.open()
    const configure = (queue: string, settings: SettingChanges) =>
      client.control({ type: 'configureQueue', queue, settings })
    configure('late', {})
    configure('q', { ttlMs: 0, deadLetter: 'late' })
    const ready = (queue: string) => world.machine.queues.stats(queue)!.ready
    return { world, client, configure, ready }
  }

  it('goes to a consumer that is there, and otherwise leaves at once', () => {
    const { client, ready } = scene()
    client.publish('#q')
    expect([ready('q'), ready('late')]).toEqual([0, 1])
    const { consumer } = client.consume('q', 1)
    expect(messagesOf(client.publish('#q', '#q'))).toHaveLength(1)
    expect([ready('q'), ready('late')]).toEqual([0, 2])
    client.settle(consumer, 1, 1, 'postponed')
    expect(ready('q')).toBe(0)
  })

  it('is deleted if the queue wants no dead letters', () => {
    const { world, client, configure, ready } = scene()
    configure('q', { deadLetter: false })
    client.publish('#q')
    expect(['q', 'late', 'meshmq.dead-letters'].map(ready)).toEqual([0, 0, 0])
    expect(world.machine.totals).toMatchObject({ died: 1, joined: 0 })
  })

  it('is gone for a command that comes with the same entry', () => {
    const { world, client } = scene()
    const receive = { type: 'receive', queue: 'q', max: 1, waitMs: 0, visibilityTimeoutMs: 1000 } as const
    const effects = world.apply(client.publishFrame('#q'), client.controlFrame(receive))
    expect(messagesOf(effects)).toEqual([])
  })

  it('leaves other messages alone', () => {
    const { world, client, configure, ready } = scene()
    configure('q', { ttlMs: null })
    const frame = client.publishFrame('#q', '#q', '#q')
    world.apply({ ...frame, attributes: [{ ttlMs: 1 }, { ttlMs: 0 }, {}] })
    expect([ready('q'), ready('late')]).toEqual([2, 1])
    world.advance(1)
    expect([ready('q'), ready('late')]).toEqual([1, 2])
  })
})
