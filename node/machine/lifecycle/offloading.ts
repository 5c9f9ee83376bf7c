/** Turns offloading on for a stream, finds the segments of such streams, and releases their objects. */
import type { Claim } from '../base/claim.ts'
import { type SegmentObject, type StreamSegment, segmentNameIn } from '../base/segment.ts'
import type { State, Stream } from '../state/state.ts'
import type { Partition } from '../stream/partition.ts'

export interface LocatedSegment {
  readonly stream: Stream
  readonly number: number
  readonly partition: Partition
  readonly segment: StreamSegment
}

export function startOffloading(state: State, stream: Stream): void {
  stream.offload = true
  state.offloadingStreams.set(stream.id, stream)
}

/** Finds a segment by its name, which has its stream, partition and first offset. Only for streams with `offload`. */
export function locateSegment({ offloadingStreams }: State, name: string): LocatedSegment | undefined {
  if (offloadingStreams.size === 0) return undefined
  const [id = 0, number = 0, first = 0] = name.split('-', 3).map(Number)
  const stream = offloadingStreams.get(id)
  const partition = stream?.partitions[number]
  const segment = partition?.segmentAt(first)
  return segment?.name === name ? { stream: stream!, number, partition: partition!, segment } : undefined
}

export function locateObject(state: State, key: unknown): (LocatedSegment & { object: SegmentObject }) | undefined {
  const found = typeof key === 'string' ? locateSegment(state, segmentNameIn(key) ?? '') : undefined
  const object = found?.segment.object
  return object !== undefined && object.key === key ? { ...found!, object } : undefined
}

export function isFolderName(value: unknown): value is string {
  return typeof value === 'string' && /^[a-z\d]{1,32}$/.test(value)
}

/** Records the cluster's ownership claim on a folder of the bucket (ADR 53), and switches to that folder. */
export function setClaim({ bucket }: State, folder: string, claim: Claim): void {
  if (folder !== bucket.folder) bucket.leaveFolder(folder)
  bucket.claim = claim
}

/** Releases the bucket objects of a deleted stream. Later log entries add them to the list of objects to delete. */
export function releaseObjects(state: State, stream: Stream): void {
  if (!state.offloadingStreams.delete(stream.id)) return
  for (const { segments, offloadedPages } of stream.partitions)
    if (offloadedPages > 0) state.bucket.release(segments.slice())
}

/**
 * Makes segments forget their bucket objects, when restoring a backup that contains the segment files. The segments
 * named in `kept` keep their objects.
 */
export function forgetObjects({ bucket, offloadingStreams, rules }: State, kept?: ReadonlySet<string>): void {
  for (const { partitions } of offloadingStreams.values()) {
    for (const partition of partitions) {
      for (const segment of partition.segments) {
        if (kept?.has(segment.name)) continue
        const hasAcceptedLoss = rules.hasClaims && segment.object?.isLost === true
        partition.setObject(bucket, hasAcceptedLoss ? { hasAcceptedLoss, ...segment } : segment, undefined)
      }
    }
  }
}
