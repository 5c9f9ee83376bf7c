/**
 * A cluster that borrows objects puts a notice into their folder, and renews it until it has copied them. The owner of
 * that folder deletes nothing while a notice is valid (ADR 59).
 */
import { folderPathOf } from '../../machine/index.ts'
import { type BucketContext, listAll } from '../context.ts'
import { Failures } from '../failures.ts'
import { asBucketError } from '../store.ts'
import { claimIntervalOf } from './claimer.ts'

/** The name of a notice is this prefix, followed by the folder of the cluster that borrows the objects. */
const NOTICE_PREFIX = 'borrowed-by.'
/** A notice is valid for the `deleteAfterMs` of the folder's owner, but at least for this long. */
export const NOTICE_MS_MIN = 3_600_000

export class Notices {
  readonly failures: Failures
  /** The folders of the clusters that still use this cluster's objects, as of the last listing. */
  borrowers: readonly string[] = []
  readonly #context: BucketContext
  /** The keys of the notices that this process has written, and not deleted. */
  readonly #written = new Set<string>()
  #checked = { atMs: Number.NEGATIVE_INFINITY, stateKey: '' }

  constructor(context: BucketContext) {
    this.#context = context
    this.failures = new Failures(context, 'the notices of borrowed objects cannot be read or written')
  }

  /** Renews this cluster's notices and lists the others'. Call it once a second while the store is the cluster's. */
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

  /**
   * Returns the folders of the clusters that still use this cluster's objects. Deletes the notices that have expired.
   */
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
    // Keep damaged objects too, until their loss is accepted: they may have intact blocks, or be put back.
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
      // A notice that names a former folder is not deleted: it now belongs to the cluster's copy in that folder.
      if (key.endsWith(NOTICE_PREFIX + folder)) await store().delete(key, signal)
      this.#written.delete(key)
    }
  }
}
