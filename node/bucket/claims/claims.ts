/**
 * Checks that this node uses the cluster's object store, and that no other cluster writes to the cluster's folder. Both
 * follow from the folder's *claims*: marker objects with which a cluster records its ownership (ADR 53).
 */

import { firstSorted } from '../../../wire/collections/first-sorted.ts'
import { MeshError } from '../../../wire/errors.ts'
import { pause } from '../../base/clock.ts'
import type { BucketIdentity } from '../../machine/index.ts'
import { asBucketError, BucketError, errorOf, type ObjectStore } from '../store.ts'
import {
  type ComparedClaims,
  compareClaims,
  describeStore,
  type FolderOptions,
  findClaim,
  followsLastClaim,
  otherStoreText,
  reaches,
} from './folder.ts'

/** If the leader is this late in writing the cluster's ownership marker (claim), a follower writes it. */
export const TAKEOVER_MS = 10_000
/** How long `confirmOwner` waits for the cluster to write its ownership marker (claim). */
const CLAIM_WAIT_MS = 2 * TAKEOVER_MS
const POLL_MS = 200
/**
 * The maximum number of attempts to check who owns the cluster's folder. The check is repeated if the cluster's bucket
 * or ownership marker changes while it runs.
 */
const COMPARISONS_MAX = 8
/**
 * A cluster without an ownership marker recognizes its object store by looking for this many of its newest objects. An
 * outdated copy of the bucket has none of these objects.
 */
const NEWEST_OBJECTS = 3

export interface ClaimsOptions extends FolderOptions {
  /**
   * Called when a check first confirms that this node uses the cluster's object store: after the node's start, and
   * again after each change of the store.
   */
  readonly onStoreChanged: () => void
}

export interface Comparison extends ComparedClaims, BucketIdentity {
  readonly hasLastClaim: boolean
  /** Whether this node reaches the cluster's own object store, and no other cluster has claimed the folder. */
  readonly isOwner: boolean
}

/**
 * Whether this node is connected to the cluster's object store (`ours`) or to a different store. The last check of the
 * ownership markers (claims) in the store decides this.
 */
type StoreState =
  { readonly kind: 'unknown' } | { readonly kind: 'other' } | { readonly kind: 'ours'; readonly bucket: string }

export class Claims {
  /**
   * The error text of the last ownership check, if the check failed or found that this node uses the wrong object
   * store.
   */
  problem: string | undefined
  /** Whether the next periodic ownership check must run at once, without waiting for its interval. */
  isInDoubt = false
  readonly #options: ClaimsOptions
  /** The result of the last check of the claims, if it found that the folder belongs to this cluster alone. */
  #owned: Comparison | undefined
  #store: StoreState = { kind: 'unknown' }

  constructor(options: ClaimsOptions) {
    this.#options = options
  }

  /** Whether the cluster was its bucket folder's sole owner at the last check. */
  get isOwner(): boolean {
    return this.#owned !== undefined && this.isPresent(this.#owned)
  }

  /** Whether the last check of the claims found that this node reaches a different object store than the cluster's. */
  get isOtherStore(): boolean {
    return this.#store.kind === 'other'
  }

