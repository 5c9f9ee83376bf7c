import { describe, expect, it } from 'vitest'
import { checkRedis } from '../../../jepsen-lite/check/redis/check.ts'
import { CLAIMED, LIST, NEW, STREAM } from '../../../jepsen-lite/check/redis/receipts.ts'
import { bad, found, good, HistoryBuilder } from './history-builder.ts'

type Type = 'ok' | 'fail' | 'info'

const entryOf = (id: number) => `5-${id}`

class History extends HistoryBuilder {
  #names = 0
  #last = { consumer: '', delivery: {} }

  write(f: string, id: number, type: Type = 'ok', count = 1): this {
    return this.invoke(1, f, { id })[type](1, type === 'ok' ? { id, entry: entryOf(id), count } : undefined)
  }

  poll(consumer: string): this {
    return this.emit(consumer, 'poll')
  }

  got(consumer: string, queue: string, id: number, attempt = NEW, more = {}): this {
    const delivery = { queue, message: queue === STREAM ? entryOf(id) : `${id}`, attempt, ...more }
    this.#last = { consumer, delivery }
    return this.emit(consumer, 'deliver', { ...delivery, id })
  }

  receive(queue: string, id: number, attempt = NEW, more = {}): this {
    const consumer = `receive ${++this.#names}`
    return this.poll(consumer).got(consumer, queue, id, attempt, more)
  }

  /** Acknowledges the last delivery, with this reply or without one. */
  ack(reply: number | 'fail' | 'info' = 1): this {
    const { consumer, delivery } = this.#last
    this.emit(consumer, 'settle', { ...delivery, as: 'ack' })
    if (typeof reply === 'number') return this.emit(consumer, 'settled', { ...delivery, count: reply })
    return this.emit(consumer, 'lost', { ...delivery, unsent: reply === 'fail' })
  }

  consume(queue: string, ...ids: number[]): this {
    for (const id of ids) this.receive(queue, id).ack()
    return this
  }

  replay(ids: number[], count = 0, entries = ids.map(entryOf)): this {
    const reader = `reader ${++this.#names}`
    const rows = ids.map((id, offset) => ({ offset, id, entry: entries[offset]! }))
    this.invoke(0, 'replay').emit(reader, 'reading', { offset: 0 }).emit(reader, 'messages', rows)
    return this.ok(0, { reader, isAtEnd: true, count })
  }

  /** The drain of the only slot, which finds these entries. */
  end(ids: number[] = [], count = 0, entries?: string[]): this {
    return this.replay(ids, count, entries).drained().replay(ids, count, entries)
  }

  counted(f: string, count: number): this {
    return this.did(1, f, {}, { count })
  }

  get verdict() {
    return found(checkRedis(this.history, { concurrency: 1 }))
  }
}

const history = () => new History()

describe('the stream', () => {
  const two = (second: Type = 'ok') => history().write('xadd', 9).write('xadd', 10, second)

  it('has each confirmed entry, and may have an indeterminate one', () => {
    expect(two('info').consume(STREAM, 9, 10).end([9, 10]).verdict).toEqual(good)
    expect(two('info').consume(STREAM, 9).end([9]).verdict).toEqual(good)
    expect(two().consume(STREAM, 9).end([9]).verdict).toEqual(bad('lost'))
  })

  it('has no refused entry, and none twice', () => {
    expect(two('fail').replay([9, 10]).verdict).toEqual(bad('unexpected'))
    expect(two('info').replay([9, 10, 10], 0, ['5-9', '5-10', '5-11']).verdict).toEqual(bad('duplicated'))
  })

  it('has the confirmed ids, which rise in the order of real time', () => {
    expect(two().replay([9, 10], 0, ['5-9', '6-0']).verdict).toEqual(bad('misnamed'))
    expect(two('info').replay([9, 10], 0, ['5-9', '4-10']).verdict).toEqual(bad('reordered'))
    expect(history().write('xadd', 2).write('xadd', 1).replay([1, 2]).verdict).toEqual(bad('reordered'))
  })

  it('has what its group delivers, and the group misses nothing', () => {
    expect(two('info').consume(STREAM, 9, 10).end([9]).verdict).toEqual(bad('forked'))
    expect(two('info').consume(STREAM, 9).end([9, 10]).verdict).toEqual(bad('missed'))
  })
})

