import { describe, expect, it } from 'vitest'
import { PublishFrameBuilder } from '../../../wire/frames/publish.ts'
import { refusePublishFrame } from '../../../wire/frames/refused-publish.ts'
import type { DeliveryAck } from '../../../wire/frames/transaction-acks.ts'
import { FIRST_MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { type Attributed, attributedFrame, newestWorld } from '../support/attributed.ts'
import { MirroredWorld } from '../support/checkpoints.ts'
import { entryOf } from '../support/frames.ts'
import { type Client, codeOf, messagesOf, typesOf } from '../support/world.ts'

const message = Uint8Array.of(0, 1)

function transactionOf(by: Client, acks: readonly DeliveryAck[], messages: readonly Attributed[]): Uint8Array {
  const builder = new PublishFrameBuilder(acks)
  if (messages.length === 0) builder.add('', new Uint8Array(0))
  for (const [destination, attributes] of messages) builder.add(destination, message, attributes)
  const { session, epoch, seen, sequence } = by
  by.sequence += builder.count
  return builder.finish({ group: 0, session, epoch, sequence, seen })
}

function scene(version = 4) {
  const world = new MirroredWorld()
  if (version > FIRST_MACHINE_VERSION) world.raise(version)
  const client = world.open()
  client.queue('orders', 'order')
  client.queue('done', 'done.*')
  const { consumer } = client.consume('orders')
  client.publish('order', 'order', 'order')
  const apply = (...frames: Uint8Array[]) => world.applyBytes(entryOf(world.timeMs, frames))
  const transact = (acks: readonly DeliveryAck[], ...messages: Attributed[]) =>
    apply(transactionOf(client, acks, messages))
  const ack = (delivery: number): DeliveryAck => ({ consumer, delivery })
  const state = () => {
    const { unsettled, settled } = world.machine.queues.stats('orders')!
    return { unsettled, settled, done: world.machine.queues.stats('done')!.published }
  }
  return { world, client, consumer, apply, transact, ack, state }
}

describe('a transaction', () => {
  it('acknowledges and publishes in one entry', () => {
    const { client, transact, ack, state } = scene()
    const first = client.sequence
    expect(transact([ack(1), ack(3)], ['done.a'], ['done.b'])).toMatchObject([{ type: 'confirm', upTo: first + 1 }])
    expect(state()).toEqual({ unsettled: 1, settled: 2, done: 2 })
  })

  it('keeps the order of a key whose messages go to several queues, to one queue, or have a dedup id', () => {
    const { client, transact } = scene(7)
    client.queue('copies', 'done.both')
    const key = 'k'
    transact(
      [],
      ['done.both', { key }],
      ['done.one', { key }],
      ['done.both', { key }],
      ['done.both', { key, dedupId: 'a', dedupMs: 1000 }],
      ['done.both', { key }],
    )
    const positionsIn = (queue: string) => {
      const { consumer, effects } = client.consume(queue)
      for (let delivery = 1; delivery <= messagesOf(effects).length; delivery++)
        effects.push(...client.settle(consumer, delivery, 1))
      return messagesOf(effects).map(([, position]) => position)
    }
    expect(positionsIn('done')).toEqual([0, 1, 2, 3, 4])
    expect(positionsIn('copies')).toEqual([0, 2, 3, 4])
  })

  it('may only acknowledge, or only publish', () => {
    const { world, transact, ack, state } = scene()
    const { published } = world.machine.totals
    expect(typesOf(transact([ack(1), ack(2)]))).toEqual(['confirm'])
    expect(world.machine.totals.published).toBe(published)
    expect(typesOf(transact([], ['done.a']))).toEqual(['confirm'])
    expect(state()).toEqual({ unsettled: 1, settled: 2, done: 1 })
  })

  it('has no effect a second time, and gets the same answer', () => {
    const { client, apply, ack, state } = scene()
    const upTo = client.sequence + 1
    const frame = transactionOf(client, [ack(1)], [['done.a'], ['done.b']])
    expect(apply(frame, frame)).toMatchObject([
      { type: 'confirm', upTo },
      { type: 'confirm', upTo },
    ])
    expect(apply(frame)).toMatchObject([{ type: 'confirm', upTo }])
    expect(state()).toEqual({ unsettled: 2, settled: 1, done: 2 })
  })

  it('delivers its messages as they were published', () => {
    const { world, client, transact, ack } = scene()
    transact([ack(1)], ['done.a'], ['done.b'])
    expect(messagesOf(client.consume('done').effects)).toEqual([
      [world.entries.length - 1, 0],
      [world.entries.length - 1, 1],
    ])
  })
})

describe('a rejected transaction', () => {
  const cases: [why: string, code: string, acks: number[], messages: Attributed[]][] = [
    ['a delivery that is not open', 'LeaseLost', [1, 4], [['done.a']]],
    ['a delivery twice', 'Validation', [1, 1], [['done.a']]],
    ['a topic that is none', 'Validation', [1], [['done.a'], ['done..b']]],
    ['a queue that is not there', 'NotFound', [1], [['done.a'], ['#none']]],
    ['a topic that needs a queue', 'Unroutable', [1], [['done.a'], ['nobody', { requireQueue: 1 }]]],
  ]
  it.each(cases)('has done nothing because of %s', (_, code, acks, messages) => {
    const { client, transact, ack, state } = scene()
    const first = client.sequence
    const effects = transact(acks.map(ack), ...messages)
    expect(effects).toMatchObject([
      { type: 'outcome', outcome: { sequence: first, code } },
      { type: 'confirm', upTo: first + messages.length - 1 },
    ])
    expect(state()).toEqual({ unsettled: 3, settled: 0, done: 0 })
    expect(typesOf(transact([ack(1)], ['done.a']))).toEqual(['confirm'])
  })

  it('is one that needs the last free slot of a queue twice', () => {
    const { client, transact, ack, state } = scene()
    const settings = { maxLength: 2, overflow: 'reject' } as const
    client.control({ type: 'configureQueue', queue: 'done', settings })
    expect(codeOf(transact([ack(1)], ['done.a'], ['done.a'], ['done.a']))).toBe('QueueFull')
    expect(state()).toEqual({ unsettled: 3, settled: 0, done: 0 })
    expect(codeOf(transact([ack(1)], ['done.a'], ['done.a']))).toBe('none')
    expect(codeOf(transact([ack(2)], ['done.a']))).toBe('QueueFull')
    expect(codeOf(transact([ack(2)], ['done.a', { delayMs: 5 }]))).toBe('none')
  })

  it('is one of another session, or of a session that has released the message', () => {
    const { world, client, apply, transact, consumer, ack, state } = scene()
    const other = world.open()
    expect(codeOf(apply(transactionOf(other, [ack(1)], [['done.a']])))).toBe('LeaseLost')
    client.settle(consumer, 1, 1, 'released', 1000)
    expect(codeOf(transact([ack(1)], ['done.a']))).toBe('LeaseLost')
    expect(state()).toMatchObject({ unsettled: 2, done: 0 })
  })

  it('has one outcome if the disks are full, and may be tried again', () => {
    const { client, apply, transact, ack, state } = scene()
    const first = client.sequence
    const frame = transactionOf(client, [ack(1)], [['done.a'], ['done.b']])
    const expected = [
      { type: 'outcome', outcome: { sequence: first, code: 'DiskFull' } },
      { type: 'confirm', upTo: first + 1 },
    ]
    expect(apply(refusePublishFrame(frame, 'DiskFull'))).toMatchObject(expected)
    expect(apply(frame)).toMatchObject(expected)
    expect(state()).toEqual({ unsettled: 3, settled: 0, done: 0 })
    expect(codeOf(transact([ack(1)], ['done.a'], ['done.b']))).toBe('none')
  })
})

describe('ids of messages in a transaction', () => {
  const once = { dedupId: 'x', dedupMs: 60_000 }

  it('count among its own messages, and the others are stored', () => {
    const { client, transact, ack, state } = scene()
    const first = client.sequence
    const known = (sequence: number) => ({ type: 'outcome', outcome: { sequence, result: { sequence: first } } })
    expect(transact([ack(1)], ['done.a', once], ['done.a', once])).toMatchObject([
      known(first + 1),
      { type: 'confirm' },
    ])
    expect(transact([ack(2)], ['done.a', once], ['done.b'])).toMatchObject([known(first + 2), { type: 'confirm' }])
    expect(state()).toEqual({ unsettled: 1, settled: 2, done: 2 })
  })

  it('are not remembered if the transaction is rejected', () => {
    const { transact, ack } = scene()
    expect(codeOf(transact([ack(9)], ['done.a', once]))).toBe('LeaseLost')
    expect(codeOf(transact([ack(1)], ['done.a', once]))).toBe('none')
  })
})

it('A transaction is never applied in parts: it waits for an entry with enough budget, or is rejected', () => {
  const world = newestWorld()
  const [client, other] = [world.open(), world.open()]
  for (let i = 0; i < 130; i++) client.queue(`q${i}`, 'wide.*')
  // Each message is a run of its own, and is routed to 130 queues.
  const wide = Array.from({ length: 8192 }, (_, i) => [`wide.${i % 2}`] as const)
  const { published } = world.machine.totals
  expect(codeOf(world.applyBytes(entryOf(0, [transactionOf(client, [], wide)])))).toBe('LimitExceeded')
  expect(world.machine.totals.published).toBe(published)
  const small = transactionOf(client, [], [['wide.0'], ['wide.1']])
  const effects = world.applyBytes(entryOf(0, [attributedFrame(other, wide), small]))
  expect(effects.filter(({ type }) => type === 'gap')).toHaveLength(2)
  const { upTo } = world.applyBytes(entryOf(0, [small]))[0] as { readonly upTo?: number }
  expect(upTo).toBe(client.sequence - 1)
})

it('Machine version 3 rejects transactions as frames that do not decode', () => {
  const { client, apply, ack, state } = scene(FIRST_MACHINE_VERSION)
  const frame = transactionOf(client, [ack(1)], [['done.a']])
  for (const each of [frame, refusePublishFrame(frame, 'DiskFull')]) {
    const effects = apply(each)
    expect([typesOf(effects), codeOf(effects)]).toEqual([['outcome'], 'Protocol'])
  }
  expect(state()).toEqual({ unsettled: 3, settled: 0, done: 0 })
})

it('predicts that a transaction is expensive if it may add many keyed messages to queues', () => {
  const { world, client } = scene(7)
  const sender = world.open()
  const isExpensive = (attributes: Attributed[1]) =>
    world.machine.isExpensive(entryOf(0, [transactionOf(sender, [], Array(1_000).fill(['order', attributes]))]))
  expect(isExpensive({ key: 'k' })).toBe(false)
  for (let i = 0; i < 20; i++) client.queue(`q${i}`, 'order')
  expect([{ key: 'k' }, { priority: 1 }, { ttlMs: 1 }].map(isExpensive)).toEqual([true, true, false])
})
