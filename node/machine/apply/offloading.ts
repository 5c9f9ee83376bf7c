/** Applies the node commands for the bucket. Each may arrive late or twice. An invalid command has no effect. */
import { segmentNameIn } from '../base/segment.ts'
import { isIn } from '../commands/result.ts'
import type { Fields } from '../entry/msgpack-reader.ts'
import { DELETED_KEYS_MAX } from '../entry/node-command.ts'
import { locateSegment } from '../lifecycle/offloading.ts'
import type { ApplyContext } from '../state/apply-context.ts'

const OBJECT_BYTES_MAX = 2 ** 32

function folderChosen({ state: { bucket } }: ApplyContext, { folder }: Fields): void {
  if (bucket.name === '' || bucket.folder !== '') return
  if (typeof folder === 'string' && /^[a-z\d]{1,32}$/.test(folder)) bucket.folder = folder
}

/**
 * A refusal is permanent, because a segment never shrinks and never gets a former key back. So a repeated command cannot
 * revive an object that was deleted meanwhile.
 */
function offloaded({ state }: ApplyContext, { bucket: bucketName, key, pages, bytes, formerKey }: Fields): void {
  const { bucket } = state
  if (bucketName !== bucket.name || typeof key !== 'string' || !isIn(bytes, OBJECT_BYTES_MAX)) return
  const name = segmentNameIn(key)
  if (name === undefined || !bucket.owns(key) || key.includes('/', bucket.path.length)) return
  const found = locateSegment(state, name)
  const former = found?.segment.object
  if (former?.key === key || bucket.deletions.has(key)) return
  const object = { key, bytes, isLost: false }
  if (found === undefined || found.segment.pages !== pages || former?.key !== formerKey) {
    bucket.deleteLater(object)
    return
  }
  found.partition.setObject(bucket, found.segment, object)
  if (former !== undefined) bucket.deleteLater(former)
}

function objectsDeleted({ state }: ApplyContext, { keys }: Fields): void {
  if (state.bucket.name === '' || !Array.isArray(keys) || keys.length > DELETED_KEYS_MAX) return
  for (const key of keys) if (typeof key === 'string') state.bucket.removeDeletion(key)
  state.walked += keys.length
}

export const offloadingCommands = { folderChosen, offloaded, objectsDeleted }
