import { describe, expect, it } from 'vitest'
import { checkKafka } from '../../../jepsen-lite/check/kafka/check.ts'
import type { BatchResult, Row } from '../../../jepsen-lite/check/kafka/model.ts'
import { bad, found, good, HistoryBuilder } from './history-builder.ts'

const ORDERS = 'orders-0'
const PAYMENTS = 'payments-0'
const COMPACTED = 'accounts-0'
const group = 'group-0'
const UNANSWERED: BatchResult = { codes: [null], offsets: [] }

type Type = 'ok' | 'fail' | 'info'

const at = (...offsets: number[]): BatchResult => ({ codes: offsets.map(() => 0), offsets })
const errors = (...codes: (number | null)[]): BatchResult => ({ codes, offsets: [] })

class History extends HistoryBuilder {
  produce(ids: number[], result: BatchResult, type: Type = 'ok', partition = ORDERS): this {
    return this.invoke(1, 'produce', { batches: [{ partition, ids }] })[type](1, { results: [result] })
  }

  /** The transaction 7 has the record 1 at the offset 0 of ORDERS, and the record 2 at that of PAYMENTS. */
  transact(f: 'commit' | 'abort', type: Type): this {
    const batches = [ORDERS, PAYMENTS].map((partition, i) => ({ partition, ids: [i + 1] }))
    return this.invoke(2, f, { batches, group, offset: 7 })[type](2, { results: [at(0), at(0)], found: -1 })
  }

  fetched(rows: Row[], { partition = ORDERS, isCommitted = true, next = (rows.at(-1)?.[0] ?? 0) + 1 } = {}): this {
    return this.emit('consumer', 'records', { partition, isCommitted, from: 0, next, rows })
  }

  fetchedBoth(isCommitted = true): this {
    return this.fetched([[0, 1]], { isCommitted }).fetched([[0, 2]], { partition: PAYMENTS, isCommitted })
  }

  offset(offset: number): this {
    return this.did(3, 'committed', { group }, { found: offset })
  }

  get verdict() {
    return found(checkKafka(this.drained().history, { concurrency: 1 }))
  }
}

const history = () => new History()
/** These ids at the offsets from 0 on. */
const rows = (...ids: number[]): Row[] => ids.map((id, offset) => [offset, id])

