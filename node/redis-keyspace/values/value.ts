/** The values of resident keys. A committed value never changes: a transaction clones it before its first write. */

import { type CollectionType, STRING_HEAP_BYTES } from './collection.ts'
import { HashValue } from './hash.ts'
import { ListValue } from './list.ts'
import { SetValue } from './set.ts'
import { SortedSetValue } from './sorted-set.ts'
import { StreamValue } from './stream.ts'
import { NO_GROUPS, type StreamGroups } from './stream-groups.ts'

export type { CollectionType, HashValue, ListValue, SetValue, SortedSetValue, StreamValue }

export interface Values {
  string: string
  hash: HashValue
  set: SetValue
  zset: SortedSetValue
  list: ListValue
  stream: StreamValue
}

export type ValueType = keyof Values
export type Value = Values[ValueType]
export type Collection = Values[CollectionType]

const factories: { readonly [Type in ValueType]: () => Values[Type] } = {
  string: () => '',
  hash: () => new HashValue(),
  set: () => new SetValue(),
  zset: () => new SortedSetValue(),
  list: () => new ListValue(),
  stream: () => new StreamValue(),
}

export function emptyValue<Type extends ValueType>(type: Type): Values[Type] {
  return factories[type]()
}

export function typeOf(value: Value): ValueType {
  return typeof value === 'string' ? 'string' : value.type
}

export function bytesOf(value: Value): number {
  return typeof value === 'string' ? value.length : value.bytes
}

export function heapBytesOf(value: Value): number {
  return typeof value === 'string' ? STRING_HEAP_BYTES + value.length : value.heapBytes
}

export function groupsIn(value: Value | undefined): StreamGroups {
  return value instanceof StreamValue ? value.groups : NO_GROUPS
}
