/** A snapshot of the keys of a queue and of their ready messages, for a checkpoint. It shares the queue's tables. */
import type { MessageRange } from '../order-key.ts'
import { KeyInteger, KeyNumber, type KeyQueue, type KeyTable } from './key-table.ts'
import type { MessagePool, PoolRows } from './message-pool.ts'
import type { PagedTable } from './paged-table.ts'

/** A snapshot of a queue's message keys. It can be read once, in the order in which the keys were first used. */
export class KeysSnapshot {
  readonly #rows: PagedTable<string>
  #next: KeyQueue

  constructor(keys: KeyTable) {
    this.#rows = keys.rows.snapshot()
    this.#next = keys.oldest
  }

  get isDone(): boolean {
    return this.#next === 0
  }

  next(): { readonly key: string; readonly turn: number } {
    const [rows, keyQueue] = [this.#rows, this.#next]
    this.#next = rows.integer(keyQueue, KeyInteger.newer)
    return { key: rows.reference(keyQueue)!, turn: rows.number(keyQueue, KeyNumber.turn) }
  }
}

/**
 * A snapshot that yields the ready messages once, key by key. Within a key, the messages that were moved to the back
 * come last.
 */
export class KeyedSnapshot {
  readonly #keys: PagedTable<string>
  readonly #pool: PoolRows
  #nextKey: KeyQueue
  /** The read position: the current key queue, and the row of its next messages in the message pool (0 at its end). */
  #keyQueue: KeyQueue = 0
  #row = 0
  left: number

  constructor(keys: KeyTable, pool: MessagePool, messages: number) {
    this.#keys = keys.rows.snapshot()
    this.#pool = pool.snapshot()
    this.#nextKey = keys.oldest
    this.left = messages
  }

  /** Returns the snapshot's next range of messages, and advances past it. `left` must be above 0. */
  next(): MessageRange {
    const keys = this.#keys
    while (this.#row === 0) {
      const movedBack = this.#keyQueue === 0 ? 0 : keys.number(this.#keyQueue, KeyNumber.movedBack) | 0
      this.#keyQueue = movedBack || this.#nextKey
      if (movedBack === 0) this.#nextKey = keys.integer(this.#nextKey, KeyInteger.newer)
      this.#row = keys.integer(this.#keyQueue, KeyInteger.firstRow)
    }
    const range = this.#pool.rangeAt(this.#row, keys.reference(this.#keyQueue)!)
    this.#row = this.#pool.next(this.#row)
    this.left -= range.count
    return range
  }
}
