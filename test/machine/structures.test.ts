import { describe, expect, it } from 'vitest'
import { MessageFifo, type MessagesSnapshot } from '../../node/machine/backlog/message-fifo.ts'
import { ordered, withTtl } from '../../node/machine/backlog/message-metadata.ts'
import { byOrder, type MessageRange, partOf } from '../../node/machine/backlog/order-key.ts'
import { SortedMessages } from '../../node/machine/backlog/sorted-messages.ts'
import { UnackedDeliveries } from '../../node/machine/backlog/unacked.ts'
import { partitionPoint } from '../../node/machine/base/binary-search.ts'
import { holdsRange, intersectRanges, normalizeRanges, type Range } from '../../node/machine/base/ranges.ts'
import { Timer, Timers } from '../../node/machine/base/timers.ts'
import { fc, runs } from '../support/property.ts'

/** Messages whose order key follows from their position in the log. */
function published(index: number, position: number, count = 1, attempts = 0): MessageRange {
  return { index, position, count, attempts, orderIndex: 0, orderNumber: 0, metadata: undefined }
}

describe('ready messages', () => {
  it('come out as they went in, whatever the sizes of the runs', async () => {
    const step = fc.record({ append: fc.nat({ max: 9000 }), take: fc.nat({ max: 9000 }), atOnce: fc.nat({ max: 99 }) })
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 12 }), (steps) => {
        const messages = new MessageFifo()
        let expected: string[] = []
        const namesOf = ({ index, position, count }: MessageRange) =>
          Array.from({ length: count }, (_, n) => `${index}/${position + n}`)
        for (const [i, { append, take, atOnce }] of steps.entries()) {
          if (append > 0) messages.append(published(i + 1, i * 3, append))
          expected.push(...namesOf(published(i + 1, i * 3, append)))
          const taken: string[] = []
          while (taken.length < take && messages.length > 0) taken.push(...namesOf(messages.take(atOnce + 1)))
          const left: string[] = []
          const snapshot = messages.snapshot()
          while (snapshot !== undefined && snapshot.left > 0) left.push(...namesOf(snapshot.next()))
          expect(messages.length).toBe(left.length)
          expect([...taken, ...left].join()).toBe(expected.join())
          expected = left
        }
      }),
      { numRuns: runs(20) },
    )
  })

  it('keep the times of each message, also where metadata is shared and a block is reused', async () => {
    const message = fc.record({
      ttlMs: fc.option(fc.nat({ max: 3 })),
      nowMs: fc.nat({ max: 2 }),
      priority: fc.nat({ max: 1 }),
    })
    await fc.assert(
      fc.property(fc.array(fc.array(message, { maxLength: 30 }), { maxLength: 4 }), (rounds) => {
        const messages = new MessageFifo()
        for (const [round, each] of rounds.entries()) {
          const runs = each.map(({ ttlMs, nowMs, priority }, i) => {
            const metadata = ordered(undefined, 4 + priority)
            return { ...published(round + 1, i), metadata: ttlMs === null ? metadata : withTtl(metadata, ttlMs, nowMs) }
          })
          for (const run of runs) messages.append(run)
          expect(runs.map(() => messages.take(1))).toEqual(runs)
        }
      }),
    )
  })

  it('lose exactly the removed messages, from blocks of any size, and a snapshot keeps what it had', async () => {
    const rows = fc.constantFrom(1, 9, 300, 9000)
    const steps = fc.array(fc.record({ at: fc.oneof(fc.nat(2), fc.nat()), appends: fc.boolean() }), { maxLength: 20 })
    const namesOf = (snapshot: MessagesSnapshot | undefined) => {
      const names: string[] = []
      while (snapshot !== undefined && snapshot.left > 0) {
        const { index, position, count } = snapshot.next()
        for (let i = 0; i < count; i++) names.push(`${index}/${position + i}`)
      }
      return names.join()
    }
    await fc.assert(
      fc.property(rows, steps, (rows, steps) => {
        const [messages, expected] = [new MessageFifo(), [] as [index: number, position: number][]]
        const append = (index: number) => {
          messages.append(published(index, 0, 1 + (index % 3)))
          for (let position = 0; position <= index % 3; position++) expected.push([index, position])
        }
        const text = () => expected.map((each) => each.join('/')).join()
        for (let index = 1; index <= rows; index++) append(index)
        const [snapshot, before] = [messages.snapshot(), text()]
        for (const [i, { at, appends }] of steps.entries()) {
          if (appends || expected.length === 0) append(rows + 1 + i)
          messages.find(published(...expected.splice(at % expected.length, 1)[0]!))!.remove()
        }
        expect([namesOf(messages.snapshot()), namesOf(snapshot)]).toEqual([text(), before])
      }),
      { numRuns: runs(200) },
    )
  })

  it('hold positions up to the largest u32 and indexes beyond it', () => {
    const messages = new MessageFifo()
    messages.append(published(2 ** 40, 2 ** 32 - 2, 2))
    messages.take(1)
    expect(messages.take(5)).toEqual(published(2 ** 40, 2 ** 32 - 1))
  })
})

