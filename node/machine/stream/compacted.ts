/**
 * The messages of a compacted partition (retention 'latest'): the last message of each key, as references into the log.
 * Within its limits, the partition also keeps replaced messages and tombstones for a while, so that slow readers still
 * see them.
 *
 * A new message is *pending* until `settle` makes it the last message of its key. That happens at once, unless the
 * message waits for an open Kafka transaction.
 *
 * The store of Redis's keys also has *resident* rows, which hold their values in memory. A resident row is dropped as
 * soon as it is replaced. A row is *hidden* if its value cannot be represented as a message, such as a set. Readers of
 * other protocols see the key of a hidden row as missing or deleted.
 */

import { Deque } from '../../../wire/collections/deque.ts'
import { Heap } from '../base/heap.ts'
import type { CompactedMessage, CompactedRow } from './compacted-row.ts'
import { isHidden, type KeyDirectory } from './key-directory.ts'
import { OffsetList } from './offset-list.ts'
import { SortedKeys } from './sorted-keys.ts'
import type { ValueUsage } from './value-usage.ts'

export type { CompactedMessage, CompactedRow }

const NEVER = Number.POSITIVE_INFINITY

const slots = {
  of: ({ slot }: CompactedRow) => slot,
  set(row: CompactedRow, slot: number) {
    row.slot = slot
  },
}

/** `key` is passed separately, so that rows with equal keys can share one string. */
export function rowOf(message: CompactedMessage, key: string): CompactedRow {
  const { offset, index, position, bytes, isTombstone, timeMs, wallMs, timestampMs, expiresMs } = message
  return {
    offset,
    key,
    index,
    position,
    bytes,
    isTombstone,
    timeMs,
    wallMs,
    timestampMs,
    expiresMs,
    removal: NEVER,
    replacedBy: NEVER,
    replacedMs: NEVER,
    slot: -1,
  }
}

export class CompactedMessages {
  readonly rows = new OffsetList<CompactedRow>()
  /** The keys' current values that have a TTL, as a heap with the earliest expiry first. */
  readonly expiring = new Heap<CompactedRow>(slots, (a, b) => (a.expiresMs - b.expiresMs || a.offset - b.offset) < 0)
  /**
   * The offset from which no tombstone has been dropped. A reader that resumes below this offset may have missed the
   * deletion of a key.
   */
  completeFrom = 0
  /** Retention or a command has removed the messages below this offset. Their memory is freed later. */
  first = 0
  /** Tracks the quota usage of the partition's values. It must be set before a message with a quota owner is added. */
  usage: ValueUsage | undefined
  /**
   * The indexes and totals of Redis's keys. Only the store `meshmq.keys` has them. Set before the first row is added.
   */
  directory: KeyDirectory | undefined
  /** The values that only Redis can read, such as sets. For other protocols, such a key is missing or deleted. */
  readonly #hidden = new Map<string, CompactedRow>()
  /**
   * Maps each key to its newest message or tombstone. Values that only Redis can read, such as sets, are in `#hidden`
   * instead. A message that waits for an open Kafka transaction is not listed yet.
   */
  readonly #byKey = new Map<string, CompactedRow>()
  /**
   * A FIFO queue of the messages that were replaced by a newer message with the same key. A message that is dropped
   * from the partition stays in this queue until it reaches the front.
   */
  readonly #replaced = new Deque<CompactedRow>()
  /** The tombstones of the keys that are currently deleted, oldest first. */
  readonly #tombstones = new Heap<CompactedRow>(slots, (a, b) => a.offset < b.offset)
  readonly #pending = new Deque<CompactedRow>()
  #sortedKeys: SortedKeys | undefined
  /**
   * The replaced messages, by the offset of the message that has replaced each. Like the sorted keys, this index is not
   * replicated, and exists only once a reader has needed it. It is complete from the offset `#linkedFrom` on.
   */
  #links: Map<number, CompactedRow> | undefined
  #linkedFrom = NEVER
  #bytes = 0
  #valueBytes = 0
  #characters = 0
  #valueCharacters = 0

  /** The number of keys that have a value. */
  get values(): number {
    return this.visibleValues + this.#hidden.size
  }

  get visibleValues(): number {
    return this.#byKey.size - this.#tombstones.size
  }

  /** The total size of the keys' current values, and of the messages that still wait for an open Kafka transaction. */
  get valueBytes(): number {
    return this.#valueBytes
  }

  get pending(): number {
    return this.#pending.size
  }

  get replaced(): number {
    return this.rows.size - this.#byKey.size - this.#hidden.size - this.#pending.size
  }

  /** The total size of all messages that the partition keeps, including replaced ones and tombstones. */
  get bytes(): number {
    return this.#bytes
  }

  /** The total length of the keys that have a value. */
  get valueCharacters(): number {
    return this.#valueCharacters
  }

  /** The total length of all keys, including deleted keys that still have a tombstone. */
  get characters(): number {
    return this.#characters
  }

  get oldestPending(): CompactedRow | undefined {
    return this.#pending.first
  }

  get oldestReplaced(): CompactedRow | undefined {
    return this.#replaced.first
  }

  get oldestTombstone(): CompactedRow | undefined {
    return this.#tombstones.first
  }

  /** The row of the most recently written key that still has a value. */
  get newestValue(): CompactedRow | undefined {
    return this.visibleValues === 0 ? undefined : this.rows.findLast((row) => this.getVisible(row.key) === row)
  }

  get(key: string): CompactedRow | undefined {
    return this.getVisible(key) ?? this.#hidden.get(key)
  }

