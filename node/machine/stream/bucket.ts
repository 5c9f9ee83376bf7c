/**
 * The replicated state of the bucket: its address, the totals of its objects, and the objects to be deleted. Each live
 * object is recorded with its segment instead. There is no other catalogue of the bucket's objects.
 */
import { DELETE_AFTER_MS } from '../../../wire/model/management/bucket.ts'
import type { Claim } from '../base/claim.ts'
import type { Rules } from '../base/rules.ts'
import { isFaulty, type SegmentObject, type StreamSegment } from '../base/segment.ts'

/** One log entry schedules the deletion of the bucket objects of at most this many removed segments. */
export const RELEASES_MAX = 1_024

type ReleasedSegment = Pick<StreamSegment, 'object'>

export interface Deletion {
  readonly key: string
  readonly bytes: number
  /** The machine time from which the object may be deleted. */
  readonly dueMs: number
}

/** Identifies the object store that has the cluster's objects. */
export type BucketIdentity = Readonly<Pick<BucketState, 'name' | 'path' | 'claim'>>

export class BucketState {
  /** The name of the bucket. Empty while the cluster has no bucket. */
  name = ''
  prefix = ''
  /**
   * The only bucket folder in which the cluster writes and deletes. In a new or restored cluster, the name is '' until
   * a leader has chosen it.
   */
  folder = ''
  /** The last claim that the cluster has written: an object that marks the folder as its own (base/claim.ts). */
  claim: Claim | undefined
  deleteAfterMs: number = DELETE_AFTER_MS.initial
  /**
   * Newly scheduled deletions of objects wait at least until this machine time. The deletion delay may have been
   * shortened, while existing backups still rely on the old delay.
   */
  keepUntilMs = 0
  /** The objects that wait to be deleted, by key, in the order of their due times. */
  readonly deletions = new Map<string, Deletion>()
  /**
   * Removed segments whose bucket objects are not yet scheduled for deletion, as a stack of non-empty lists. The
   * objects still count as live in the totals, until later log entries move them to `deletions`.
   */
  readonly released: ReleasedSegment[][] = []
  readonly totals = { objects: 0, objectBytes: 0, deletionBytes: 0, borrowed: 0, lost: 0 }
  /** The keys of the damaged and the lost objects, in no defined order. */
  readonly faultyKeys = new Set<string>()
  /** The number of lost objects that are outside this cluster's own folder. */
  #lostElsewhere = 0
  readonly #state: { readonly timeMs: number; readonly rules: Rules }

  constructor(state: { readonly timeMs: number; readonly rules: Rules }) {
    this.#state = state
  }

  /** The common prefix of the object keys in the cluster's own bucket folder. */
  get path(): string {
    return `${this.prefix}${this.folder}/`
  }

  owns(key: string): boolean {
    return this.folder !== '' && key.startsWith(this.path)
  }

  /** Whether the bucket object is in another cluster's folder, and must still be copied to this cluster's own. */
  isBorrowed({ key, isLost }: SegmentObject): boolean {
    return (!isLost || this.#state.rules.hasClaims) && !this.owns(key)
  }

  count(object: SegmentObject, change: 1 | -1): void {
    const { totals } = this
    totals.objects += change
    totals.objectBytes += change * object.bytes
    if (object.isLost) totals.lost += change
    if (object.isLost && !this.owns(object.key)) this.#lostElsewhere += change
    if (this.isBorrowed(object)) totals.borrowed += change
    if (isFaulty(object)) this.faultyKeys[change === 1 ? 'add' : 'delete'](object.key)
  }

  /**
   * Runs at the upgrade to machine version 7. From then on, lost objects in other clusters' folders also count as
   * `borrowed`, that is, as still to be copied to this cluster's folder.
   */
  borrowLostObjects(): void {
    this.totals.borrowed += this.#lostElsewhere
  }

  /** Queues the objects of removed segments for deletion. Takes ownership of the array, which must not be empty. */
  release(segments: ReleasedSegment[]): void {
    this.released.push(segments)
  }

  /** Whether objects of removed segments still wait to be added to the deletion list. */
  get isReleasing(): boolean {
    return this.released.length > 0
  }

  /** Schedules the deletion of the bucket objects of up to `most` removed segments. */
  continueRelease(most = RELEASES_MAX): void {
    for (let i = 0; i < most && this.isReleasing; i++) {
      const part = this.released.at(-1)!
      const { object } = part.pop()!
      if (part.length === 0) this.released.pop()
      if (object === undefined) continue
      this.count(object, -1)
      this.deleteLater(object)
    }
  }

  deleteLater({ key, bytes }: SegmentObject): void {
    if (!this.owns(key) || this.deletions.has(key)) return
    this.addDeletion({ key, bytes, dueMs: Math.max(this.#state.timeMs + this.deleteAfterMs, this.keepUntilMs) })
  }

  addDeletion(deletion: Deletion): void {
    this.deletions.set(deletion.key, deletion)
    this.totals.deletionBytes += deletion.bytes
  }

  removeDeletion(key: string): void {
    this.totals.deletionBytes -= this.deletions.get(key)?.bytes ?? 0
    this.deletions.delete(key)
  }

  /**
   * Makes a restored or copied cluster use another bucket folder. `folder` must be new or ''. The old folder and its
   * pending deletions belong to the original cluster. Existing objects count as `borrowed` until they are copied to the
   * new folder.
   */
  leaveFolder(folder = ''): void {
    const { totals } = this
    this.folder = folder
    this.claim = undefined
    this.deletions.clear()
    totals.deletionBytes = 0
    this.#lostElsewhere = totals.lost
    totals.borrowed = totals.objects - (this.#state.rules.hasClaims ? 0 : totals.lost)
  }
}