describe('sorted messages', () => {
  type Due = { dueMs: number; run: MessageRange }
  const takeAll = (messages: SortedMessages | undefined, most = Number.POSITIVE_INFINITY) => {
    const taken: Due[] = []
    while (messages !== undefined && messages.length > 0 && taken.length < most) {
      taken.push({ dueMs: messages.dueMs, run: messages.take() })
    }
    return taken
  }

  it('come out by time and order key, however many heaps they are in, and a snapshot keeps what it had', async () => {
    const dueMs = fc.oneof(fc.nat({ max: 3 }), fc.nat({ max: 100 }), fc.constantFrom(0.25, 2 ** 52))
    const row = fc.record({
      dueMs,
      index: fc.integer({ min: 1, max: 4 }),
      position: fc.nat({ max: 2000 }),
      take: fc.constantFrom(0, 0, 0, 0, 1, 7),
      isCaptured: fc.boolean(),
    })
    const selector = ({ index, position }: { index: number; position: number }) => `${index}/${position}`
    const rows = fc.uniqueArray(row, { selector, maxLength: 120, size: 'max' })
    await fc.assert(
      fc.property(rows, fc.integer({ min: 2, max: 40 }), (rows, heapRowsMax) => {
        const messages = new SortedMessages(heapRowsMax)
        const expected: Due[] = []
        const snapshots: [SortedMessages | undefined, Due[]][] = []
        for (const { dueMs, index, position, take, isCaptured } of rows) {
          // Some messages were enqueued later than they were published.
          const joined = position % 3 === 0 ? { orderIndex: 9 - index, orderNumber: 2 ** 32 * position } : {}
          const run = { ...published(index, 4 * position, 1 + (position % 4), position % 9), ...joined }
          messages.push(dueMs, run)
          for (let i = 0; i < run.count; i++) expected.push({ dueMs, run: partOf(run, i, 1) })
          expected.sort((a, b) => a.dueMs - b.dueMs || byOrder(a.run, b.run))
          if (isCaptured && position % 8 === 0) snapshots.push([messages.snapshot(), [...expected]])
          expect(takeAll(messages, take)).toEqual(expected.splice(0, take))
        }
        expect(takeAll(messages)).toEqual(expected)
        for (const [snapshot, then] of snapshots) expect(takeAll(snapshot)).toEqual(then)
      }),
    )
  })

  it('keep a run in one row, and give it out in parts while a capture keeps all of it', () => {
    const messages = new SortedMessages()
    const part = (from: number, count: number) => ({
      ...published(2 ** 40, 2 ** 32 - 8192 + from, count, 65_535),
      orderIndex: 2 ** 41,
      orderNumber: 7 + from,
    })
    messages.push(9, published(1, 0, 3))
    messages.push(5, part(0, 8192))
    expect([messages.length, [...messages.rows()].length]).toEqual([8195, 2])
    const snapshot = messages.snapshot()!
    const parts = [messages.take(), messages.take(100), messages.take(9000)]
    expect(parts).toEqual([part(0, 1), part(1, 100), part(101, 8091)])
    expect([messages.length, messages.dueMs]).toEqual([3, 9])
    expect(snapshot.take(9000)).toEqual(part(0, 8192))
  })
})

