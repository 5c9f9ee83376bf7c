/**
 * Encodes a value as a flat series of strings and numbers, which a checkpoint may cut anywhere. Values that behave
 * alike have the same items. The `items` method of each collection describes its format.
 */
import { detached, type Item } from './collection.ts'
import { emptyValue, type Value, type ValueType } from './value.ts'

/** Serializes a value, which must not change meanwhile. An empty list, set or sorted set yields no items. */
export function itemsOf(value: Value): Iterable<Item> {
  return typeof value === 'string' ? [value] : value.items()
}

export class ValueBuilder {
  #value: Value
  #record: Item[] = []

  constructor(type: ValueType) {
    this.#value = emptyValue(type)
  }

  add(item: Item): void {
    if (typeof this.#value === 'string') this.#value = detached(item as string)
    else {
      this.#record.push(item)
      if (this.#value.restore(this.#record)) this.#record = []
    }
  }

  finish(): Value {
    return this.#value
  }
}
