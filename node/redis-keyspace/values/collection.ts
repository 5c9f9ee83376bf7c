/** The interface that all types of Redis collections implement, and helpers for the strings that they store. */

export type CollectionType = 'hash' | 'set' | 'zset' | 'list' | 'stream'

/** A part of a value's encoding. A string is Latin-1. A number may be any double except NaN and -0. */
export type Item = string | number

export interface CollectionValue {
  readonly type: CollectionType
  readonly size: number
  /** The total length of the elements, which counts toward `redisBytes`. */
  readonly bytes: number
  /**
   * An estimate of the heap memory that the value uses. It is the same on all nodes, also after restoring a checkpoint.
   * The estimate's constants were fitted to `heapUsed` of Node 20 after a garbage collection, for values of 1 and of
   * 50,000 elements.
   */
  readonly heapBytes: number
  /** Returns an independent copy, in constant time. */
  clone(): CollectionValue
  /** Encodes the value lazily, as a series of records of one or more items each. */
  items(): Iterable<Item>
  /**
   * Rebuilds a serialized value step by step: adds one of the records that `items()` has produced. Returns false, and
   * does nothing, if the record still lacks items.
   */
  restore(record: readonly Item[]): boolean
}

/** The memory overhead of a string in V8: its header and its average padding. */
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
