/** How deliveries end, and what counts as an attempt and as a failure: one scenario for each case. */
import { describe, expect, it } from 'vitest'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { SettingChanges } from '../../../wire/model/queue-settings.ts'
import { type Client, codeOf, deliveriesOf, messagesOf, staleOf, World } from '../support/world.ts'

const DEAD_LETTERS = 'meshmq.dead-letters'

/** A queue with these settings, and a client that does not consume yet. */
function withJobs(settings: SettingChanges = {}) {
  const world = new World()
  world.machine.raise(MACHINE_VERSION)
  const client = world.open()
  expect(codeOf(client.control({ type: 'configureQueue', queue: 'jobs', settings }))).toBe('ok')
  const stats = () => world.machine.queues.stats('jobs')
  const dead = () => world.machine.queues.deadLetters(DEAD_LETTERS)
  return { world, client, stats, dead }
}

/** Publishes jobs, and has them delivered to a new consumer of the client. */
function take(client: Client, jobs = 1, visibilityTimeoutMs = 30_000): number {
  client.publish(...new Array<string>(jobs).fill('#jobs'))
  return client.consume('jobs', jobs, visibilityTimeoutMs).consumer
}

function attemptsOf(effects: Parameters<typeof deliveriesOf>[0]): number[] {
  return deliveriesOf(effects).flatMap(({ attempts }) => attempts)
}

/** Lets time pass until something is delivered. Returns how long that took, and what it was. */
function nextDeliveryOf(world: World) {
  const sinceMs = world.timeMs
  for (;;) {
    const effects = world.advance(world.machine.nextTimerMs()! - world.timeMs)
    if (deliveriesOf(effects).length > 0) return { ms: world.timeMs - sinceMs, effects }
  }
}

describe('A message that fails again and again', () => {
  it.each<[string, SettingChanges, number]>([
    ['is reported once', {}, 1],
    ['is not reported if it will become a dead letter', { maxAttempts: 50 }, 0],
  ])('%s', (_, settings, reports) => {
    const { world, client } = withJobs(settings)
    const consumer = take(client)
    const effects = Array.from({ length: 30 }, (_, i) => client.settle(consumer, i + 1, 1, 'released')).flat()
    expect(effects.filter(({ type }) => type === 'failsOften')).toEqual(
      reports === 0 ? [] : [{ type: 'failsOften', queue: 'jobs', failures: 20 }],
    )
    expect(world.machine.totals.failedOften).toBe(reports)
  })
})

describe('A message that its handler', () => {
  it('released is redelivered after the given time, and has failed', () => {
    const { world, client, dead } = withJobs({ maxAttempts: 2 })
    const consumer = take(client)
    expect(deliveriesOf(client.settle(consumer, 1, 1, 'released', 70))).toEqual([])
    const { ms, effects } = nextDeliveryOf(world)
    expect([ms, attemptsOf(effects)]).toEqual([70, [2]])
    client.settle(consumer, 2, 1, 'released', 70)
    expect(dead()).toEqual([{ queue: 'jobs', reason: 'failed', messages: 1 }])
  })

  it('failed is redelivered after the time that the client gives if its queue has no rule', () => {
    const { world, client } = withJobs()
    const consumer = take(client)
    client.settle(consumer, 1, 1, 'failed', 70)
    const { ms, effects } = nextDeliveryOf(world)
    expect([ms, attemptsOf(effects)]).toEqual([70, [2]])
  })

  it('failed waits longer after each failure, up to the maximum backoff of its queue', () => {
    const { world, client } = withJobs({ retry: { initialMs: 100, factor: 3, maxMs: 1500 } })
    const consumer = take(client)
    for (const [i, longest] of [100, 300, 900, 1500, 1500].entries()) {
      client.settle(consumer, i + 1, 1, 'failed', 7)
      const { ms, effects } = nextDeliveryOf(world)
      expect(ms).toBeGreaterThanOrEqual(longest / 2)
      expect(ms).toBeLessThanOrEqual(longest)
      expect(attemptsOf(effects)).toEqual([i + 2])
    }
  })

  it('failed waits for one second at first if its queue limits the attempts and has no rule', () => {
    const { world, client } = withJobs({ maxAttempts: 3 })
    const consumer = take(client)
    for (const [i, longest] of [1000, 2000].entries()) {
      client.settle(consumer, i + 1, 1, 'failed', 7)
      const { ms } = nextDeliveryOf(world)
      expect(ms).toBeGreaterThanOrEqual(longest / 2)
      expect(ms).toBeLessThanOrEqual(longest)
    }
  })

  it('failed is not redelivered with all its neighbours at once', () => {
    const { world, client, stats } = withJobs({ retry: { initialMs: 1000 } })
    const consumer = take(client, 50)
    client.settle(consumer, 1, 50, 'failed')
    expect(stats()).toMatchObject({ delayed: 50 })
    const first = messagesOf(nextDeliveryOf(world).effects)
    expect(first.length).toBeLessThan(25)
    world.advance(1000)
    expect(stats()).toMatchObject({ delayed: 0, unsettled: 50 })
  })

  it('postponed is redelivered after the given time, and has not failed', () => {
    const { world, client, stats, dead } = withJobs({ maxAttempts: 1, retry: { initialMs: 1 } })
    const consumer = take(client)
    for (const attempt of [2, 3, 4]) {
      client.settle(consumer, attempt - 1, 1, 'postponed', 70)
      const { ms, effects } = nextDeliveryOf(world)
      expect([ms, attemptsOf(effects)]).toEqual([70, [attempt]])
    }
    expect(stats()).toMatchObject({ unsettled: 1, deadLettered: 0 })
    expect(dead()).toEqual([])
  })

  it('accepted is gone, and one that it rejected is a dead letter', () => {
    const { client, stats, dead } = withJobs()
    const consumer = take(client, 2)
    client.settle(consumer, 1, 1)
    client.settle(consumer, 2, 1, 'rejected')
    expect(stats()).toMatchObject({ ready: 0, unsettled: 0, delayed: 0, deadLettered: 1 })
    expect(dead()).toEqual([{ queue: 'jobs', reason: 'rejected', messages: 1 }])
  })

  it('does not settle is redelivered after the visibility timeout, and has failed', () => {
    const { world, client, dead } = withJobs({ maxAttempts: 2, retry: { initialMs: 100 } })
    const consumer = take(client, 1, 500)
    expect(deliveriesOf(world.advance(500))).toEqual([])
    const { ms, effects } = nextDeliveryOf(world)
    expect(ms).toBeGreaterThanOrEqual(50)
    expect(ms).toBeLessThanOrEqual(100)
    expect(deliveriesOf(effects)).toMatchObject([{ consumer, attempts: [2] }])
    world.advance(500)
    expect(dead()).toEqual([{ queue: 'jobs', reason: 'failed', messages: 1 }])
  })

  it('does not settle is redelivered without a backoff if its queue has no rule', () => {
    const { world, client } = withJobs()
    take(client, 1, 500)
    expect(attemptsOf(world.advance(500))).toEqual([2])
  })
})

