/** Lets the connections of a node whose writes to a value have collided take turns, so that they do not collide again. */
export class KeyLocks {
  /** Resolves when the last holder of each name has released it. */
  readonly #last = new Map<string, Promise<void>>()

  /** Resolves with the function that releases the lock. */
  async acquire(name: string): Promise<() => void> {
    const before = this.#last.get(name)
    let release = () => {}
    const released = new Promise<void>((resolve) => {
      release = resolve
    })
    this.#last.set(name, released)
    await before
    return () => {
      if (this.#last.get(name) === released) this.#last.delete(name)
      release()
    }
  }
}
