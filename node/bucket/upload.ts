/** Gives one segment a new object: writes it under a new key, reads it back, and only then proposes `offloaded`. */
import { releaseBuffer } from '../../wire/collections/buffer-pool.ts'
import { lengthOfParts } from '../../wire/collections/byte-parts.ts'
import { pause } from '../base/clock.ts'
import { isOffloaded, type NodeCommand, type StreamSegment } from '../machine/index.ts'
import type { PageStore } from '../streams/page-store.ts'
import type { BucketContext } from './context.ts'
import { BLOCK_PAGES, blocksOf, ObjectWriter, pagesInBlock } from './object-format.ts'
import { asBucketError, BucketError } from './store.ts'
import { verifyObject } from './verifier.ts'

/** An object is not proposed later than this after its upload began. So an older orphan can never become live. */
export const UPLOAD_MS_MAX = 1_800_000
const RESEND_MS = 1_000
const POLL_MS = 20

export interface UploadOptions extends BucketContext {
  readonly pages: Pick<PageStore, 'read'>
  /** Takes the key of a failed upload that was never proposed, so that nothing can refer to it. */
  readonly discard: (key: string) => void
}

/** Reads the segment from wherever its pages are. Rejects with BucketError if one is unavailable or lost. */
export async function encodeObject(
  { pages, signal }: Pick<UploadOptions, 'pages' | 'signal'>,
  segment: StreamSegment,
): Promise<Uint8Array[]> {
  const writer = new ObjectWriter(segment)
  for (let block = 0; block < blocksOf(segment); block++) {
    if (signal.aborted) throw new BucketError('the node stops')
    const { bytes, isIntact } = await pages.read(segment, block * BLOCK_PAGES, pagesInBlock(segment, block))
    if (isIntact.includes(false))
      throw new BucketError(`the segment ${segment.name} lacks pages that no member has sent`)
    writer.add(bytes)
    releaseBuffer(bytes)
  }
  return writer.finish()
}

/** With `copy`, the store copies the segment's present object. Rejects with BucketError. */
export async function upload(options: UploadOptions, segment: StreamSegment, how: 'write' | 'copy'): Promise<void> {
  const { clock, machine, signal, uniqueName } = options
  const { name: bucket, path } = machine.bucket.current!
  const [key, store, deadlineMs] = [
    `${path}${segment.name}.${uniqueName()}`,
    options.store(bucket),
    clock.now() + UPLOAD_MS_MAX,
  ]
  const parts = how === 'write' ? await encodeObject(options, segment) : undefined
  const bytes = parts === undefined ? segment.object!.bytes : lengthOfParts(parts)
  try {
    await (parts === undefined ? store.copy(segment.object!.key, key, signal) : store.put(key, parts.splice(0), signal))
    await verifyObject(options, { ...segment, object: { key, bytes, isLost: false } }, 'full')
  } catch (error) {
    options.discard(key)
    throw asBucketError(error)
  }
  const former = isOffloaded(segment) && { formerKey: segment.object.key }
  await commit(options, segment, { type: 'offloaded', bucket, key, pages: segment.pages, bytes, ...former }, deadlineMs)
}

/** Proposes the command until the state has accepted or refused its object. */
async function commit(
  { clock, machine, propose, signal }: UploadOptions,
  { name }: StreamSegment,
  command: Extract<NodeCommand, { type: 'offloaded' }>,
  deadlineMs: number,
): Promise<void> {
  const { bucket, key } = command
  for (let resendMs = clock.now(); !signal.aborted && clock.now() < deadlineMs; await pause(clock, POLL_MS, signal)) {
    const current = machine.bucket.current!
    if (current.name !== bucket || !key.startsWith(current.path)) return
    if (current.deletions.has(key) || machine.bucket.segment(name)?.object?.key === key) return
    if (clock.now() < resendMs) continue
    resendMs = clock.now() + RESEND_MS
    propose(command)
  }
}