describe('Messages of a consumer that ends', () => {
  it('have had an attempt if they were handed to a handler, and never a failure', () => {
    const { client, dead } = withJobs({ maxAttempts: 1 })
    const consumer = take(client, 4)
    client.control({ type: 'cancel', consumer, touched: [[2, 2]] })
    const next = client.consume('jobs', 4)
    expect(attemptsOf(next.effects)).toEqual([1, 2, 2, 1])
    client.control({ type: 'cancel', consumer: next.consumer })
    const last = client.consume('jobs', 4)
    expect(attemptsOf(last.effects)).toEqual([2, 3, 3, 2])
    client.control({ type: 'closeSession' })
    expect(dead()).toEqual([])
  })

  it('have had an attempt and no failure if its session is closed', () => {
    const { world, client, dead } = withJobs({ maxAttempts: 1 })
    take(client, 2)
    client.control({ type: 'closeSession' })
    expect(attemptsOf(world.open().consume('jobs').effects)).toEqual([2, 2])
    expect(dead()).toEqual([])
  })
})

describe('A client whose connection was lost', () => {
  it('gets what it no longer holds with the next attempt, and without a failure', () => {
    const { client } = withJobs({ maxAttempts: 1 })
    const consumer = take(client, 3)
    client.detach()
    const effects = client.attach([{ consumer, runs: [[2, 1]] }])
    expect(deliveriesOf(effects)).toMatchObject([{ consumer, firstDelivery: 4, attempts: [2, 2] }])
  })

  it('keeps the messages that it asked to keep, beyond its grace period and its lease', () => {
    const { world, client, stats } = withJobs()
    const consumer = take(client, 2)
    client.settle(consumer, 1, 1, 'kept', 100_000)
    client.detach()
    world.advance(1000)
    expect(stats()).toMatchObject({ unsettled: 1, ready: 1 })
    world.advance(98_000)
    expect(world.machine.sessions.get(client.session)).toMatchObject({ unsettled: 1 })
    client.attach([{ consumer, runs: [[1, 1]] }])
    expect(staleOf(client.settle(consumer, 1, 1))).toEqual([])
  })

  it('loses them too when their time is over, and then its session', () => {
    const { world, client, stats } = withJobs()
    const consumer = take(client)
    client.settle(consumer, 1, 1, 'kept', 100_000)
    client.detach()
    world.advance(99_999)
    expect(stats()).toMatchObject({ unsettled: 1, ready: 0 })
    world.advance(1)
    expect(stats()).toMatchObject({ unsettled: 0 })
    expect(world.machine.sessions.get(client.session)).toBeUndefined()
  })

  it('loses messages whose time was only extended when its grace period is over', () => {
    const { world, client, stats } = withJobs()
    const consumer = take(client)
    client.settle(consumer, 1, 1, 'extended', 100_000)
    client.detach()
    world.advance(1000)
    expect(stats()).toMatchObject({ unsettled: 0, ready: 1 })
  })
})

