/** Verifies the bucket's objects, on request and once a day, and records which of them are damaged. */
import { pause } from '../../base/clock.ts'
import type { OffloadedSegment } from '../../machine/index.ts'
import type { Claims } from '../claims/claims.ts'
import type { BucketContext } from '../context.ts'
import { Failures } from '../failures.ts'
import { asBucketError, type BucketError, errorOf } from '../store.ts'
import { findMissing } from './missing.ts'
import type { Verdicts } from './verdicts.ts'
import { type Extent, verifyObject } from './verify-object.ts'

export const FIRST_PASS_MS = 600_000
const PASS_INTERVAL_MS = 86_400_000
const OBJECT_PAUSE_MS = 100
/**
 * The maximum number of unreadable objects that are retried between daily verifications. A few failing retries suffice
 * to keep the alarm on.
 */
const UNREADABLE_MAX = 16
/** The key in `failures` for an error during the search for missing objects. */
const SEARCH = ''

export interface VerifierOptions extends BucketContext {
  readonly verdicts: Verdicts
  readonly claims: Pick<Claims, 'isOtherStore'>
}

export class Verifier {
  readonly failures: Failures
  readonly #options: VerifierOptions
  /**
   * The keys of the objects that the daily verification was not allowed to read, for example because they are archived.
   */
  readonly #unreadable = new Set<string>()
  #isSearchDue = false

  constructor(options: VerifierOptions) {
    this.#options = options
    this.failures = new Failures(options, 'an object in the bucket cannot be read')
  }

  /** Verifies the segment's object, and resolves with its error, if any. A damaged object is always read in full. */
  async verify(segment: OffloadedSegment, wanted: Extent): Promise<BucketError | undefined> {
    const { verdicts } = this.#options
    const extent = verdicts.isFaulty(segment) ? 'full' : wanted
    const error = await errorOf(verifyObject(this.#options, segment, extent))
    if (error !== undefined) verdicts.noteError(segment, error)
    else if (extent === 'full') verdicts.noteIntact(segment)
    return error
  }

  /** Schedules a search for missing objects. Called when the node may be connected to a different object store. */
  searchSoon(): void {
    this.#isSearchDue = true
  }

  async check(): Promise<void> {
    if (this.#isSearchDue && this.failures.mayTry(SEARCH)) await this.#search()
    for (const key of this.#unreadable) if (this.failures.mayTry(key)) await this.#visit(key)
    this.failures.keep((key) => this.#unreadable.has(key) || (key === SEARCH && this.#isSearchDue))
  }

  async #search(): Promise<void> {
    this.#isSearchDue = false
    try {
      const { bucket } = this.#options.machine
      const missing = await findMissing(this.#options, bucket.current!.name, bucket.offloaded())
      for (const { object } of missing) await this.#visit(object.key)
    } catch (error) {
      this.#isSearchDue = true
      this.failures.add(SEARCH, asBucketError(error))
    }
  }

  async #visit(key: string): Promise<void> {
    const { claims, machine, verdicts } = this.#options
    const segment = claims.isOtherStore ? undefined : machine.bucket.segmentOf(key)
    // Skip an object that is known to be damaged, since the uploader verifies it again anyway. Do not skip it if an
    // operator has accepted its loss.
    const isSkipped = segment === undefined || (verdicts.isFaulty(segment) && !segment.object.isLost)
    const error = isSkipped ? undefined : await this.verify(segment, 'ends')
    if (error === undefined || error.isDamage) this.#unreadable.delete(key)
    else if (this.#unreadable.has(key) || this.#unreadable.size < UNREADABLE_MAX) {
      this.#unreadable.add(key)
      this.failures.add(key, error)
    }
  }

  /**
   * Verifies each object once a day. `start` is a random fraction that says where in the list of objects to begin, so
   * that a node which restarts often does not always verify the same objects.
   */
  async runPasses(start: number): Promise<void> {
    const { clock, machine, signal } = this.#options
    await pause(clock, FIRST_PASS_MS, signal)
    while (!signal.aborted) {
      const [segments, nextMs] = [machine.bucket.offloaded(), clock.now() + PASS_INTERVAL_MS]
      for (let i = 0; i < segments.length && !signal.aborted; i++) {
        await this.#visit(segments[(Math.floor(start * segments.length) + i) % segments.length]!.object.key)
        await pause(clock, OBJECT_PAUSE_MS, signal)
      }
      await pause(clock, Math.max(FIRST_PASS_MS, nextMs - clock.now()), signal)
    }
  }
}
