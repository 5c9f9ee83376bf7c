import { describe, expect, it } from 'vitest'
import { checkFifo } from '../../../jepsen-lite/check/fifo.ts'
import { bad, found, good, HistoryBuilder, type TestDelivery } from './history-builder.ts'

const queue = 'q'
const delivery = (id: number, attempt = 1, consumer = 'c1'): TestDelivery => ({ consumer, queue, id, attempt })

class FifoHistory extends HistoryBuilder {
  publish(ids: number[], process = 1): this {
    return this.did(process, 'publish', { queue, ids })
  }

  consumer(name: string): this {
    return this.emit(name, 'subscribe', { queue, prefetch: 1 })
  }
}

const builder = () => new FifoHistory().consumer('c1')
const verdictOf = (built: HistoryBuilder) => found(checkFifo(built.drained().history, 1))

describe('first attempts at the messages of a queue', () => {
  it('come in the order in which one process published them', () => {
    const built = () => builder().publish([1]).publish([2])
    expect(verdictOf(built().take(delivery(1)).take(delivery(2)))).toEqual(good)
    expect(verdictOf(built().take(delivery(2)).take(delivery(1)))).toEqual(bad('reordered'))
  })

  it('come in the order within one operation that sent several', () => {
    expect(verdictOf(builder().publish([1, 2, 3]).take(delivery(1)).take(delivery(2)).take(delivery(3)))).toEqual(good)
    expect(verdictOf(builder().publish([1, 2, 3]).take(delivery(1)).take(delivery(3)).take(delivery(2)))).toEqual(
      bad('reordered'),
    )
  })

  it('come in the order of real time, across publishers', () => {
    const built = () => builder().publish([1], 1).publish([2], 2)
    expect(verdictOf(built().take(delivery(2)).take(delivery(1)))).toEqual(bad('reordered'))
    const beside = builder()
      .invoke(1, 'publish', { queue, ids: [1] })
      .publish([2], 2)
      .ok(1)
    expect(verdictOf(beside.take(delivery(2)).take(delivery(1)))).toEqual(good)
  })

  it('come in any order if the time of their publish is unknown', () => {
    const built = builder()
      .invoke(1, 'publish', { queue, ids: [1] })
      .info(1)
      .publish([2], 2)
    expect(verdictOf(built.take(delivery(2)).take(delivery(1)))).toEqual(good)
  })

  it('are compared with the latest one, even if that is itself out of order', () => {
    const built = builder().publish([1]).publish([2]).publish([3])
    expect(verdictOf(built.take(delivery(3)).take(delivery(2)).take(delivery(1)))).toEqual(bad('reordered'))
    expect(checkFifo(built.history, 1).anomalies).toHaveLength(2)
  })

  it('are not compared with redeliveries, which have their own positions', () => {
    const built = builder().publish([1, 2, 3]).take(delivery(1), 'nack').take(delivery(2)).take(delivery(3))
    expect(verdictOf(built.take(delivery(1, 2)))).toEqual(good)
  })
})

describe('one consumer after another', () => {
  it('first gets the messages that the former consumer had not got, and none that should have come earlier', () => {
    const built = () => builder().publish([1]).publish([2]).publish([3])
    const later = (id: number) => delivery(id, 1, 'c2')
    const all = built().take(delivery(1)).consumer('c2').take(later(2)).take(later(3))
    expect(verdictOf(all)).toEqual(good)
    const swapped = built().take(delivery(2)).consumer('c2').take(later(1)).take(later(3))
    expect(verdictOf(swapped)).toEqual(bad('reordered'))
  })

  it('is not compared with deliveries made after it had begun', () => {
    const built = builder().publish([1]).publish([2]).consumer('c2')
    expect(verdictOf(built.take(delivery(2)).take(delivery(1, 1, 'c2')))).toEqual(good)
  })
})

describe('two consumers whose events arrive late', () => {
  it('are compared by the time at which the second one began, not by when that was recorded', () => {
    const built = () => builder().publish([1]).publish([2])
    const begun = (ms: number) =>
      built()
        .take(delivery(2))
        .wait(10)
        .consumer('c2')
        .recordedLate(ms)
        .take(delivery(1, 1, 'c2'))
    expect(verdictOf(begun(15))).toEqual(good)
    expect(verdictOf(begun(5))).toEqual(bad('reordered'))
    const before = built().consumer('c2').take(delivery(2))
    const delivered = before.history.findIndex(({ f }) => f === 'deliver')
    before.history[delivered] = { ...before.history[delivered]!, at: before.history[delivered]!.time - 5e6 }
    expect(verdictOf(before.take(delivery(1, 1, 'c2')))).toEqual(bad('reordered'))
  })
})

