/** Keys, priorities and rates: which message is delivered next, to which consumer, and when. */
import { describe, expect, it } from 'vitest'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import type { SettingChanges } from '../../../wire/model/queue-settings.ts'
import { publishAttributed } from '../support/attributed.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { codeOf, deliveriesOf, messagesOf } from '../support/world.ts'

/** A world in which each entry is also applied by a machine that was restored just before. */
function worldWith(settings: SettingChanges = {}) {
  const world = new MirroredWorld()
  world.raise(MACHINE_VERSION)
  const client = world.open()
  const configure = (changes: SettingChanges) =>
    codeOf(client.control({ type: 'configureQueue', queue: 'q', settings: changes }))
  expect(configure(settings)).toBe('ok')
  /** The names of the messages in the order in which they were sent. */
  const names = new Map<string, string>()
  const send = (...messages: (readonly [name: string, attributes?: MessageAttributes])[]) => {
    const effects = publishAttributed(world, client, ...messages.map(([, attributes]) => ['#q', attributes] as const))
    for (const [i, [name]] of messages.entries()) names.set(`${world.entries.length} ${i}`, name)
    return namesOf(effects)
  }
  const namesOf = (effects: Parameters<typeof messagesOf>[0]) =>
    messagesOf(effects).map(([index, number]) => names.get(`${index} ${number}`))
  return { world, client, configure, send, namesOf }
}

const a = { key: 'a' }
const b = { key: 'b' }

