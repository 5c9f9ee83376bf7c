/** Rebuilds a value from its items, as a start from a checkpoint does. */

import { itemsOf, ValueBuilder } from '../../node/redis-keyspace/values/items.ts'
import { bytesOf, heapBytesOf, typeOf, type Value } from '../../node/redis-keyspace/values/value.ts'

export function roundTrip<Given extends Value>(value: Given): Given {
  const builder = new ValueBuilder(typeOf(value))
  for (const item of itemsOf(value)) builder.add(item)
  return builder.finish() as Given
}

/** Everything about a value that must be the same on all nodes. */
export function stateOf(value: Value): unknown[] {
  return [typeOf(value), bytesOf(value), heapBytesOf(value), [...itemsOf(value)]]
}
