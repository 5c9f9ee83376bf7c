/**
 * Deletes objects from the bucket: those that are due on the replicated deletion list, and those left by this node's
 * failed uploads. A key on that list is never reused, so even a node with an outdated state deletes no live object.
 */
import { COMMAND_KEYS_MAX, isOffloaded, segmentNameIn } from '../machine/index.ts'
import { verifyObject } from './checks/verify-object.ts'
import type { Claims } from './claims/claims.ts'
import type { Notices } from './claims/notices.ts'
import { type BucketContext, forEachAtOnce } from './context.ts'
import { Failures } from './failures.ts'
import { asBucketError, BucketError } from './store.ts'

const REQUESTS_MAX = 8
/**
 * The leader deletes unused objects. Other members do so only if a deletion is overdue by this much, since the leader
 * may lack access.
 */
export const OVERDUE_MS = 60_000
/**
 * The maximum number of failed uploads whose objects are remembered for deletion. Beyond that, the objects stay in the
 * bucket, where `meshmq bucket check` finds them as orphans.
 */
const DISCARDED_MAX = 1_024

/** The key in `failures` for a failed check of whether the cluster may delete objects at all. */
const PERMISSION = ''

export interface DeletionOptions extends BucketContext {
  readonly claims: Claims
  readonly notices: Notices
}

export interface DeleterOptions extends DeletionOptions {
  /** Returns the current machine time if this node is the leader, and otherwise undefined. */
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
    const { claims, machine, notices, propose } = this.#options
    const { deletions } = machine.bucket.current!
    this.failures.keep((key) => key === PERMISSION || this.#discarded.has(key) || deletions.has(key))
    for (const key of this.#discarded) if (!machine.bucket.current!.owns(key)) this.#discarded.delete(key)
    const discarded = [...this.#discarded].filter((key) => this.failures.mayTry(key))
    const isIdle = this.#due().length + discarded.length === 0 || !claims.isOwner || notices.borrowers.length > 0
    if (isIdle) return this.failures.keep((key) => key !== PERMISSION)
    if (!this.failures.mayTry(PERMISSION)) return
    const borrowers = await findBorrowers(this.#options).catch(asBucketError)
    if (borrowers instanceof BucketError) return this.failures.add(PERMISSION, borrowers)
    this.failures.keep((key) => key !== PERMISSION)
    if (borrowers.length > 0) return
    const keys = await this.#delete(this.#due())
    if (keys.length > 0) propose({ type: 'objectsDeleted', keys })
    for (const key of await this.#delete(discarded)) this.#discarded.delete(key)
  }

  #due(): string[] {
    const { leaderTimeMs, machine } = this.#options
    const [due, nowMs] = [[] as string[], leaderTimeMs() ?? machine.timeMs - OVERDUE_MS]
    for (const { key, dueMs } of machine.bucket.current!.deletions.values()) {
      if (dueMs > nowMs || due.length === COMMAND_KEYS_MAX) break
      if (this.failures.mayTry(key)) due.push(key)
    }
    return due
  }

  /** Returns the keys for which the deletion succeeded. */
  async #delete(keys: readonly string[]): Promise<string[]> {
    const deleted: string[] = []
    await forEachAtOnce(keys, REQUESTS_MAX, async (key) => {
      try {
        await deleteObject(this.#options, key)
        deleted.push(key)
      } catch (error) {
        this.failures.add(key, asBucketError(error))
      }
    })
    return deleted
  }
}

/**
 * Returns the folders of other clusters that still use this cluster's objects. Call it right before deletions, and
 * delete nothing unless the result is empty. Rejects with BucketError unless this cluster alone owns its folder.
 */
export async function findBorrowers({ claims, notices }: DeletionOptions): Promise<readonly string[]> {
  await claims.confirmOwner()
  return await notices.list()
}

/**
 * Deletes an object. If a newer object has replaced it, verifies the replacement first, and rejects with BucketError if
 * that fails: the replacement may have been uploaded to a different object store.
 */
export async function deleteObject(context: BucketContext, key: string): Promise<void> {
  const { machine, signal, store } = context
  const successor = machine.bucket.segment(segmentNameIn(key) ?? '')
  if (isOffloaded(successor) && !successor.object.isLost) {
    await verifyObject(context, successor, 'checksums').catch((error: unknown) => {
      const { message } = asBucketError(error)
      throw new BucketError(`${key} is not deleted, since its replacement cannot be read: ${message}`)
    })
  }
  if (!machine.bucket.current!.owns(key)) throw new BucketError('the cluster has moved to another folder')
  await store().delete(key, signal)
}