describe('Messages with the same key', () => {
  it('come one after the other, and others do not wait for them', () => {
    const { client, send, namesOf } = worldWith()
    send(['a1', a], ['a2', a], ['b1', b], ['plain'], ['a3', a])
    const { consumer, effects } = client.consume('q')
    expect(namesOf(effects)).toEqual(['a1', 'b1', 'plain'])
    expect(namesOf(client.settle(consumer, 2, 1))).toEqual([])
    expect(namesOf(client.settle(consumer, 1, 1))).toEqual(['a2'])
    expect(namesOf(client.settle(consumer, 4, 1, 'rejected'))).toEqual(['a3'])
  })

  it('wait while one of them waits for its retry, and come behind it', () => {
    const { world, client, send, namesOf } = worldWith()
    send(['a1', a], ['a2', a])
    const { consumer } = client.consume('q')
    expect(namesOf(client.settle(consumer, 1, 1, 'released', 500))).toEqual([])
    expect(send(['b1', b], ['a3', a])).toEqual(['b1'])
    expect(namesOf(world.advance(499))).toEqual([])
    expect(namesOf(world.advance(1))).toEqual(['a1'])
    expect(namesOf(client.settle(consumer, 3, 1))).toEqual(['a2'])
  })

  it('continue when one of them is dead-lettered, or has expired when it is requeued', () => {
    const { world, client, send, namesOf } = worldWith({ maxAttempts: 1 })
    send(['a1', a], ['a2', { ...a, ttlMs: 50 }], ['a3', a])
    const { consumer } = client.consume('q')
    expect(namesOf(client.settle(consumer, 1, 1, 'failed'))).toEqual(['a2'])
    world.advance(60)
    expect(namesOf(client.settle(consumer, 2, 1, 'postponed'))).toEqual(['a3'])
    expect(world.machine.queues.deadLetters('meshmq.dead-letters')).toMatchObject([
      { reason: 'failed', messages: 1 },
      { reason: 'expired', messages: 1 },
    ])
  })

  it('are shown beside the others by age, also when their key is busy', () => {
    const { world, client, send } = worldWith()
    send(['a1', a], ['plain'], ['a2', a], ['b1', b], ['a3', a])
    const shown = (most: number) => world.machine.queues.peek('q', most)?.positions.map((position) => position % 5)
    expect(shown(10)).toEqual([0, 1, 2, 3, 4])
    expect(shown(2)).toEqual([0, 1])
    client.consume('q', 1)
    expect(shown(10)).toEqual([1, 2, 3, 4])
    expect(world.machine.queues.peek('q', 10, { reason: 'failed' })?.positions).toEqual([])
  })

  it('expire at any position', () => {
    const { world, client, send, namesOf } = worldWith()
    send(['a1', a], ['a2', a], ['a3', { ...a, ttlMs: 50 }], ['a4', a], ['a5', { ...a, ttlMs: 20 }])
    world.advance(30)
    expect(world.machine.queues.stats('q')).toMatchObject({ ready: 4 })
    world.advance(30)
    const { consumer, effects } = client.consume('q')
    const all = [...effects, ...client.settle(consumer, 1, 1), ...client.settle(consumer, 2, 1)]
    expect(namesOf([...all, ...client.settle(consumer, 3, 1)])).toEqual(['a1', 'a2', 'a4'])
  })

  it('are in flight together up to perKey.concurrency, and a change of it applies at once', () => {
    const { client, configure, send, namesOf } = worldWith({ perKey: { concurrency: 2 } })
    const { consumer } = client.consume('q')
    expect(send(...[1, 2, 3, 4, 5, 6].map((n) => [`a${n}`, a] as const))).toEqual(['a1', 'a2'])
    expect(
      namesOf(client.control({ type: 'configureQueue', queue: 'q', settings: { perKey: { concurrency: 4 } } })),
    ).toEqual(['a3', 'a4'])
    expect(configure({ perKey: null })).toBe('ok')
    expect(namesOf(client.settle(consumer, 1, 3))).toEqual([])
    expect(namesOf(client.settle(consumer, 4, 1))).toEqual(['a5'])
  })

  it('stay in order when their consumer goes, and come before other keys again', () => {
    const { client, send, namesOf } = worldWith()
    send(['a1', a], ['a2', a], ['b1', b], ['c1', { key: 'c' }])
    const { consumer } = client.consume('q', 2)
    client.control({ type: 'cancel', consumer, touched: [] })
    const next = client.consume('q', 1)
    expect(namesOf(next.effects)).toEqual(['a1'])
    expect(namesOf(client.settle(next.consumer, 1, 1))).toEqual(['b1'])
    expect(namesOf(client.settle(next.consumer, 2, 1))).toEqual(['c1'])
    expect(namesOf(client.settle(next.consumer, 3, 1))).toEqual(['a2'])
  })

  it('are deleted by a purge, and the key continues when the one in flight is settled', () => {
    const { world, client, send, namesOf } = worldWith()
    send(['a1', a], ['a2', a], ['b1', b], ['b2', b])
    const { consumer } = client.consume('q')
    client.settle(consumer, 2, 1, 'released', 500)
    client.control({ type: 'purgeQueue', queue: 'q' })
    expect(world.machine.queues.stats('q')).toMatchObject({ ready: 0, delayed: 0, unsettled: 1 })
    expect(send(['a3', a], ['b3', b])).toEqual(['b3'])
    expect(namesOf(client.settle(consumer, 1, 1))).toEqual(['a3'])
  })

  it('keep their key and priority when they were delayed, and when they are redriven', () => {
    const { world, client, send, namesOf } = worldWith()
    send(['a1', { ...a, delayMs: 10 }], ['a2', { ...a, delayMs: 10 }], ['low', { priority: 0, delayMs: 10 }], ['plain'])
    world.advance(10)
    const { consumer, effects } = client.consume('q')
    expect(namesOf(effects)).toEqual(['plain', 'a1', 'low'])
    client.settle(consumer, 2, 1, 'rejected')
    client.settle(consumer, 4, 1, 'rejected')
    const redriven = client.control({ type: 'redrive', queue: 'meshmq.dead-letters' })
    expect(namesOf([...redriven, ...world.finish().effects])).toEqual(['a1'])
    expect(namesOf(client.settle(consumer, 5, 1))).toEqual(['a2'])
  })
})

