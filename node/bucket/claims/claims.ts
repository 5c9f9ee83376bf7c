/**
 * Decides whether this node's store is the cluster's, and whether the cluster is the only writer of its folder (ADR 59).
 * It renews the cluster's claim, and moves the cluster to a new folder if another cluster has claimed the present one.
 */

import { firstSorted } from '../../../wire/collections/first-sorted.ts'
import { MeshError } from '../../../wire/errors.ts'
import { bucketUrlOf } from '../../../wire/model/management/bucket.ts'
import { pause } from '../../base/clock.ts'
import type { BucketIdentity, Claim } from '../../machine/index.ts'
import { forEachAtOnce, proposeUntil } from '../context.ts'
import { asBucketError, BucketError, type ObjectStore } from '../store.ts'
import {
  type ComparedClaims,
  compareClaims,
  describeStore,
  type FolderOptions,
  findClaim,
  followsLastClaim,
  otherStoreText,
  reaches,
  writeClaim,
} from './folder.ts'

const INTERVAL_MS_MAX = 300_000
const INTERVALS_PER_DELAY = 8
/** The interval of the comparisons while the folder is not the cluster's. */
const RETRY_MS = 1_500
/** A follower writes a claim that the leader should have written this long ago. */
const TAKEOVER_MS = 10_000
/** How long a caller waits for a claim that is due. */
const CLAIM_WAIT_MS = 2 * TAKEOVER_MS
const POLL_MS = 200
/** A replica of the bucket may get a deletion before the next claim, so several claims stay. */
const FORMER_CLAIMS_KEPT = 2
const DELETIONS_MAX = 1_024
const REQUESTS_MAX = 8
/** For a first claim, the store must have one of so many newest objects. An older copy of the bucket lacks them. */
const NEWEST_OBJECTS = 3

export interface ClaimsOptions extends FolderOptions {
  readonly isLeader: () => boolean
  /** Rejects with BucketError unless a majority of the members reach this node's store. */
  readonly confirmAgreement: () => Promise<void>
  /** Called when this node first finds its store to be the cluster's, after its start or after a change of the store. */
  readonly onStoreChanged: () => void
}

interface Comparison extends ComparedClaims, BucketIdentity {
  readonly hasLastClaim: boolean
}

/** How often claims and notices are read and renewed. The cluster must notice a copy long before that may delete. */
export function claimIntervalOf({ deleteAfterMs }: { readonly deleteAfterMs: number }): number {
  return Math.min(INTERVAL_MS_MAX, deleteAfterMs / INTERVALS_PER_DELAY)
}

export class Claims {
  /** Why the store is not the cluster's, or why the last comparison has failed. */
  problem: string | undefined
  readonly #options: ClaimsOptions
  /** The folder that the last comparison has found to be the cluster's alone. */
  #owned: Comparison | undefined
  /** The bucket of the last successful comparison, or empty after one that has found another store. */
  #formerBucket: string | undefined
  /** When the last periodic comparison began, and the state that it saw. */
  #checked = { atMs: Number.NEGATIVE_INFINITY, stateKey: '' }
  /** When this node first saw the state's present claim. */
  #seen: { readonly claim: Claim | undefined; readonly atMs: number }
  #unownedSinceMs: number | undefined

  constructor(options: ClaimsOptions) {
    this.#options = options
    this.#seen = { claim: undefined, atMs: options.clock.now() }
  }

  /** Whether the store and the folder were the cluster's at the last comparison. Always true below machine version 7. */
  get isOwner(): boolean {
    return !this.#options.machine.bucket.hasClaims || (this.#owned !== undefined && this.#isPresent(this.#owned))
  }

  /** Whether the last comparison has found a store that is not the cluster's. */
  get isOtherStore(): boolean {
    return this.#formerBucket === ''
  }

