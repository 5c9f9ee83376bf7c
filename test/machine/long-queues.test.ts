// @needs large-state
// @isolated
/** The work of a query must not grow with the length of the queue. These tests count the rows that are read. */
import { describe, expect, it } from 'vitest'
import { emptyQueue, fill, idOf, kinds } from '../../bench/backlog/kinds.ts'
import { Turns } from '../../bench/backlog/meters.ts'
import { EntrySummary } from '../../node/machine/backlog/entry-search.ts'
import { PagedTable } from '../../node/machine/backlog/keys/paged-table.ts'
import { SortedRows } from '../../node/machine/backlog/keys/sorted-rows.ts'
import {
  ordered,
  withDestination,
  withEnqueueTime,
  withFailure,
  withSize,
  withSqsReceive,
  withTtl,
} from '../../node/machine/backlog/message-metadata.ts'
import { OptionalColumns } from '../../node/machine/backlog/optional-columns.ts'
import { SortedMessages } from '../../node/machine/backlog/sorted-messages.ts'
import { runAtOnce } from '../../node/machine/checkpoint/snapshot-steps.ts'

/** Counts the reads of rows, and the pages that searches do not skip. Spies would be too slow for so many calls. */
function workOf(run: () => unknown) {
  let work = 0
  const methods: [prototype: object, name: string][] = [
    [PagedTable.prototype, 'integer'],
    [PagedTable.prototype, 'number'],
    [OptionalColumns.prototype, 'indexAt'],
    [EntrySummary.prototype, 'mayMatch'],
  ]
  const counted = methods.map(([prototype, name]) => {
    const original = Reflect.get(prototype, name)
    Reflect.set(prototype, name, function (this: object, ...args: unknown[]) {
      const result = original.apply(this, args)
      work += name === 'mayMatch' ? 500 * Number(result) : 1
      return result
    })
    return () => Reflect.set(prototype, name, original)
  })
  try {
    run()
  } finally {
    for (const restore of counted) restore()
  }
  return work
}

function workOfQueries(kindName: string, messages: number) {
  const kind = kinds[kindName]!
  const driver = emptyQueue(kind)
  const { machine } = driver
  const { queues } = machine
  const first = machine.appliedIndex + 1
  const name = fill(driver, kind, messages, new Turns())
  const index = first + 2_500 / (kind.perEntry ?? 100)
  const wanted = new Map([[index, [0]]])
  const state = queues.get(name)!.delayed > 0 ? 'delayed' : 'ready'
  const { cursor } = runAtOnce(queues.list(name, state, undefined, 10)!).at(-1)!
  const queries = {
    get: () => expect(runAtOnce(queues.locate(name, wanted)!)).toMatchObject([{ state, handle: { index } }]),
    getAbsent: () => expect(runAtOnce(queues.locate(name, new Map([[first - 1, [0]]]))!)).toEqual([]),
    find: () => expect(runAtOnce(queues.find(wanted))).toMatchObject([{ queue: name, index }]),
    peek: () => queues.peek(name, 10),
    peekFiltered: () => expect(queues.peek(name, 10, { origin: 'other' })!.indexes).toEqual([]),
    list: () => expect(runAtOnce(queues.list(name, state, cursor, 10)!)).toHaveLength(10),
    listNewest: () => runAtOnce(queues.listNewest(name, undefined, 10, {})!),
    statistics: () => [queues.stats(name), queues.get(name)!.oldest],
    snapshot: () => machine.checkpoint(),
  }
  return Object.entries(queries).map(([query, run]) => [query, workOf(run)] as const)
}

it.each([
  'plain, sent one by one',
  'with a delay',
  'one of 1,000 keys',
  'with its own key',
  'dead letter with its own error',
])('reads about as many rows in a queue that is four times as long: %s', (kind) => {
  const [short, long] = [5_000, 20_000].map((messages) => workOfQueries(kind, messages))
  expect(long!.filter(([, work], i) => work > 1.5 * short![i]![1] + 2_000)).toEqual([])
})

