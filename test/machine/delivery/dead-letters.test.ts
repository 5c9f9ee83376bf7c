/** Dead letters: where they go, what they record, and how they are redriven. */

import { describe, expect, it } from 'vitest'
import { SettleOutcome } from '../../../wire/frames/settle.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { SettingChanges } from '../../../wire/model/queue-settings.ts'
import { brokenInvariants } from '../invariants/invariants.ts'
import { WALL_AHEAD_MS } from '../support/frames.ts'
import { type Client, codeOf, deliveriesOf, messagesOf, resultOf, World } from '../support/world.ts'

const DEAD_LETTERS = 'meshmq.dead-letters'

function raised() {
  const world = new World()
  world.machine.raise(MACHINE_VERSION)
  const client = world.open()
  const configure = (queue: string, settings: SettingChanges = {}) =>
    codeOf(client.control({ type: 'configureQueue', queue, settings }))
  const operate = (queues: string, settings: SettingChanges | null) =>
    codeOf(client.control({ type: 'overrideSettings', queues, settings }))
  const remove = (queue: string) => codeOf(client.control({ type: 'deleteQueue', queue }))
  const dead = (queue = DEAD_LETTERS) => world.machine.queues.deadLetters(queue)
  const ready = (queue: string) => world.machine.queues.stats(queue)!.ready
  return { world, client, configure, operate, remove, dead, ready }
}

/** Sends messages to the queue and ends them with this outcome. */
function kill(client: Client, queue: string, messages = 1, outcome: 'rejected' | 'failed' = 'rejected'): void {
  client.publish(...new Array<string>(messages).fill(`#${queue}`))
  const { consumer } = client.consume(queue, messages)
  client.settle(consumer, 1, messages, outcome)
  client.control({ type: 'cancel', consumer })
}

describe('The default dead-letter queue', () => {
  it('is created by the upgrade, is durable, and gets no published messages', () => {
    const world = new World()
    const client = world.open()
    expect(world.machine.queues.names()).toEqual([])
    world.machine.raise(MACHINE_VERSION)
    expect(world.machine.queues.names()).toEqual([DEAD_LETTERS])
    expect(world.machine.queues.stats(DEAD_LETTERS)).toMatchObject({ durable: true, exclusive: false, bindings: [] })
    client.publish('any.topic')
    expect(world.machine.queues.stats(DEAD_LETTERS)).toMatchObject({ ready: 0 })
  })

  it('is the one that has this name already', () => {
    const world = new World()
    const client = world.open()
    client.queue(DEAD_LETTERS, 'a')
    client.publish('a')
    world.machine.raise(MACHINE_VERSION)
    expect(world.machine.queues.stats(DEAD_LETTERS)).toMatchObject({ ready: 1, bindings: ['a'] })
  })

  it('deletes the messages that are rejected there', () => {
    const { world, client, dead } = raised()
    kill(client, DEAD_LETTERS)
    expect(dead()).toEqual([])
    expect(world.machine.totals).toMatchObject({ rejected: 1, joined: 0 })
  })
})