describe('Keys', () => {
  it('are served round robin, so that one with a backlog does not delay the others', () => {
    const { client, send, namesOf } = worldWith()
    send(...Array.from({ length: 50 }, (_, i) => [`a${i}`, a] as const))
    send(['b1', b], ['b2', b], ['plain1'], ['plain2'])
    const { consumer, effects } = client.consume('q', 1)
    const order = namesOf(effects)
    for (let delivery = 1; delivery < 9; delivery++) order.push(...namesOf(client.settle(consumer, delivery, 1)))
    expect(order).toEqual(['a0', 'b1', 'plain1', 'a1', 'b2', 'plain2', 'a2', 'a3', 'a4'])
  })

  it('are deleted when they are unused', () => {
    const { world, client, send } = worldWith({ perKey: { rate: { count: 5, perMs: 100 } } })
    // The first message leaves a row for Redis's WATCH.
    send(['first'])
    client.control({ type: 'purgeQueue', queue: 'q' })
    const empty = [...world.machine.checkpoint().chunks()].reduce((sum, { length }) => sum + length, 0)
    const { consumer } = client.consume('q', 1000)
    // One entry, since each leaves a row in the index of publishes.
    send(...Array.from({ length: 50 }, (_, i): Parameters<typeof send>[0] => [`${i}`, { key: `tenant ${i}` }]))
    client.settle(consumer, 1, 50)
    world.advance(101)
    const after = [...world.machine.checkpoint().chunks()].reduce((sum, { length }) => sum + length, 0)
    expect(after - empty).toBeLessThan(100)
  })
})

describe('Priorities', () => {
  it('decide what comes first, and order is kept within each', () => {
    const { client, send, namesOf } = worldWith()
    send(
      ['low', { priority: 0 }],
      ['n1'],
      ['high1', { priority: 31 }],
      ['n2', { priority: 4 }],
      ['high2', { priority: 31 }],
    )
    expect(namesOf(client.consume('q').effects)).toEqual(['high1', 'high2', 'n1', 'n2', 'low'])
  })

  it('choose between keys and never within one', () => {
    const { client, send, namesOf } = worldWith()
    send(['a1', { ...a, priority: 1 }], ['a2', { ...a, priority: 9 }], ['b1', b], ['c1', { key: 'c', priority: 9 }])
    const { consumer, effects } = client.consume('q', 1)
    const order = namesOf(effects)
    for (let delivery = 1; delivery < 4; delivery++) order.push(...namesOf(client.settle(consumer, delivery, 1)))
    expect(order).toEqual(['c1', 'b1', 'a1', 'a2'])
  })

  it('do not count for dead letters, which come by their age', () => {
    const { client, send, namesOf } = worldWith()
    send(['a1', { ...a, priority: 1 }], ['high', { priority: 9 }], ['plain'])
    const { consumer } = client.consume('q')
    for (const delivery of [3, 2, 1]) client.settle(consumer, delivery, 1, 'rejected')
    expect(namesOf(client.consume('meshmq.dead-letters').effects)).toEqual(['a1', 'plain', 'high'])
  })
})

