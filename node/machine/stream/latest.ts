/**
 * The messages of a stream with the retention 'latest': the last one of each key, as references into the log. For its
 * readers, it also keeps replaced messages and the tombstones of deleted keys for a while, as far as its limits leave room.
 */
import { Deque } from '../../../wire/collections/deque.ts'
import { Heap } from '../base/heap.ts'
import { OffsetList, type OffsetRow } from './offset-list.ts'

export interface LatestMessage {
  readonly offset: number
  readonly key: string
  /** Its place in the log. A tombstone has the index 0. */
  readonly index: number
  readonly position: number
  /** The size of the message and its key. 0 for a tombstone. */
  readonly bytes: number
  readonly timeMs: number
  readonly wallMs: number
  /** In machine time. Infinity: never. */
  readonly expiresMs: number
}

/** What a row has beside its message follows from the other rows, so a checkpoint stores none of it. */
export interface LatestRow extends LatestMessage, OffsetRow {
  /** The offset and the machine time of the next message with its key. Infinity while there is none. */
  replacedBy: number
  replacedMs: number
  /** Its position in the heap of expiring values, or in that of tombstones. */
  slot: number
}

const slots = {
  of: ({ slot }: LatestRow) => slot,
  set(row: LatestRow, slot: number) {
    row.slot = slot
  },
}

export function isTombstone({ index }: LatestMessage): boolean {
  return index === 0
}

export class Latest {
  readonly rows = new OffsetList<LatestRow>()
  /** The values that have a TTL. */
  readonly expiring = new Heap<LatestRow>(slots, (a, b) => (a.expiresMs - b.expiresMs || a.offset - b.offset) < 0)
  /** A reader that has stopped below this offset may have missed a deletion. */
  completeFrom = 0
  /** The last row of each key. */
  readonly #byKey = new Map<string, LatestRow>()
  /** In the order in which they were replaced. */
  readonly #replaced = new Deque<LatestRow>()
  /** Those that are the last rows of their keys. */
  readonly #tombstones = new Heap<LatestRow>(slots, (a, b) => a.offset < b.offset)
  #bytes = 0
  #valueBytes = 0
  #characters = 0
  #valueCharacters = 0

  /** The keys that have a value, and the size of these values. */
  get values(): number {
    return this.#byKey.size - this.#tombstones.size
  }

  get valueBytes(): number {
    return this.#valueBytes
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

  get oldestReplaced(): LatestRow | undefined {
    return this.#replaced.first
  }

  get oldestTombstone(): LatestRow | undefined {
    return this.#tombstones.first
  }

  /** Undefined if the key has no value. */
  get(key: string): LatestRow | undefined {
    const row = this.#byKey.get(key)
    return row === undefined || isTombstone(row) ? undefined : row
  }

  put({ offset, key, index, position, bytes, timeMs, wallMs, expiresMs }: LatestMessage): void {
    const never = Number.POSITIVE_INFINITY
    const former = this.#byKey.get(key)
    const row: LatestRow = {
      offset,
      key: former?.key ?? key,
      index,
      position,
      bytes,
      timeMs,
      wallMs,
      expiresMs,
      removal: never,
      replacedBy: never,
      replacedMs: never,
      slot: -1,
    }
    if (former === undefined) this.#characters += key.length
    else this.#replace(former, row)
    this.rows.push(row)
    this.#byKey.set(key, row)
    this.#bytes += bytes
    this.#valueBytes += bytes
    if (!isTombstone(row)) this.#valueCharacters += key.length
    if (isTombstone(row)) this.#tombstones.put(row)
    else if (expiresMs < never) this.expiring.put(row)
  }

  /** Removes `oldestReplaced`, or `oldestTombstone` if no row before it is a replaced one of its key. */
  drop(row: LatestRow): void {
    this.rows.remove(row)
    this.#bytes -= row.bytes
    if (row === this.#replaced.first) return void this.#replaced.shift()
    this.#tombstones.remove(row)
    this.#byKey.delete(row.key)
    this.#characters -= row.key.length
    this.completeFrom = row.offset + 1
  }

  #replace(former: LatestRow, by: LatestRow): void {
    former.replacedBy = by.offset
    former.replacedMs = by.timeMs
    this.#replaced.push(former)
    if (isTombstone(former)) this.#tombstones.remove(former)
    else this.expiring.remove(former)
    this.#valueBytes -= former.bytes
    if (!isTombstone(former)) this.#valueCharacters -= former.key.length
  }
}
