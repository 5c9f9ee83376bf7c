/**
 * Lists the messages of a queue in pages. A cursor is the sort key of the last message, so it stays valid while
 * messages come and go, and on every node. Sorted lists are entered by binary search. Only possible poison messages
 * and deliveries are scanned, in time slices.
 */
import type { MessageState } from '../../../wire/model/queued-message.ts'
import type { Backlog } from '../backlog/backlog.ts'
import { enqueuedAt, levelOf, type MessageRange, numberOf, partOf } from '../backlog/order-key.ts'
import type { SortedMessages } from '../backlog/sorted-messages.ts'
import { partitionPoint } from '../base/binary-search.ts'
import { holdsRange } from '../base/ranges.ts'
import type { Queue, State } from '../state/state.ts'
import { type DeadLetterFilter, fits, fitsList, isFiltered } from './peek.ts'
import {
  blockedCopy,
  delayedCopy,
  delayedLists,
  heldCopy,
  type QueuedCopy,
  ROWS_PER_SLICE,
  readyCopy,
} from './queued-messages.ts'
import { wallOf } from './stats.ts'

/**
 * A position in the listing of a queue's messages. The first three numbers are the sort key, which orders:
 * - ready messages by negated priority, and the two parts of the order key
 * - delayed messages by the machine time at which they are due, and the two parts of the order key
 * - blocked messages by 0, and the two parts of the order key
 * - messages in flight by the machine time of the delivery, consumer and delivery number
 *
 * `offsetMs` converts wall-clock times to machine times. All pages use the value of the first page, so they sort alike.
 */
export type ListCursor = readonly [rank: number, major: number, minor: number, offsetMs: number]

export interface ListedCopy {
  readonly copy: QueuedCopy
  /** The cursor of the page that begins after this message. */
  readonly cursor: ListCursor
}

/** Returns the first `most` messages after the cursor. Yields after each time slice. */
export function* listCopies(
  state: State,
  queue: Queue,
  which: MessageState,
  after: ListCursor | undefined,
  most: number,
  filter: DeadLetterFilter = {},
): Generator<undefined, ListedCopy[]> {
  const page = new ListPage(after ?? [Number.NEGATIVE_INFINITY, 0, 0, wallOf(state, 0)], most)
  yield* { ready: listReady, delayed: listDelayed, 'in-flight': listHeld, blocked: listBlocked }[which](
    state,
    queue,
    page,
    filter,
  )
  return page.take()
}

/**
 * Lists a page of ready messages, newest first and regardless of priority. To reverse the order, the sort key has 0 for
 * the priority, followed by the negated order key.
 */
export function* listNewestCopies(
  _state: State,
  { backlog }: Queue,
  after: ListCursor | undefined,
  most: number,
  filter: DeadLetterFilter,
): Generator<undefined, ListedCopy[]> {
  const page = new ListPage(after ?? [Number.NEGATIVE_INFINITY, 0, 0, 0], most)
  const { lists, possiblePoison } = snapshotReady(backlog, filter)
  const isOlder = (range: MessageRange) => page.isAfterCursor(0, -enqueuedAt(range), -numberOf(range))
  const offer = (range: MessageRange) => (isOlder(range) && fits(range, filter) ? page.offerReversed(range) : 0)
  if (!isFiltered(filter)) for (const level of backlog.keyed?.rangesBackwards(isOlder) ?? []) fill(page, level, offer)
  for (const { ready } of lists) {
    let offered = 0
    for (const range of ready?.backwards(isOlder) ?? []) {
      if (offered >= most || !fits(range, filter)) break
      offered += offer(range)
      if (page.isSliceOver()) yield
    }
  }
  for (const { returned } of lists) {
    if (returned === undefined || !fitsList(returned.first!, filter)) continue
    const heaps = returned.heapsFrom(() => false)
    const end = partitionPoint(heaps.length, (i) => isOlder(heaps[i]!.rangeAt(0)))
    for (let slot = end - 1, offered = 0; slot >= 0 && offered < most; slot--) {
      const heap = heaps[slot]!
      for (let row = 0; row < heap.rowCount; row++) offered += offer(heap.rangeAt(row))
      if (page.isSliceOver(heap.rowCount)) yield
    }
  }
  for (const messages of possiblePoison) {
    for (const { range } of messages.rows()) {
      offer(range)
      if (page.isSliceOver()) yield
    }
  }
  return page.take()
}

