/** The values of resident keys. A committed value never changes: a transaction clones it before its first write. */

export interface Collection {
  readonly type: CollectionType
  /** The number of elements. */
  readonly size: number
  /** The total length of the elements, which counts toward `redisBytes`. */
  readonly bytes: number
  /** The estimated heap of the value. It is the same on all nodes, also after a checkpoint. */
  readonly heapBytes: number
  /** Returns an independent copy, in constant time. */
  clone(): this
}

export interface Values {
  string: string
  hash: Collection
  set: Collection
  zset: Collection
  list: Collection
  stream: Collection
}

export type ValueType = keyof Values
export type CollectionType = Exclude<ValueType, 'string'>
export type Value = Values[ValueType]
