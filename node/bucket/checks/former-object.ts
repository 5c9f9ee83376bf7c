/** Finds a segment's previous object in the bucket, if it is still intact and has not been deleted yet. */
import { folderPathOf, type OffloadedSegment } from '../../machine/index.ts'
import { type BucketContext, listAll } from '../context.ts'
import { errorOf } from '../store.ts'
import { verifyObject } from './verify-object.ts'

/**
 * Looks in the bucket for an intact earlier upload of the segment, which can replace its missing or damaged object.
 * Returns a copy of the segment that points to that upload. Only objects on this cluster's deletion list qualify, since
 * other objects may hold another cluster's messages. Rejects with BucketError.
 */
export async function findFormerObject(
  context: BucketContext,
  segment: OffloadedSegment,
): Promise<OffloadedSegment | undefined> {
  const { name, deletions } = context.machine.bucket.current!
  if (deletions.size === 0) return undefined
  for (const { key, bytes } of await listAll(context, name, `${folderPathOf(segment.object)}${segment.name}.`)) {
    if (!deletions.has(key)) continue
    const former = { ...segment, object: { key, bytes, isLost: false } }
    const error = await errorOf(verifyObject(context, former, 'full'))
    if (error === undefined) return former
    if (!error.isDamage) throw error
  }
  return undefined
}
