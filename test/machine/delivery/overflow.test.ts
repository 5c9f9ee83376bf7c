/** Limits for the length of queues: what counts, what a full queue rejects, and what it drops. */
import { describe, expect, it } from 'vitest'
import type { Effect } from '../../../node/machine/index.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { exchangeDestination } from '../../../wire/model/destination.ts'
import type { SettingChanges } from '../../../wire/model/queue-settings.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { codeOf, messagesOf } from '../support/world.ts'

const DEAD_LETTERS = 'meshmq.dead-letters'

function scene() {
  const world = new MirroredWorld()
  world.raise(MACHINE_VERSION)
  const client = world.open()
  return {
    world,
    client,
    configure: (queue: string, settings: SettingChanges) => client.control({ type: 'configureQueue', queue, settings }),
    operate: (queues: string, settings: SettingChanges) =>
      client.control({ type: 'overrideSettings', queues, settings }),
    bind: (queue: string, pattern: string) => client.control({ type: 'bind', queue, pattern }),
    /** Sends messages of these sizes to the queue, in one frame. */
    send: (queue: string, ...sizes: number[]) =>
      world.apply({ ...client.publishFrame(...sizes.map(() => `#${queue}`)), sizes }),
    ready: (queue: string) => world.machine.queues.stats(queue)!.ready,
  }
}

/** The numbers of the rejected messages of a frame that began with `first`. */
function refusedOf(effects: readonly Effect[], first: number): number[] {
  return effects.flatMap((each) =>
    each.type === 'outcome' && each.outcome.code === 'QueueFull' ? [each.outcome.sequence - first] : [],
  )
}

describe('The settings', () => {
  it('need to say what happens above the limit, as they are after the change', () => {
    const { configure, operate } = scene()
    expect(configure('q', { maxLength: 5 })).toContainEqual(
      expect.objectContaining({
        outcome: expect.objectContaining({ message: expect.stringContaining('drop-oldest') }),
      }),
    )
    expect(codeOf(configure('q', { maxBytes: 5 }))).toBe('Validation')
    expect(codeOf(operate('q', { maxLength: 5 }))).toBe('Validation')
    expect(codeOf(configure('q', { overflow: 'reject' }))).toBe('ok')
    expect(codeOf(configure('q', { maxLength: 5 }))).toBe('ok')
    expect(codeOf(configure('q', { overflow: null }))).toBe('Validation')
    expect(codeOf(configure('q', { overflow: null, maxLength: null }))).toBe('ok')
  })
})

describe('An operator', () => {
  it('may change the limit of a queue alone if its application says what happens above it', () => {
    const { configure, operate, send, ready } = scene()
    configure('q', { maxLength: 9, overflow: 'drop-oldest' })
    expect(codeOf(operate('q', { maxLength: 2 }))).toBe('ok')
    expect(codeOf(operate('#', { maxLength: 2 }))).toBe('Validation')
    send('q', 1, 1, 1)
    expect(ready('q')).toBe(2)
    configure('q', { maxLength: null, overflow: null })
    expect(codeOf(send('q', 1))).toBe('QueueFull')
  })
})

describe('A full queue that keeps what it rejects as dead letters', () => {
  it('rejects the new messages, and sends them where its dead letters go', () => {
    const { world, client, configure, send, ready } = scene()
    configure('late', {})
    configure('q', { maxLength: 1, overflow: 'reject-dead-letter', deadLetter: { exchange: '', key: 'late' } })
    const first = client.sequence
    expect(refusedOf(send('q', 1, 1, 1), first)).toEqual([1, 2])
    expect([ready('q'), ready('late')]).toEqual([1, 2])
    const { effects } = client.consume('late')
    const place = world.entries.length - 1
    expect(messagesOf(effects)).toEqual([
      [place, 1],
      [place, 2],
    ])
    expect(effects).toContainEqual(
      expect.objectContaining({
        deaths: [
          [expect.objectContaining({ queue: 'q', reason: 'length', attempts: 0 })],
          [expect.objectContaining({ queue: 'q' })],
        ],
      }),
    )
  })
})

