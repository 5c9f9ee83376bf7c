/** Pauses of queues, on a machine that is restored from a checkpoint after every entry. */
import { expect, it } from 'vitest'
import { limits } from '../../../wire/limits.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { codeOf, messagesOf, receivedOf } from '../support/world.ts'

function paused(forMs?: number) {
  const world = new MirroredWorld()
  world.raise(MACHINE_VERSION)
  const client = world.open()
  client.queue('jobs', 'a')
  const { consumer } = client.consume('jobs', 2)
  client.publish('a')
  const pause = client.control({ type: 'pauseQueue', queue: 'jobs', ...(forMs !== undefined && { forMs }) })
  expect(codeOf(pause)).toBe('ok')
  const stats = () => world.machine.queues.stats('jobs')!
  const resume = () => client.control({ type: 'resumeQueue', queue: 'jobs' })
  return { world, client, consumer, stats, resume }
}

it('A paused queue delivers nothing, and its consumers keep what they hold', () => {
  const { world, client, consumer, stats, resume } = paused()
  expect(messagesOf(client.publish('a'))).toEqual([])
  expect(stats()).toMatchObject({ paused: true, ready: 1, unsettled: 1 })
  expect(receivedOf(client.receive('jobs').effects)).toMatchObject([[expect.any(Number), 0]])
  // Requeued messages wait too.
  expect(messagesOf(client.settle(consumer, 1, 1, 'released'))).toEqual([])
  world.advance(20_000)
  expect(stats()).toMatchObject({ paused: true, ready: 2, unsettled: 0 })
  expect(messagesOf(resume())).toHaveLength(2)
  expect(stats()).toMatchObject({ paused: false, unsettled: 2 })
  expect(codeOf(resume())).toBe('ok')
})

it('A pause ends by itself after its time, and a later one replaces it', () => {
  const { world, client, stats, resume } = paused(5_000)
  client.publish('a')
  expect(stats().resumesAtMs).toBe(world.machine.wallMs + 5_000)
  expect(world.machine.nextTimerMs()).toBe(world.machine.timeMs + 5_000)
  world.advance(4_999)
  expect(stats()).toMatchObject({ paused: true, ready: 1 })
  expect(messagesOf(world.advance(1))).toHaveLength(1)
  expect(stats()).not.toHaveProperty('resumesAtMs')

  client.control({ type: 'pauseQueue', queue: 'jobs', forMs: 10 })
  client.control({ type: 'pauseQueue', queue: 'jobs' })
  world.advance(1_000)
  expect(stats()).toMatchObject({ paused: true })
  client.control({ type: 'pauseQueue', queue: 'jobs', forMs: 10 })
  resume()
  expect(stats()).toMatchObject({ paused: false })
  client.control({ type: 'pauseQueue', queue: 'jobs', forMs: 10 })
  client.control({ type: 'deleteQueue', queue: 'jobs' })
  world.advance(1_000)
})

it('A pause without a queue or with a wrong time is rejected', () => {
  const { client } = paused()
  expect(codeOf(client.control({ type: 'pauseQueue', queue: 'gone' }))).toBe('NotFound')
  for (const forMs of [0, 1.5, limits.ageMsMax + 1, 'long' as unknown as number]) {
    expect(codeOf(client.control({ type: 'pauseQueue', queue: 'jobs', forMs }))).toBe('Validation')
  }
})