  /** Rejects with BucketError unless the store has the cluster's claim now. It needs no leader. */
  async confirmStore(): Promise<void> {
    const { bucket } = this.#options.machine
    if (!bucket.hasClaims) return
    if (this.isOtherStore) throw new BucketError(this.problem!)
    await findClaim(this.#options, this.#identity()).catch((error: unknown) => {
      this.#checked.stateKey = ''
      throw error
    })
  }

  /** Rejects with BucketError unless the store is the cluster's now, and no other cluster has claimed the folder. */
  async confirmOwner(): Promise<void> {
    const { clock, machine, signal } = this.#options
    if (!machine.bucket.hasClaims) await this.#refuseAnyClaim().catch(rejectAsBucketError)
    if (!machine.bucket.hasClaims) return
    const deadlineMs = clock.now() + CLAIM_WAIT_MS
    for (; !signal.aborted && clock.now() < deadlineMs; await pause(clock, POLL_MS, signal)) {
      const comparison = await this.#compare().catch(rejectAsBucketError)
      if (comparison === this.#owned) return
    }
    throw new BucketError(this.problem ?? 'the cluster has not claimed a folder in the bucket yet')
  }

  /** Forgets the problems of the former bucket or folder. */
  reset(): void {
    this.problem = undefined
    this.#formerBucket = undefined
  }

  /** Call it once a second, while there is a leader. */
  async check(): Promise<void> {
    const { clock, logger, machine, signal } = this.#options
    if (!machine.bucket.hasClaims) return
    const [bucket, nowMs] = [machine.bucket.current!, clock.now()]
    if (bucket.claim?.name !== this.#seen.claim?.name) this.#seen = { claim: bucket.claim, atMs: nowMs }
    const stateKey = `${bucket.name} ${bucket.path} ${machine.lastTerms(1)[0]?.firstMs} ${this.isOwner || bucket.claim?.name}`
    const intervalMs = this.isOwner && this.problem === undefined ? claimIntervalOf(bucket) : RETRY_MS
    const isRenewalDue = this.isOwner && this.problem === undefined && this.#isRenewalDue()
    if (stateKey === this.#checked.stateKey && nowMs - this.#checked.atMs < intervalMs && !isRenewalDue) return
    this.#checked = { atMs: nowMs, stateKey }
    const identity = this.#identity()
    try {
      await this.#maintain()
      this.problem = undefined
    } catch (error) {
      // Without a quorum the comparison says nothing about the store, and nor does that of a former bucket.
      if (error instanceof MeshError || (error instanceof BucketError && !this.#isPresent(identity)))
        this.#checked.stateKey = ''
      else {
        const { message } = asBucketError(error)
        if (this.problem === undefined && !signal.aborted)
          logger.error('this node cannot confirm that the bucket belongs to its cluster', { problem: message })
        this.problem = message
      }
    }
  }

  /** A cluster below machine version 7 writes no claims. So a claim means that it runs on an older copy of its data. */
  async #refuseAnyClaim(): Promise<void> {
    const identity = this.#identity()
    const { isShared } = await compareClaims(this.#options, identity)
    if (!isShared || this.#options.machine.bucket.hasClaims) return
    throw new BucketError(
      `another cluster has claimed the folder ${identity.path}, so this one is a copy or was rolled back, and deletes ` +
        'nothing. It takes a folder of its own after meshmq cluster upgrade',
    )
  }

  async #maintain(): Promise<void> {
    const { clock, confirmAgreement, isLeader, logger, uniqueName } = this.#options
    const comparison = await this.#compare()
    if (comparison === this.#owned) {
      if (this.#isRenewalDue() && (await this.#claim(comparison))) await this.#deleteFormerClaims(comparison)
      return
    }
    this.#unownedSinceMs ??= clock.now()
    if (!isLeader() && clock.now() - this.#unownedSinceMs < TAKEOVER_MS) return
    if (!comparison.hasLastClaim) await confirmAgreement()
    if (!(await this.#claim(comparison, comparison.isShared ? uniqueName() : undefined))) return
    if (comparison.isShared) {
      const what = 'this cluster is a copy of another one, or was rolled back: it copies its objects into a new folder'
      logger.warn(what, { from: comparison.path, to: this.#identity().path })
    }
    await this.#compare()
  }

  #isRenewalDue(): boolean {
    const { clock, isLeader, machine } = this.#options
    const bucket = machine.bucket.current!
    const [ageMs, intervalMs] = [clock.now() - this.#seen.atMs, claimIntervalOf(bucket)]
    if (bucket.claim?.name !== this.#seen.claim?.name) return false
    if (!isLeader()) return ageMs >= 2 * intervalMs + TAKEOVER_MS
    return ageMs >= intervalMs || bucket.claim?.termFirstMs !== machine.lastTerms(1)[0]?.firstMs
  }

  /** Sets `#owned` to the result if the folder is the cluster's alone. Rejects with BucketError for another store. */
  async #compare(): Promise<Comparison> {
    await this.#options.catchUp()
    const identity = this.#identity()
    const claims = await compareClaims(this.#options, identity)
    const comparison = { ...identity, ...claims, hasLastClaim: reaches(claims.own, identity.claim) }
    const isOwner = comparison.hasLastClaim && !claims.isShared
    if (!isOwner) this.#owned = undefined
    const problem = comparison.hasLastClaim ? undefined : await this.#problemWith(comparison)
    const hasNewClaim = !comparison.hasLastClaim && identity.claim?.name !== this.#identity().claim?.name
    if (!this.#isPresent(identity) || hasNewClaim) return await this.#compare()
    if (problem !== undefined) {
      if (!this.isOtherStore) this.#options.logger.error("this node's store is not that of its cluster", { problem })
      this.#formerBucket = ''
      this.problem = problem
      throw new BucketError(problem)
    }
    if (!isOwner) return comparison
    const hasChanged = this.#formerBucket !== identity.name
    this.#owned = comparison
    this.#formerBucket = identity.name
    this.#unownedSinceMs = undefined
    this.problem = undefined
    if (hasChanged) this.#options.onStoreChanged()
    return comparison
  }

  /** Returns why a store without the cluster's last claim may not be claimed, if there is a reason. */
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
      const reading = options.store(comparison.name).get(object.key, 0, 1, options.signal)
      const error = await reading.then(() => undefined, asBucketError)
      if (error === undefined) return undefined
      if (!error.isDamage) throw error
    }
    if (newest.length === 0) return undefined
    return (
      `${describeStore(options, comparison.name)} lacks the cluster's newest objects, so it may be another store, and this ` +
      'node changes nothing there. Correct the endpoint, or run meshmq bucket set if it is right'
    )
  }

  /** Writes a claim, into `newFolder` if that is given. Resolves with true when the state has recorded it. */
  async #claim(comparison: Comparison, newFolder?: string): Promise<boolean> {
    const { clock, machine } = this.#options
    if (!this.#isPresent(comparison)) return false
    const { name, prefix, folder: formerFolder, claim: former } = machine.bucket.current!
    const [url, folder] = [bucketUrlOf({ name, prefix }), newFolder ?? formerFolder]
    const claim = await writeClaim(this.#options, { name, path: `${prefix}${folder}/` })
    const command = { type: 'claimWritten', url, formerFolder, folder, claim } as const
    const isOver = () =>
      !this.#isPresent(comparison) || (newFolder === undefined && this.#identity().claim?.name !== former?.name)
    await proposeUntil(this.#options, command, isOver, clock.now() + TAKEOVER_MS)
    const present = machine.bucket.current!
    this.#seen = { claim: present.claim, atMs: this.#checked.atMs }
    return present.name === name && present.folder === folder && present.claim?.name === claim
  }

  async #deleteFormerClaims({ name, path, own }: Comparison): Promise<void> {
    const { signal, store } = this.#options
    const former = own.slice(0, -FORMER_CLAIMS_KEPT).slice(0, DELETIONS_MAX)
    await forEachAtOnce(former, REQUESTS_MAX, (claim) => store(name).delete(path + claim.name, signal))
  }

  #identity(): BucketIdentity {
    const { name, path, claim } = this.#options.machine.bucket.current!
    return { name, path, claim }
  }

  #isPresent({ name, path }: BucketIdentity): boolean {
    const present = this.#options.machine.bucket.current!
    return name === present.name && path === present.path
  }
}

function rejectAsBucketError(error: unknown): never {
  throw error instanceof MeshError ? new BucketError(`the claims cannot be compared: ${error.message}`) : error
}

/** An object that another store lacks is not lost, so readers must not skip its messages. */
export function storeForReads(store: ObjectStore, claims: Claims): ObjectStore {
  if (claims.isOwner) return store
  const get: ObjectStore['get'] = (...request) =>
    store.get(...request).catch((error: unknown) => {
      const { isDamage, message } = asBucketError(error)
      throw isDamage ? new BucketError(claims.isOtherStore ? claims.problem! : message) : error
    })
  return { ...store, get }
}
