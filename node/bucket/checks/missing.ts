/** Finds the cluster's objects that a bucket lacks, by listing it, and describes faulty objects for operators. */
import type { BucketFault } from '../../../wire/model/management/bucket.ts'
import { inSlices } from '../../base/time-slice.ts'
import { folderPathOf, type OffloadedSegment } from '../../machine/index.ts'
import type { BucketContext } from '../context.ts'

const FAULTS_MAX = 1_000

/** Returns those of the segments whose objects are missing or truncated. Rejects with BucketError. */
export async function findMissing(
  { clock, signal, store }: BucketContext,
  bucket: string,
  segments: readonly OffloadedSegment[],
): Promise<OffloadedSegment[]> {
  const [unseen, paths] = [new Map<string, OffloadedSegment>(), new Set<string>()]
  await inSlices(clock, segments, (segment) => {
    unseen.set(segment.object.key, segment)
    paths.add(folderPathOf(segment.object))
  })
  for (const path of paths) {
    for await (const page of store(bucket).list(path, signal))
      for (const { key, bytes } of page) if (unseen.get(key)?.object.bytes === bytes) unseen.delete(key)
  }
  return [...unseen.values()]
}

/** Reports only the first `FAULTS_MAX` segments, sorted by object key. Segments that no longer exist are skipped. */
export function faultsOf(
  { machine }: BucketContext,
  segments: readonly OffloadedSegment[],
  problemOf: (segment: OffloadedSegment) => string,
): BucketFault[] {
  const faults = segments.slice(0, FAULTS_MAX).flatMap((segment) => {
    const [{ object, first, next }, place] = [segment, machine.bucket.placeOf(segment.name)]
    return place === undefined ? [] : [{ key: object.key, ...place, first, next, problem: problemOf(segment) }]
  })
  return faults.sort((a, b) => (a.key < b.key ? -1 : 1))
}
