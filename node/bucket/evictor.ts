/**
 * Removes the local files of offloaded segments, the oldest first, while they exceed `bucket.localBytes` or the disk is
 * full. A local file may be the last good copy, so its object in the bucket is verified in full before the file is
 * removed.
 */
import { inSlices } from '../base/time-slice.ts'
import { isOffloaded, type OffloadedSegment, PAGE_BYTES } from '../machine/index.ts'
import type { StreamSegments } from '../streams/segments.ts'
import type { Verdicts } from './checks/verdicts.ts'
import type { Verifier } from './checks/verifier.ts'
import type { Claims } from './claims/claims.ts'
import { type BucketContext, forEachAtOnce } from './context.ts'
import { Failures } from './failures.ts'
import { asBucketError } from './store.ts'

const LOCAL_BYTES = 10 * 1024 ** 3
/** While the disk is full, each eviction round removes about this many bytes of local segment files. */
const FULL_DISK_BYTES = 512 * 1024 * 1024
const FILES_PER_CHECK = 512
const REQUESTS_MAX = 4
/** The least time between two checkpoints that are made only to allow an eviction. */
const CHECKPOINT_MS = 5_000

export interface EvictorOptions extends BucketContext {
  readonly localBytes: number | undefined
  readonly segments: Pick<StreamSegments, 'pages' | 'evictable' | 'knowsLocalCopies'>
  readonly claims: Pick<Claims, 'confirmStore'>
  readonly verdicts: Verdicts
  readonly verifier: Verifier
  readonly isDiskFull: () => boolean
  readonly makeCheckpoint: () => void
}

export class Evictor {
  readonly failures: Failures
  /** The size of the local copies of offloaded segments, as of the last check. */
  localBytes = 0
  readonly #options: EvictorOptions
  #checkpointMs = Number.NEGATIVE_INFINITY

  constructor(options: EvictorOptions) {
    this.#options = options
    this.failures = new Failures(options, 'a local segment is kept, since its object cannot be verified')
  }

  async check(): Promise<void> {
    const { claims, clock, isDiskFull, localBytes = LOCAL_BYTES, makeCheckpoint, segments } = this.#options
    if (!segments.knowsLocalCopies) return
    const copies = await this.#localCopies()
    this.localBytes = copies.reduce((sum, { pages }) => sum + pages * PAGE_BYTES, 0)
    const isFull = isDiskFull() || segments.pages.isOutOfSpace
    const excess = Math.max(this.localBytes - localBytes, isFull ? FULL_DISK_BYTES : 0)
    this.failures.keep((name) => excess > 0 && segments.pages.has(name))
    const chosen = excess > 0 ? this.#choose(copies, excess, isFull) : []
    if (chosen.length === 0) return
    const { allowed, needsCheckpoint } = segments.evictable(chosen, isFull)
    if (needsCheckpoint && clock.now() - this.#checkpointMs >= CHECKPOINT_MS) {
      this.#checkpointMs = clock.now()
      makeCheckpoint()
    }
    // Evict only if the object store has the cluster's ownership marker. If it has not, `Claims` reports the problem.
    if (allowed.length === 0 || (await claims.confirmStore().catch(asBucketError))) return
    await forEachAtOnce(allowed, REQUESTS_MAX, (segment) => this.#evict(segment))
  }

  async #localCopies(): Promise<OffloadedSegment[]> {
    const { clock, machine, segments } = this.#options
    const copies: OffloadedSegment[] = []
    await inSlices(clock, segments.pages.names(), (name) => {
      const segment = machine.bucket.segment(name)
      if (isOffloaded(segment)) copies.push(segment)
    })
    return copies
  }

  #choose(copies: OffloadedSegment[], excess: number, isDiskFull: boolean): OffloadedSegment[] {
    const { machine, verdicts } = this.#options
    const chosen: OffloadedSegment[] = []
    let left = excess
    for (const segment of copies.sort((a, b) => a.lastMs - b.lastMs || a.first - b.first)) {
      if (left <= 0 || chosen.length === FILES_PER_CHECK) break
      if (verdicts.isFaulty(segment) || !this.failures.mayTry(segment.name)) continue
      // A borrowed object belongs to another cluster, which may delete it. So keep the local file unless the disk is
      // full.
      if (!isDiskFull && machine.bucket.current!.isBorrowed(segment.object)) continue
      chosen.push(segment)
      left -= segment.pages * PAGE_BYTES
    }
    return chosen
  }

  async #evict(segment: OffloadedSegment): Promise<void> {
    const { machine, segments, verdicts, verifier } = this.#options
    const { name: bucket } = machine.bucket.current!
    const error = await verifier.verify(segment, 'checksums')
    if (error !== undefined) return error.isDamage ? undefined : this.failures.add(segment.name, error)
    const isPresent =
      machine.bucket.segmentOf(segment.object.key) !== undefined && machine.bucket.current!.name === bucket
    if (!isPresent || verdicts.isFaulty(segment)) return
    await segments.pages.remove(segment.name)
    this.localBytes -= segment.pages * PAGE_BYTES
  }
}
