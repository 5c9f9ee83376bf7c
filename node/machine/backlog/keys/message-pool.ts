/**
 * Storage for the lists of ready messages of all keys of a queue. A row has one range of messages, and links to its
 * neighbours in the list of its key. Indexes find rows by their order in the queue, by expiry, and by log entry.
 *
 * A metadata object is larger than all else that a message needs. So a row holds its own times, its list has the key,
 * and rows whose metadata is otherwise equal share one object, a *template*.
 */
import { Heap } from '../../base/heap.ts'
import { type EntrySearch, EntrySummary, hasWantedPosition, isWanted, SUMMARIZED_ROWS_MIN } from '../entry-search.ts'
import { isSameButForTimes, type MessageMetadata, withTimes } from '../message-metadata.ts'
import { enqueuedAt, levelOf, type MessageRange, numberOf, publishedNumber } from '../order-key.ts'
import { hashOfText, type KeyQueue, positionsIn } from './key-table.ts'
import { PAGE_ROWS, PagedTable } from './paged-table.ts'
import { SortedRows } from './sorted-rows.ts'

/** The 32-bit fields of a row, which holds one range of messages. `WIDTH` is the number of these fields. */
const [NEXT, PREVIOUS, KEY_QUEUE, POSITION, COUNT, ATTEMPTS, WIDTH] = [0, 1, 2, 3, 4, 5, 6]
/**
 * The 64-bit fields of a row, which holds one range of messages. A field that ends in `_MS` is 0 if the row's
 * `MessageMetadata` has the same value.
 */
const [INDEX, ORDER_INDEX, ORDER_NUMBER, TTL_MS, EXPIRES_MS, ENQUEUED_MS, EXPIRY_SLOT] = [0, 1, 2, 3, 4, 5, 6]
/**
 * The size limit of the cache of templates. A template is a metadata object that is shared by messages that differ only
 * in their keys and times.
 */
const TEMPLATES_MAX = 2 ** 12

/** Read access to the keyed messages of a queue, or to a snapshot of them. */
export class PoolRows {
  protected readonly rows: PagedTable<MessageMetadata>

  constructor(rows: PagedTable<MessageMetadata>) {
    this.rows = rows
  }

  rangeAt(row: number, key: string): MessageRange {
    const { rows } = this
    return {
      index: rows.number(row, INDEX),
      position: rows.integer(row, POSITION) >>> 0,
      count: rows.integer(row, COUNT),
      attempts: rows.integer(row, ATTEMPTS),
      orderIndex: rows.number(row, ORDER_INDEX),
      orderNumber: rows.number(row, ORDER_NUMBER),
      metadata: this.#metadataAt(row, key),
    }
  }

  #metadataAt(row: number, key: string): MessageMetadata {
    const { rows } = this
    const template = rows.reference(row)!
    const expiresMs = rows.number(row, EXPIRES_MS)
    if (expiresMs === 0) return template.key === key ? template : withKey(template, key)
    return withKey(template, key, rows.number(row, TTL_MS), expiresMs, rows.number(row, ENQUEUED_MS))
  }

  next(row: number): number {
    return this.rows.integer(row, NEXT)
  }
}