it('names the entries that a queue refers to, a few at a time', () => {
  const kind = { ...kinds['with a delay'], perEntry: 10 }
  const driver = emptyQueue(kind)
  const first = driver.machine.appliedIndex + 1
  fill(driver, kind, 4_000, new Turns())
  const { queues } = driver.machine
  const indexes = []
  for (let next = queues.nextEntries('q', 1, false)!; next.length > 0;) {
    expect(next.length).toBeLessThan(200)
    indexes.push(...next)
    next = queues.nextEntries('q', next.at(-1)! + 1, false)!
  }
  expect(indexes).toEqual(Array.from({ length: 400 }, (_, i) => first + i))
  expect(queues.nextEntries('q', 1, true)).toEqual([])
})

it('looks for a dedup id only in the pages that may have it, once it has read them all', () => {
  const kind = kinds['with a dedup id']!
  const driver = emptyQueue(kind)
  fill(driver, kind, 20_000, new Turns())
  const pagesRead = (message: number) =>
    driver.machine.inspect(({ dedup, timeMs }) => {
      const search = dedup.findEverywhere(new TextEncoder().encode(idOf(message)), timeMs, 256)
      for (let pages = 0; ; pages++) {
        const step = search.next()
        if (!step.done) continue
        expect(step.value).toHaveLength(1)
        return pages
      }
    })
  expect(pagesRead(0)).toBe(79)
  for (const message of [1, 7_000, 19_999]) expect(pagesRead(message)).toBeLessThan(6)
})

it('returns the metadata of each delayed message, although the messages share objects', () => {
  const messages = new SortedMessages(100)
  const ranges = Array.from({ length: 600 }, (_, i) => {
    let metadata = withSize(ordered(i % 5 > 0 ? `k${i}` : undefined, 4 + (i % 3)), i % 7)
    if (i % 2 === 0) metadata = withFailure(metadata, i % 4 === 0 ? { index: i + 1, position: i } : undefined)
    if (i % 11 === 0) metadata = withTtl(withSqsReceive(metadata, 1e12 + i), i, 5)
    if (i % 13 === 0) metadata = withDestination(withEnqueueTime(metadata, i), `topic${i % 2}`)
    return { index: i + 1, position: 0, count: 1, attempts: 0, orderIndex: 0, orderNumber: 0, metadata }
  })
  for (const [i] of ranges.entries()) messages.push((i * 7919) % 600, ranges[(i * 7919) % 600]!)
  const snapshot = messages.snapshot()!
  for (const list of [messages, snapshot]) expect(ranges.map(() => list.take())).toEqual(ranges)
})

describe('the tables of keys', () => {
  it('keep a capture as it was, reuse rows as if they were new, and free their pages', () => {
    const table = new PagedTable<number>(1)
    const rows = Array.from({ length: 5_000 }, (_, i) => table.add(i))
    for (const row of rows) {
      table.setInteger(row, 0, row)
      table.setNumber(row, 3, row / 2)
    }
    const snapshot = table.snapshot()
    for (const row of rows.slice(1)) table.remove(row)
    expect(rows.every((row, i) => snapshot.reference(row) === i && snapshot.number(row, 3) === row / 2)).toBe(true)
    expect(() => table.integer(rows[2_000]!, 0)).toThrow(TypeError)
    const added = rows.map((_, i) => table.add(i))
    expect(new Set([rows[0], ...added]).size).toBe(5_001)
    expect(added.every((row) => table.integer(row, 0) === 0 && table.number(row, 3) === 0)).toBe(true)
    expect(table.pageCount).toBe(5)
  })

  it('keep rows sorted, in whatever order they come and go', () => {
    const sorted = new SortedRows((a, b) => a - b)
    const rows = Array.from({ length: 2_000 }, (_, i) => (i * 7919) % 2_000)
    for (const row of rows) sorted.add(row)
    const isKept = (row: number) => row % 3 > 0 && (row < 500 || row > 1_200)
    for (const row of rows) if (!isKept(row)) sorted.remove(row)
    const kept = rows.filter(isKept).sort((a, b) => a - b)
    for (const end of [0, 700, 1_500, 2_000]) {
      expect([...sorted.after((row) => row < end)]).toEqual(kept.filter((row) => row >= end))
      expect([...sorted.backwards((row) => row < end)]).toEqual(kept.filter((row) => row < end).reverse())
    }
  })
})
