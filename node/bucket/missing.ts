/** Finds the cluster's objects that a bucket lacks, by listing it, and describes faulty objects for operators. */
import type { BucketFault } from '../../wire/model/management/bucket.ts'
import { inSlices } from '../base/time-slice.ts'
import type { OffloadedSegment } from '../machine/index.ts'
import type { BucketContext } from './context.ts'

const FAULTS_MAX = 1_000

/** A truncated object counts as missing. Objects whose loss was accepted are left out. Rejects with BucketError. */
export async function findMissing(
  { clock, machine, signal, store }: BucketContext,
  bucket: string,
): Promise<{ readonly expected: number; readonly missing: OffloadedSegment[] }> {
  const [unseen, paths] = [new Map<string, OffloadedSegment>(), new Set<string>()]
  await inSlices(clock, machine.bucket.offloaded(), (segment) => {
    const { key, isLost } = segment.object
    if (isLost) return
    unseen.set(key, segment)
    paths.add(key.slice(0, key.lastIndexOf('/') + 1))
  })
  const expected = unseen.size
  for (const path of paths) {
    for await (const page of store(bucket).list(path, signal))
      for (const { key, bytes } of page) if (unseen.get(key)?.object.bytes === bytes) unseen.delete(key)
  }
  return { expected, missing: [...unseen.values()] }
}

/** Describes the first of these segments that still exist, sorted by their keys. */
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
