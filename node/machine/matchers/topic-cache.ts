/**
 * Caches the queues or listeners that match each topic. The cache is not replicated, so no result may depend on what is
 * cached. The whole cache is cleared when it grows too large.
 */
import { ROUTE_ITEMS_CACHED_MAX, ROUTES_CACHED_MAX } from '../base/constants.ts'

export class TopicCache<T> {
  readonly #values = new Map<string, T>()
  #items = 0

  get size(): number {
    return this.#values.size
  }

  get(topic: string): T | undefined {
    return this.#values.get(topic)
  }

  /**
   * Caches the value for the topic. `items` is the number of queues or listeners in the value. The cluster's limits
   * ensure that a single value always fits into the cache.
   */
  set(topic: string, value: T, items: number): void {
    if (this.#values.size >= ROUTES_CACHED_MAX || this.#items + items > ROUTE_ITEMS_CACHED_MAX) this.clear()
    this.#values.set(topic, value)
    this.#items += items
  }

  [Symbol.iterator](): IterableIterator<[topic: string, value: T]> {
    return this.#values.entries()
  }

  clear(): void {
    if (this.#values.size === 0) return
    this.#values.clear()
    this.#items = 0
  }
}
