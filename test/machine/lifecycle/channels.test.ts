/** Channels: consumers of one session that share a limit for their unacked deliveries. */
import { describe, expect, it } from 'vitest'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { codeOf, deliveriesOf, resultOf } from '../support/world.ts'

/** Two queues with ten messages each. */
function scene() {
  const world = new MirroredWorld()
  world.raise(MACHINE_VERSION)
  const client = world.open()
  for (const queue of ['left', 'right']) {
    client.control({ type: 'configureQueue', queue, settings: {} })
    client.publish(...new Array<string>(10).fill(`#${queue}`))
  }
  return {
    world,
    client,
    limit: (prefetch: number, channel = 1) => client.control({ type: 'limitChannel', channel, prefetch }),
    consume: (queue: string, prefetch = 100, channel = 1) => {
      const effects = client.control({ type: 'consume', queue, prefetch, visibilityTimeoutMs: 30_000, channel })
      return resultOf(effects).consumer as number
    },
    /** How many messages consumers hold, of each queue. */
    open: () => ['left', 'right'].map((queue) => world.machine.queues.stats(queue)!.unsettled),
  }
}

describe('The limit of a channel', () => {
  it('is shared by its consumers, beside the prefetch of each', () => {
    const { limit, consume, open } = scene()
    limit(3)
    consume('left', 2)
    expect(open()).toEqual([2, 0])
    consume('right', 2)
    expect(open()).toEqual([2, 1])
    consume('right', 2, 2)
    expect(open()).toEqual([2, 3])
  })

  it('can change while they consume', () => {
    const { client, limit, consume, open } = scene()
    const left = consume('left', 4)
    expect(open()).toEqual([4, 0])
    limit(2)
    client.settle(left, 1, 2)
    expect(open()).toEqual([2, 0])
    limit(3)
    expect(open()).toEqual([3, 0])
    limit(0)
    expect(open()).toEqual([4, 0])
  })

  it('is shared round robin', () => {
    const { client, limit, consume } = scene()
    limit(1)
    const left = consume('left')
    const right = consume('right')
    const order: number[] = []
    const next = [1, 1]
    for (let holder = left; order.length < 6;) {
      const [delivery] = deliveriesOf(client.settle(holder, next[holder === left ? 0 : 1]!++, 1))
      holder = delivery!.consumer
      order.push(holder)
    }
    expect(order).toEqual([right, left, right, left, right, left])
  })

  it('has capacity again when a consumer is gone, with its queue or without', () => {
    const { client, limit, consume, open } = scene()
    limit(2)
    const left = consume('left')
    consume('right')
    expect(open()).toEqual([2, 0])
    client.control({ type: 'cancel', consumer: left })
    expect(open()).toEqual([0, 2])
    consume('left')
    client.control({ type: 'deleteQueue', queue: 'right' })
    expect(client.control({ type: 'countQueue', queue: 'left' })).toContainEqual(
      expect.objectContaining({ outcome: expect.objectContaining({ result: { ready: 8, consumers: 1 } }) }),
    )
  })

  it('holds for the only active consumer of a queue, which stays the active one', () => {
    const { client, limit, consume, open } = scene()
    client.control({ type: 'configureQueue', queue: 'left', settings: { singleActive: true } })
    limit(1)
    const left = consume('left')
    const right = consume('right')
    client.settle(left, 1, 1)
    expect(open()).toEqual([0, 1])
    consume('left', 5, 2)
    expect(open()).toEqual([0, 1])
    client.settle(right, 1, 1)
    expect(open()).toEqual([1, 0])
  })

  it('must be a valid number', () => {
    const { limit } = scene()
    for (const [prefetch, channel] of [
      [-1, 1],
      [65_536, 1],
      [1, 65_536],
      [1.5, 1],
    ] as const)
      expect(codeOf(limit(prefetch, channel))).toBe('Validation')
  })
})
