/** Read-only access to the bucket, and to the segments of the streams that offload to it. */
import { type BucketUsage, bucketUrlOf } from '../../../wire/model/management/bucket.ts'
import { isOffloaded, type OffloadedSegment, PAGE_BYTES, type StreamSegment } from '../base/segment.ts'
import { locateObject, locateSegment } from '../lifecycle/offloading.ts'
import type { BucketState } from '../stream/bucket.ts'
import type { Partition } from '../stream/partition.ts'
import { View } from './view.ts'

type Readable =
  | 'name'
  | 'prefix'
  | 'folder'
  | 'path'
  | 'claim'
  | 'faultyKeys'
  | 'owns'
  | 'deleteAfterMs'
  | 'deletions'
  | 'totals'
  | 'isBorrowed'
  | 'isReleasing'

export class BucketView extends View {
  /** The current metadata of the segment with this name, if its stream has `offload`. */
  readonly segment = this.query((state, name: string) => locateSegment(state, name)?.segment)
  readonly segmentOf = this.query(
    (state, key: string) => locateObject(state, key)?.segment as OffloadedSegment | undefined,
  )
  readonly placeOf = this.query((state, name: string) => {
    const found = locateSegment(state, name)
    return found && { stream: found.stream.name, partition: found.number }
  })
  /**
   * Finds the segment that contains `offset`, in the same stream as the segment `name`. `partition` defaults to the
   * partition of the segment `name`.
   */
  readonly segmentAt = this.query((state, name: string, offset: number, partition?: number) => {
    const found = locateSegment(state, name)
    return found?.stream.partitions[partition ?? found.number]?.segmentAt(offset)
  })
  readonly offsetsOfGroup = this.query(({ groups }, id: number) => {
    const { stream, cursor } = groups.get(id)!
    return stream.partitions.map((_, number) => cursor.offsetOf(number))
  })

  get current(): Readonly<Pick<BucketState, Readable>> | undefined {
    const { bucket } = this.state
    return bucket.name === '' ? undefined : bucket
  }

  usage(): BucketUsage | undefined {
    const { current } = this
    if (current === undefined) return undefined
    let [offloadedBytes, waitingBytes] = [0, 0]
    for (const { pages, offloadedPages, segments } of this.#partitions()) {
      const last = segments.at(-1)
      const openPages = last?.object === undefined ? (last?.pages ?? 0) : 0
      offloadedBytes += offloadedPages * PAGE_BYTES
      waitingBytes += (pages - offloadedPages - openPages) * PAGE_BYTES
    }
    const { folder, deleteAfterMs, totals, deletions } = current
    const sizes = { ...totals, offloadedBytes, waitingBytes, deletions: deletions.size }
    return { url: bucketUrlOf(current), folder, deleteAfterMs, ...sizes }
  }

  offloaded(): OffloadedSegment[] {
    const all: OffloadedSegment[] = []
    for (const { segments } of this.#partitions()) for (const each of segments) if (isOffloaded(each)) all.push(each)
    return all
  }

  /** Yields the segments that are not uploaded yet. `isLast` marks a partition's last segment, which may grow. */
  *unoffloaded(): Iterable<{ readonly segment: StreamSegment; readonly isLast: boolean }> {
    for (const { segments, pages, offloadedPages } of this.#partitions()) {
      // The segments that are not offloaded are usually the newest ones, so the search from the end stops early.
      for (let [i, left] = [segments.length - 1, pages - offloadedPages]; left > 0; i--) {
        const segment = segments[i]!
        if (segment.object !== undefined) continue
        left -= segment.pages
        yield { segment, isLast: i === segments.length - 1 }
      }
    }
  }

  *#partitions(): Iterable<Partition> {
    for (const { partitions } of this.state.offloadingStreams.values()) yield* partitions
  }
}
