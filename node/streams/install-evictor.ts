/**
 * Frees disk space for a checkpoint install on a full disk. It removes the local files of segments that the new
 * checkpoint lists as offloaded. A local file may be the last good copy, so the segment's object in the bucket is
 * verified first. node/bucket/evictor.ts cannot do this job, because the state machine does not know these objects yet.
 */
import type { Clock } from '../../raft/index.ts'
import { atMostEvery, within } from '../base/clock.ts'
import type { Logger } from '../logging/logger.ts'
import type { BucketIdentity, OffloadedSegment } from '../machine/index.ts'
import type { PageStore } from './page-store.ts'

/**
 * How long a checkpoint install waits for local files to be verified against the bucket and evicted. After that, the
 * evictions continue in the background.
 */
const WAIT_MS = 5_000
/** The delay before evicting local files is retried after a bucket object could not be verified. */
const RETRY_MS = 5_000
const LOG_MS = 60_000
const REQUESTS_MAX = 4

export interface InstallEvictorOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly pages: Pick<PageStore, 'has' | 'remove'>
  /** Verifies the segment's object in the cluster's own object store. Resolves with the error, if any. */
  readonly verifyObject: (bucket: BucketIdentity, segment: OffloadedSegment) => Promise<Error | undefined>
  readonly onFatal: (error: unknown) => void
}

export interface Eviction {
  readonly bucket: BucketIdentity
  readonly segments: readonly OffloadedSegment[]
  /**
   * Whether a local segment file may be removed. This is checked again after the segment's object in the bucket is
   * verified, since the checkpoint install may have ended meanwhile.
   */
  readonly mayRemove: (name: string) => boolean
}

export class InstallEvictor {
  readonly #options: InstallEvictorOptions
  readonly #log: (problem: string) => void
  #pass: Promise<boolean> | undefined
  #retryAtMs = Number.NEGATIVE_INFINITY

  constructor(options: InstallEvictorOptions) {
    this.#options = options
    this.#log = atMostEvery(options.clock, LOG_MS, (problem: string) =>
      options.logger.warn('a local segment is kept, since its object cannot be verified', { problem }),
    )
  }

  /** Resolves with true if a file was removed. Concurrent calls share one pass over the segments. */
  async evict(eviction: Eviction): Promise<boolean> {
    const { clock } = this.#options
    if (eviction.segments.length === 0 || clock.now() < this.#retryAtMs) return false
    this.#pass ??= this.#run(eviction).finally(() => {
      this.#pass = undefined
    })
    return (await within(clock, WAIT_MS, this.#pass)) ?? false
  }

  async #run({ bucket, segments, mayRemove }: Eviction): Promise<boolean> {
    const { clock, onFatal, pages, verifyObject } = this.#options
    const left = segments.values()
    let hasRemoved = false
    const work = async () => {
      for (const segment of left) {
        if (!pages.has(segment.name) || !mayRemove(segment.name)) continue
        const error = await verifyObject(bucket, segment)
        if (!mayRemove(segment.name)) continue
        if (error === undefined) {
          await pages.remove(segment.name)
          hasRemoved = true
        } else {
          this.#retryAtMs = clock.now() + RETRY_MS
          this.#log(error.message)
        }
      }
    }
    await Promise.all(Array.from({ length: REQUESTS_MAX }, work)).catch(onFatal)
    return hasRemoved
  }
}