/** Each delivery has other numbers than its neighbours. */
function addTo(open: UnackedDeliveries, delivery: number): void {
  open.add(delivery, published(delivery * 10, delivery * 7), 1 + (delivery % 3), delivery * 2)
}

describe('unacked deliveries', () => {
  it('find, keep and forget what a map would', async () => {
    const step = fc.oneof(
      fc.record({ add: fc.integer({ min: 1, max: 20 }) }),
      fc.record({ find: fc.nat({ max: 200 }), remove: fc.integer({ min: 0, max: 15 }) }),
    )
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const open = new UnackedDeliveries()
        const expected = new Map<number, number>()
        let next = 1
        for (const each of steps) {
          if ('add' in each) {
            for (let i = 0; i < each.add; i++, next++) {
              addTo(open, next)
              expected.set(next, next)
            }
            continue
          }
          const first = open.lowerBound(each.find)
          for (let row = first; row < Math.min(first + each.remove, open.endRow); row++) {
            if (!open.isOpen(row)) continue
            expect(open.deliveryAt(row)).toBeGreaterThanOrEqual(each.find)
            expected.delete(open.deliveryAt(row))
            open.remove(row, row + 1)
          }
          expect(open.size).toBe(expected.size)
          const seen: number[] = []
          for (let row = open.startRow; row < open.endRow; row++) if (open.isOpen(row)) seen.push(open.deliveryAt(row))
          expect(seen).toEqual([...expected.keys()])
          for (const delivery of seen) {
            const row = open.lowerBound(delivery)
            expect(open.rangeAt(row, row + 1)).toEqual(published(delivery * 10, delivery * 7, 1, 1 + (delivery % 3)))
            expect([open.deliveryAt(row), open.deadlineAt(row)]).toEqual([delivery, delivery * 2])
          }
        }
      }),
    )
  })

  it('are captured as they are, whatever is added, settled or moved afterwards', async () => {
    /**
     * A flat array that is compared by hand: each snapshot is checked after each step, and `toEqual` is too slow for
     * that.
     */
    const numbersOf = (of: UnackedDeliveries) => {
      const numbers: number[] = []
      for (let row = of.startRow; row < of.endRow; row++) {
        if (!of.isOpen(row)) continue
        const { index, attempts } = of.rangeAt(row, row + 1)
        numbers.push(of.deliveryAt(row), index, attempts, of.deadlineAt(row))
      }
      return numbers
    }
    const areEqual = (some: readonly number[], others: readonly number[]) =>
      some.length === others.length && some.every((number, i) => number === others[i])
    const step = fc.oneof(
      fc.record({ add: fc.integer({ min: 1, max: 20 }) }),
      fc.record({ at: fc.nat({ max: 60 }), remove: fc.boolean() }),
      fc.constant({ snapshot: true }),
    )
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 80, size: 'max' }), (steps) => {
        const open = new UnackedDeliveries()
        const snapshots: [UnackedDeliveries, number[]][] = []
        let next = 1
        for (const each of steps) {
          if ('add' in each) {
            for (let i = 0; i < each.add; i++, next++) addTo(open, next)
          } else if ('at' in each) {
            const row = open.startRow + each.at
            if (row >= open.endRow || !open.isOpen(row)) continue
            if (each.remove) open.remove(row, row + 1)
            else open.setDeadline(row, 5)
          } else {
            const snapshot = open.snapshot()
            expect(snapshot === undefined).toBe(open.size === 0)
            if (snapshot !== undefined) snapshots.push([snapshot, numbersOf(open)])
          }
          for (const [snapshot, then] of snapshots)
            if (!areEqual(numbersOf(snapshot), then)) expect(numbersOf(snapshot)).toEqual(then)
        }
      }),
      { numRuns: runs(300) },
    )
  })

  it('are not compacted in place while a capture reads them', () => {
    const open = new UnackedDeliveries()
    for (let delivery = 1; delivery <= 16; delivery++) addTo(open, delivery)
    open.remove(1, 12)
    const snapshot = open.snapshot()!
    addTo(open, 17)
    const deliveries: number[] = []
    for (let row = snapshot.startRow; row < snapshot.endRow; row++) {
      if (snapshot.isOpen(row)) deliveries.push(snapshot.deliveryAt(row))
    }
    expect(deliveries).toEqual([1, 13, 14, 15, 16])
  })

  it('take memory for what is open, however long the oldest stays so', () => {
    const open = new UnackedDeliveries()
    addTo(open, 1)
    for (let delivery = 2; delivery < 100_000; delivery++) {
      addTo(open, delivery)
      const row = open.lowerBound(delivery)
      open.remove(row, row + 1)
    }
    expect(open.size).toBe(1)
    expect(open.endRow).toBeLessThanOrEqual(16)
  })
})