  /** The key's current value or tombstone, unless only Redis can read it. */
  newestOf(key: string): CompactedRow | undefined {
    return this.#byKey.get(key)
  }

  /** Like `newestOf`, for all keys with the prefix, by offset. Undefined if the caller must search all rows instead. */
  newestWithPrefix(prefix: string, most: number): CompactedRow[] | undefined {
    if (prefix === '') return undefined
    this.#sortedKeys ??= new SortedKeys(this.rows, this.#byKey)
    return this.#sortedKeys.rowsWithPrefix(prefix, most)
  }

  /**
   * Adds to the newest rows of some keys the older ones that were replaced at or after the offset `from`, and sorts all by
   * offset. Undefined if there are more than `most`, or the caller must search all rows for another reason.
   */
  withReplaced(newest: readonly CompactedRow[], from: number, most: number): CompactedRow[] | undefined {
    this.#links ??= new Map()
    const rows = [...newest]
    for (const { offset } of rows) {
      if (offset < from) continue
      const older = this.#links.get(offset)
      if (offset < this.#linkedFrom || (older !== undefined && rows.push(older) > most)) return undefined
    }
    return rows.sort((a, b) => a.offset - b.offset)
  }

  getVisible(key: string): CompactedRow | undefined {
    return unlessTombstone(this.#byKey.get(key))
  }

  add(message: CompactedMessage): void {
    const { key, bytes } = message
    const row = rowOf(message, (this.#byKey.get(key) ?? this.#hidden.get(key))?.key ?? key)
    if (message.value !== undefined) row.value = message.value
    if (message.writer !== undefined) row.writer = message.writer
    if (message.version !== undefined) row.version = message.version
    this.rows.push(row)
    this.#pending.push(row)
    this.#bytes += bytes
    this.#valueBytes += bytes
    if (message.quotaOwner === undefined) return
    row.quotaOwner = message.quotaOwner
    this.usage!.count(row.quotaOwner, bytes, 1)
  }

  /**
   * Makes the oldest pending message (`oldestPending`) the current message of its key. If its Kafka transaction was
   * aborted, removes the message instead. If only Redis can read the new value, the key must not have a current value
   * that other protocols can read.
   */
  settle(isAborted = false): void {
    const row = this.#pending.shift()!
    if (this.#links !== undefined && this.#linkedFrom === NEVER) this.#linkedFrom = row.offset
    if (isAborted || row.isTombstone) this.#uncountBytes(row)
    if (isAborted) return this.#remove(row)
    const newest = this.#newestLike(row)
    const hidden = newest === this.#byKey ? this.#hidden.get(row.key) : undefined
    if (hidden !== undefined) this.drop(hidden)
    const previous = newest.get(row.key)
    this.directory?.replace(row.key, unlessTombstone(previous), unlessTombstone(row))
    if (previous === undefined) this.#characters += row.key.length
    else this.#replace(previous, row)
    newest.set(row.key, row)
    if (previous === undefined && newest === this.#byKey) this.#sortedKeys?.add(row.key)
    if (row.isTombstone) return this.#tombstones.put(row)
    this.#valueCharacters += row.key.length
    if (row.expiresMs < NEVER) this.expiring.put(row)
  }

  /** Removes a message. It must be the oldest one of its key, and must not be waiting for a Kafka transaction. */
  drop(row: CompactedRow): void {
    if (row.replacedBy === NEVER) {
      this.directory?.replace(row.key, unlessTombstone(row), undefined)
      this.#uncount(row)
      this.#newestLike(row).delete(row.key)
      this.#characters -= row.key.length
      if (!isHidden(row.value)) {
        this.completeFrom = Math.max(this.completeFrom, row.offset + 1)
        this.#sortedKeys?.delete(row.key)
      }
    }
    this.#remove(row)
    while (this.#replaced.first !== undefined && this.#replaced.first.removal < NEVER) this.#replaced.shift()
  }

  #newestLike({ value }: CompactedRow): Map<string, CompactedRow> {
    return isHidden(value) ? this.#hidden : this.#byKey
  }

  #replace(previous: CompactedRow, row: CompactedRow): void {
    this.#uncount(previous)
    previous.replacedBy = row.offset
    previous.replacedMs = row.timeMs
    if (previous.value !== undefined) return this.#remove(previous)
    this.#replaced.push(previous)
    this.#links?.set(row.offset, previous)
    // If the new row is an in-memory Redis value, drop the key's replaced messages now. Such a value is not kept once
    // it is overwritten, so a restored replica could not tell what had replaced those messages. Replaced messages are
    // not indexed by key, so they are dropped for all keys.
    while (row.value !== undefined && this.#replaced.first !== undefined) this.drop(this.#replaced.first)
  }

  #remove(row: CompactedRow): void {
    this.rows.remove(row)
    this.#links?.delete(row.replacedBy)
    this.#bytes -= row.bytes
    if (row.value !== undefined) row.value = undefined
  }

  #uncount(row: CompactedRow): void {
    if (row.isTombstone) return this.#tombstones.remove(row)
    this.expiring.remove(row)
    this.#uncountBytes(row)
    this.#valueCharacters -= row.key.length
  }

  #uncountBytes({ bytes, quotaOwner }: CompactedRow): void {
    this.#valueBytes -= bytes
    if (quotaOwner !== undefined) this.usage!.count(quotaOwner, bytes, -1)
  }
}

function unlessTombstone(row: CompactedRow | undefined): CompactedRow | undefined {
  return row?.isTombstone === false ? row : undefined
}
