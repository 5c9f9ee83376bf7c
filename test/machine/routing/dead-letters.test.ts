/** Dead letters that are published again, through an exchange or on a topic, or that are all deleted. */
import { describe, expect, it } from 'vitest'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { headersText } from '../../../wire/message/header-text.ts'
import { exchangeDestination } from '../../../wire/model/destination.ts'
import type { FixedSettings, SettingChanges } from '../../../wire/model/queue-settings.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { deliveriesOf, messagesOf } from '../support/world.ts'

const DEAD_LETTERS = 'meshmq.dead-letters'

function scene(version = MACHINE_VERSION) {
  const world = new MirroredWorld()
  world.raise(version)
  const client = world.open()
  const consumers = new Map<string, number>()
  const take = (queue: string) => {
    const { consumer, effects } = client.consume(queue, 1)
    consumers.set(queue, consumer)
    return deliveriesOf(effects)[0]
  }
  return {
    world,
    client,
    configure: (queue: string, settings: FixedSettings & SettingChanges = {}) =>
      client.control({ type: 'configureQueue', queue, settings }),
    /** Makes an exchange that leads to these queues. */
    fanout: (exchange: string, ...queues: string[]) => {
      client.control({ type: 'declareExchange', exchange, kind: 'fanout' })
      for (const queue of queues) client.control({ type: 'bindExchange', exchange, queue, key: '' })
    },
    /** Returns the next message of the queue, which the consumer holds. */
    take,
    /** Takes the next message of the queue and rejects it. */
    reject: (queue: string) => {
      take(queue)
      client.settle(consumers.get(queue)!, 1, 1, 'rejected')
      client.control({ type: 'cancel', consumer: consumers.get(queue)! })
    },
    ready: (...queues: string[]) => queues.map((queue) => world.machine.queues.stats(queue)!.ready),
  }
}

/** The dead-letter records of a delivered message, as short strings. */
function recordsOf(delivery: ReturnType<typeof deliveriesOf>[number] | undefined) {
  return delivery?.deaths?.[0]?.map(({ queue, reason, count }) => `${queue} ${reason} ${count}`)
}

describe('An exchange for dead letters', () => {
  it('leads to several queues, or to none, and then the default queue gets the message', () => {
    const { world, client, configure, fanout, reject, ready } = scene()
    configure('left')
    configure('right')
    fanout('failed', 'left', 'right')
    configure('jobs', { deadLetter: { exchange: 'failed' } })
    client.publish('#jobs', '#jobs')
    reject('jobs')
    expect(ready('left', 'right', DEAD_LETTERS)).toEqual([1, 1, 0])
    client.control({ type: 'deleteExchange', exchange: 'failed' })
    reject('jobs')
    expect(ready('left', 'right', DEAD_LETTERS, 'jobs')).toEqual([1, 1, 1, 0])
    expect(world.machine.queues.stats('jobs')!.deadLettered).toBe(2)
  })

  describe('of the type headers', () => {
    function headersScene(version?: number) {
      const it = scene(version)
      for (const queue of ['reports', 'images']) it.configure(queue)
      const declare = () => it.client.control({ type: 'declareExchange', exchange: 'failed', kind: 'headers' })
      const bind = (queue: string, format: string) => {
        const binding = { exchange: 'failed', queue, key: '', arguments: headersText({ format }) }
        it.client.control({ type: 'bindExchange', ...binding })
      }
      const publish = (queue: string, ...formats: string[]) => {
        const told = formats.map((format) => headersText({ format }))
        it.client.publish(...told.map((headers) => exchangeDestination({ exchange: '', keys: [queue], headers })))
      }
      return { ...it, declare, bind, publish }
    }

    it('matches the headers that the message had when it was published', () => {
      const { configure, declare, bind, publish, reject, ready } = headersScene()
      declare()
      configure('jobs', { deadLetter: { exchange: 'failed' } })
      publish('jobs', 'pdf', 'png', 'txt')
      bind('reports', 'pdf')
      bind('images', 'png')
      reject('jobs')
      expect(ready('reports', 'images')).toEqual([1, 0])
      reject('jobs')
      reject('jobs')
      expect(ready('reports', 'images', DEAD_LETTERS)).toEqual([1, 1, 1])
    })

    it('matches them also after a stay in another queue', () => {
      const { world, configure, declare, bind, publish, reject, ready } = headersScene()
      declare()
      bind('images', 'png')
      configure('jobs', { deadLetter: { exchange: '', key: 'pause' } })
      configure('pause', { deadLetter: { exchange: 'failed' }, ttlMs: 100 })
      publish('jobs', 'png')
      reject('jobs')
      world.advance(100)
      expect(ready('images', DEAD_LETTERS)).toEqual([1, 0])
    })

    it.each([
      [8, [0, 0]],
      [9, [1, 1]],
    ])('matches the first and the last reason in machine version %i as %j', (version, expected) => {
      const { world, client, configure, declare, publish, reject, ready } = headersScene(version)
      declare()
      for (const [queue, wanted] of Object.entries({
        reports: { 'x-first-death-reason': 'rejected', format: 'png' },
        images: { 'x-last-death-reason': 'expired' },
      })) {
        const values = headersText({ 'x-match': 'all-with-x', ...wanted })
        client.control({ type: 'bindExchange', exchange: 'failed', queue, key: '', arguments: values })
      }
      configure('jobs', { deadLetter: { exchange: '', key: 'pause' } })
      configure('pause', { deadLetter: { exchange: 'failed' }, ttlMs: 100 })
      publish('jobs', 'png')
      reject('jobs')
      world.advance(100)
      expect(ready('reports', 'images')).toEqual(expected)
    })

    it('loses no message that came before there was such an exchange', () => {
      const { configure, declare, bind, publish, reject, ready } = headersScene()
      configure('jobs', { deadLetter: { exchange: 'failed' } })
      publish('jobs', 'pdf')
      declare()
      bind('reports', 'pdf')
      reject('jobs')
      expect(ready('reports', DEAD_LETTERS)).toEqual([0, 1])
    })
  })

  it('gets the key of the message, unless the queue has another one', () => {
    const { client, configure, reject, ready, take } = scene()
    for (const queue of ['created', 'paid', 'jobs']) configure(queue)
    client.control({ type: 'declareExchange', exchange: 'orders', kind: 'direct' })
    client.control({ type: 'declareExchange', exchange: 'failed', kind: 'direct' })
    for (const key of ['created', 'paid']) {
      client.control({ type: 'bindExchange', exchange: 'orders', queue: 'jobs', key })
      client.control({ type: 'bindExchange', exchange: 'failed', queue: key, key })
    }
    const published = exchangeDestination({ exchange: 'orders', keys: ['paid'] })
    client.publish(published)
    configure('jobs', { deadLetter: { exchange: 'failed' } })
    client.publish(published, published)
    // The first message did not store its key, so it goes to the default dead-letter queue.
    reject('jobs')
    expect(ready('created', 'paid', DEAD_LETTERS)).toEqual([0, 0, 1])
    reject('jobs')
    expect(ready('created', 'paid', DEAD_LETTERS)).toEqual([0, 1, 1])
    configure('jobs', { deadLetter: { exchange: 'failed', key: 'created' } })
    reject('jobs')
    expect(ready('created', 'paid', DEAD_LETTERS)).toEqual([1, 1, 1])
    expect(take('created')!.deaths![0]).toMatchObject([
      { queue: 'jobs', to: exchangeDestination({ exchange: 'failed', keys: ['created'] }) },
    ])
  })

  it('may be a topic, whose subscribers get the message', () => {
    const { client, configure, reject, ready } = scene()
    configure('watch')
    client.control({ type: 'bind', queue: 'watch', pattern: 'jobs.*' })
    configure('jobs', { deadLetter: { topic: 'jobs.failed' } })
    client.publish('#jobs')
    reject('jobs')
    expect(ready('watch')).toEqual([1])
  })
})

