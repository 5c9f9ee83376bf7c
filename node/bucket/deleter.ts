/**
 * Deletes objects: the due keys of the replicated deletion list, and this node's own failed uploads.
 * A key never leaves that list for a segment, so even a node with an old state deletes no live object.
 */
import { DELETED_KEYS_MAX } from '../machine/index.ts'
import { type BucketContext, forEachAtOnce } from './context.ts'
import { Failures } from './failures.ts'
import { asBucketError } from './store.ts'

const REQUESTS_MAX = 8
/** The leader deletes. Other members do so only if a key is overdue by this much, since the leader may lack access. */
export const OVERDUE_MS = 60_000
/** Further failed uploads are forgotten. If they have left objects, `meshmq bucket check` finds those as orphans. */
const DISCARDED_MAX = 1_024

export interface DeleterOptions extends BucketContext {
  /** The present machine time. Undefined unless this node leads. */
  readonly leaderTimeMs: () => number | undefined
}

export class Deleter {
  readonly failures: Failures
  readonly #options: DeleterOptions
  readonly #discarded = new Set<string>()

  constructor(options: DeleterOptions) {
    this.#options = options
    this.failures = new Failures(options, 'an object cannot be deleted from the bucket')
  }

  discard(key: string): void {
    if (this.#discarded.size < DISCARDED_MAX) this.#discarded.add(key)
  }

  async check(): Promise<void> {
    const { leaderTimeMs, machine, propose } = this.#options
    const [{ deletions }, nowMs] = [machine.bucket.current!, leaderTimeMs() ?? machine.timeMs - OVERDUE_MS]
    this.failures.keep((key) => this.#discarded.has(key) || deletions.has(key))
    const due: string[] = []
    for (const { key, dueMs } of deletions.values()) {
      if (dueMs > nowMs || due.length === DELETED_KEYS_MAX) break
      if (this.failures.mayTry(key)) due.push(key)
    }
    const keys = await this.#delete(due)
    if (keys.length > 0) propose({ type: 'objectsDeleted', keys })
    const discarded = [...this.#discarded].filter((key) => this.failures.mayTry(key))
    for (const key of await this.#delete(discarded)) this.#discarded.delete(key)
  }

  /** Returns the keys that are gone. */
  async #delete(keys: readonly string[]): Promise<string[]> {
    const { signal, store } = this.#options
    const deleted: string[] = []
    await forEachAtOnce(keys, REQUESTS_MAX, async (key) => {
      try {
        await store().delete(key, signal)
        deleted.push(key)
      } catch (error) {
        this.failures.add(key, asBucketError(error))
      }
    })
    return deleted
  }
}
