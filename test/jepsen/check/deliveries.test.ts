import { describe, expect, it } from 'vitest'
import {
  deliveriesOf,
  drops,
  duplicates,
  earlyAttempts,
  reorderings,
  repeatedAttempts,
  resurrections,
  unexpectedDeliveries,
} from '../../../jepsen-lite/check/deliveries.ts'
import { fields, operationsOf } from '../../../jepsen-lite/check/operations.ts'
import { HistoryBuilder } from './history-builder.ts'

const one = { consumer: '1 q#1', queue: 'q', id: 7 }
const again = { ...one, consumer: '2 q#1', attempt: 2 }

function types(anomalies: readonly { readonly type: string; readonly events: readonly number[] }[]) {
  return anomalies.map(({ type, events }) => [type, ...events])
}

describe('events of consumers', () => {
  it('are read as deliveries with their settles', () => {
    const { history } = new HistoryBuilder().deliver(one).settle(one, 'nack').settled(one).deliver(again).lost(again)
    expect(deliveriesOf(history)).toMatchObject([
      { id: 7, attempt: 1, settle: { as: 'nack', event: { index: 1 } }, settled: { index: 2 }, lost: undefined },
      { id: 7, attempt: 2, settle: undefined, settled: undefined, lost: { index: 4 } },
    ])
  })

  it('are assigned by consumer and attempt', () => {
    const second = { ...one, attempt: 2 }
    const { history } = new HistoryBuilder().deliver(one).deliver(second).deliver(again).settle(second)
    expect(deliveriesOf(history).map(({ settle }) => settle?.as)).toEqual([undefined, 'ack', undefined])
  })
})

describe('attempts', () => {
  it('may be made several times for one message, with rising numbers, and once for each of several messages', () => {
    const { history } = new HistoryBuilder()
      .take(one, 'nack')
      .take(again)
      .take({ ...one, queue: 'other' })
    expect(repeatedAttempts(deliveriesOf(history))).toEqual([])
  })

  it('are made only once each', () => {
    const { history } = new HistoryBuilder().deliver(one).deliver({ ...one, consumer: '2 q#1' })
    expect(types(repeatedAttempts(deliveriesOf(history)))).toEqual([['repeated', 0, 1]])
  })

  it.each([0, 1.5, -1])('count from 1, not %s', (attempt) => {
    const { history } = new HistoryBuilder().deliver({ ...one, attempt })
    expect(types(repeatedAttempts(deliveriesOf(history)))).toEqual([['attempts', 0]])
  })

  it.each(['ack', 'reject'])('end with a confirmed %s', (as) => {
    const { history } = new HistoryBuilder().take(one, as).deliver(again)
    expect(types(resurrections(deliveriesOf(history)))).toEqual([['resurrected', 0, 1, 2, 3]])
  })

  it('end with the ack even if the later attempt was recorded earlier', () => {
    const { history } = new HistoryBuilder().deliver(again).take(one)
    expect(types(resurrections(deliveriesOf(history)))).toEqual([['resurrected', 0, 1, 2, 3]])
  })

  it('are early if the former consumer nacked the message only later', () => {
    const { history } = new HistoryBuilder().deliver(one).deliver(again).settle(one, 'nack').settled(one)
    expect(types(earlyAttempts(deliveriesOf(history)))).toEqual([['early', 0, 1, 2, 3]])
  })

  it('are not early if the former attempt was lost, or requeued before by the reported time', () => {
    const lost = new HistoryBuilder().deliver(one).deliver(again).settle(one, 'nack').lost(one)
    expect(earlyAttempts(deliveriesOf(lost.history))).toEqual([])
    const recordedLate = new HistoryBuilder()
      .deliver(one)
      .deliver(again)
      .settle(one, 'nack')
      .recordedLate(5)
      .settled(one)
    expect(earlyAttempts(deliveriesOf(recordedLate.history))).toEqual([])
  })

  it('may continue after a nack or an unconfirmed ack, and may be recorded late', () => {
    const { history } = new HistoryBuilder()
      .take(one, 'nack')
      .deliver(again)
      .settle(again)
      .lost(again)
      .take({ ...one, attempt: 4 })
      .deliver({ ...one, attempt: 3 })
    expect(resurrections(deliveriesOf(history))).toEqual([])
  })
})