export class MessagePool extends PoolRows {
  readonly #templates = new Map<number, MessageMetadata>()
  /** The messages of each priority in queue order, highest priority first. Emptied priorities stay listed. */
  readonly #levels: { readonly level: number; readonly rows: SortedRows }[] = []
  /** The messages that have a TTL of their own, by expiry and then in queue order. */
  readonly #expiring = new Heap<number>(
    positionsIn(this.rows, EXPIRY_SLOT),
    (a, b) => (this.expiresMsAt(a) - this.expiresMsAt(b) || this.compare(a, b)) < 0,
  )
  /**
   * For each page of rows, a Bloom filter of its log indexes. `room` is the number of rows that can still be added
   * before the filter is rebuilt.
   */
  readonly #summaries: ({ readonly summary: EntrySummary; room: number } | undefined)[] = []

  constructor() {
    super(new PagedTable(WIDTH))
  }

  get end(): number {
    return this.rows.pageCount * PAGE_ROWS
  }

  get levels(): readonly { readonly level: number; readonly rows: SortedRows }[] {
    return this.#levels
  }

  get expiresFirst(): number | undefined {
    return this.#expiring.first
  }

  /** Returns the key to which the messages stored at `row` belong, or 0 if nothing is stored there. */
  keyQueueAt(row: number): KeyQueue {
    return this.rows.reference(row) === undefined ? 0 : this.rows.integer(row, KEY_QUEUE)
  }

  previous(row: number): number {
    return this.rows.integer(row, PREVIOUS)
  }

  priorityAt(row: number): number {
    return this.rows.reference(row)!.priority
  }

  expiresMsAt(row: number): number {
    return this.rows.number(row, EXPIRES_MS) || this.rows.reference(row)!.expiresMs
  }

  compare(a: number, b: number): number {
    return this.#enqueuedAt(a) - this.#enqueuedAt(b) || this.#numberAt(a) - this.#numberAt(b)
  }

  /** Whether all messages stored at `row` are ahead of `range` in the queue. Unlike `isBehind`, allocates nothing. */
  endsBefore(row: number, range: MessageRange): boolean {
    const lead = enqueuedAt(range) - this.#enqueuedAt(row)
    return lead === 0 ? numberOf(range) >= this.#numberAt(row) + this.rows.integer(row, COUNT) : lead > 0
  }

  #enqueuedAt(row: number): number {
    return this.rows.number(row, ORDER_INDEX) || this.rows.number(row, INDEX)
  }

  #numberAt(row: number): number {
    const { rows } = this
    if (rows.number(row, ORDER_INDEX) !== 0) return rows.number(row, ORDER_NUMBER)
    return publishedNumber(rows.integer(row, POSITION) >>> 0)
  }

  /** `before` and `after` are the new row's neighbors in the key's list, or 0 if there is no row on that side. */
  add(range: MessageRange, keyQueue: KeyQueue, before: number, after: number): number {
    const { rows } = this
    const metadata = range.metadata!
    const template = this.#templateFor(metadata)
    const row = rows.add(template)
    rows.setInteger(row, KEY_QUEUE, keyQueue)
    rows.setInteger(row, POSITION, range.position)
    rows.setInteger(row, COUNT, range.count)
    rows.setInteger(row, ATTEMPTS, range.attempts)
    rows.setNumber(row, INDEX, range.index)
    if (range.orderIndex !== 0) {
      rows.setNumber(row, ORDER_INDEX, range.orderIndex)
      rows.setNumber(row, ORDER_NUMBER, range.orderNumber)
    }
    const { ttlMs, expiresMs, enqueuedMs } = metadata
    if (ttlMs !== template.ttlMs || expiresMs !== template.expiresMs || enqueuedMs !== template.enqueuedMs) {
      rows.setNumber(row, TTL_MS, ttlMs)
      rows.setNumber(row, EXPIRES_MS, expiresMs)
      rows.setNumber(row, ENQUEUED_MS, enqueuedMs)
    }
    this.#link(before, row)
    this.#link(row, after)
    this.#sortedRowsOf(template).add(row)
    if (expiresMs !== Number.POSITIVE_INFINITY) this.#expiring.put(row)
    this.#summarize(row)
    return row
  }

  /**
   * Removes the first `count` messages of the row's range. At least one message must remain, and keeps its place in the
   * queue.
   */
  shorten(row: number, count: number): void {
    const { rows } = this
    rows.setInteger(row, POSITION, rows.integer(row, POSITION) + count)
    rows.setInteger(row, COUNT, rows.integer(row, COUNT) - count)
    if (rows.number(row, ORDER_INDEX) !== 0) rows.setNumber(row, ORDER_NUMBER, rows.number(row, ORDER_NUMBER) + count)
  }

  remove(row: number): void {
    const { rows } = this
    this.#link(this.previous(row), this.next(row))
    this.#sortedRowsOf(rows.reference(row)!).remove(row)
    this.#expiring.remove(row)
    rows.remove(row)
    const page = Math.floor(row / PAGE_ROWS)
    if (rows.sizeOfPage(page) === 0) this.#summaries[page] = undefined
  }

  search(search: EntrySearch, visit: (row: number) => void): void {
    const { rows } = this
    for (let page = 0; page < rows.pageCount; page++) {
      if (this.#summaries[page]?.summary.mayMatch(search) === false) continue
      for (let row = page * PAGE_ROWS, left = rows.sizeOfPage(page); left > 0; row++) {
        if (rows.reference(row) === undefined) continue
        left--
        if (!isWanted(search, rows.number(row, INDEX), rows.number(row, ORDER_INDEX))) continue
        if (hasWantedPosition(search, rows.integer(row, POSITION) >>> 0, rows.integer(row, COUNT))) visit(row)
      }
    }
  }

  snapshot(): PoolRows {
    return new PoolRows(this.rows.snapshot())
  }

  #link(before: number, after: number): void {
    if (before !== 0) this.rows.setInteger(before, NEXT, after)
    if (after !== 0) this.rows.setInteger(after, PREVIOUS, before)
  }

  #sortedRowsOf(metadata: MessageMetadata): SortedRows {
    const level = levelOf(metadata)
    for (const known of this.#levels) if (known.level === level) return known.rows
    const rows = new SortedRows((a, b) => this.compare(a, b) || a - b)
    this.#levels.push({ level, rows })
    this.#levels.sort((a, b) => b.level - a.level)
    return rows
  }

  /**
   * Returns a cached template that equals `metadata` except for the key and the times. If there is none, `metadata`
   * itself becomes the template.
   */
  #templateFor(metadata: MessageMetadata): MessageMetadata {
    const slot = hashOf(metadata) & (TEMPLATES_MAX - 1)
    const known = this.#templates.get(slot)
    if (known !== undefined && isSameButForTimes(withKey(known, metadata.key!), metadata)) return known
    this.#templates.set(slot, metadata)
    return metadata
  }

  /** Nothing can be removed from a Bloom filter, so a page's filter is rebuilt periodically. */
  #summarize(added: number): void {
    const { rows } = this
    const page = Math.floor(added / PAGE_ROWS)
    const known = this.#summaries[page]
    if (known !== undefined && known.room-- > 0)
      return known.summary.add(rows.number(added, INDEX), rows.number(added, ORDER_INDEX))
    this.#summaries[page] = undefined
    if (rows.sizeOfPage(page) < SUMMARIZED_ROWS_MIN) return
    const summary = new EntrySummary(PAGE_ROWS)
    for (let row = page * PAGE_ROWS; row < (page + 1) * PAGE_ROWS; row++) {
      if (rows.reference(row) !== undefined) summary.add(rows.number(row, INDEX), rows.number(row, ORDER_INDEX))
    }
    this.#summaries[page] = { summary, room: PAGE_ROWS }
  }
}

/** Hashes only the fields that most often differ within a queue. */
function hashOf({ bytes, usage, priority, failures, maxAttempts, sent }: MessageMetadata): number {
  let hash = Math.imul(bytes, 0x9e3779b1) + 31 * (priority + 257 * (failures + 31 * maxAttempts))
  if (usage !== undefined) hash = Math.imul(hash ^ usage.bytes, 0x85ebca6b) ^ hashOfText(usage.quotaOwner)
  if (sent !== undefined) hash ^= hashOfText(sent)
  return hash ^ (hash >>> 16)
}

function withKey(
  template: MessageMetadata,
  key: string,
  ttlMs = template.ttlMs,
  expiresMs = template.expiresMs,
  enqueuedMs = template.enqueuedMs,
): MessageMetadata {
  const copy = withTimes(template, ttlMs, expiresMs, enqueuedMs)
  ;(copy as { key: string }).key = key
  return copy
}
