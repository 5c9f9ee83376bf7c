/** The operators' commands for the bucket, and the conditions under which a stream may offload its segments. */
import { bucketProblem, bucketUrlOf, parseBucketUrl } from '../../../../wire/model/management/bucket.ts'
import { parseClaim } from '../../base/claim.ts'
import { isFaulty } from '../../base/segment.ts'
import type { Fields } from '../../entry/msgpack-reader.ts'
import { isFolderName, locateObject, setClaim } from '../../lifecycle/offloading.ts'
import type { Rejection } from '../../state/outcomes.ts'
import type { State, Stream } from '../../state/state.ts'
import { type Command, invalid, precondition } from '../result.ts'

/**
 * Sets the cluster's bucket. While the cluster has objects, the new bucket must be a copy of the old bucket, and a node
 * must have checked and claimed it.
 */
export const setBucket: Command = ({ state }, _session, { url, deleteAfterMs, formerFolder, folder, claim: name }) => {
  const { bucket, rules, timeMs } = state
  const problem = bucketProblem(url, deleteAfterMs, rules.hasClaims)
  if (problem !== undefined) return invalid(problem)
  const address = parseBucketUrl(url)!
  const claim = rules.hasClaims && isFolderName(folder) ? parseClaim(name) : undefined
  if (claim !== undefined && formerFolder !== bucket.folder)
    return precondition('the cluster has moved to another folder while the bucket was tested: try again')
  const objects = bucket.totals.objects + bucket.deletions.size
  const changes = bucketUrlOf(address) !== bucketUrlOf(bucket)
  if (objects > 0 && changes && (claim === undefined || address.prefix !== bucket.prefix)) {
    return precondition(`the bucket cannot change while the cluster has ${objects} objects in ${bucketUrlOf(bucket)}`)
  }
  if (objects > 0) bucket.keepUntilMs = Math.max(bucket.keepUntilMs, timeMs + bucket.deleteAfterMs)
  Object.assign(bucket, address)
  if (claim !== undefined) setClaim(state, folder as string, claim)
  else if (changes) bucket.claim = undefined
  bucket.deleteAfterMs = (deleteAfterMs as number | undefined) ?? bucket.deleteAfterMs
  return undefined
}

/** Accepts the loss of a bucket object. It keeps its key and is not deleted, so its intact parts can still be read. */
export const acceptObjectLoss: Command = ({ state }, _session, { key }) => {
  if (typeof key !== 'string') return invalid('the key is not a string')
  const found = locateObject(state, key)
  if (found === undefined) return { code: 'NotFound', message: 'no segment has an object with this key' }
  if (state.rules.hasClaims && !isFaulty(found.object))
    return precondition('no node has found this object missing or damaged')
  found.partition.setObject(state.bucket, found.segment, { key, bytes: found.object.bytes, isLost: true })
  return undefined
}

/**
 * Decides whether a stream will offload its segments once a command has given it these properties. Returns a rejection
 * if it should offload but cannot. Machine versions without a bucket ignore the field `offload`.
 */
export function offloadAfter(
  { bucket, rules }: State,
  known: Stream | undefined,
  { offload }: Fields,
  { name, isCompacted, maxKeys }: { readonly name: string; readonly isCompacted: boolean; readonly maxKeys: number },
): boolean | Rejection {
  if (!known?.offload && !(rules.hasBucket && offload === true)) return false
  if (isCompacted) return precondition(`'${name}' cannot be both compacted and offloaded`)
  if (maxKeys > 0) return precondition(`'${name}' cannot both keep its keys and be offloaded`)
  if (bucket.name !== '') return true
  return precondition(`'${name}' cannot be offloaded, since the cluster has no bucket: see meshmq bucket set`)
}