describe('a message of an emptied queue', () => {
  const dropped = (builder: HistoryBuilder, isAcknowledged = true, from = Number.POSITIVE_INFINITY) =>
    types(drops(deliveriesOf(builder.history), { from, isAcknowledged: () => isAcknowledged }))

  it.each(['ack', 'reject'])('is not dropped if an %s of its last attempt was begun', (as) => {
    expect(dropped(new HistoryBuilder().take(one, 'nack').deliver(again).settle(again, as))).toEqual([])
    expect(dropped(new HistoryBuilder().take(one, 'nack').deliver(again).lost(again))).toEqual([['dropped', 0, 3]])
    expect(dropped(new HistoryBuilder().take(one, 'nack').take(again, 'nack'))).toEqual([['dropped', 0, 3]])
  })

  it('is dropped if only an earlier attempt was acked, in any order of the history', () => {
    expect(dropped(new HistoryBuilder().deliver(one).settle(one).lost(one).deliver(again))).toEqual([['dropped', 0, 3]])
    expect(dropped(new HistoryBuilder().deliver(again).deliver(one).settle(one))).toEqual([['dropped', 0, 1]])
    expect(dropped(new HistoryBuilder().take(again).deliver(one))).toEqual([])
  })

  it('is dropped if its consumer recorded a settle but never sent it', () => {
    const lost = (more: object) =>
      new HistoryBuilder()
        .deliver(one)
        .settle(one)
        .emit(one.consumer, 'lost', { queue: 'q', message: 'm7', attempt: 1, ...more })
    expect(dropped(lost({ error: 'LeaseLost' }))).toEqual([])
    expect(dropped(lost({ error: 'LeaseLost', unsent: true }))).toEqual([['dropped', 0]])
  })

  it('is checked in each queue separately', () => {
    expect(dropped(new HistoryBuilder().take(one).deliver({ ...one, queue: 'other' }))).toEqual([['dropped', 3]])
  })

  it('may have been stored after the last poll, if the time of its publish is unknown', () => {
    expect(dropped(new HistoryBuilder().deliver(one), false, -1)).toEqual([])
    expect(dropped(new HistoryBuilder().deliver(one), true, -1)).toEqual([['dropped', 0]])
    expect(dropped(new HistoryBuilder().deliver(one), false, 1)).toEqual([['dropped', 0]])
  })
})

describe('a message that was published once', () => {
  it('may be in several queues, once in each', () => {
    const { history } = new HistoryBuilder()
      .take(one, 'nack')
      .take(again)
      .take({ ...one, queue: 'other', message: 'another' })
    expect(duplicates(deliveriesOf(history))).toEqual([])
  })

  it('may not be in one queue twice', () => {
    const { history } = new HistoryBuilder().take(one).take({ ...one, message: 'another' })
    expect(types(duplicates(deliveriesOf(history)))).toEqual([['duplicated', 0, 3]])
  })

  it('must have been published, and not refused', () => {
    const { history } = new HistoryBuilder()
      .invoke(0, 'publish', { id: 7 })
      .fail(0)
      .did(0, 'publish', { id: 8 })
      .deliver(one)
      .deliver({ ...one, id: 8 })
      .deliver({ ...one, id: 9 })
    const publishes = new Map(operationsOf(history).map((each) => [fields(each.invoke.value).id, each]))
    expect(types(unexpectedDeliveries(deliveriesOf(history), publishes))).toEqual([
      ['unexpected', 0, 1, 4],
      ['unexpected', 6],
    ])
  })
})

describe('the order of a queue', () => {
  /** Deliveries of 0, 1, … with the positions of their publishes. */
  const rows = (placed: { from: number; to: number; place?: number }[]) => {
    const builder = new HistoryBuilder()
    for (const id of placed.keys()) builder.deliver({ ...one, id })
    return deliveriesOf(builder.history).map((delivery, i) => ({ delivery, placed: { place: 0, ...placed[i]! } }))
  }
  const kinds = (placed: { from: number; to: number; place?: number }[]) =>
    reorderings(rows(placed)).map(({ type }) => type)

  it('is that of publishes that followed each other in time', () => {
    expect(
      kinds([
        { from: 1, to: 2 },
        { from: 3, to: 4 },
      ]),
    ).toEqual([])
    expect(
      kinds([
        { from: 3, to: 4 },
        { from: 1, to: 2 },
      ]),
    ).toEqual(['reordered'])
  })

  it('is open for publishes that overlap or have an unknown end', () => {
    expect(
      kinds([
        { from: 3, to: 6 },
        { from: 1, to: 4 },
      ]),
    ).toEqual([])
    expect(
      kinds([
        { from: 3, to: 4 },
        { from: 1, to: Number.POSITIVE_INFINITY },
      ]),
    ).toEqual([])
  })

  it('is that of the messages within one operation', () => {
    expect(
      kinds([
        { from: 1, to: 9, place: 0 },
        { from: 1, to: 9, place: 1 },
      ]),
    ).toEqual([])
    expect(
      kinds([
        { from: 1, to: 9, place: 1 },
        { from: 1, to: 9, place: 0 },
      ]),
    ).toEqual(['reordered'])
  })

  it('is compared with the latest message before, not only with the last one', () => {
    expect(
      kinds([
        { from: 7, to: 8 },
        { from: 5, to: 9 },
        { from: 1, to: 6 },
      ]),
    ).toEqual(['reordered'])
  })
})
