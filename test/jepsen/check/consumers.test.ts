import { describe, expect, it } from 'vitest'
import { checkConsumers } from '../../../jepsen-lite/check/consumers.ts'
import { fc } from '../../support/property.ts'
import { bad, found, good, HistoryBuilder } from './history-builder.ts'

const options = {
  concurrency: 1,
  soloOf: (process: number) => `solo.${process}`,
  topicOf: (process: number, to: string) => (to === 'solo' ? `solo.${process}` : to),
  isDelayed: (queue: string) => queue === 'shared',
}
const verdict = (builder: HistoryBuilder) => found(checkConsumers(builder.history, options))

const shared = (id: number, attempt = 1) => ({ consumer: '0 shared#1', queue: 'shared', id, attempt })
const solo = (id: number, attempt = 1) => ({ consumer: '0 solo#1', queue: 'solo.0', id, attempt })
/** Process 0 has published 1 and then 2, and consumes from both queues. */
const published = () =>
  new HistoryBuilder()
    .emit('0 shared#1', 'subscribe', { queue: 'shared', prefetch: 2 })
    .emit('0 solo#1', 'subscribe', { queue: 'solo.0', prefetch: 1 })
    .wait(1_000)
    .did(0, 'publish', { id: 1 })
    .did(0, 'publish', { id: 2 })

describe('consumers get the right messages', () => {
  it('when each message is delivered until it is acked or rejected', () => {
    expect(verdict(published().take(shared(1), 'nack').take(shared(1, 2)).take(shared(2), 'reject').drained())).toEqual(
      good,
    )
  })

  it('when a requeued message returns to its position', () => {
    expect(verdict(published().take(solo(1), 'nack').take(solo(1, 2)).take(solo(2)).drained())).toEqual(good)
  })

  it('when a message is requeued in a shared queue after a later one was delivered', () => {
    const other = { ...shared(1), consumer: '6 shared#1' }
    expect(verdict(published().deliver(other).take(shared(2)).lost(other).take(shared(1, 2)).drained())).toEqual(good)
  })

  it('when the last event is an ack without a confirmation', () => {
    const builder = published().take(shared(1)).deliver(shared(2)).settle(shared(2)).lost(shared(2))
    expect(verdict(builder.drained())).toEqual(good)
  })

  it('when attempts were lost around a broken connection', () => {
    const builder = published().take(solo(1), 'nack').emit('0 solo#1', 'disconnected').take(solo(1, 3)).take(solo(2))
    expect(verdict(builder.drained())).toEqual(good)
  })

  it('when another consumer empties the queue of a process and gets its messages', () => {
    const drain = (id: number, attempt = 1) => ({ consumer: 'drain 9 solo.0#1', queue: 'solo.0', id, attempt })
    expect(verdict(published().deliver(solo(1)).take(drain(2)).take(drain(1, 4)).drained())).toEqual(good)
  })

  it('is not decided before the queues are drained', () => {
    expect(verdict(published())).toEqual({ valid: 'unknown', types: [] })
  })
})