  /** Rejects with BucketError unless the object store has the cluster's ownership marker. Works without a leader. */
  async confirmStore(): Promise<void> {
    if (this.isOtherStore) throw new BucketError(this.problem!)
    await findClaim(this.#options, this.identity()).catch((error: unknown) => {
      this.isInDoubt = true
      throw error
    })
  }

  /** Checks now that the cluster is the sole owner of its folder in the bucket. Rejects with BucketError if not. */
  async confirmOwner(): Promise<void> {
    const { clock, signal } = this.#options
    const deadlineMs = clock.now() + CLAIM_WAIT_MS
    for (; !signal.aborted && clock.now() < deadlineMs; await pause(clock, POLL_MS, signal)) {
      if ((await this.compare().catch(rejectAsBucketError)).isOwner) return
    }
    throw new BucketError(this.problem ?? 'the cluster has not claimed a folder in the bucket yet')
  }

  /** Called when the cluster's bucket or folder changes. */
  reset(): void {
    this.problem = undefined
    this.#store = { kind: 'unknown' }
  }

  /**
   * Checks who owns the cluster's folder. Rejects with BucketError if this node uses the wrong object store, and with
   * MeshError if the cluster's bucket or ownership marker changes during every attempt.
   */
  async compare(): Promise<Comparison> {
    for (let tries = 0; tries < COMPARISONS_MAX; tries++) {
      const comparison = await this.#compareOnce()
      if (comparison !== undefined) return comparison
    }
    throw new MeshError('Conflict', "the cluster's bucket or claim has changed during each comparison")
  }

  /** One attempt to check who owns the folder. Returns undefined if the cluster's bucket or claim changed meanwhile. */
  async #compareOnce(): Promise<Comparison | undefined> {
    await this.#options.catchUp()
    const identity = this.identity()
    const claims = await compareClaims(this.#options, identity)
    const hasLastClaim = reaches(claims.own, identity.claim)
    const isOwner = hasLastClaim && !claims.isShared
    const comparison = { ...identity, ...claims, hasLastClaim, isOwner }
    if (!isOwner) this.#owned = undefined
    const problem = hasLastClaim ? undefined : await this.#problemWith(comparison)
    const hasNewClaim = !hasLastClaim && identity.claim?.name !== this.identity().claim?.name
    if (!this.isPresent(identity) || hasNewClaim) return undefined
    if (problem !== undefined) {
      if (!this.isOtherStore) this.#options.logger.error("this node's store is not that of its cluster", { problem })
      this.#store = { kind: 'other' }
      this.problem = problem
      throw new BucketError(problem)
    }
    if (!isOwner) return comparison
    const hasChanged = this.#store.kind !== 'ours' || this.#store.bucket !== identity.name
    this.#owned = comparison
    this.#store = { kind: 'ours', bucket: identity.name }
    this.problem = undefined
    if (hasChanged) this.#options.onStoreChanged()
    return comparison
  }

  /**
   * Decides whether an object store may be used although it lacks the cluster's last ownership marker. Returns the
   * reason against it, or undefined if it may be used.
   */
  async #problemWith(comparison: Comparison): Promise<string | undefined> {
    const options = this.#options
    if (comparison.claim !== undefined) {
      const isTakenOver = await followsLastClaim(options, comparison, comparison.foreign)
      return isTakenOver ? undefined : otherStoreText(options, comparison)
    }
    const all = options.machine.bucket.offloaded()
    const newest = firstSorted(
      all,
      NEWEST_OBJECTS,
      (a, b) => b.index - a.index,
      ({ object }) => !object.isLost,
    )
    for (const { object } of newest) {
      const error = await errorOf(options.store(comparison.name).get(object.key, 0, 1, options.signal))
      if (error === undefined) return undefined
      if (!error.isDamage) throw error
    }
    if (newest.length === 0) return undefined
    return (
      `${describeStore(options, comparison.name)} lacks the cluster's newest objects, so it may be another store, and this ` +
      'node changes nothing there. Correct the endpoint, or run meshmq bucket set if it is right'
    )
  }

  identity(): BucketIdentity {
    const { name, path, claim } = this.#options.machine.bucket.current!
    return { name, path, claim }
  }

  isPresent({ name, path }: BucketIdentity): boolean {
    const present = this.#options.machine.bucket.current!
    return name === present.name && path === present.path
  }
}

function rejectAsBucketError(error: unknown): never {
  throw error instanceof MeshError ? new BucketError(`the claims cannot be compared: ${error.message}`) : error
}

/**
 * Wraps the object store for readers. Unless the store is known to be the cluster's own, a missing object is not
 * reported as lost, so that readers do not skip its messages.
 */
export function storeForReads(store: ObjectStore, claims: Claims): ObjectStore {
  if (claims.isOwner) return store
  const get: ObjectStore['get'] = (...request) =>
    store.get(...request).catch((error: unknown) => {
      const { isDamage, message } = asBucketError(error)
      throw isDamage ? new BucketError(claims.isOtherStore ? claims.problem! : message) : error
    })
  return { ...store, get }
}
