/**
 * Records which bucket objects this node has found damaged or intact, and replicates these findings through the log.
 * Marking an object as damaged deletes nothing: it raises an alarm, keeps the local files, and makes the uploader
 * replace the object.
 */
import { COMMAND_KEYS_MAX, type OffloadedSegment } from '../../machine/index.ts'
import type { Claims } from '../claims/claims.ts'
import { type BucketContext, proposeUntil } from '../context.ts'
import { asBucketError, BucketError } from '../store.ts'

const PROPOSAL_MS_MAX = 10_000

export interface VerdictsOptions extends BucketContext {
  readonly claims: Pick<Claims, 'confirmOwner' | 'isOtherStore'>
}

export class Verdicts {
  readonly #options: VerdictsOptions
  /**
   * The results of this node's object checks that are not replicated yet. Maps an object's key to true if the object is
   * damaged, and to false if it is intact.
   */
  readonly #findings = new Map<string, boolean>()

  constructor(options: VerdictsOptions) {
    this.#options = options
  }

  /** The number of damaged objects, without those whose loss was accepted. */
  get damagedCount(): number {
    const { bucket } = this.#options.machine
    const { faultyKeys, totals } = bucket.current!
    const found = this.#pending(true).filter((key) => !bucket.segmentOf(key)!.object.isLost)
    return faultyKeys.size - totals.lost + found.length
  }

  /** The keys of the damaged objects, including those whose loss was accepted. */
  faultyKeys(): string[] {
    return [...this.#options.machine.bucket.current!.faultyKeys, ...this.#pending(true)]
  }

  isFaulty({ object: { key } }: OffloadedSegment): boolean {
    return this.#findings.get(key) === true || this.#isRecordedAsFaulty(key)
  }

  /** Call this for each error from reading the segment's object. */
  noteError(segment: OffloadedSegment, { isDamage, message }: BucketError): void {
    const { claims, logger, machine } = this.#options
    const { key, isLost } = segment.object
    if (!isDamage || claims.isOtherStore || machine.bucket.segmentOf(key) === undefined) return
    const isKnown = this.isFaulty(segment)
    this.#findings.set(key, true)
    if (!isKnown && !isLost) logger.error('an object in the bucket is missing or damaged', { key, problem: message })
  }

  /** Call this only after the whole object was read. */
  noteIntact({ object: { key } }: OffloadedSegment): void {
    if (this.#isRecordedAsFaulty(key)) this.#findings.set(key, false)
    else this.#findings.delete(key)
  }

  /**
   * Records in the replicated state which objects this node has found damaged or intact. Rejects with BucketError if
   * that fails, or if this node uses the wrong object store.
   */
  async record(): Promise<void> {
    const { claims, clock } = this.#options
    if (this.#pending(true).length + this.#pending(false).length === 0) return
    await claims.confirmOwner().catch((error: unknown) => {
      if (claims.isOtherStore) this.#findings.clear()
      throw error
    })
    for (const isDamaged of [true, false]) {
      const all = this.#pending(isDamaged)
      for (let first = 0; first < all.length; first += COMMAND_KEYS_MAX) {
        const keys = all.slice(first, first + COMMAND_KEYS_MAX)
        const isDone = () => !keys.some((key) => this.#isPending(key, isDamaged))
        await proposeUntil(
          this.#options,
          { type: 'objectsChecked', keys, isDamaged },
          isDone,
          clock.now() + PROPOSAL_MS_MAX,
        )
        if (!isDone()) throw new BucketError('the cluster has not recorded which objects are damaged')
      }
    }
  }

  /** Call this once a second. A BucketError is ignored, since the next call retries. */
  async check(): Promise<void> {
    await this.record().catch(asBucketError)
  }

  #pending(isDamaged: boolean): string[] {
    return [...this.#findings.keys()].filter((key) => this.#isPending(key, isDamaged))
  }

  /**
   * Whether this node's finding that an object is damaged (or intact) still has to be replicated. Forgets the finding
   * if the replicated state already agrees, or if no segment uses the object any more.
   */
  #isPending(key: string, isDamaged: boolean): boolean {
    if (this.#findings.get(key) !== isDamaged) return false
    if (this.#options.machine.bucket.segmentOf(key) !== undefined && this.#isRecordedAsFaulty(key) !== isDamaged)
      return true
    this.#findings.delete(key)
    return false
  }

  #isRecordedAsFaulty(key: string): boolean {
    return this.#options.machine.bucket.current?.faultyKeys.has(key) === true
  }
}
