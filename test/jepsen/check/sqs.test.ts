import { describe, expect, it } from 'vitest'
import { checkSqs } from '../../../jepsen-lite/check/sqs/check.ts'
import { bad, found, good, HistoryBuilder } from './history-builder.ts'

const STANDARD = 'jobs'
const FIFO = 'orders.fifo'
const EXPIRED = 'InvalidParameterValue: The receipt handle has expired.'

type Type = 'ok' | 'fail' | 'info'

/** The history of one queue. A message's sequence number is its id, and each visibility timeout is a second at first. */
class History extends HistoryBuilder {
  readonly #queue: string
  readonly #groups = new Map<number, string | null>()
  /** The attempt at each message of each receive. */
  readonly #attempts = new Map<string, number>()
  readonly #counts = new Map<number, number>()

  constructor(queue: string) {
    super()
    this.#queue = queue
  }

  send(ids: number[], type: Type | Type[] = 'ok', group = this.#queue === FIFO ? 'a' : null): this {
    const types = ids.map((_, i) => (Array.isArray(type) ? type[i]! : type))
    const messages = ids.map((id, i) => ({ id, type: types[i]!, ...(types[i] === 'ok' && { message: `m${id}` }) }))
    for (const id of ids) this.#groups.set(id, group)
    return this.invoke(1, 'send', { queue: this.#queue, ids, group })[types[0]!](1, { messages })
  }

  poll(consumer: string): this {
    return this.emit(consumer, 'poll', { queue: this.#queue, visibilityMs: 1000 })
  }

  got(consumer: string, ids: number[], more = {}): this {
    for (const id of ids) {
      this.#counts.set(id, (this.#counts.get(id) ?? 0) + 1)
      this.#attempts.set(`${consumer} ${id}`, this.#counts.get(id)!)
      this.step(consumer, 'deliver', id, { id, group: this.#groups.get(id) ?? null, sequence: `${id}`, ...more })
    }
    return this
  }

  receive(consumer: string, ids: number[], more = {}): this {
    return this.poll(consumer).got(consumer, ids, more)
  }

  step(consumer: string, f: string, id: number, more = {}): this {
    const attempt = this.#attempts.get(`${consumer} ${id}`)!
    return this.emit(consumer, f, { queue: this.#queue, message: `m${id}`, attempt, ...more })
  }

  delete(consumer: string, ids: number[], more = {}): this {
    for (const id of ids) this.step(consumer, 'settle', id, { as: 'ack', ...more }).step(consumer, 'settled', id, more)
    return this
  }

  refuseDeletion(consumer: string, id: number, error = EXPIRED): this {
    return this.step(consumer, 'settle', id, { as: 'ack' }).step(consumer, 'lost', id, { error, unsent: true })
  }

  change(consumer: string, id: number, visibilityMs: number, failure?: object): this {
    this.step(consumer, 'change', id, { visibilityMs })
    return failure === undefined ? this.step(consumer, 'changed', id) : this.step(consumer, 'unchanged', id, failure)
  }

  consume(consumer: string, ids: number[], more = {}): this {
    return this.receive(consumer, ids, more).delete(consumer, ids, more)
  }

  get verdict() {
    return found(checkSqs(this.drained().history, { concurrency: 1 }))
  }
}

const standard = () => new History(STANDARD)
const fifo = () => new History(FIFO)
/** The receive `x` holds the message 1. */
const held = (history = standard()) => history.send([1]).receive('x', [1])

describe('the checker of the workload sqs', () => {
  it('accepts any order in a standard queue, and indeterminate sends either way', () => {
    const history = standard().send([1, 2]).send([3, 4], 'info').send([5], 'fail')
    expect(history.consume('x', [3, 2]).consume('y', [1]).verdict).toEqual(good)
  })

  it('finds a lost message, but only after a drain', () => {
    const history = standard().send([1, 2]).consume('x', [1])
    expect(checkSqs(history.history, { concurrency: 1 }).valid).toBe('unknown')
    expect(history.verdict).toEqual(bad('lost'))
  })

  it('finds a message that is gone without a deletion, or after a refused one', () => {
    expect(held().verdict).toEqual(bad('dropped'))
    expect(held(fifo()).wait(1000).refuseDeletion('x', 1).verdict).toEqual(bad('dropped'))
  })

  it('finds a refused entry of a batch that is delivered', () => {
    expect(standard().send([1, 2], ['ok', 'fail']).consume('x', [1]).verdict).toEqual(good)
    expect(standard().send([1, 2], ['ok', 'fail']).consume('x', [1, 2]).verdict).toEqual(bad('unexpected'))
  })

  it('finds a deduplication id that is stored twice', () => {
    const history = fifo().send([1], 'info').consume('x', [1])
    expect(history.consume('y', [1], { message: 'other', sequence: '2' }).verdict).toEqual(bad('duplicated'))
  })

  it('finds a message with another id or group than its sender knows', () => {
    expect(standard().send([1]).consume('x', [1], { message: 'other' }).verdict).toEqual(bad('misnamed'))
    expect(fifo().send([1]).consume('x', [1], { group: 'b' }).verdict).toEqual(bad('misrouted'))
  })

  it('finds a node that denies the queue', () => {
    const history = held().refuseDeletion('x', 1, 'QueueDoesNotExist: jobs').wait(1000)
    expect(history.consume('y', [1]).verdict).toEqual(bad('denied'))
  })
})

describe('its rules for visibility timeouts', () => {
  const returns = (history: History) => history.wait(5000).consume('y', [1]).verdict

  /** A receive that began before the deletion gets the message. */
  const races = (history: History) =>
    history.poll('y').delete('x', [1]).wait(5000).got('y', [1]).delete('y', [1]).verdict

  it('takes a deletion as final if its handle was certainly valid, and for later receives in any case', () => {
    expect(races(held())).toEqual(bad('resurrected'))
    expect(races(held().wait(1000))).toEqual(good)
    expect(returns(held().wait(1000).delete('x', [1]))).toEqual(bad('resurrected'))
  })

  it('counts a timeout from the start of the receive', () => {
    expect(races(standard().send([1]).poll('x').wait(1000).got('x', [1]))).toEqual(good)
  })

  it('lets only a change that is confirmed in time prolong a handle, and any change shorten it', () => {
    const unanswered = { error: 'TimeoutError: no response', unsent: false }
    expect(races(held().change('x', 1, 3000).wait(2000))).toEqual(bad('resurrected'))
    expect(races(held().change('x', 1, 3000, unanswered).wait(2000))).toEqual(good)
    expect(races(held().change('x', 1, 0, unanswered))).toEqual(good)
    expect(held().wait(1000).receive('y', [1]).change('x', 1, 3000).delete('y', [1]).verdict).toEqual(good)
  })

  it('lets an earlier handle delete or release a later delivery, but only in a standard queue', () => {
    const twice = (history: History) => held(history).wait(1000).receive('y', [1])
    const denied = { error: 'InvalidParameterValue: it is gone', unsent: true }
    expect(twice(standard()).delete('x', [1]).change('y', 1, 0, denied).verdict).toEqual(good)
    expect(twice(fifo()).delete('x', [1]).verdict).toEqual(bad('dropped'))
    expect(twice(standard()).change('x', 1, 0).consume('z', [1]).verdict).toEqual(good)
    expect(twice(fifo()).step('x', 'change', 1, { visibilityMs: 0 }).consume('z', [1]).verdict).toEqual(bad('early'))
  })

  it('takes a late deletion from a FIFO queue as final for the receives that begin after it', () => {
    expect(returns(held(fifo()).wait(1000).delete('x', [1]))).toEqual(bad('resurrected'))
    expect(held(fifo()).wait(1000).consume('y', [1]).delete('x', [1]).verdict).toEqual(good)
  })

  it('finds a redelivery during the timeout, unless the message was released', () => {
    expect(held().consume('y', [1]).verdict).toEqual(bad('early'))
    expect(held().change('x', 1, 3000).wait(2000).consume('y', [1]).verdict).toEqual(bad('early'))
    expect(held().change('x', 1, 0).consume('y', [1]).verdict).toEqual(good)
  })

  it('finds a valid handle that is denied', () => {
    const denied = { error: 'MessageNotInflight: in a batch', unsent: true }
    expect(returns(held(fifo()).refuseDeletion('x', 1))).toEqual(bad('denied'))
    expect(returns(held().change('x', 1, 0, denied))).toEqual(bad('denied'))
    expect(returns(held().wait(1000).change('x', 1, 0, denied))).toEqual(good)
    expect(returns(held().refuseDeletion('x', 1, 'ECONNREFUSED: fetch failed'))).toEqual(good)
  })
})

describe('its rules for message groups', () => {
  it('accepts a batch of one group, its redelivery, and other groups meanwhile', () => {
    const history = fifo().send([1, 2, 3]).send([4], 'ok', 'b').receive('x', [1, 2]).consume('y', [4])
    expect(history.delete('x', [1]).wait(1000).consume('z', [2, 3]).verdict).toEqual(good)
  })

  it('accepts a retry while a later message of its batch is in flight', () => {
    const history = fifo().send([1, 2]).receive('x', [1, 2]).change('x', 1, 0)
    expect(history.consume('y', [1]).delete('x', [2]).verdict).toEqual(good)
  })

  it('finds a group that is stored in another order than it was sent', () => {
    expect(fifo().send([2]).send([1]).consume('x', [1, 2]).verdict).toEqual(bad('reordered'))
    expect(fifo().send([2, 1]).consume('x', [1, 2]).verdict).toEqual(bad('reordered'))
    expect(fifo().send([2], 'info').send([1]).consume('x', [1, 2]).verdict).toEqual(good)
  })

  it('finds a message that is delivered while an earlier one is in flight', () => {
    const history = fifo().send([1, 2, 3]).receive('x', [1, 2]).delete('x', [2])
    expect(history.consume('y', [3]).delete('x', [1]).verdict).toEqual(bad('overtaken'))
  })

  it('finds a message that passes one which has returned, also after a deletion without effect', () => {
    const history = fifo().send([1, 2]).receive('x', [1]).wait(1000).step('x', 'settle', 1, { as: 'ack' })
    expect(history.consume('y', [2]).consume('z', [1]).verdict).toEqual(bad('overtaken'))
  })

  it('finds a receive that swaps or skips messages', () => {
    expect(fifo().send([1, 2]).consume('x', [2, 1]).verdict).toEqual(bad('overtaken'))
    expect(fifo().send([1, 2, 3]).consume('x', [1, 3]).consume('y', [2]).verdict).toEqual(bad('overtaken'))
  })
})
