/**
 * A restored or copied cluster *borrows* objects in the original cluster's folder until it has copied them. Meanwhile
 * it keeps renewing a `borrowed-by` marker object (a *notice*) in that folder. The folder's owner deletes nothing while
 * such a marker is valid (ADR 59).
 */
import { folderPathOf } from '../../machine/index.ts'
import { type BucketContext, listAll } from '../context.ts'
import { Failures } from '../failures.ts'
import { asBucketError } from '../store.ts'
import { claimIntervalOf } from './claimer.ts'

/** Begins the name of a marker that says another cluster uses this folder's objects. That cluster's folder follows. */
const NOTICE_PREFIX = 'borrowed-by.'
/** A `borrowed-by` marker blocks deletions for the folder owner's `deleteAfterMs`, but at least for this long. */
export const NOTICE_MS_MIN = 3_600_000

export class Notices {
  readonly failures: Failures
  /** The folders of the clusters that still use this cluster's objects, as of the last listing. */
  borrowers: readonly string[] = []
  readonly #context: BucketContext
  /** The keys of the `borrowed-by` markers that this process has written to the bucket and not deleted. */
  readonly #written = new Set<string>()
  #checked = { atMs: Number.NEGATIVE_INFINITY, stateKey: '' }

  constructor(context: BucketContext) {
    this.#context = context
    this.failures = new Failures(context, 'the notices of borrowed objects cannot be read or written')
  }

  /**
   * Renews this cluster's `borrowed-by` markers, which stop other clusters from deleting objects that it uses, and
   * lists their markers. Call it once a second while the object store is confirmed as the cluster's.
   */
  async check(): Promise<void> {
    const { clock, machine } = this.#context
    if (!machine.bucket.hasClaims || !this.failures.mayTry('')) return
    const bucket = machine.bucket.current!
    const stateKey = `${bucket.name} ${bucket.path} ${bucket.totals.borrowed > 0}`
    if (stateKey === this.#checked.stateKey && clock.now() - this.#checked.atMs < claimIntervalOf(bucket)) return
    const atMs = clock.now()
    try {
      await this.#renew()
      await this.list()
      this.#checked = { atMs, stateKey }
      this.failures.clear()
    } catch (error) {
      this.failures.add('', asBucketError(error))
    }
  }

  /** Returns the folders of the clusters that use this cluster's objects. Deletes expired `borrowed-by` markers. */
  async list(): Promise<readonly string[]> {
    const { machine, signal, store } = this.#context
    if (!machine.bucket.hasClaims) return []
    const { name, path, deleteAfterMs } = machine.bucket.current!
    const borrowers: string[] = []
    for (const { key, ageMs } of await listAll(this.#context, name, path + NOTICE_PREFIX)) {
      if (ageMs > Math.max(deleteAfterMs, NOTICE_MS_MIN)) await store(name).delete(key, signal)
      else borrowers.push(key.slice(path.length + NOTICE_PREFIX.length))
    }
    this.borrowers = borrowers
    return borrowers
  }

  async #renew(): Promise<void> {
    const { machine, signal, store } = this.#context
    const bucket = machine.bucket.current!
    const { folder } = bucket
    const wanted = new Set<string>()
    // Protect damaged objects too, until an operator accepts their loss: they may be partly intact, or be restored.
    for (const { object } of bucket.totals.borrowed > 0 ? machine.bucket.offloaded() : []) {
      if (bucket.isBorrowed(object) && !object.isLost) wanted.add(folderPathOf(object))
    }
    const keys = [...wanted].map((path) => path + NOTICE_PREFIX + folder)
    for (const key of keys) {
      this.#written.add(key)
      await store().put(key, [Buffer.from(key)], signal)
    }
    for (const key of this.#written) {
      if (keys.includes(key)) continue
      // Keep a marker that names this cluster's previous folder: the cluster that now owns that folder relies on it.
      if (key.endsWith(NOTICE_PREFIX + folder)) await store().delete(key, signal)
      this.#written.delete(key)
    }
  }
}