/**
 * Takes a snapshot of the ready messages that have no key. If the listing has a filter for dead letters, the snapshot
 * also has the dead letters with a key, which are kept in separate lists.
 */
function snapshotReady(backlog: Backlog, filter: DeadLetterFilter) {
  const { lists, possiblePoison } = backlog.snapshotUnkeyed()
  const keyed = isFiltered(filter) ? backlog.sqsDeadLetters?.keyed.snapshot() : undefined
  return { lists: [...lists, ...(keyed ?? [])], possiblePoison }
}

/**
 * Passes sorted ranges to `offer` until enough messages for a full page were offered. Returns false if the ranges run
 * out first.
 */
function fill(page: ListPage, ranges: Iterable<MessageRange>, offer: (range: MessageRange) => number): boolean {
  let offered = 0
  for (const range of ranges) {
    offered += offer(range)
    if (offered >= page.most) return true
  }
  return false
}

function* listReady(_state: State, { backlog }: Queue, page: ListPage, filter: DeadLetterFilter): Generator<undefined> {
  const { lists, possiblePoison } = snapshotReady(backlog, filter)
  const rankOf = (range: MessageRange) => -levelOf(range.metadata)
  const offer = (range: MessageRange) => (fits(range, filter) ? page.offerRange(rankOf(range), range, readyCopy) : 0)
  const keyed = isFiltered(filter) ? undefined : backlog.keyed?.rangesAfter((each) => page.isPassed(rankOf(each), each))
  for (const level of keyed ?? []) if (fill(page, level, offer)) break
  for (const { returned, ready } of lists) {
    if (returned !== undefined && fitsList(returned.first!, filter)) yield* listSorted(returned, page, rankOf, offer)
    ready?.skipWhile((range) => page.isPassed(rankOf(range), range))
    for (let offered = 0; ready !== undefined && ready.left > 0 && offered < page.most;) {
      const range = ready.next()
      // All dead letters in one list have the same source queue and reason. If one fails the filter, all do.
      if (!fits(range, filter)) break
      offered += offer(range)
      if (page.isSliceOver()) yield
    }
  }
  for (const messages of possiblePoison) {
    for (const { range } of messages.rows()) {
      offer(range)
      if (page.isSliceOver()) yield
    }
  }
}

function* listBlocked(
  _state: State,
  { backlog }: Queue,
  page: ListPage,
  filter: DeadLetterFilter,
): Generator<undefined> {
  const { blocked } = backlog.snapshotUnkeyed()
  const offer = (range: MessageRange) => (fits(range, filter) ? page.offerRange(0, range, blockedCopy) : 0)
  if (blocked !== undefined) yield* listSorted(blocked, page, () => 0, offer)
}

function* listDelayed(
  state: State,
  { backlog }: Queue,
  page: ListPage,
  filter: DeadLetterFilter = {},
): Generator<undefined> {
  for (const { messages, isByClock, isOwn } of delayedLists(backlog.snapshotDelayed())) {
    const rankOf = (_range: MessageRange, dueMs: number) => (isByClock ? dueMs - page.offsetMs : dueMs)
    yield* listSorted(messages, page, rankOf, (range, dueMs) => {
      if (!isOwn(range) || !fits(range, filter)) return 0
      const untilMs = isByClock ? dueMs : wallOf(state, dueMs)
      return page.offerRange(rankOf(range, dueMs), range, (message) => delayedCopy(message, dueMs, untilMs))
    })
  }
}

/**
 * Passes the ranges of a sorted list to `offer`, from the page's cursor on, until they could fill the page. `offer`
 * returns how many messages of a range come after the cursor.
 */
function* listSorted(
  messages: SortedMessages,
  page: ListPage,
  rankOf: (range: MessageRange, dueMs: number) => number,
  offer: (range: MessageRange, dueMs: number) => number,
): Generator<undefined> {
  let offered = 0
  for (const heap of messages.heapsFrom((range, dueMs) => page.isPassed(rankOf(range, dueMs), range))) {
    for (let row = 0; row < heap.rowCount; row++) offered += offer(heap.rangeAt(row), heap.dueAt(row))
    if (page.isSliceOver(heap.rowCount)) yield
    if (offered >= page.most) return
  }
}