describe('queues', () => {
  it('are checked separately for their order', () => {
    const built = builder()
      .publish([1])
      .did(1, 'publish', { queue: 'other', ids: [2] })
    built.take({ consumer: 'c1', queue: 'other', id: 2 })
    expect(verdictOf(built.take(delivery(1)))).toEqual(good)
  })
})

describe('besides the order', () => {
  it('an acknowledged message must be delivered, and a refused one must not', () => {
    expect(verdictOf(builder().publish([1, 2]).take(delivery(1)))).toEqual(bad('lost'))
    const refused = builder()
      .invoke(1, 'publish', { queue, ids: [1] })
      .fail(1)
    expect(verdictOf(refused.take(delivery(1)))).toEqual(bad('unexpected'))
    expect(verdictOf(builder().take(delivery(9)))).toEqual(bad('unexpected'))
  })

  it('each message of an operation has its own result', () => {
    const burst = (types: string[]) => ({ queue, messages: types.map((type, place) => ({ id: place + 1, type })) })
    const sent = () => builder().invoke(1, 'publish', { queue, ids: [1, 2] })
    const unsure = () => sent().info(1, burst(['ok', 'info']))
    expect(verdictOf(unsure().take(delivery(1)))).toEqual(good)
    expect(verdictOf(unsure().take(delivery(2)))).toEqual(bad('lost'))
    expect(verdictOf(unsure().publish([3]).take(delivery(1)).take(delivery(3)).take(delivery(2)))).toEqual(good)
    expect(verdictOf(unsure().publish([3]).take(delivery(3)).take(delivery(1)))).toEqual(bad('reordered'))
    const refused = () => sent().ok(1, burst(['ok', 'fail']))
    expect(verdictOf(refused().take(delivery(1)))).toEqual(good)
    expect(verdictOf(refused().take(delivery(1)).take(delivery(2)))).toEqual(bad('unexpected'))
  })

  it('an operation without results for its messages is checked as a whole', () => {
    const killed = () =>
      builder()
        .invoke(1, 'publish', { queue, ids: [1, 2] })
        .info(1)
    expect(verdictOf(killed())).toEqual(good)
    expect(verdictOf(killed().take(delivery(2)))).toEqual(good)
  })

  it('a message that was requeued or lost must be redelivered', () => {
    expect(verdictOf(builder().publish([1]).take(delivery(1), 'nack'))).toEqual(bad('dropped'))
    expect(verdictOf(builder().publish([1]).deliver(delivery(1)))).toEqual(bad('dropped'))
    expect(
      verdictOf(
        builder()
          .publish([1])
          .deliver(delivery(1))
          .take(delivery(1, 2, 'c2')),
      ),
    ).toEqual(good)
  })

  it('each attempt is made once, none follows a confirmed ack, and no message is stored twice', () => {
    expect(verdictOf(builder().publish([1]).take(delivery(1)).take(delivery(1, 2)))).toEqual(bad('resurrected'))
    expect(verdictOf(builder().publish([1]).deliver(delivery(1)).take(delivery(1)))).toEqual(bad('repeated'))
    const twice = builder()
      .publish([1])
      .take(delivery(1))
      .take({ ...delivery(1), message: 'another' })
    expect(verdictOf(twice)).toEqual(bad('duplicated'))
  })

  it('each message is delivered with the topic that it was published to', () => {
    expect(
      verdictOf(
        builder()
          .publish([1])
          .take({ ...delivery(1), topic: 'other' }),
      ),
    ).toEqual(bad('misrouted'))
  })

  it('no message is in a queue that it was not published to', () => {
    const elsewhere = { ...delivery(1, 1, 'c2'), queue: 'other', topic: 'other' }
    expect(verdictOf(builder().publish([1]).take(delivery(1)).take(elsewhere))).toEqual(bad('misrouted'))
    expect(verdictOf(builder().publish([1]).take(elsewhere))).toEqual(bad('misrouted'))
  })

  it('no message can be reported as lost before all queues are drained', () => {
    expect(found(checkFifo(builder().publish([1]).history, 1))).toEqual({ valid: 'unknown', types: [] })
  })
})
