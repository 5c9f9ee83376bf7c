/** Consumers whose clients report which deliveries a handler has started. */
import { describe, expect, it } from 'vitest'
import { UNSTARTED_ATTEMPTS_MAX } from '../../../node/machine/base/constants.ts'
import { deliveriesOf, resultOf, staleOf, typesOf, World } from '../support/world.ts'

const TIMEOUT_MS = 1_000

/** A consumer holds deliveries 1 to 3 of a queue that allows one attempt. */
function scene(version = 5, reportsStarts = true) {
  const world = new World()
  world.machine.raise(version)
  const client = world.open()
  client.queue('q', 't')
  client.control({ type: 'configureQueue', queue: 'q', settings: { maxAttempts: 1 } })
  client.publish('t', 't', 't')
  const command = { type: 'consume', queue: 'q', prefetch: 3, visibilityTimeoutMs: TIMEOUT_MS, reportsStarts } as const
  const result = resultOf(client.control(command))
  const consumer = result.consumer as number
  const resume = () => client.settle(consumer, 1, 0, 'resumed')
  return { world, client, consumer, result, resume, stats: () => world.machine.queues.stats('q') }
}

describe('a timeout', () => {
  it('fails only started and kept deliveries, and suspends the consumer until it resumes', () => {
    const { world, client, consumer, resume, stats } = scene()
    client.settle(consumer, 1, 1, 'started')
    client.settle(consumer, 3, 1, 'kept', TIMEOUT_MS)
    expect(world.advance(TIMEOUT_MS)).toMatchObject([{ type: 'suspended', consumer }, { type: 'deadLettered' }])
    expect(stats()).toMatchObject({ ready: 1, deadLettered: 2 })
    expect(deliveriesOf(resume())).toMatchObject([{ attempts: [2] }])
  })

  it('fails a message at last that is never reported, but not those behind it', () => {
    const { world, resume, stats } = scene()
    for (let attempt = 1; attempt < UNSTARTED_ATTEMPTS_MAX; attempt++) {
      world.advance(TIMEOUT_MS)
      resume()
    }
    expect(stats()).toMatchObject({ deadLettered: 0 })
    world.advance(TIMEOUT_MS)
    expect(stats()).toMatchObject({ deadLettered: 1, ready: 2 })
  })

  it.each([
    [4, true],
    [5, false],
  ])('fails every delivery in machine version %i with reportsStarts %s', (version, reportsStarts) => {
    const { world, client, consumer, result, stats } = scene(version, reportsStarts)
    expect(result).toEqual({ consumer })
    expect(staleOf(client.settle(consumer, 1, 3, 'returned'))).toEqual([[consumer, 1, 3]])
    expect(typesOf(world.advance(TIMEOUT_MS))).toEqual(['deadLettered'])
    expect(stats()).toMatchObject({ deadLettered: 3 })
  })
})

describe('a consumer that returns its buffer', () => {
  it('has used no attempt of these messages, and gets them again on a new attachment', () => {
    const { client, consumer } = scene()
    expect(typesOf(client.settle(consumer, 1, 3, 'returned'))).toEqual(['suspended', 'settled'])
    expect(deliveriesOf(client.attach())).toMatchObject([{ attempts: [1, 1, 1] }])
  })

  it('is notified of its suspension by a node that has installed a checkpoint', () => {
    const { world, client, consumer } = scene()
    client.settle(consumer, 1, 3, 'returned')
    expect(typesOf([...world.machine.resume('n1', 1)])).toEqual(['resumed', 'suspended'])
  })
})
