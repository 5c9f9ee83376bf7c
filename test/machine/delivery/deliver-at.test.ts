/** Messages that are scheduled for a wall-clock time, whatever the clock does. */
import { describe, expect, it } from 'vitest'
import { TIMER_WORK_MAX } from '../../../node/machine/base/constants.ts'
import { limits } from '../../../wire/limits.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { WALL_AHEAD_MS } from '../support/frames.ts'
import { codeOf, messagesOf, receivedOf, World } from '../support/world.ts'

const HOUR_MS = 3_600_000
const YEAR_MS = 365 * 24 * HOUR_MS

function scene() {
  const world = new MirroredWorld()
  world.raise(MACHINE_VERSION)
  const client = world.open({ leaseMs: limits.delayMsMax })
  client.control({ type: 'configureQueue', queue: 'q', settings: {} })
  const nowMs = () => world.timeMs + WALL_AHEAD_MS
  return {
    world,
    client,
    nowMs,
    /** Sends messages to the queue that are due so much later. */
    send: (afterMs: number, attributes: MessageAttributes = {}, count = 1) => {
      const frame = client.publishFrame(...new Array<string>(count).fill('#q'))
      return world.apply({ ...frame, attributes: { deliverAtMs: nowMs() + afterMs, ...attributes } })
    },
    stats: () => {
      const { ready, delayed } = world.machine.queues.stats('q')!
      return [ready, delayed]
    },
  }
}

describe('Messages that were published together for a later time', () => {
  const delayed = { deliverAtMs: undefined, delayMs: HOUR_MS }
  const kinds = [{}, { key: 'k' }, { priority: 9, ttlMs: HOUR_MS }]

  it.each([...kinds, ...kinds.map((kind) => ({ ...kind, ...delayed }))])(
    'are enqueued identically on a node that was restored from a checkpoint: %j',
    (attributes) => {
      const { world, send, stats } = scene()
      send(HOUR_MS, attributes, TIMER_WORK_MAX + 5)
      expect(stats()).toEqual([0, TIMER_WORK_MAX + 5])
      for (const ms of [HOUR_MS, 1, 1]) world.advance(ms)
      expect(stats()).toEqual([TIMER_WORK_MAX + 5, 0])
    },
  )
})

describe('A scheduled message', () => {
  it('is appended to its queue when the clock reaches its time', () => {
    const { world, client, send, stats, nowMs } = scene()
    const [later, sooner] = [2 * HOUR_MS, HOUR_MS]
    send(later)
    send(sooner)
    client.publish('#q')
    const last = world.entries.length
    expect(stats()).toEqual([1, 2])
    expect(world.machine.nextScheduleMs()).toBe(nowMs() + sooner)
    world.advance(HOUR_MS - 1)
    expect(stats()).toEqual([1, 2])
    world.advance(1)
    expect(stats()).toEqual([2, 1])
    world.advance(HOUR_MS)
    expect(messagesOf(client.consume('q').effects)).toEqual([
      [last, 0],
      [last - 1, 0],
      [last - 2, 0],
    ])
    expect(world.machine.nextScheduleMs()).toBeUndefined()
  })

  it('is enqueued at once if its time is past', () => {
    const { send, stats } = scene()
    send(0)
    send(-YEAR_MS)
    expect(stats()).toEqual([2, 0])
  })

  it('waits while the clock is behind, and is enqueued when the clock is right again', () => {
    const { world, send, stats, nowMs } = scene()
    send(HOUR_MS)
    world.clockMs = nowMs() - YEAR_MS
    world.advance(2 * HOUR_MS)
    expect(stats()).toEqual([0, 1])
    world.clockMs = undefined
    world.advance(0)
    expect(stats()).toEqual([1, 0])
  })

  it('waits for its time after the clock was ahead for a while', () => {
    const { world, send, stats, nowMs } = scene()
    world.clockMs = nowMs() + YEAR_MS
    world.advance(10)
    world.clockMs = undefined
    send(HOUR_MS)
    world.advance(HOUR_MS - 1)
    expect(stats()).toEqual([0, 1])
    world.advance(1)
    expect(stats()).toEqual([1, 0])
  })

  it('is enqueued at once after an outage that lasted beyond its time, though machine time stood still', () => {
    const { world, send, stats, nowMs } = scene()
    send(HOUR_MS)
    world.clockMs = nowMs() + 5 * HOUR_MS
    world.advance(0)
    expect(stats()).toEqual([1, 0])
  })

  it('expires only after its time to live in the queue', () => {
    const { world, send, stats } = scene()
    send(HOUR_MS, { ttlMs: 50 })
    world.advance(HOUR_MS)
    expect(stats()).toEqual([1, 0])
    world.advance(50)
    expect(stats()).toEqual([0, 0])
    expect(world.machine.queues.deadLetters('meshmq.dead-letters')).toMatchObject([{ reason: 'expired', messages: 1 }])
  })

  it('is rejected if it is more than a year ahead, or has a delay too', () => {
    const { send, stats } = scene()
    expect(codeOf(send(limits.ageMsMax))).toBe('none')
    expect(codeOf(send(limits.ageMsMax + 1))).toBe('Validation')
    expect(codeOf(send(HOUR_MS, { delayMs: 5 }))).toBe('Validation')
    expect(stats()).toEqual([0, 1])
  })

  it('is gone with a purge of its queue, and with the queue', () => {
    const { world, client, send, stats } = scene()
    send(HOUR_MS)
    client.control({ type: 'purgeQueue', queue: 'q' })
    expect(stats()).toEqual([0, 0])
    send(HOUR_MS)
    client.control({ type: 'deleteQueue', queue: 'q' })
    expect(world.machine.nextScheduleMs()).toBeUndefined()
  })

  it('comes to a receive that waits, also if more messages are due than one entry may move', () => {
    const world = new World()
    world.machine.raise(MACHINE_VERSION)
    const client = world.open({ leaseMs: limits.delayMsMax })
    const deliverAtMs = world.timeMs + WALL_AHEAD_MS + HOUR_MS
    const queues = ['a', 'b', 'c', 'd', 'e']
    for (const queue of queues) {
      client.control({ type: 'declareQueue', queue })
      const frame = client.publishFrame(...new Array<string>(4200).fill(`#${queue}`))
      world.apply({ ...frame, attributes: { deliverAtMs } })
    }
    const receives = queues.map((queue) => client.receive(queue, 1, HOUR_MS).consumer)
    const effects = world.advance(HOUR_MS)
    expect(receivedOf(effects)).toHaveLength(4)
    effects.push(...world.advance(1))
    expect(receivedOf(effects)).toEqual(receives.map((consumer) => [consumer, 1]))
  })
})
