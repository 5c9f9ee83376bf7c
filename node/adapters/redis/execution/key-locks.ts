/**
 * A lock for each key, shared by this node's connections. A write such as INCR must be retried if another writer has
 * changed the key first. The retry holds the key's lock, so that retries do not keep defeating each other.
 */
export class KeyLocks {
  /** For each name, a promise that resolves when the last waiting connection has released the lock. */
  readonly #last = new Map<string, Promise<void>>()

  /** Waits for the lock on a key, in order of arrival. Resolves with the function that releases it. */
  async acquire(name: string): Promise<() => void> {
    const before = this.#last.get(name)
    const { promise: released, resolve: release } = Promise.withResolvers<void>()
    this.#last.set(name, released)
    await before
    return () => {
      if (this.#last.get(name) === released) this.#last.delete(name)
      release()
    }
  }
}