describe('A dead letter', () => {
  it('records its source queue, the reason, the time, the attempts and the error', () => {
    const { world, client, configure } = raised()
    configure('jobs')
    client.publish('#jobs', '#jobs')
    const { consumer } = client.consume('jobs')
    client.settle(consumer, 2, 1, 'postponed')
    world.timeMs += 5
    const item = { consumer, count: 1, outcome: SettleOutcome.rejected, ms: 0 }
    client.settleItems({ ...item, firstDelivery: 1 }, { ...item, firstDelivery: 3, error: 'no such customer' })
    const error = { index: world.entries.length, position: 1 }
    const death = { queue: 'jobs', reason: 'rejected', count: 1, isFirst: true, wallMs: world.timeMs + WALL_AHEAD_MS }
    const [effect] = deliveriesOf(client.consume(DEAD_LETTERS).effects)
    expect(effect).toMatchObject({ attempts: [1, 1] })
    expect(effect!.deaths).toEqual([[{ ...death, attempts: 1 }], [{ ...death, attempts: 2, error }]])
  })

  it('is distinguished from other messages of its queue', () => {
    const { client, configure } = raised()
    configure('jobs')
    client.publish(`#${DEAD_LETTERS}`)
    kill(client, 'jobs')
    const [effect] = deliveriesOf(client.consume(DEAD_LETTERS).effects)
    expect(effect!.deaths).toMatchObject([undefined, [{ queue: 'jobs' }]])
    client.publish(`#${DEAD_LETTERS}`)
    const { consumer } = client.consume('jobs')
    expect(deliveriesOf(client.publish('#jobs'))).toEqual([expect.not.objectContaining({ deaths: expect.anything() })])
    client.control({ type: 'cancel', consumer })
  })

  it('is appended to its new queue with its attempts reset', () => {
    const { world, client, configure } = raised()
    configure('parking')
    configure('jobs', { maxAttempts: 2, retry: { initialMs: 0 }, deadLetter: 'parking' })
    client.publish('#jobs')
    const old = [world.entries.length, 0]
    client.publish('#parking')
    const { consumer } = client.consume('jobs')
    for (const delivery of [1, 2]) client.settle(consumer, delivery, 1, 'failed')
    const { effects } = client.consume('parking')
    expect(messagesOf(effects).at(-1)).toEqual(old)
    expect(deliveriesOf(effects)).toMatchObject([{ attempts: [1, 1] }])
  })

  it('has one record for each queue and reason, newest first', () => {
    const { world, client, configure } = raised()
    configure('jobs')
    client.publish('#jobs')
    for (let i = 0; i < 12; i++) {
      const { consumer } = client.consume('jobs')
      client.settle(consumer, 1, 1, 'rejected')
      client.control({ type: 'cancel', consumer })
      world.advance(1)
      client.control({ type: 'redrive', queue: DEAD_LETTERS })
      world.finish()
    }
    const [effect] = deliveriesOf(client.consume('jobs').effects)
    const wallMs = world.timeMs + WALL_AHEAD_MS - 1
    expect(effect!.deaths![0]).toEqual([
      { queue: 'jobs', reason: 'rejected', attempts: 1, wallMs, count: 12, firstWallMs: wallMs - 11, isFirst: true },
    ])
  })

  it('drops the oldest of very many records, but never the first', () => {
    const { world, client, configure } = raised()
    const queues = Array.from({ length: 70 }, (_, i) => `q${i}`)
    for (const [i, queue] of queues.entries()) {
      configure(queue, { deadLetter: { exchange: '', key: queues[i + 1] ?? DEAD_LETTERS } })
    }
    client.publish('#q0')
    for (const queue of queues) client.settle(client.consume(queue).consumer, 1, 1, 'rejected')
    const [effect] = deliveriesOf(client.consume(DEAD_LETTERS).effects)
    const died = effect!.deaths![0]!.map(({ queue }) => queue)
    expect(died).toEqual([...queues.slice(7).reverse(), 'q0'])
    expect(world.machine.inspect(brokenInvariants)).toEqual([])
  })
})

describe('Dead letters go', () => {
  it('to the queue that the application names, and to the one of the operator before it', () => {
    const { client, configure, operate, ready } = raised()
    for (const queue of ['parking', 'hospital']) configure(queue)
    configure('jobs', { deadLetter: 'parking' })
    kill(client, 'jobs')
    operate('jobs', { deadLetter: 'hospital' })
    kill(client, 'jobs', 2)
    operate('jobs', { deadLetter: null })
    kill(client, 'jobs', 4)
    configure('jobs', { deadLetter: null })
    kill(client, 'jobs', 8)
    expect(['parking', 'hospital', DEAD_LETTERS].map(ready)).toEqual([5, 2, 8])
  })

  it('to the default dead-letter queue if the queue itself is named', () => {
    const { client, configure, operate, ready } = raised()
    configure('parking')
    configure('jobs')
    operate('#', { deadLetter: 'parking' })
    kill(client, 'jobs')
    kill(client, 'parking')
    expect([ready('parking'), ready(DEAD_LETTERS)]).toEqual([1, 1])
  })

  it('nowhere if the queue wants none: only failed messages are kept, whose limit an operator has set', () => {
    const { world, client, configure, operate, dead } = raised()
    configure('jobs', { deadLetter: false })
    kill(client, 'jobs')
    expect(dead()).toEqual([])
    expect(world.machine.totals).toMatchObject({ rejected: 1, joined: 0 })
    expect(world.machine.queues.stats('jobs')).toMatchObject({ settled: 1, deadLettered: 0 })
    operate('jobs', { maxAttempts: 1 })
    kill(client, 'jobs', 1, 'failed')
    expect(dead()).toEqual([{ queue: 'jobs', reason: 'failed', messages: 1 }])
    expect(world.machine.totals).toMatchObject({ died: 1, joined: 1 })
  })
})

