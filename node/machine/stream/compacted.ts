/**
 * The messages of a partition with the retention 'latest': the last one of each key, as references into the log. For its
 * readers, it also keeps replaced messages and the tombstones of deleted keys for a while, as far as its limits leave room.
 *
 * A message is pending until `settle` makes it the last one of its key. Only open transactions keep messages pending.
 */
import { Deque } from '../../../wire/collections/deque.ts'
import { Heap } from '../base/heap.ts'
import { OffsetList, type OffsetRow } from './offset-list.ts'

export interface CompactedMessage {
  readonly offset: number
  readonly key: string
  /** Its place in the log. The index is 0 for a tombstone that no batch has sent. */
  readonly index: number
  readonly position: number
  /** The size of the message and its key. 0 without a place in the log. */
  readonly bytes: number
  readonly isTombstone: boolean
  readonly timeMs: number
  readonly wallMs: number
  /** No earlier than the time that its producer has given it. */
  readonly timestampMs: number
  /** In machine time. Infinity: never. */
  readonly expiresMs: number
}

/** What a row has beside its message follows from the other rows, so a checkpoint stores none of it. */
export interface CompactedRow extends CompactedMessage, OffsetRow {
  /** The offset and the machine time of the next message with its key. Infinity while there is none. */
  replacedBy: number
  replacedMs: number
  /** Its position in the heap of expiring values, or in that of tombstones. */
  slot: number
}

const NEVER = Number.POSITIVE_INFINITY

const slots = {
  of: ({ slot }: CompactedRow) => slot,
  set(row: CompactedRow, slot: number) {
    row.slot = slot
  },
}

export class CompactedMessages {
  readonly rows = new OffsetList<CompactedRow>()
  /** The values that have a TTL. */
  readonly expiring = new Heap<CompactedRow>(slots, (a, b) => (a.expiresMs - b.expiresMs || a.offset - b.offset) < 0)
  /** A reader that has stopped below this offset may have missed a deletion. */
  completeFrom = 0
  /** The retention or a command has removed the messages below this offset. Their rows may be left for a while. */
  first = 0
  /** The last settled row of each key. */
  readonly #byKey = new Map<string, CompactedRow>()
  /** In the order in which they were replaced. It may have removed rows, but not as its first. */
  readonly #replaced = new Deque<CompactedRow>()
  /** Those that are the last rows of their keys. */
  readonly #tombstones = new Heap<CompactedRow>(slots, (a, b) => a.offset < b.offset)
  readonly #pending = new Deque<CompactedRow>()
  #bytes = 0
  #valueBytes = 0
  #characters = 0
  #valueCharacters = 0

  /** The keys that have a value. */
  get values(): number {
    return this.#byKey.size - this.#tombstones.size
  }

  /** The size of these values, and of the pending rows. */
  get valueBytes(): number {
    return this.#valueBytes
  }

  get pending(): number {
    return this.#pending.size
  }

  get replaced(): number {
    return this.rows.size - this.#byKey.size - this.#pending.size
  }

  /** The size of all rows. */
  get bytes(): number {
    return this.#bytes
  }

  /** The length of the keys that have a value. */
  get valueCharacters(): number {
    return this.#valueCharacters
  }

  /** The length of all keys. */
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

  /** Undefined if the key has no value. */
  get(key: string): CompactedRow | undefined {
    const row = this.#byKey.get(key)
    return row?.isTombstone === false ? row : undefined
  }

  add(message: CompactedMessage): void {
    const { offset, key, index, position, bytes, isTombstone, timeMs, wallMs, timestampMs, expiresMs } = message
    const row: CompactedRow = {
      offset,
      key: this.#byKey.get(key)?.key ?? key,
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
    this.rows.push(row)
    this.#pending.push(row)
    this.#bytes += bytes
    this.#valueBytes += bytes
  }

  /** Makes `oldestPending` the last message of its key, or removes it. */
  settle(isAborted = false): void {
    const row = this.#pending.shift()!
    if (isAborted || row.isTombstone) this.#valueBytes -= row.bytes
    if (isAborted) return this.#remove(row)
    const former = this.#byKey.get(row.key)
    if (former === undefined) this.#characters += row.key.length
    else {
      this.#uncount(former)
      former.replacedBy = row.offset
      former.replacedMs = row.timeMs
      this.#replaced.push(former)
    }
    this.#byKey.set(row.key, row)
    if (row.isTombstone) return this.#tombstones.put(row)
    this.#valueCharacters += row.key.length
    if (row.expiresMs < NEVER) this.expiring.put(row)
  }

  /** Removes a settled row. No row before it may have the same key. */
  drop(row: CompactedRow): void {
    this.#remove(row)
    while (this.#replaced.first !== undefined && this.#replaced.first.removal < NEVER) this.#replaced.shift()
    if (row.replacedBy < NEVER) return
    this.#uncount(row)
    this.#byKey.delete(row.key)
    this.#characters -= row.key.length
    this.completeFrom = Math.max(this.completeFrom, row.offset + 1)
  }

  #remove(row: CompactedRow): void {
    this.rows.remove(row)
    this.#bytes -= row.bytes
  }

  #uncount(row: CompactedRow): void {
    if (row.isTombstone) return this.#tombstones.remove(row)
    this.expiring.remove(row)
    this.#valueBytes -= row.bytes
    this.#valueCharacters -= row.key.length
  }
}
