/**
 * Periodically checks the claims (ownership markers) in the cluster's folder of the bucket (ADR 53). It renews the
 * cluster's claim, and moves the cluster to a new folder if another cluster has claimed the present one.
 */

import { MeshError } from '../../../wire/errors.ts'
import { TERMS_KEPT_MAX } from '../../../wire/model/links/term-history.ts'
import { bucketUrlOf } from '../../../wire/model/management/bucket.ts'
import type { Claim } from '../../machine/index.ts'
import { forEachAtOnce, proposeUntil } from '../context.ts'
import { asBucketError, BucketError } from '../store.ts'
import { type Claims, type Comparison, TAKEOVER_MS } from './claims.ts'
import { type FolderOptions, writeClaim } from './folder.ts'

const INTERVAL_MS_MAX = 300_000
const INTERVALS_PER_DELAY = 8
/** The interval between ownership checks while the cluster is not confirmed as the owner of its bucket folder. */
const RETRY_MS = 1_500
/**
 * For this many intervals after its start, a node renews no claim. It may run on a copy of a running cluster's data.
 * That cluster renews its claim within one interval, and so keeps the folder.
 */
const STARTUP_INTERVALS = 2
/**
 * How many old ownership markers are kept. A replica of the bucket may apply the deletion of an old marker before it
 * receives the new marker, and would then have none.
 */
const FORMER_CLAIMS_KEPT = 2
const DELETIONS_MAX = 1_024
const REQUESTS_MAX = 8

export interface ClaimerOptions extends FolderOptions {
  readonly claims: Claims
  readonly isLeader: () => boolean
  /** Rejects with BucketError unless a majority of the members use the same object store as this node. */
  readonly confirmAgreement: () => Promise<void>
}

/**
 * Returns the interval at which the ownership and `borrowed-by` markers in the bucket are read and renewed. It is much
 * shorter than `deleteAfterMs`. So if a copy of this cluster uses the same folder, that is noticed long before the copy
 * may delete objects.
 */
export function claimIntervalOf({ deleteAfterMs }: { readonly deleteAfterMs: number }): number {
  return Math.min(INTERVAL_MS_MAX, deleteAfterMs / INTERVALS_PER_DELAY)
}

export class Claimer {
  readonly #options: ClaimerOptions
  /** When the last periodic ownership check began, and a summary of the bucket's state at that time. */
  #checked = { atMs: Number.NEGATIVE_INFINITY, stateKey: '' }
  /** The cluster's current ownership marker (claim) in its folder, and when this node first saw it. */
  #seen: { readonly claim: Claim | undefined; readonly atMs: number }
  #unownedSinceMs: number | undefined
  readonly #startedMs: number

  constructor(options: ClaimerOptions) {
    this.#options = options
    this.#startedMs = options.clock.now()
    this.#seen = { claim: undefined, atMs: options.clock.now() }
  }

  /** Checks and renews the cluster's ownership of its folder when due. Call it each second while there is a leader. */
  async check(): Promise<void> {
    const { claims, clock, logger, machine, signal } = this.#options
    const [bucket, nowMs] = [machine.bucket.current!, clock.now()]
    if (bucket.claim?.name !== this.#seen.claim?.name) this.#seen = { claim: bucket.claim, atMs: nowMs }
    const stateKey = `${bucket.name} ${bucket.path} ${machine.lastTerms(1)[0]?.firstMs} ${claims.isOwner || bucket.claim?.name}`
    const isSettled = claims.isOwner && claims.problem === undefined
    const intervalMs = isSettled ? claimIntervalOf(bucket) : RETRY_MS
    const isRenewalDue = isSettled && this.#isRenewalDue()
    const isDue = claims.isInDoubt || stateKey !== this.#checked.stateKey || nowMs - this.#checked.atMs >= intervalMs
    if (!isDue && !isRenewalDue) return
    claims.isInDoubt = false
    this.#checked = { atMs: nowMs, stateKey }
    const identity = claims.identity()
    try {
      await this.#maintain()
      claims.problem = undefined
    } catch (error) {
      // The ownership check may have failed for lack of a quorum, or because the cluster's bucket has changed
      // meanwhile. In these cases, repeat the check without reporting an error.
      if (error instanceof MeshError || (error instanceof BucketError && !claims.isPresent(identity)))
        claims.isInDoubt = true
      else {
        const { message } = asBucketError(error)
        if (claims.problem === undefined && !signal.aborted)
          logger.error('this node cannot confirm that the bucket belongs to its cluster', { problem: message })
        claims.problem = message
      }
    }
  }

  async #maintain(): Promise<void> {
    const { claims, clock, confirmAgreement, isLeader, logger, uniqueName } = this.#options
    const comparison = await claims.compare()
    if (comparison.isOwner) {
      this.#unownedSinceMs = undefined
      if (this.#isRenewalDue() && (await this.#claim(comparison))) await this.#deleteFormerClaims(comparison)
      return
    }
    this.#unownedSinceMs ??= clock.now()
    if (!isLeader() && clock.now() - this.#unownedSinceMs < TAKEOVER_MS) return
    if (!comparison.hasLastClaim) await confirmAgreement()
    if (!(await this.#claim(comparison, comparison.isShared ? uniqueName() : undefined))) return
    if (comparison.isShared) {
      const what = 'this cluster is a copy of another one, or was rolled back: it copies its objects into a new folder'
      logger.warn(what, { from: comparison.path, to: claims.identity().path })
    }
    if ((await claims.compare()).isOwner) this.#unownedSinceMs = undefined
  }

  #isRenewalDue(): boolean {
    const { clock, isLeader, machine } = this.#options
    const bucket = machine.bucket.current!
    const [ageMs, intervalMs] = [clock.now() - this.#seen.atMs, claimIntervalOf(bucket)]
    if (bucket.claim?.name !== this.#seen.claim?.name || this.#yieldsToOriginal(intervalMs)) return false
    if (!isLeader()) return ageMs >= 2 * intervalMs + TAKEOVER_MS
    return ageMs >= intervalMs || bucket.claim?.termFirstMs !== machine.lastTerms(1)[0]?.firstMs
  }

  /** Earlier boots since the last claim count toward the wait, so that a cluster that restarts often still claims. */
  #yieldsToOriginal(intervalMs: number): boolean {
    const { clock, machine } = this.#options
    const waitMs = STARTUP_INTERVALS * intervalMs
    if (clock.now() - this.#startedMs >= waitMs) return false
    const terms = machine.lastTerms(TERMS_KEPT_MAX)
    const claimed = terms.findIndex(({ firstMs }) => firstMs === machine.bucket.current!.claim?.termFirstMs)
    const next = terms[claimed + 1]
    return next === undefined || terms.at(-1)!.firstMs - next.firstMs < waitMs
  }

  /** Writes an ownership marker, into `newFolder` if given. Resolves with true once the replicated state has it. */
  async #claim(comparison: Comparison, newFolder?: string): Promise<boolean> {
    const { claims, clock, machine } = this.#options
    if (!claims.isPresent(comparison)) return false
    const { name, prefix, folder: formerFolder, claim: former } = machine.bucket.current!
    const [url, folder] = [bucketUrlOf({ name, prefix }), newFolder ?? formerFolder]
    const claim = await writeClaim(this.#options, { name, path: `${prefix}${folder}/` })
    const command = { type: 'claimWritten', url, formerFolder, folder, claim } as const
    const isOver = () =>
      !claims.isPresent(comparison) || (newFolder === undefined && claims.identity().claim?.name !== former?.name)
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
}
