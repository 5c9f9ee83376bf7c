/**
 * Keeps the messages of one key in the order of the calls, while some of them cannot be sent yet: a validator is
 * asynchronous, or the cluster is being upgraded. Messages with other keys, or without a key, do not wait for them.
 */

/** The position of a call in the order of all waiting calls that share an ordering key with it. */
export interface Position {
  /** Resolves when all earlier calls with these keys were sent or have failed. Undefined: there are none. */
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

  /** Later calls with one of these keys wait until the position is released. */
  reserve(keys: readonly string[]): Position {
    const pending = keys.flatMap((key) => this.#waiting.get(key) ?? [])
    const earlier = pending.length === 0 ? undefined : Promise.all(pending)
    let release = () => {}
    const released = new Promise<void>((resolve) => {
      release = resolve
    })
    // A call that fails early must not let later calls overtake those before it.
    const done = Promise.all([earlier, released]).then(() => {
      for (const key of keys) if (this.#waiting.get(key) === done) this.#waiting.delete(key)
    })
    for (const key of keys) this.#waiting.set(key, done)
    return { earlier, release }
  }
}