describe('consumers get wrong messages', () => {
  it('when a message is delivered under a topic that its queue is not bound to', () => {
    expect(
      verdict(
        published()
          .take({ ...shared(1), topic: 'solo.0' })
          .take(shared(2))
          .drained(),
      ),
    ).toEqual(bad('misrouted'))
  })

  it('when a message is in another queue than it was published to, whatever its topic says', () => {
    const subscribed = () => new HistoryBuilder().emit('0 shared#1', 'subscribe', { queue: 'shared', prefetch: 2 })
    const to = (topic: string) => subscribed().did(0, 'publish', { id: 1, to: topic }).take(shared(1)).drained()
    expect(verdict(to('shared'))).toEqual(good)
    expect(verdict(to('solo'))).toEqual(bad('misrouted'))
  })

  it('when an acknowledged message is never delivered', () => {
    expect(verdict(published().take(shared(1)).drained())).toEqual(bad('lost'))
  })

  it('when a message is gone after it was requeued', () => {
    expect(verdict(published().take(shared(1)).take(shared(2), 'nack').drained())).toEqual(bad('dropped'))
  })

  it('when a message is gone after an attempt that was never settled, even if an earlier one was settled', () => {
    const builder = () => published().take(shared(1)).deliver(shared(2)).settle(shared(2)).lost(shared(2))
    expect(verdict(builder().deliver(shared(2, 2)).drained())).toEqual(bad('dropped'))
    expect(verdict(builder().take(shared(2, 2)).drained())).toEqual(good)
  })

  it('when a message is gone after its consumer lost it', () => {
    expect(verdict(published().take(shared(1)).deliver(shared(2)).lost(shared(2)).drained())).toEqual(bad('dropped'))
  })

  it('when a returned message reaches the only consumer after a later message', () => {
    expect(verdict(published().take(solo(1), 'nack').take(solo(2)).take(solo(1, 2)).drained())).toEqual(
      bad('reordered'),
    )
  })

  it('when that happens after the only consumer was renewed', () => {
    const renewed = (id: number, attempt: number) => ({ ...solo(id, attempt), consumer: '0 solo#2' })
    const builder = published().deliver(solo(1)).lost(solo(1)).emit('0 solo#2', 'subscribe', { prefetch: 1 })
    expect(verdict(builder.take(renewed(2, 1)).take(renewed(1, 2)).drained())).toEqual(bad('reordered'))
  })

  it('when first attempts reach a consumer in another order than that of the queue', () => {
    expect(verdict(published().take(shared(2)).take(shared(1)).drained())).toEqual(bad('reordered'))
  })

  it('when messages that several consumers released are delivered in the wrong order', () => {
    const wide = (consumer: string, id: number, attempt = 1) => ({ consumer, queue: 'wide', id, attempt })
    const builder = published().emit('0 a#1', 'subscribe', { prefetch: 5 }).emit('0 b#1', 'subscribe', { prefetch: 5 })
    builder.deliver(wide('0 a#1', 1)).deliver(wide('0 b#1', 2)).emit('0 a#1', 'closed').emit('0 b#1', 'closed')
    builder
      .emit('0 a#2', 'subscribe', { prefetch: 5 })
      .take(wide('0 a#2', 2, 2))
      .take(wide('0 a#2', 1, 2))
    expect(verdict(builder.drained())).toEqual(bad('reordered'))
  })

  it('when attempts are skipped or begin above 1 without a reason', () => {
    expect(verdict(published().take(solo(1), 'nack').take(solo(1, 3)).take(solo(2)).drained())).toEqual(bad('skipped'))
    expect(verdict(published().take(solo(1, 2)).take(solo(2)).drained())).toEqual(bad('skipped'))
  })

  it('when a consumer holds more messages than its prefetch', () => {
    const builder = published().did(0, 'publish', { id: 3 }).deliver(shared(1)).deliver(shared(2)).deliver(shared(3))
    for (const id of [1, 2, 3]) builder.settle(shared(id))
    expect(verdict(builder.drained())).toEqual(bad('prefetch'))
  })

  it('when an attempt is made twice, or made again after a confirmed ack', () => {
    const done = () => published().take(shared(1)).take(shared(2))
    expect(
      verdict(
        done()
          .deliver({ ...shared(2), consumer: '6 shared#1' })
          .drained(),
      ),
    ).toEqual(bad('repeated'))
    expect(verdict(done().take(shared(2, 2)).drained())).toEqual(bad('resurrected'))
  })

  it('when a message is stored twice, or was never published', () => {
    const done = () => published().take(shared(1)).take(shared(2))
    expect(
      verdict(
        done()
          .take({ ...shared(2), message: 'other' })
          .drained(),
      ),
    ).toEqual(bad('duplicated'))
    expect(verdict(done().take(shared(3)).drained())).toEqual(bad('unexpected'))
  })

  it('when an exclusive queue has two owners', () => {
    const builder = published().take(shared(1)).take(shared(2))
    for (const f of ['owned', 'proving', 'proved']) for (const name of ['a', 'b']) builder.emit(name, f, { queue: 'x' })
    expect(verdict(builder.drained())).toEqual(bad('shared'))
  })
})

describe('any run of a correct queue with one consumer', () => {
  /** How the consumer settles the first deliveries. After these it acks. */
  const settlements = fc.array(fc.constantFrom('ack', 'nack', 'reject'), { maxLength: 30 })

  interface Row {
    readonly id: number
    readonly attempt: number
    readonly as: string
  }

  /** A correct queue: a returned message is the next to be delivered. */
  function rowsOf(messages: number, fates: readonly string[]): Row[] {
    const rows: Row[] = []
    let turn = 0
    for (let id = 0; id < messages; id++) {
      for (let attempt = 1, as = 'nack'; as === 'nack'; attempt++) {
        as = fates[turn++] ?? 'ack'
        rows.push({ id, attempt, as })
      }
    }
    return rows
  }

  function built(messages: number, rows: readonly Row[]): HistoryBuilder {
    const builder = new HistoryBuilder().emit('0 solo#1', 'subscribe', { prefetch: 1 }).wait(1_000)
    for (let id = 0; id < messages; id++) builder.did(0, 'publish', { id })
    for (const { id, attempt, as } of rows) builder.take(solo(id, attempt), as)
    return builder.drained()
  }

  it('is valid', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 10 }), settlements, (messages, fates) => {
        expect(verdict(built(messages, rowsOf(messages, fates)))).toEqual(good)
      }),
    )
  })

  it('is invalid when a delivery is out of order', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 2, max: 10 }), settlements, fc.nat(), fc.nat(), (messages, fates, a, b) => {
        const rows = rowsOf(messages, fates)
        const from = a % rows.length
        const to = from + 1 + (b % rows.length)
        fc.pre(to < rows.length && rows[to]!.id > rows[from]!.id)
        const moved = [...rows.slice(0, from), ...rows.slice(from + 1, to + 1), rows[from]!, ...rows.slice(to + 1)]
        expect(verdict(built(messages, moved)).types).toContain('reordered')
      }),
    )
  })

  it('is invalid when the last attempt at a message is missing', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 10 }), settlements, fc.nat(), (messages, fates, n) => {
        const rows = rowsOf(messages, fates)
        const id = n % messages
        const left = rows.filter((row) => row.id !== id || row.as === 'nack')
        const expected = left.some((row) => row.id === id) ? 'dropped' : 'lost'
        expect(verdict(built(messages, left))).toEqual(bad(expected))
      }),
    )
  })
})
