/** An in-memory implementation of `Store`. */
import type { Store, StoreChange } from '../storage/store/store.ts'

export class MemoryStore implements Store {
  readonly #values = new Map<string, Uint8Array>()

  async get(key: string): Promise<Uint8Array | undefined> {
    return this.#values.get(key)
  }

  async keys(prefix: string): Promise<string[]> {
    return [...this.#values.keys()].filter((key) => key.startsWith(prefix)).sort()
  }

  async write({ puts = [], deletes = [] }: StoreChange): Promise<void> {
    for (const key of deletes) this.#values.delete(key)
    for (const [key, value] of puts) this.#values.set(key, Uint8Array.from(value))
  }

  async close(): Promise<void> {}
}
