/**
 * Sends messages with the same key in the order in which they were published, even if one of them has to wait for an
 * asynchronous validator. Messages with other keys, or without a key, are not delayed.
 */

/** The place in line of a waiting publish or transaction, among the calls with the same ordering key. */
export interface Position {
  /** Resolves when all earlier calls with these keys were sent or have failed. Undefined if there are none. */
  readonly earlier: Promise<unknown> | undefined
  /** Lets later calls with the same keys proceed. Call it when this call was sent or has failed. */
  release(): void
}

export class KeyOrder {
  /** For each ordering key with waiting calls, a promise that resolves when all of them were sent or have failed. */
  readonly #waiting = new Map<string, Promise<void>>()

  isBlocked(key: string | undefined): boolean {
    return key !== undefined && this.#waiting.has(key)
  }

  /**
   * Puts a call in line behind the waiting calls that share one of its ordering keys. Later calls with one of these
   * keys wait until `release` is called on the returned object.
   */
  reserve(keys: readonly string[]): Position {
    const pending = keys.flatMap((key) => this.#waiting.get(key) ?? [])
    const earlier = pending.length === 0 ? undefined : Promise.all(pending)
    let release = () => {}
    const released = new Promise<void>((resolve) => {
      release = resolve
    })
    // The next call must wait for this call and for all earlier calls. If it waited only for this call, and this call
    // failed early, it could overtake the earlier calls.
    const done = Promise.all([earlier, released]).then(() => {
      for (const key of keys) if (this.#waiting.get(key) === done) this.#waiting.delete(key)
    })
    for (const key of keys) this.#waiting.set(key, done)
    return { earlier, release }
  }
}