describe('timers', () => {
  it('run in order of time, kind and id, however they were set, moved and stopped', async () => {
    const step = fc.record({ timer: fc.nat({ max: 19 }), atMs: fc.nat({ max: 8 }), action: fc.nat({ max: 3 }) })
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 120 }), (steps) => {
        const heap = new Timers<string>()
        const timers = Array.from({ length: 20 }, (_, i) => new Timer(`t${i}`, i % 3, i))
        for (const { timer: i, atMs, action } of steps) {
          const timer = timers[i]!
          if (action === 0) heap.stop(timer)
          else if (action === 1) heap.setNoLater(timer, atMs)
          else heap.set(timer, atMs)
        }
        const running = timers.filter((timer) => timer.slot >= 0)
        running.sort((a, b) => a.atMs - b.atMs || a.kind - b.kind || a.id - b.id)
        for (const timer of running) {
          expect(heap.first).toBe(timer)
          heap.stop(timer)
        }
        expect(heap.first).toBeUndefined()
      }),
    )
  })

  it('are moved earlier by setNoLater, never later', () => {
    const heap = new Timers<string>()
    const timer = new Timer('t', 0, 0)
    for (const [atMs, expected] of [
      [5, 5],
      [7, 5],
      [3, 3],
    ] as const) {
      heap.setNoLater(timer, atMs)
      expect(timer.atMs).toBe(expected)
    }
  })
})

describe('runs', () => {
  const runs = fc.array(fc.tuple(fc.integer({ min: 1, max: 30 }), fc.nat({ max: 8 })), { maxLength: 8 })
  const setOf = (list: readonly Range[]) =>
    new Set(list.flatMap(([first, count]) => Array.from({ length: count }, (_, i) => first + i)))

  it('hold, once normalized, the same numbers, sorted and apart', async () => {
    await fc.assert(
      fc.property(runs, (list) => {
        const normal = normalizeRanges(list)
        expect(setOf(normal)).toEqual(new Set([...setOf(list)].sort((a, b) => a - b)))
        for (const [i, [first]] of normal.entries()) {
          if (i > 0) expect(first).toBeGreaterThan(normal[i - 1]![0] + normal[i - 1]![1])
        }
        for (let number = 0; number < 50; number++) expect(holdsRange(normal, number)).toBe(setOf(list).has(number))
      }),
    )
  })

  it('intersect like sets', async () => {
    await fc.assert(
      fc.property(runs, runs, (a, b) => {
        const both = setOf(intersectRanges(normalizeRanges(a), normalizeRanges(b)))
        expect([...both]).toEqual([...setOf(a)].filter((number) => setOf(b).has(number)).sort((x, y) => x - y))
      }),
    )
  })
})

describe('a binary search', () => {
  it('finds the same index as a linear search', async () => {
    await fc.assert(
      fc.property(fc.array(fc.nat({ max: 9 })), fc.nat({ max: 10 }), (values, wanted) => {
        const sorted = values.toSorted((a, b) => a - b)
        const expected = sorted.filter((value) => value < wanted).length
        expect(partitionPoint(sorted.length, (i) => sorted[i]! < wanted)).toBe(expected)
      }),
    )
  })
})
