/** The part of `meshmq bucket set` that checks an object store and writes the cluster's ownership marker (claim). */
import { counted } from '../../../wire/counted.ts'
import { MeshError } from '../../../wire/errors.ts'
import { type BucketAddress, bucketUrlOf, type ClaimedBucket } from '../../../wire/model/management/bucket.ts'
import { segmentNameIn } from '../../machine/index.ts'
import { faultsOf, findMissing } from '../checks/missing.ts'
import { compareClaims, describeStore, type FolderOptions, writeClaim } from './folder.ts'

/**
 * Marks a folder in the bucket as owned by this cluster. If the cluster has already offloaded segments, the object
 * store must have their objects or the cluster's ownership markers. Otherwise this rejects, unless `acceptsMissing` is
 * set.
 */
export async function claimBucket(
  options: FolderOptions,
  { name, prefix }: BucketAddress,
  acceptsMissing: boolean,
): Promise<ClaimedBucket> {
  const { catchUp, machine, uniqueName } = options
  await catchUp()
  const present = machine.bucket.current
  const formerFolder = present?.folder ?? ''
  if (present !== undefined && present.prefix !== prefix && present.totals.objects + present.deletions.size > 0) {
    const rule = 'the prefix cannot change while the cluster has objects, and a replica must have the same keys'
    throw new MeshError('Precondition', `${rule}: the objects are in ${bucketUrlOf(present)}`)
  }
  const expected = machine.bucket.offloaded().filter(({ object }) => !object.isLost)
  const missing = await findMissing(options, name, expected)
  const compare = () => compareClaims(options, { name, path: `${prefix}${formerFolder}/` })
  const { own, isShared } = formerFolder === '' ? { own: [], isShared: false } : await compare()
  if (expected.length > 0 && missing.length === expected.length && own.length === 0 && !acceptsMissing) {
    throw new MeshError(
      'Precondition',
      `${describeStore(options, name)} has none of the cluster's ${counted(expected.length, 'object')} and none of its claims. Correct the ` +
        "name or the nodes' endpoint. If the objects are permanently lost, use --accept-missing (acceptMissing)",
    )
  }
  // If the folder has objects but no ownership marker of this cluster, the cluster may be a copy, and the objects may
  // belong to the original. Use a new folder then.
  const isUnproven =
    formerFolder === '' || (own.length === 0 && (await hasSegments(options, name, `${prefix}${formerFolder}/`)))
  const folder = isUnproven || isShared ? uniqueName() : formerFolder
  const claim = await writeClaim(options, { name, path: `${prefix}${folder}/` })
  const faults = faultsOf(options, missing, () => 'the bucket lacks the object, or has only a part of it')
  return { formerFolder, folder, claim, missing: { count: missing.length, faults } }
}

async function hasSegments({ signal, store }: FolderOptions, bucket: string, path: string): Promise<boolean> {
  for await (const page of store(bucket).list(path, signal))
    if (page.some(({ key }) => segmentNameIn(key) !== undefined)) return true
  return false
}
