/** The operator's checks: compares the bucket with the replicated state, and confirms that an object is really lost. */
import { MeshError } from '../../../wire/errors.ts'
import type { BucketCheck, BucketTask } from '../../../wire/model/management/bucket.ts'
import { pause } from '../../base/clock.ts'
import { type OffloadedSegment, segmentNameIn } from '../../machine/index.ts'
import { testAccess } from '../access.ts'
import type { FolderOptions } from '../claims/folder.ts'
import { forEachAtOnce } from '../context.ts'
import { type DeletionOptions, deleteObject, findBorrowers } from '../deleter.ts'
import { asBucketError, type ListedObject } from '../store.ts'
import { encodeObject, UPLOAD_MS_MAX, type UploadOptions } from '../upload.ts'
import { findFormerObject } from './former-object.ts'
import { faultsOf } from './missing.ts'
import type { Verdicts } from './verdicts.ts'
import type { Verifier } from './verifier.ts'

const REQUESTS_MAX = 8
const RELEASE_POLL_MS = 20

export interface CheckOptions extends UploadOptions, DeletionOptions, FolderOptions {
  readonly verdicts: Verdicts
  readonly verifier: Verifier
}

export async function checkBucket(
  options: CheckOptions,
  { deleteOrphans, full }: Extract<BucketTask, { kind: 'check' }>,
): Promise<BucketCheck> {
  const { catchUp, claims, machine, signal, verdicts, verifier } = options
  await catchUp()
  await claims.confirmOwner()
  const segments = machine.bucket.offloaded()
  const problems = new Map<OffloadedSegment, string>()
  let lost = 0
  // List the bucket before verifying objects, so that the check fails at once if the object store is down.
  const orphans = await checkOrphans(options, deleteOrphans)
  await forEachAtOnce(segments, REQUESTS_MAX, async (segment) => {
    if (signal.aborted) throw new MeshError('Connection', 'the node stops')
    const { key, isLost } = segment.object
    const error = await verifier.verify(segment, full || isLost ? 'full' : 'ends')
    if (error === undefined || machine.bucket.segmentOf(key) === undefined) return
    if (isLost) lost++
    else problems.set(segment, error.message)
  })
  await verdicts.record()
  const faults = faultsOf(options, [...problems.keys()], (segment) => problems.get(segment)!)
  const { borrowed } = machine.bucket.current!.totals
  return { objects: segments.length - lost, faulty: problems.size, faults, ...orphans, lost, borrowed }
}

/**
 * Counts the orphans in the cluster's folder, which are objects that the replicated state does not know. With
 * `deletes`, it also deletes old orphans. No other code deletes objects that it has only found in a listing.
 */
async function checkOrphans(
  options: CheckOptions,
  deletes: boolean,
): Promise<Pick<BucketCheck, 'orphans' | 'orphanBytes' | 'deletedOrphans'>> {
  const { catchUp, clock, machine, signal } = options
  const [{ folder, path }, store] = [machine.bucket.current!, options.store()]
  const counts = { orphans: 0, orphanBytes: 0, deletedOrphans: 0 }
  if (folder === '') return counts
  for await (const page of store.list(path, signal)) {
    // Catch up with the log after listing the bucket. Otherwise a newly uploaded object could look unreferenced.
    await catchUp()
    // Wait until the objects of removed segments are on the deletion list, or they would look like orphans.
    while (machine.bucket.current!.isReleasing) {
      await pause(clock, RELEASE_POLL_MS, signal)
      if (signal.aborted) throw new MeshError('Connection', 'the node stops')
      await catchUp()
    }
    const { deletions, deleteAfterMs } = machine.bucket.current!
    const segmentOf = ({ key }: ListedObject) => machine.bucket.segment(segmentNameIn(key)!)
    const orphans = page
      .filter(({ key }) => key.startsWith(path) && !key.includes('/', path.length) && segmentNameIn(key) !== undefined)
      .filter((each) => segmentOf(each)?.object?.key !== each.key && !deletions.has(each.key))
    // Delete only orphans that are old enough. If an orphan's segment still exists, the orphan may belong to an
    // unfinished upload, so it must also be older than any upload can take.
    const old = orphans.filter(
      (each) => deletes && each.ageMs > Math.max(deleteAfterMs, segmentOf(each) ? 2 * UPLOAD_MS_MAX : 0),
    )
    const borrowers = old.length > 0 ? await findBorrowers(options) : []
    if (borrowers.length > 0)
      throw new MeshError('Precondition', `no orphan is deleted while objects are copied into ${borrowers.join(', ')}`)
    await forEachAtOnce(old, REQUESTS_MAX, ({ key }) => deleteObject(options, key))
    counts.orphans += orphans.length
    counts.orphanBytes += orphans.reduce((sum, { bytes }) => sum + bytes, 0)
    counts.deletedOrphans += old.length
  }
  return counts
}

/**
 * Confirms that an object is lost. Rejects unless the cluster's own object store is working, the object is missing or
 * damaged there, and no reachable member can replace it.
 */
export async function confirmLoss(options: CheckOptions, key: string): Promise<void> {
  const { claims, machine, uniqueName, verdicts, verifier } = options
  const segment = machine.bucket.segmentOf(key)
  if (segment === undefined) throw new MeshError('NotFound', `no segment has the object ${key}`)
  await claims.confirmOwner()
  await testAccess(options, machine.bucket.current!, uniqueName())
  const error = await verifier.verify(segment, 'full')
  await verdicts.record()
  if (error === undefined) throw new MeshError('Precondition', `the object ${key} is intact`)
  if (!error.isDamage) throw error
  if (await findFormerObject(options, segment))
    throw new MeshError(
      'Precondition',
      `the bucket has an earlier object with the messages of ${key}, which will be copied`,
    )
  if (Array.isArray(await encodeObject(options, segment).catch(asBucketError)))
    throw new MeshError('Precondition', `a member still has the messages of ${key}, which will be uploaded again`)
}