describe('A rate', () => {
  it('limits the deliveries of the queue in any window of its length', () => {
    const { world, client, send, namesOf } = worldWith({ rate: { count: 3, perMs: 1000 } })
    client.consume('q')
    expect(send(['1'])).toEqual(['1'])
    world.advance(600)
    expect(send(['2'], ['3'], ['4'], ['5'], ['6'], ['7'])).toEqual(['2', '3'])
    expect(namesOf(world.advance(399))).toEqual([])
    expect(namesOf(world.advance(1))).toEqual(['4'])
    expect(namesOf(world.advance(599))).toEqual([])
    expect(namesOf(world.advance(1))).toEqual(['5', '6'])
  })

  it('limits each key separately', () => {
    const { world, client, send, namesOf } = worldWith({ perKey: { concurrency: 10, rate: { count: 2, perMs: 1000 } } })
    const { consumer } = client.consume('q')
    expect(send(['a1', a], ['a2', a], ['a3', a], ['b1', b], ['plain'])).toEqual(['a1', 'b1', 'plain', 'a2'])
    expect(namesOf(client.settle(consumer, 1, 4))).toEqual([])
    expect(namesOf(world.advance(999))).toEqual([])
    expect(namesOf(world.advance(1))).toEqual(['a3'])
  })

  it('that is unset or raised allows deliveries at once', () => {
    const { client, send, namesOf } = worldWith({ rate: { count: 1, perMs: 60_000 } })
    client.consume('q')
    expect(send(['1'], ['2'], ['3'], ['4'])).toEqual(['1'])
    const change = (settings: SettingChanges) => client.control({ type: 'configureQueue', queue: 'q', settings })
    expect(namesOf(change({ rate: { count: 2, perMs: 60_000 } }))).toEqual(['2'])
    expect(
      namesOf(client.control({ type: 'overrideSettings', queues: 'q', settings: { rate: { count: 3, perMs: 9 } } })),
    ).toEqual(['3'])
    expect(namesOf(client.control({ type: 'overrideSettings', queues: 'q', settings: null }))).toEqual([])
    expect(namesOf(change({ rate: null }))).toEqual(['4'])
  })
})

describe('With singleActive', () => {
  const settings = { singleActive: true }

  it('one consumer gets all messages, and the next one begins when everything is requeued', () => {
    const { world, client, send, namesOf } = worldWith(settings)
    const other = world.open()
    const first = client.consume('q', 2)
    other.consume('q', 2)
    expect(send(['1'], ['2'], ['3'])).toEqual(['1', '2'])
    expect(namesOf(client.settle(first.consumer, 1, 1))).toEqual(['3'])
    expect(namesOf(client.detach())).toEqual([])
    const effects = world.advance(1000)
    expect(namesOf(effects)).toEqual(['2', '3'])
    expect(deliveriesOf(effects)[0]!.to.session).toBe(other.session)
  })

  it('the fencing token rises with each new one, also when the queue was made again', () => {
    const { client, configure, send } = worldWith(settings)
    const fences: (number | undefined)[] = []
    for (let i = 0; i < 3; i++) {
      const { consumer } = client.consume('q')
      send([`${i}`])
      const again = client.consume('q')
      fences.push(deliveriesOf(client.control({ type: 'cancel', consumer }))[0]!.fence)
      client.control({ type: 'cancel', consumer: again.consumer })
      client.control({ type: 'deleteQueue', queue: 'q' })
      configure(settings)
    }
    expect(fences.every((fence, i) => fence! > (fences[i - 1] ?? 0))).toBe(true)
  })

  it('an idle one that goes away is followed at once', () => {
    const { world, client, send } = worldWith(settings)
    const other = world.open()
    client.consume('q')
    other.consume('q')
    client.settle(1, 1, 1)
    expect(send(['1'])).toEqual(['1'])
    client.detach()
    expect(deliveriesOf(world.advance(1000))[0]!.to.session).toBe(other.session)
  })

  it('a message that crashed its consumers twice is delivered in isolation to the active consumer', () => {
    const { world, send, namesOf } = worldWith(settings)
    send(['killer'], ['1'], ['2'])
    for (let i = 0; i < 2; i++) {
      const victim = world.open()
      victim.consume('q', 1)
      victim.detach()
      world.advance(1000)
    }
    const [one, two] = [world.open(), world.open()]
    const { consumer, effects } = one.consume('q', 5)
    expect(namesOf(effects)).toEqual(['killer'])
    expect(namesOf(two.consume('q', 5).effects)).toEqual([])
    expect(namesOf(one.settle(consumer, 1, 1))).toEqual(['1', '2'])
  })
})