describe('A message whose consumer crashes', () => {
  /** A worker connects, takes what it can get, and crashes. */
  function loseWorker(world: World, prefetch = 10) {
    const worker = world.open()
    const { effects } = worker.consume('jobs', prefetch)
    worker.detach()
    world.advance(1000)
    return messagesOf(effects)
  }

  it('is redelivered at once and has not failed', () => {
    const { world, client, dead } = withJobs({ maxAttempts: 1 })
    client.publish('#jobs', '#jobs')
    expect(loseWorker(world)).toHaveLength(2)
    expect(attemptsOf(client.consume('jobs').effects)).toEqual([2, 2])
    expect(dead()).toEqual([])
  })

  it('has not failed even if its timeout has passed too by the next entry', () => {
    const { world, client, dead } = withJobs({ maxAttempts: 1 })
    const worker = world.open()
    take(worker, 1, 1500)
    worker.detach()
    world.advance(2000)
    expect(dead()).toEqual([])
    expect(attemptsOf(client.consume('jobs').effects)).toEqual([2])
  })

  it('is delivered in isolation after the second time', () => {
    const { world, client } = withJobs()
    client.publish('#jobs', '#jobs', '#jobs')
    for (const expected of [3, 3, 1, 1]) expect(loseWorker(world)).toHaveLength(expected)
    const { consumer, effects } = client.consume('jobs', 10)
    expect(messagesOf(effects)).toHaveLength(1)
    expect(messagesOf(client.settle(consumer, 1, 1))).toHaveLength(1)
  })

  it('becomes a dead letter if it kills its workers, and its neighbours do not', () => {
    const { world, client, stats, dead } = withJobs({ maxAttempts: 2, retry: { initialMs: 10 } })
    client.publish('#jobs', '#jobs', '#jobs', '#jobs')
    const killer = [world.entries.length, 2]
    for (let workers = 0; workers < 5; workers++) {
      const worker = world.open()
      const { consumer, effects } = worker.consume('jobs', 4)
      let inHand = messagesOf(effects)
      for (let done = 0; inHand.length > 0 && !inHand.some((each) => `${each}` === `${killer}`); done++) {
        inHand = messagesOf(worker.settle(consumer, done + 1, 1))
      }
      worker.detach()
      // First the grace period passes, then the backoff.
      world.advance(1000)
      world.advance(10)
    }
    expect(dead()).toEqual([{ queue: 'jobs', reason: 'failed', messages: 1 }])
    expect(messagesOf(client.consume(DEAD_LETTERS).effects)).toEqual([killer])
    expect(stats()).toMatchObject({ ready: 0, unsettled: 0, delayed: 0, deadLettered: 1 })
  })

  it('does not stop the others: only one consumer is reserved for it', () => {
    const { world, client } = withJobs()
    client.publish('#jobs')
    const suspect = [world.entries.length, 0]
    for (let i = 0; i < 2; i++) loseWorker(world)
    const alone = client.consume('jobs', 2).consumer
    const others = [client.consume('jobs', 2).consumer, client.consume('jobs', 2).consumer]
    // The consumer of the suspect gets nothing else.
    expect(deliveriesOf(client.publish('#jobs', '#jobs')).map(({ consumer }) => consumer)).toEqual(others)
    client.settle(alone, 1, 1, 'released', 50)
    client.control({ type: 'cancel', consumer: alone })
    // Each consumer holds one message when the suspect becomes ready, and could hold another one.
    expect(deliveriesOf(world.advance(50))).toEqual([])
    const [further, ...none] = deliveriesOf(client.publish('#jobs', '#jobs'))
    expect([further!.indexes.length, none]).toEqual([1, []])
    const waiting = others.find((each) => each !== further!.consumer)!
    expect(messagesOf(client.settle(waiting, 1, 1))).toEqual([suspect])
    expect(messagesOf(client.settle(waiting, 2, 1))).toHaveLength(1)
  })

  it('waits for a backoff after the third time, even if its queue has no rule', () => {
    const { world, client, stats } = withJobs()
    client.publish('#jobs')
    for (let i = 0; i < 2; i++) loseWorker(world)
    expect(stats()).toMatchObject({ ready: 1 })
    loseWorker(world)
    expect(stats()).toMatchObject({ delayed: 1 })
    client.consume('jobs')
    const { ms, effects } = nextDeliveryOf(world)
    expect(ms).toBeLessThanOrEqual(1000)
    expect(attemptsOf(effects)).toEqual([4])
  })
})

it('The rules of version 3 know no failures: new outcomes find nothing open', () => {
  const world = new World()
  const client = world.open()
  client.queue('jobs', 'job')
  client.publish('job')
  const { consumer } = client.consume('jobs')
  for (const outcome of ['postponed', 'failed', 'kept'] as const) {
    expect(staleOf(client.settle(consumer, 1, 1, outcome))).toEqual([[consumer, 1, 1]])
  }
  client.control({ type: 'cancel', consumer, touched: [] })
  expect(attemptsOf(client.consume('jobs').effects)).toEqual([2])
})
