/**
 * The table of the keys that are in use in a queue. Each key has a *key queue*: the list of its ready messages, which
 * are stored in the `MessagePool`. A key queue exists while it has messages, is busy, or has a rate limiter. There may
 * be millions of key queues, so each is a table row instead of an object.
 *
 * A key's moved-back messages are in a second key queue, so that SQS receives can skip them. The key's turn and its
 * count of busy messages are stored only in the main key queue, the `owner`.
 */
import type { Positions } from '../../base/heap.ts'
import { PagedTable } from './paged-table.ts'

/**
 * Identifies a key queue by its row number in the `KeyTable`. Row numbers differ between replicas, so no behavior may
 * depend on their values.
 */
export type KeyQueue = number

export const KeyInteger = {
  /** The number of ready messages in this list. */
  length: 0,
  /** The number of the key's messages that are in flight, wait for a retry, or are possible poison messages. */
  busy: 1,
  /** The head and the tail of the linked list of the key's ready messages, or 0 if there are none. */
  firstRow: 2,
  lastRow: 3,
  /** The previous and the next key, in the order in which the keys were first used, or 0. */
  older: 4,
  newer: 5,
} as const
const WIDTH = 6

export const KeyNumber = {
  /**
   * The key's place in the round robin: among keys with the same priority, the lowest turn is served next. It is 0
   * after a message was returned through no fault of its own, so that the key is served first.
   */
  turn: 0,
  /**
   * `movedBack` links a key's main list to its list of moved-back messages, and is 0 if there is none. `owner` is the
   * link in the other direction.
   */
  movedBack: 1,
  owner: 2,
  /** The key's positions in the heaps of retries and of rate limiter checks (see `positionsIn`). */
  retrySlot: 3,
  checkSlot: 4,
  /** The key's links in the sorted sets of keys (`KeyOrder`), such as the round robin. Each set uses two fields. */
  turnOrder: 5,
  unorderedOrder: 7,
  idleOrder: 9,
} as const

/**
 * A Map rehashes all its entries at once when it grows, and holds at most 2^24. So a table that reaches this many keys
 * spreads them over `SHARDS` Maps.
 */
const UNSHARDED_KEYS_MAX = 2 ** 14
const SHARDS = 2 ** 8

export class KeyTable {
  readonly rows = new PagedTable<string>(WIDTH)
  #shards = [new Map<string, KeyQueue>()]
  #size = 0
  #oldest = 0
  #newest = 0

  get size(): number {
    return this.#size
  }

  /** The key that has been in use longest, or 0 if there is none. Follow `newer` from it to visit all keys. */
  get oldest(): KeyQueue {
    return this.#oldest
  }

  get(key: string): KeyQueue | undefined {
    return this.#shardOf(key).get(key)
  }

  keyOf(keyQueue: KeyQueue): string {
    return this.rows.reference(keyQueue)!
  }

  add(key: string): KeyQueue {
    if (this.#size++ === UNSHARDED_KEYS_MAX && this.#shards.length === 1) this.#shard()
    const keyQueue = this.rows.add(key)
    this.#shardOf(key).set(key, keyQueue)
    this.#link(this.#newest, keyQueue)
    this.#link(keyQueue, 0)
    return keyQueue
  }

  delete(keyQueue: KeyQueue): void {
    const key = this.keyOf(keyQueue)
    this.#shardOf(key).delete(key)
    this.#link(this.rows.integer(keyQueue, KeyInteger.older), this.rows.integer(keyQueue, KeyInteger.newer))
    this.rows.remove(keyQueue)
    if (--this.#size === 0) this.#shards.length = 1
  }

  #link(older: KeyQueue, newer: KeyQueue): void {
    if (older === 0) this.#oldest = newer
    else this.rows.setInteger(older, KeyInteger.newer, newer)
    if (newer === 0) this.#newest = older
    else this.rows.setInteger(newer, KeyInteger.older, older)
  }

  #shard(): void {
    const [all] = this.#shards
    this.#shards = Array.from({ length: SHARDS }, () => new Map())
    for (const [key, keyQueue] of all!) this.#shardOf(key).set(key, keyQueue)
  }

  #shardOf(key: string): Map<string, KeyQueue> {
    return this.#shards[this.#shards.length === 1 ? 0 : hashOfText(key) & (SHARDS - 1)]!
  }
}

export function hashOfText(text: string): number {
  let hash = 0
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193)
  return hash ^ (hash >>> 15)
}

/**
 * Returns an accessor with which a heap of table rows stores each row's heap index in `column`. The stored value is the
 * index plus 1, so 0 means that the row is not in the heap.
 */
export function positionsIn(rows: PagedTable<unknown>, column: number): Positions<number> {
  return {
    of: (row) => (rows.number(row, column) | 0) - 1,
    set: (row, position) => rows.setNumber(row, column, position + 1),
  }
}
