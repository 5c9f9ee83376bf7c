/**
 * Keeps the messages of one key in the order of the calls, while some of them cannot be sent yet: a validator is
 * asynchronous, or the cluster is being upgraded. Messages with other keys, or without a key, do not wait for them.
 */

/** The place of a waiting publish or transaction among all waiting calls that share an ordering key with it. */
export interface Position {
  /** Resolves when all earlier calls with these keys were sent or have failed. Undefined if there are none. */
  readonly earlier: Promise<unknown> | undefined
  /** Lets later calls with the same keys proceed. Call it when this call was sent or has failed. */
  release(): void
}

export class KeyOrder {
  /** For each key with waiting calls: resolves when all of them are released. */
  readonly #waiting = new Map<string, Promise<void>>()

  /** Whether a call with this key must wait for an earlier one. */
  isBlocked(key: string | undefined): boolean {
    return key !== undefined && this.#waiting.has(key)
  }

  /**
   * Queues a call behind the waiting calls that share one of its ordering keys. Later calls with one of these keys wait
   * until the call has released the returned position.
   */
  reserve(keys: readonly string[]): Position {
    const pending = keys.flatMap((key) => this.#waiting.get(key) ?? [])
    const earlier = pending.length === 0 ? undefined : Promise.all(pending)
    let release = () => {}
    const released = new Promise<void>((resolve) => {
      release = resolve
    })
    // Later calls wait for the earlier ones too. Otherwise they could overtake them if this call fails and is released
    // early.
    const done = Promise.all([earlier, released]).then(() => {
      for (const key of keys) if (this.#waiting.get(key) === done) this.#waiting.delete(key)
    })
    for (const key of keys) this.#waiting.set(key, done)
    return { earlier, release }
  }
}