describe('A full queue that rejects', () => {
  it('takes what fits of a batch, and names itself', () => {
    const { client, configure, send, ready } = scene()
    configure('q', { maxLength: 3, overflow: 'reject' })
    const first = client.sequence
    const effects = send('q', 1, 1, 1, 1, 1)
    expect(refusedOf(effects, first)).toEqual([3, 4])
    expect(effects).toContainEqual(
      expect.objectContaining({ outcome: expect.objectContaining({ message: expect.stringContaining("'q'") }) }),
    )
    expect(ready('q')).toBe(3)
  })

  it('rejects a message for all queues that would get it', () => {
    const { client, configure, bind, ready, world } = scene()
    configure('full', { maxLength: 1, overflow: 'reject' })
    configure('open', {})
    for (const queue of ['full', 'open']) bind(queue, 'a')
    expect(codeOf(client.publish('a'))).toBe('none')
    expect(codeOf(client.publish('a'))).toBe('QueueFull')
    expect([ready('full'), ready('open')]).toEqual([1, 1])
    expect(world.machine.totals).toMatchObject({ published: 1, routedCopies: 2 })
  })

  it('keeps no message from the other queues behind an exchange', () => {
    const { client, configure, ready, world } = scene()
    configure('full', { maxLength: 1, overflow: 'reject' })
    configure('aside', { maxLength: 0, overflow: 'reject-dead-letter' })
    configure('open', {})
    for (const queue of ['full', 'aside', 'open']) {
      client.control({ type: 'bindExchange', queue, exchange: 'amq.fanout', key: '' })
    }
    const destination = exchangeDestination({ exchange: 'amq.fanout', keys: [''] })
    const first = client.sequence
    const effects = world.apply(client.publishFrame(destination, destination, destination))
    expect(refusedOf(effects, first)).toEqual([0, 1, 2])
    expect(['full', 'aside', 'open', DEAD_LETTERS].map(ready)).toEqual([1, 0, 3, 3])
  })

  it('counts bytes, and takes a small message after it has rejected a large one', () => {
    const { client, configure, send, ready } = scene()
    configure('q', { maxBytes: 1001, overflow: 'reject' })
    const first = client.sequence
    expect(refusedOf(send('q', 600, 500, 300, 200, 100), first)).toEqual([1, 3])
    expect(ready('q')).toBe(3)
    const { consumer } = client.consume('q', 1)
    client.settle(consumer, 1, 1)
    expect(codeOf(send('q', 500))).toBe('none')
    client.control({ type: 'purgeQueue', queue: 'q' })
    expect(codeOf(send('q', 1001))).toBe('none')
  })

  it('does not count what its consumers take, also within one batch', () => {
    const { client, configure, send } = scene()
    configure('q', { maxLength: 2, overflow: 'reject' })
    client.consume('q', 4)
    const first = client.sequence
    const effects = send('q', ...new Array<number>(8).fill(1))
    expect(messagesOf(effects)).toHaveLength(4)
    expect(refusedOf(effects, first)).toEqual([6, 7])
  })

  it('accepts dead letters, delayed messages and requeued ones', () => {
    const { world, client, configure, send, ready } = scene()
    configure('dead', { maxLength: 1, overflow: 'reject' })
    configure('q', { deadLetter: 'dead', maxLength: 1, overflow: 'reject' })
    const { consumer } = client.consume('q', 3)
    send('q', 1, 1, 1)
    client.settle(consumer, 1, 2, 'rejected')
    expect(ready('dead')).toBe(2)
    client.control({ type: 'cancel', consumer })
    const delayed = { ...client.publishFrame('#q', '#q'), attributes: { delayMs: 10 } } as const
    expect(codeOf(world.apply(delayed))).toBe('none')
    expect(codeOf(send('q', 1))).toBe('QueueFull')
    world.advance(10)
    expect(ready('q')).toBe(3)
  })
})

describe('A full queue that drops the oldest', () => {
  it('keeps the newest messages, and the others become dead letters', () => {
    const { world, client, configure, send, ready } = scene()
    configure('q', { maxLength: 2, overflow: 'drop-oldest' })
    send('q', 1, 1)
    const last = world.entries.length + 1
    expect(codeOf(send('q', 1, 1))).toBe('none')
    expect(ready('q')).toBe(2)
    expect(world.machine.queues.deadLetters(DEAD_LETTERS)).toEqual([{ queue: 'q', reason: 'length', messages: 2 }])
    expect(messagesOf(client.consume('q').effects)).toEqual([
      [last, 0],
      [last, 1],
    ])
  })

  it('gives its consumers what they take before it drops anything', () => {
    const { client, configure, send, ready } = scene()
    configure('q', { maxLength: 1, overflow: 'drop-oldest' })
    client.consume('q', 5)
    expect(messagesOf(send('q', 1, 1, 1, 1, 1, 1))).toHaveLength(5)
    expect([ready('q'), ready(DEAD_LETTERS)]).toEqual([1, 0])
  })

  it('deletes them with deadLetter: false', () => {
    const { configure, send, ready } = scene()
    configure('q', { maxLength: 1, overflow: 'drop-oldest', deadLetter: false })
    send('q', 1, 1, 1)
    expect([ready('q'), ready(DEAD_LETTERS)]).toEqual([1, 0])
  })

  it('counts bytes, and keeps a message that fits alone', () => {
    const { configure, send, ready } = scene()
    configure('q', { maxBytes: 1001, overflow: 'drop-oldest' })
    send('q', 300, 300, 300, 300)
    expect(ready('q')).toBe(3)
    send('q', 1001)
    expect(ready('q')).toBe(1)
    send('q', 2000)
    expect(ready('q')).toBe(0)
  })

  it('follows a limit that is lowered, by an application or by an operator', () => {
    const { configure, operate, send, ready } = scene()
    configure('q', {})
    send('q', ...new Array<number>(9).fill(1))
    configure('q', { maxLength: 6, overflow: 'drop-oldest' })
    expect(ready('q')).toBe(6)
    operate('q', { maxLength: 4, overflow: 'drop-oldest' })
    expect(ready('q')).toBe(4)
    operate('*', { maxLength: 2, overflow: 'drop-oldest' })
    expect(ready('q')).toBe(4) // a name wins over a pattern
    operate('q', { maxLength: null, overflow: null })
    expect(ready('q')).toBe(2)
  })

  it('drops through a chain of full queues, some in each entry', () => {
    const { world, client, configure, ready } = scene()
    const queues = Array.from({ length: 30 }, (_, i) => `q${i}`)
    for (const [i, queue] of queues.entries()) {
      configure(queue, { maxLength: 1, overflow: 'drop-oldest', ...(i > 0 && { deadLetter: `q${i - 1}` }) })
    }
    client.publish(...new Array<string>(2000).fill('#q29'))
    expect(world.machine.nextTimerMs()).toBeLessThanOrEqual(world.timeMs)
    expect(world.finish().entries).toBeGreaterThan(1)
    for (let ms = 0; ms < 100 && queues.some((queue) => ready(queue) > 1); ms++) world.advance(1)
    expect(queues.map(ready)).toEqual(queues.map(() => 1))
    expect(ready(DEAD_LETTERS)).toBe(2000 - queues.length)
  })
})
