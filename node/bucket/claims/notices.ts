/**
 * A restored or copied cluster *borrows* objects in the original cluster's folder until it has copied them. Meanwhile
 * it keeps renewing a `borrowed-by` marker object (a *notice*) in that folder. The folder's owner deletes nothing while
 * such a marker is valid (ADR 53).
 */
import { folderPathOf } from '../../machine/index.ts'
import { type BucketContext, listAll } from '../context.ts'
import { Failures } from '../failures.ts'
import { asBucketError } from '../store.ts'
import { claimIntervalOf } from './claimer.ts'

/**
 * The name prefix of the marker with which another cluster says that it uses objects in this folder. The rest of the
 * name is the folder of that other cluster.
 */
const NOTICE_PREFIX = 'borrowed-by.'
/**
 * The minimum time for which a `borrowed-by` marker blocks deletions in a folder. If the cluster that owns the folder
 * has a longer `deleteAfterMs`, that applies instead.
 */
export const NOTICE_MS_MIN = 3_600_000

export class Notices {
  readonly failures: Failures
  /** The folders of the clusters that still use this cluster's objects, as of the last listing. */
  borrowers: readonly string[] = []
  readonly #context: BucketContext
  /**
   * The object keys of the `borrowed-by` markers that this process has written and not yet deleted. Such a marker tells
   * another cluster that this cluster still uses its objects.
   */
  readonly #written = new Set<string>()
  #checked = { atMs: Number.NEGATIVE_INFINITY, stateKey: '' }

  constructor(context: BucketContext) {
    this.#context = context
    this.failures = new Failures(context, 'the notices of borrowed objects cannot be read or written')
  }

  /**
   * Renews this cluster's `borrowed-by` markers, which stop other clusters from deleting objects that this cluster
   * uses. Also reads the markers that other clusters have put into this cluster's folder. Call it once a second while
   * the object store is confirmed as the cluster's.
   */
  async check(): Promise<void> {
    const { clock, machine } = this.#context
    if (!this.failures.mayTry('')) return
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
    // Find the folders of other clusters whose objects this cluster still needs. A damaged object is needed until an
    // operator accepts its loss, since it may be partly intact, or be restored.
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
      // Delete an unneeded marker only if it names this cluster's current folder. A marker that names a previous folder
      // must stay, since the cluster that now owns that folder relies on it.
      if (key.endsWith(NOTICE_PREFIX + folder)) await store().delete(key, signal)
      this.#written.delete(key)
    }
  }
}