describe.each([
  { queue: STREAM, f: 'xadd', entries: [1] },
  { queue: LIST, f: 'lpush', entries: [] },
])('a message of $queue', ({ queue, f, entries }) => {
  const taken = () => history().write(f, 1).receive(queue, 1)

  it('is new only once, and may be claimed often', () => {
    expect(taken().receive(queue, 1, CLAIMED).receive(queue, 1, CLAIMED).ack().end(entries).verdict).toEqual(good)
    expect(taken().consume(queue, 1).end(entries).verdict).toEqual(bad('repeated'))
  })

  it('is not returned by a receive that begins after its confirmed acknowledgement', () => {
    expect(taken().ack().receive(queue, 1, CLAIMED).verdict).toEqual(bad('resurrected'))
    expect(taken().poll('early').ack().got('early', queue, 1, CLAIMED).ack(0).end(entries).verdict).toEqual(good)
    expect(taken().ack('info').receive(queue, 1, CLAIMED).ack().end(entries).verdict).toEqual(good)
  })

  it('is removed by exactly one acknowledgement', () => {
    expect(taken().poll('early').ack().got('early', queue, 1, CLAIMED).ack().verdict).toEqual(bad('duplicated'))
    expect(taken().ack(0).end(entries).verdict).toEqual(bad('dropped'))
    expect(taken().ack('fail').end(entries).verdict).toEqual(bad('dropped'))
    expect(taken().ack('info').end(entries).verdict).toEqual(good)
    expect(taken().verdict).toEqual({ valid: 'unknown', types: [] })
  })

  it('was not refused, and is unchanged', () => {
    expect(history().write(f, 1, 'fail').consume(queue, 1).verdict).toEqual(bad('unexpected'))
    expect(taken().receive(queue, 1, CLAIMED, { corrupt: true }).verdict).toEqual(bad('corrupt'))
  })
})

it('a confirmed element of the list is delivered', () => {
  expect(history().write('lpush', 1).end().verdict).toEqual(bad('lost'))
  expect(history().write('lpush', 1, 'info').end().verdict).toEqual(good)
})

describe('a transaction', () => {
  const unknown = () => history().write('multi', 1, 'info')

  it('takes effect as a whole or not at all, also during the drain', () => {
    expect(unknown().end().verdict).toEqual(good)
    expect(unknown().consume(STREAM, 1).consume(LIST, 1).end([1], 1).verdict).toEqual(good)
    expect(unknown().replay([]).drained().replay([1], 1).verdict).toEqual(good)
    expect(unknown().end().consume(LIST, 1).verdict).toEqual(good)
  })

  it('is halved without its entry, its element or its increment', () => {
    expect(unknown().consume(LIST, 1).end().verdict).toEqual(bad('halved'))
    expect(unknown().consume(STREAM, 1).end([1], 1).verdict).toEqual(bad('halved'))
    expect(unknown().replay([1], 0).verdict).toEqual(bad('halved'))
    expect(unknown().replay([], 1).verdict).toEqual(bad('halved'))
  })

  it('gets the number of its entry from the counter', () => {
    expect(unknown().write('multi', 2, 'ok', 1).replay([1, 2], 2).verdict).toEqual(bad('halved'))
  })
})

describe('the counter', () => {
  const unknown = () => history().invoke(2, 'incr').info(2)

  it('gives each increment another reply', () => {
    const overlapping = (count: number) => history().invoke(2, 'incr').counted('incr', 1).ok(2, { count }).end()
    expect(overlapping(2).verdict).toEqual(good)
    expect(overlapping(1).verdict).toEqual(bad('duplicated'))
  })

  it('is not stale', () => {
    expect(history().counted('incr', 1).counted('get', 0).verdict).toEqual(bad('stale'))
    expect(unknown().counted('get', 1).counted('incr', 1).verdict).toEqual(bad('stale'))
    expect(history().invoke(2, 'get').counted('incr', 1).ok(2, { count: 0 }).end().verdict).toEqual(good)
  })

  it('counts only increments that have begun and were not refused', () => {
    expect(unknown().counted('get', 0).counted('incr', 2).end().verdict).toEqual(good)
    expect(history().invoke(2, 'incr').fail(2).counted('get', 1).verdict).toEqual(bad('unexpected'))
    expect(history().counted('get', 1).invoke(2, 'incr').verdict).toEqual(bad('unexpected'))
  })
})

it('no node denies the group', () => {
  const refused = (error: string) => history().emit('receive', 'lost', { error }).end().verdict
  expect(refused('NOGROUP: No such key')).toEqual(bad('denied'))
  expect(refused('LOADING: no leader')).toEqual(good)
})