describe('The queue that gets the dead letters of another one', () => {
  it('must exist, be durable and not be exclusive', () => {
    const { client, configure, operate } = raised()
    client.queue('fleeting', 'a', { durable: false })
    client.queue('mine', 'a', { exclusive: true })
    for (const deadLetter of ['nobody', 'fleeting', 'mine']) {
      expect(configure('jobs', { deadLetter })).toBe('Precondition')
      expect(operate('jobs', { deadLetter })).toBe('Precondition')
    }
    expect(configure('jobs', { deadLetter: 'no good' })).toBe('Validation')
  })

  it('is not made by a command that is rejected', () => {
    const { world, configure } = raised()
    configure('jobs', { deadLetter: 'nobody' })
    expect(world.machine.queues.names()).toEqual([DEAD_LETTERS])
  })

  it('cannot be deleted while an application or an operator names it', () => {
    const { configure, operate, remove } = raised()
    configure('parking')
    configure('jobs', { deadLetter: 'parking' })
    operate('later.*', { deadLetter: 'parking' })
    expect(remove('parking')).toBe('Precondition')
    expect(remove('jobs')).toBe('ok')
    expect(remove('parking')).toBe('Precondition')
    operate('later.*', null)
    expect(remove('parking')).toBe('ok')
  })

  it('cannot send its own dead letters into a cycle', () => {
    const { configure, operate } = raised()
    for (const queue of ['a', 'b', 'c']) configure(queue)
    expect(configure('a', { deadLetter: 'b' })).toBe('ok')
    expect(configure('b', { deadLetter: 'c' })).toBe('ok')
    expect(configure('c', { deadLetter: 'a' })).toBe('Precondition')
    expect(operate('c', { deadLetter: 'b' })).toBe('Precondition')
    expect(configure('a', { deadLetter: null })).toBe('ok')
    expect(configure('c', { deadLetter: 'a' })).toBe('ok')
  })

  it('cannot be left out together with a limit of attempts', () => {
    const { configure } = raised()
    expect(configure('jobs', { maxAttempts: 3, deadLetter: false })).toBe('Validation')
    expect(configure('jobs', { maxAttempts: 3 })).toBe('ok')
    expect(configure('jobs', { deadLetter: false })).toBe('Validation')
    expect(configure('jobs', { maxAttempts: null, deadLetter: false })).toBe('ok')
  })
})

describe('A redrive', () => {
  /** Two dead letters of `jobs` and one of `mail`. */
  function withDeadLetters() {
    const scene = raised()
    for (const queue of ['jobs', 'mail']) scene.configure(queue, { maxAttempts: 1 })
    kill(scene.client, 'jobs')
    kill(scene.client, 'mail', 1, 'failed')
    kill(scene.client, 'jobs', 1, 'failed')
    const redrive = (choice: object = {}) => {
      const result = resultOf(scene.client.control({ type: 'redrive', queue: DEAD_LETTERS, ...choice }))
      scene.world.finish()
      return result.redrive as number
    }
    const counts = () => ['jobs', 'mail', DEAD_LETTERS].map(scene.ready)
    return { ...scene, redrive, counts }
  }

  it('appends dead letters to their source queues, and they keep their records', () => {
    const { world, client, redrive, counts } = withDeadLetters()
    client.publish('#jobs')
    const published = [world.entries.length, 0]
    redrive()
    expect(counts()).toEqual([3, 1, 0])
    const { effects } = client.consume('jobs')
    expect(messagesOf(effects)[0]).toEqual(published)
    expect(deliveriesOf(effects)).toMatchObject([
      { attempts: [1, 1, 1], deaths: [undefined, [{ reason: 'rejected' }], [{ reason: 'failed' }]] },
    ])
    expect(world.machine.totals).toMatchObject({ redriven: 3, joined: 6 })
  })

  it('takes those of one origin, those of one reason, or both', () => {
    const { redrive, counts } = withDeadLetters()
    redrive({ origin: 'jobs', reason: 'failed' })
    expect(counts()).toEqual([1, 0, 2])
    redrive({ reason: 'failed' })
    expect(counts()).toEqual([1, 1, 1])
    redrive({ origin: 'jobs' })
    expect(counts()).toEqual([2, 1, 0])
  })

  it('can bring them to another queue', () => {
    const { redrive, counts } = withDeadLetters()
    redrive({ to: 'mail' })
    expect(counts()).toEqual([0, 3, 0])
  })

  it('leaves those whose queue is gone, those in flight, and ordinary messages', () => {
    const { client, remove, redrive, ready } = withDeadLetters()
    remove('mail')
    client.publish(`#${DEAD_LETTERS}`)
    client.consume(DEAD_LETTERS, 1)
    redrive()
    expect(ready('jobs')).toBe(1)
    expect(ready(DEAD_LETTERS)).toBe(2)
  })

  it('keeps to its rate, reports its progress, and can be ended', () => {
    const { world, client, redrive, counts } = withDeadLetters()
    const id = redrive({ origin: 'jobs', perSecond: 1 })
    const under = () => world.machine.queues.stats(DEAD_LETTERS)!.redrives
    expect(counts()[0]).toBeLessThanOrEqual(1)
    expect(under()).toMatchObject([{ redrive: id, origin: 'jobs', perSecond: 1, moved: counts()[0] }])
    expect(codeOf(client.control({ type: 'endRedrive', queue: DEAD_LETTERS, redrive: id }))).toBe('ok')
    expect(under()).toMatchObject([{ redrive: id, isDone: true }])
    const left = counts()
    for (let i = 0; i < 5; i++) world.advance(1000)
    expect(counts()).toEqual(left)
    redrive({ perSecond: 1 })
    for (let i = 0; i < 5; i++) world.advance(1000)
    expect(counts()).toEqual([2, 1, 0])
    expect(under()).toMatchObject([{ redrive: id }, { moved: left[2], isDone: true }])
  })
})