function* listHeld(state: State, queue: Queue, page: ListPage, filter: DeadLetterFilter): Generator<undefined> {
  for (const consumer of [...queue.consumers.values()]) {
    const { id, open, held } = consumer
    // A consumer's deliveries are sorted by their delivery times, so the scan can end once it has found a full page.
    for (let row = open.startRow, offered = 0; row < open.endRow && offered < page.most; row++) {
      const [startMs, delivery] = [open.startAt(row), open.deliveryAt(row)]
      if (!open.isOpen(row) || (held !== undefined && !holdsRange(held, delivery))) continue
      if (!page.isAfterCursor(startMs, id, delivery) || !fits(open.rangeAt(row, row + 1), filter)) continue
      if (page.admits(startMs, id, delivery)) page.add(startMs, id, delivery, heldCopy(state, consumer, open, row))
      offered++
    }
    if (page.isSliceOver(1 + open.size)) yield
  }
}

interface Row {
  readonly cursor: ListCursor
  readonly describe: () => QueuedCopy
}

/** Builds one page of a queue's listing: the first `most` messages after a cursor, which may be added in any order. */
class ListPage {
  readonly most: number
  readonly #after: ListCursor
  readonly #rows: Row[] = []
  /** The sort key of the last message of a full page. No message after it can be on the page. */
  #last: ListCursor = [Number.POSITIVE_INFINITY, 0, 0, 0]
  #scanned = 0

  constructor(after: ListCursor, most: number) {
    this.#after = after
    this.most = most
  }

  get offsetMs(): number {
    return this.#after[3]
  }

  /** Counts rows that the listing has scanned. Returns true when it is time to yield to the event loop. */
  isSliceOver(rows = 1): boolean {
    this.#scanned += rows
    if (this.#scanned < ROWS_PER_SLICE) return false
    this.#scanned = 0
    return true
  }

  isAfterCursor(rank: number, major: number, minor: number): boolean {
    return compare(rank, major, minor, this.#after) > 0
  }

  /** Whether the whole range sorts at or before the page's cursor, and so belongs to earlier pages. */
  isPassed(rank: number, range: MessageRange): boolean {
    return !this.isAfterCursor(rank, enqueuedAt(range), numberOf(range) + range.count - 1)
  }

  /** Whether a message with this sort key can still be on the page. False if earlier messages already fill the page. */
  admits(rank: number, major: number, minor: number): boolean {
    return compare(rank, major, minor, this.#last) < 0
  }

  /** Adds the messages of the range that may be on the page. Returns the number of those that come after the cursor. */
  offerRange(rank: number, range: MessageRange, describe: (message: MessageRange) => QueuedCopy): number {
    if (this.isPassed(rank, range)) return 0
    const major = enqueuedAt(range)
    const first = numberOf(range)
    const from = this.isAfterCursor(rank, major, first) ? 0 : this.#after[2] - first + 1
    for (let i = from; i < range.count && this.admits(rank, major, first + i); i++) {
      this.#push({ cursor: [rank, major, first + i, this.offsetMs], describe: () => describe(partOf(range, i, 1)) })
    }
    return range.count - from
  }

  /** Adds a range's messages to a newest-first page. The range's first message must sort after the page's cursor. */
  offerReversed(range: MessageRange): number {
    const [major, first] = [-enqueuedAt(range), -numberOf(range)]
    const count = this.isAfterCursor(0, major, first - range.count + 1)
      ? range.count
      : Math.ceil(first - this.#after[2])
    for (let i = count - 1; i >= 0 && this.admits(0, major, first - i); i--) {
      this.#push({ cursor: [0, major, first - i, 0], describe: () => readyCopy(partOf(range, i, 1)) })
    }
    return count
  }

  add(rank: number, major: number, minor: number, copy: QueuedCopy): void {
    this.#push({ cursor: [rank, major, minor, this.offsetMs], describe: () => copy })
  }

  take(): ListedCopy[] {
    this.#cut()
    return this.#rows.map(({ cursor, describe }) => ({ cursor, copy: describe() }))
  }

  #push(row: Row): void {
    if (this.#rows.push(row) >= 2 * this.most) this.#cut()
  }

  #cut(): void {
    const rows = this.#rows.sort(({ cursor: a }, { cursor: b }) => compare(a[0], a[1], a[2], b))
    if (rows.length < this.most) return
    rows.length = this.most
    this.#last = rows.at(-1)!.cursor
  }
}

function compare(rank: number, major: number, minor: number, cursor: ListCursor): number {
  return rank - cursor[0] || major - cursor[1] || minor - cursor[2]
}