describe('the checker of the workload kafka', () => {
  it('accepts resent batches, refused ones that never appear, and indeterminate ones either way', () => {
    const writes = history()
      .produce([1, 2], { codes: [7, 0, 0], offsets: [0, 0] })
      .produce([3], errors(19), 'fail')
      .produce([4], UNANSWERED, 'info')
      .produce([5], errors(7, 19), 'info')
    expect(writes.fetched(rows(1, 2, 5)).verdict).toEqual(good)
  })

  it('accepts that a record is missing once a client has tried to delete it', () => {
    const unread = () =>
      history()
        .produce([1, 2], at(0))
        .fetched([[1, 2]])
        .fetched([[1, 2]], { isCommitted: false })
    expect(unread().verdict).not.toEqual(good)
    expect(unread().emit('sharer', 'deleting', 1).verdict).toEqual(good)
  })

  it("checks the deliveries of the SDK's group", () => {
    const delivered = (row: Row) => history().transact('abort', 'ok').emit('sharer', 'delivered', [row]).verdict
    expect(delivered([-1, 2])).toEqual(bad('aborted'))
    expect(delivered([-1, 9])).toEqual(bad('unexpected'))
    expect(delivered([-1, 2, 'its key is null'])).toEqual(bad('corrupt'))
  })

  it('calls a confirmed record lost, but only after the drain', () => {
    const unread = history().produce([1], at(0))
    expect(checkKafka(unread.history, { concurrency: 1 }).valid).toBe('unknown')
    expect(unread.verdict).toEqual(bad('lost'))
  })

  it('is inconclusive if the cleaner has removed none of many replaced records', () => {
    const ids = Array.from({ length: 400 }, (_, id) => id)
    const run = history()
      .produce(ids, at(0), 'ok', COMPACTED)
      .fetched(rows(...ids), { partition: COMPACTED })
      .drained()
    expect(checkKafka(run.history, { concurrency: 1 }).valid).toBe('unknown')
    expect(run.fetched(rows(...ids).slice(1), { partition: COMPACTED }).verdict).toEqual(good)
  })

  it('finds a record at two offsets, in fetches or in confirmations', () => {
    expect(history().produce([1], at(0)).fetched(rows(1, 1)).verdict).toEqual(bad('duplicated'))
    expect(history().produce([1], at(0, 1)).fetched(rows(1)).verdict).toEqual(bad('duplicated'))
  })

  it('finds readers that see different records at an offset', () => {
    const writes = history().produce([1], UNANSWERED, 'info').produce([2], UNANSWERED, 'info')
    expect(writes.fetched(rows(1)).fetched(rows(2)).verdict).toEqual(bad('forked'))
  })

  it('finds a record that was refused, never sent, sent to another partition, or changed', () => {
    expect(history().produce([1], errors(19), 'fail').fetched(rows(1)).verdict).toEqual(bad('unexpected'))
    expect(history().fetched(rows(1)).verdict).toEqual(bad('unexpected'))
    expect(history().produce([1], UNANSWERED, 'info', PAYMENTS).fetched(rows(1)).verdict).toEqual(bad('unexpected'))
    const changed: Row = [0, 1, 'its padding is missing']
    expect(history().produce([1], at(0)).fetched([changed]).verdict).toEqual(bad('corrupt'))
  })

  it('finds records out of the order of their confirmations, of their operation, or of a fetch', () => {
    expect(history().produce([1], at(1)).produce([2], at(0)).fetched(rows(2, 1)).verdict).toEqual(bad('reordered'))
    const batches = [1, 2].map((id) => ({ partition: ORDERS, ids: [id] }))
    expect(history().invoke(1, 'produce', { batches }).fetched(rows(2, 1)).verdict).toEqual(bad('reordered'))
    const backwards = history().produce([1, 2], at(0)).fetched(rows(1, 2).reverse(), { next: 2 })
    expect(backwards.verdict).toEqual(bad('reordered'))
  })

  it('lets an indeterminate batch be stored after a later one, but not in part', () => {
    const writes = () => history().produce([1, 2], UNANSWERED, 'info').produce([3], at(0))
    expect(writes().fetched(rows(3, 1, 2)).verdict).toEqual(good)
    expect(writes().fetched(rows(3, 1)).verdict).toEqual(bad('halved'))
  })

  it('finds a fetch that passes a record', () => {
    const all = history().produce([1, 2], at(0)).fetched(rows(1, 2))
    expect(all.fetched([[1, 2]]).verdict).toEqual(bad('skipped'))
    expect(history().transact('abort', 'ok').fetched([], { isCommitted: false }).verdict).toEqual(bad('skipped'))
  })

  it('needs only the last record of a key in the compacted topic', () => {
    const partition = COMPACTED
    const writes = () => history().produce([3, 6], at(0), 'ok', partition)
    expect(writes().fetched([[1, 6]], { partition }).verdict).toEqual(good)
    expect(writes().fetched([[0, 3]], { partition, next: 2 }).verdict).toEqual(bad('lost', 'skipped'))
  })

  it('finds an aborted record that has replaced the value of its key', () => {
    const partition = COMPACTED
    const aborted = history()
      .produce([3], at(0), 'ok', partition)
      .invoke(2, 'abort', { batches: [{ partition, ids: [6] }], group, offset: 7 })
      .ok(2, { results: [at(1)] })
    expect(aborted.fetched([], { partition, next: 3 }).verdict).toEqual(bad('lost', 'skipped'))
  })

  it('accepts a transaction that appears whole, or not at all unless it is confirmed', () => {
    expect(history().transact('commit', 'ok').fetchedBoth().offset(7).verdict).toEqual(good)
    expect(history().transact('commit', 'info').offset(-1).fetchedBoth().offset(7).verdict).toEqual(good)
    expect(history().transact('commit', 'info').fetchedBoth(false).fetched([]).offset(-1).verdict).toEqual(good)
    expect(history().transact('commit', 'ok').fetchedBoth(false).offset(7).verdict).toEqual(bad('lost'))
  })

  it.each([
    ['abort', 'ok'],
    ['abort', 'info'],
    ['commit', 'fail'],
  ] as const)('finds the records and the offset of an aborted transaction: %s, %s', (f, type) => {
    expect(history().transact(f, type).fetchedBoth(false).offset(-1).verdict).toEqual(good)
    expect(history().transact(f, type).fetchedBoth().verdict).toEqual(bad('aborted'))
    expect(history().transact(f, type).offset(7).verdict).toEqual(bad('halved'))
  })

  it('finds an indeterminate transaction that lacks a partition, its records, or its offset', () => {
    const unknown = () => history().transact('commit', 'info')
    expect(unknown().fetched(rows(1)).offset(7).verdict).toEqual(bad('halved'))
    expect(unknown().offset(7).verdict).toEqual(bad('halved'))
    expect(unknown().fetchedBoth().offset(-1).verdict).toEqual(bad('halved'))
  })

  it('finds an offset that is older than a known one, unless it was asked for earlier', () => {
    expect(history().transact('commit', 'ok').offset(-1).fetchedBoth().verdict).toEqual(bad('stale'))
    expect(history().transact('commit', 'info').offset(7).offset(-1).fetchedBoth().verdict).toEqual(bad('stale'))
    const concurrent = history().invoke(3, 'committed', { group }).transact('commit', 'ok').fetchedBoth()
    expect(concurrent.ok(3, { found: -1 }).verdict).toEqual(good)
    expect(history().offset(5).verdict).toEqual(bad('unexpected'))
  })

  it('finds a delayed EndTxn that was accepted during the next transaction', () => {
    const answered = (delayedEnd: number) =>
      history().invoke(2, 'abort', { batches: [], group, offset: 7 }).ok(2, { results: [], delayedEnd }).verdict
    expect([0, 90].map(answered)).toEqual([bad('torn'), good])
  })

  it('finds an end of a partition that is before a confirmed record', () => {
    const written = () => history().produce([1], at(0)).fetched(rows(1))
    expect(written().did(3, 'end', { partition: ORDERS, end: 1 }).verdict).toEqual(good)
    expect(written().did(3, 'end', { partition: ORDERS, end: 0 }).verdict).toEqual(bad('stale'))
    expect(written().did(3, 'drain', { ends: { [ORDERS]: 0 } }).verdict).toEqual(bad('stale'))
  })

  it('finds a node that denies an offset, a topic or the next sequence, and lets it say that it cannot tell', () => {
    const told = (code: number) => history().emit('consumer', 'error', { request: 'Fetch', code }).verdict
    expect([1, 3, 6].map(told)).toEqual([bad('denied'), bad('denied'), good])
    const refused = (code: number) => history().produce([1], errors(code), 'fail').verdict
    expect([3, 45, 19].map(refused)).toEqual([bad('denied'), bad('denied'), good])
  })
})
