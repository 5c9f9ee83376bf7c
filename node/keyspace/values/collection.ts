/** What all types of collections have in common, and how they hold their strings. */

export type CollectionType = 'hash' | 'set' | 'zset' | 'list' | 'stream'

/** A part of a value's encoding. A string is Latin-1. A number may be any double except NaN and -0. */
export type Item = string | number

export interface CollectionValue {
  readonly type: CollectionType
  /** The number of elements. */
  readonly size: number
  /** The total length of the elements, which counts toward `redisBytes`. */
  readonly bytes: number
  /**
   * The estimated heap of the value. It is the same on all nodes, also after a checkpoint. The constants were fitted to
   * `heapUsed` of Node 20 after a garbage collection, for values of 1 and of 50,000 elements.
   */
  readonly heapBytes: number
  /** Returns an independent copy, in constant time. */
  clone(): CollectionValue
  /** Encodes the value lazily, as a series of records of one or more items each. */
  items(): Iterable<Item>
  /** Adds the next record of `items()` to a new value. Returns false, and does nothing, if the record is incomplete. */
  restore(record: readonly Item[]): boolean
}

/** The header of a string in V8, and its average padding. */
export const STRING_HEAP_BYTES = 20
/** The shortest string that V8 may represent as a reference to other strings. Shorter ones are always copied. */
const SLICE_LENGTH_MIN = 13

/**
 * Copies a string that is about to be stored. In V8, the result of `slice` or `+` points to its sources, and would keep
 * memory alive that no limit counts. `join` creates a flat string.
 */
export function detached(text: string): string {
  return text.length < SLICE_LENGTH_MIN ? text : [text[0], text.slice(1)].join('')
}
