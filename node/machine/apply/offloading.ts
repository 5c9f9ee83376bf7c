/** Applies the node commands for the bucket. Each may arrive late or twice. An invalid command has no effect. */
import { bucketUrlOf } from '../../../wire/model/management/bucket.ts'
import { parseClaim } from '../base/claim.ts'
import { isFaulty, segmentNameIn } from '../base/segment.ts'
import { isIn } from '../commands/result.ts'
import type { Fields } from '../entry/msgpack-reader.ts'
import { COMMAND_KEYS_MAX } from '../entry/node-command.ts'
import { isFolderName, locateObject, locateSegment, setClaim } from '../lifecycle/offloading.ts'
import type { ApplyContext } from '../state/apply-context.ts'

const OBJECT_BYTES_MAX = 2 ** 32

function folderChosen({ state: { bucket } }: ApplyContext, { folder }: Fields): void {
  if (bucket.name === '' || bucket.folder !== '') return
  if (isFolderName(folder)) bucket.folder = folder
}

/**
 * Records the object to which a segment was uploaded. An outdated object is refused, and its deletion is scheduled.
 * Repeating a refused command cannot bring a deleted object back into use: a segment never shrinks or returns to an
 * earlier object key, so the command is refused again.
 */
function offloaded({ state }: ApplyContext, fields: Fields): void {
  const { bucket: bucketName, key, pages, bytes, formerKey } = fields
  const { bucket } = state
  if (bucketName !== bucket.name || typeof key !== 'string' || !isIn(bytes, OBJECT_BYTES_MAX)) return
  const name = segmentNameIn(key)
  if (name === undefined || !bucket.owns(key) || key.includes('/', bucket.path.length)) return
  const found = locateSegment(state, name)
  const former = found?.segment.object
  if (former?.key === key || bucket.deletions.has(key)) return
  const object = { key, bytes, isLost: state.rules.hasClaims && fields.isLost === true }
  // The new object was made to replace a lost object, but the original has since proved intact. So keep using the
  // original. Do not delete the new object: it is needed if an operator declares the original lost again.
  if (object.isLost && !former?.isLost) return
  if (found === undefined || found.segment.pages !== pages || former?.key !== formerKey) {
    bucket.deleteLater(object)
    return
  }
  found.partition.setObject(bucket, found.segment, object)
  if (former !== undefined) bucket.deleteLater(former)
}

function objectsDeleted({ state }: ApplyContext, { keys }: Fields): void {
  if (state.bucket.name === '' || !Array.isArray(keys) || keys.length > COMMAND_KEYS_MAX) return
  for (const key of keys) if (typeof key === 'string') state.bucket.removeDeletion(key)
  state.workUnits += keys.length
}

function claimWritten({ state }: ApplyContext, { url, formerFolder, folder, claim: name }: Fields): void {
  const [{ bucket, rules }, claim] = [state, parseClaim(name)]
  if (!rules.hasClaims || bucket.name === '' || claim === undefined || !isFolderName(folder)) return
  if (url !== bucketUrlOf(bucket) || formerFolder !== bucket.folder) return
  if (folder !== formerFolder || claim.index > (bucket.claim?.index ?? -1)) setClaim(state, folder, claim)
}

/**
 * Marks objects in the bucket as damaged or intact. An outdated command does no harm: nodes keep trying to read an
 * object that is marked as damaged, and only an operator can declare it lost.
 */
function objectsChecked({ state }: ApplyContext, { keys, isDamaged }: Fields): void {
  if (!state.rules.hasClaims || typeof isDamaged !== 'boolean') return
  if (!Array.isArray(keys) || keys.length > COMMAND_KEYS_MAX) return
  for (const each of keys) {
    const found = locateObject(state, each)
    if (found === undefined || isFaulty(found.object) === isDamaged) continue
    const { key, bytes } = found.object
    found.partition.setObject(state.bucket, found.segment, {
      key,
      bytes,
      isLost: false,
      ...(isDamaged && { isDamaged }),
    })
  }
  state.workUnits += keys.length
}

export const offloadingCommands = { folderChosen, offloaded, objectsDeleted, claimWritten, objectsChecked }
