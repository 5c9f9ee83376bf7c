/**
 * Uploads or copies the bucket object of one segment. The object is written under a new key and read back. Only then is
 * the command `offloaded` proposed, which records it in the replicated state.
 */
import { releaseBuffer } from '../../wire/collections/buffer-pool.ts'
import { lengthOfParts } from '../../wire/collections/byte-parts.ts'
import { isOffloaded, type OffloadedSegment, type StreamSegment } from '../machine/index.ts'
import type { PageStore } from '../streams/page-store.ts'
import { verifyObject } from './checks/verify-object.ts'
import type { Claims } from './claims/claims.ts'
import { type BucketContext, proposeUntil } from './context.ts'
import { BLOCK_PAGES, blocksOf, ObjectWriter, pagesInBlock } from './object-format.ts'
import { asBucketError, BucketError, type ObjectStore } from './store.ts'

/**
 * The longest time from the start of an upload until its object is proposed to the log. So an unreferenced object that
 * is older can safely be deleted.
 */
export const UPLOAD_MS_MAX = 1_800_000

export interface UploadOptions extends BucketContext {
  readonly pages: Pick<PageStore, 'read'>
  readonly claims: Claims
  /**
   * Schedules the deletion of the object that a failed upload may have left in the bucket. The object's key was never
   * proposed to the log, so nothing can refer to it.
   */
  readonly discard: (key: string) => void
}

/** Rejects with BucketError if a page is unavailable or lost. */
export async function encodeObject(
  { pages, signal }: Pick<UploadOptions, 'pages' | 'signal'>,
  segment: StreamSegment,
): Promise<Uint8Array[]> {
  const writer = new ObjectWriter(segment)
  for (let block = 0; block < blocksOf(segment); block++) {
    if (signal.aborted) throw new BucketError('the node stops')
    const { bytes, isIntact } = await pages.read(segment, block * BLOCK_PAGES, pagesInBlock(segment, block))
    if (isIntact.includes(false))
      throw new BucketError(`the segment ${segment.name} is incomplete, and no member has sent the missing pages`)
    writer.add(bytes)
    releaseBuffer(bytes)
  }
  return writer.finish()
}

/** Uploads a segment's object, given as the `parts` from `encodeObject`. Empties `parts`. Rejects with BucketError. */
export function upload(options: UploadOptions, segment: StreamSegment, parts: Uint8Array[]): Promise<void> {
  return giveObject(options, segment, lengthOfParts(parts), (store, key) =>
    store.put(key, parts.splice(0), options.signal),
  )
}

/**
 * Copies another cluster's object, or the segment's previous object, to a new key in this cluster's folder. If an
 * operator has accepted the object's loss, the segment gets the new key even if the source is damaged or missing. The
 * cluster then no longer depends on the other folder. Rejects with BucketError.
 */
export function copyObject(options: UploadOptions, segment: OffloadedSegment, source = segment): Promise<void> {
  const { key: from, bytes, isLost } = source.object
  const copy = (store: ObjectStore, key: string) =>
    store.copy(from, key, options.signal).catch(async (error: unknown) => {
      // Read one byte to find out whether the source object is missing. The error of the copy does not tell on every
      // store: SeaweedFS reports an invalid argument.
      await store.get(from, 0, 1, options.signal)
      throw error
    })
  return giveObject(options, segment, bytes, copy, isLost)
}

async function giveObject(
  options: UploadOptions,
  segment: StreamSegment,
  bytes: number,
  write: (store: ObjectStore, key: string) => Promise<void>,
  mayBeLost = false,
): Promise<void> {
  const { claims, clock, machine, uniqueName } = options
  const { name: bucket, path } = machine.bucket.current!
  const [key, deadlineMs] = [`${path}${segment.name}.${uniqueName()}`, clock.now() + UPLOAD_MS_MAX]
  let isLost = false as boolean
  try {
    await write(options.store(bucket), key)
      .then(() => verifyObject(options, { ...segment, object: { key, bytes, isLost } }, 'full'))
      .catch((error: unknown) => {
        if (!mayBeLost || !asBucketError(error).isDamage) throw error
        isLost = true
      })
    await claims.confirmStore()
  } catch (error) {
    options.discard(key)
    throw asBucketError(error)
  }
  const former = isOffloaded(segment) && { formerKey: segment.object.key }
  const command = {
    type: 'offloaded',
    bucket,
    key,
    pages: segment.pages,
    bytes,
    ...former,
    isLost,
  } as const
  const isDecided = () => {
    const [current, object] = [machine.bucket.current!, machine.bucket.segment(segment.name)?.object]
    const isObsolete = current.name !== bucket || !current.owns(key) || (isLost && !object?.isLost)
    return isObsolete || current.deletions.has(key) || object?.key === key
  }
  await proposeUntil(options, command, isDecided, deadlineMs)
}