describe('A message that waits in another queue for its next try', () => {
  it('has one record for each queue and reason, the latest first, with its first destination', () => {
    const { world, client, configure, fanout, take, reject } = scene()
    configure('work', { deadLetter: { exchange: '', key: 'pause' } })
    configure('pause', { deadLetter: { exchange: '', key: 'work' }, ttlMs: 200 })
    fanout('jobs', 'work')
    client.publish(exchangeDestination({ exchange: 'jobs', keys: ['resize'] }))
    for (let i = 0; i < 3; i++) {
      reject('work')
      world.advance(200)
    }
    const delivery = take('work')
    expect(recordsOf(delivery)).toEqual(['pause expired 3', 'work rejected 3'])
    const [pause, work] = delivery!.deaths![0]!
    expect(pause).toMatchObject({ from: '*\0pause', to: '*\0work' })
    expect(work).toMatchObject({ isFirst: true, to: '*\0pause' })
    expect(work).not.toHaveProperty('from')
    expect(work!.wallMs - work!.firstWallMs!).toBe(400)
  })

  it('does not follow a cycle in which no consumer rejects it', () => {
    const { world, client, configure, ready } = scene()
    configure('a', { deadLetter: { exchange: '', key: 'b' }, ttlMs: 100 })
    configure('b', { deadLetter: { exchange: '', key: 'a' }, ttlMs: 100 })
    configure('own', { deadLetter: { exchange: '', key: 'own' }, ttlMs: 100 })
    client.publish('#a', '#own')
    world.advance(100)
    expect(ready('a', 'b', 'own')).toEqual([0, 1, 0])
    world.advance(100)
    expect(ready('a', 'b', 'own', DEAD_LETTERS)).toEqual([0, 0, 0, 2])
  })
})

describe('A dead letter that is published again', () => {
  it('has no time to live of its own any more, and keeps its priority', () => {
    const { world, client, configure, take } = scene()
    configure('urgent', { maxPriority: 5 })
    configure('jobs', { maxPriority: 0, deadLetter: { exchange: '', key: 'urgent' } })
    const frame = client.publishFrame('#jobs', '#jobs', '#jobs')
    world.apply({ ...frame, attributes: [{ ttlMs: 50, priority: 1 }, { ttlMs: 50 }, { ttlMs: 50, priority: 9 }] })
    world.advance(50)
    world.advance(10_000)
    const order = [1, 2, 3].map(() => take('urgent')!.positions[0])
    expect(order).toEqual([2, 0, 1])
  })
})

describe('A queue that drops its dead letters', () => {
  it('deletes them, whatever the reason', () => {
    const { world, client, configure, reject, ready } = scene()
    const limits = { maxLength: 2, overflow: 'drop-oldest', ttlMs: 100, maxAttempts: 1 } as const
    configure('jobs', { deadLetter: { drop: true }, ...limits })
    client.publish('#jobs', '#jobs', '#jobs')
    reject('jobs')
    world.advance(100)
    const { consumer } = client.consume('jobs')
    expect(messagesOf(client.publish('#jobs'))).toHaveLength(1)
    client.settle(consumer, 1, 1, 'failed')
    expect(ready('jobs', DEAD_LETTERS)).toEqual([0, 0])
    expect(world.machine.queues.stats('jobs')).toMatchObject({ deadLettered: 0, unsettled: 0 })
  })
})
