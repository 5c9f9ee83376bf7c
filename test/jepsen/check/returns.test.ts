import { describe, expect, it } from 'vitest'
import { deliveriesOf } from '../../../jepsen-lite/check/deliveries.ts'
import { checkReturns } from '../../../jepsen-lite/check/returns.ts'
import { HistoryBuilder } from './history-builder.ts'

const at = (consumer: string, id: number, attempt = 1) => ({ consumer, queue: 'q', id, attempt })
const begin = (builder: HistoryBuilder, consumer: string) =>
  builder.emit(consumer, 'subscribe', { queue: 'q', prefetch: 5 })
const close = (builder: HistoryBuilder, consumer: string) => builder.emit(consumer, 'closed', { queue: 'q' })

/** The ids give the order of the publishes. */
const check = ({ history }: HistoryBuilder, isDelayed = false) =>
  checkReturns(
    history,
    deliveriesOf(history),
    ({ id }) => ({ from: 10 * Number(id), to: 10 * Number(id) + 5, place: 0 }),
    () => isDelayed,
  ).map(({ type, events }) => [type, ...events])

/** Two consumers of process 0 get alternate messages, and are closed. */
function returned(): HistoryBuilder {
  const builder = begin(begin(new HistoryBuilder(), '0 a#1'), '0 b#1')
  builder.deliver(at('0 a#1', 1)).deliver(at('0 b#1', 2)).deliver(at('0 a#1', 3)).deliver(at('0 b#1', 4))
  return close(close(builder, '0 b#1'), '0 a#1')
}

describe('requeued messages', () => {
  it('are each in their position, whichever consumer held them', () => {
    const builder = begin(returned(), '0 a#2')
      .deliver(at('0 a#2', 1, 2))
      .deliver(at('0 a#2', 2, 2))
    expect(
      check(
        builder
          .deliver(at('0 a#2', 3, 2))
          .deliver(at('0 a#2', 4, 2))
          .deliver(at('0 a#2', 5)),
      ),
    ).toEqual([])
  })

  it('are out of order when a later one of another consumer comes first', () => {
    const builder = begin(returned(), '0 a#2')
      .deliver(at('0 a#2', 1, 2))
      .deliver(at('0 a#2', 3, 2))
    expect(check(builder.deliver(at('0 a#2', 2, 2)))).toEqual([['reordered', 3, 6, 10, 11]])
  })

  it('are out of order after a new message', () => {
    const builder = begin(returned(), '0 a#2')
      .deliver(at('0 a#2', 5))
      .deliver(at('0 a#2', 1, 2))
    expect(check(builder)).toHaveLength(1)
  })

  it('count from the time at which their return was reported, not recorded', () => {
    const nacked = () =>
      new HistoryBuilder().emit('7 a#1', 'subscribe', { queue: 'q', prefetch: 5 }).take(at('7 a#1', 1), 'nack')
    const got = (builder: HistoryBuilder) => builder.deliver(at('0 a#1', 2)).deliver(at('0 a#1', 1, 2))
    expect(check(got(begin(nacked().wait(10), '0 a#1').recordedLate(15)))).toEqual([])
    expect(check(got(begin(nacked().wait(10), '0 a#1').recordedLate(5)))).toHaveLength(1)
  })

  it("count if another client's nack was confirmed before", () => {
    const given = begin(new HistoryBuilder(), '7 a#1').take(at('7 a#1', 1), 'nack')
    expect(
      check(
        begin(given, '0 a#1')
          .deliver(at('0 a#1', 2))
          .deliver(at('0 a#1', 1, 2)),
      ),
    ).toHaveLength(1)
  })
})

describe('messages are not checked', () => {
  it('if they were requeued after the consumer had begun', () => {
    const builder = begin(begin(new HistoryBuilder(), '0 a#1'), '0 b#1').deliver(at('0 a#1', 1))
    close(builder, '0 a#1')
      .deliver(at('0 b#1', 2))
      .deliver(at('0 b#1', 1, 2))
    expect(check(builder)).toEqual([])
  })

  it('if another client held them and no event shows that it released them', () => {
    const builder = close(begin(new HistoryBuilder(), '7 a#1').deliver(at('7 a#1', 1)), '7 a#1')
    expect(
      check(
        begin(builder, '0 a#1')
          .deliver(at('0 a#1', 2))
          .deliver(at('0 a#1', 1, 2)),
      ),
    ).toEqual([])
  })

  it('if they were delivered once more in between, without an event', () => {
    const builder = begin(returned(), '0 a#2')
      .deliver(at('0 a#2', 3, 2))
      .deliver(at('0 a#2', 2, 3))
    expect(check(builder)).toEqual([])
  })

  it('if they were acked and be redelivered because the ack was not confirmed', () => {
    const builder = begin(new HistoryBuilder(), '0 a#1').deliver(at('0 a#1', 1)).settle(at('0 a#1', 1))
    begin(close(builder, '0 a#1'), '0 a#2')
      .deliver(at('0 a#2', 2))
      .deliver(at('0 a#2', 1, 2))
    expect(check(builder)).toEqual([])
  })

  it('if a delay may have changed their positions in the queue', () => {
    const builder = begin(returned(), '0 a#2')
      .deliver(at('0 a#2', 3, 2))
      .deliver(at('0 a#2', 2, 2))
    expect(check(builder, true)).toEqual([])
    expect(check(builder)).toHaveLength(1)
  })
})
