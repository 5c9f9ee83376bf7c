/** The operators' commands for the bucket, and the conditions under which a stream may offload its segments. */
import { bucketProblem, bucketUrlOf, parseBucketUrl } from '../../../../wire/model/management/bucket.ts'
import { segmentNameIn } from '../../base/segment.ts'
import type { Fields } from '../../entry/msgpack-reader.ts'
import { locateSegment } from '../../lifecycle/offloading.ts'
import type { Rejection } from '../../state/outcomes.ts'
import type { State, Stream } from '../../state/state.ts'
import { type Command, invalid, precondition } from '../result.ts'

export const setBucket: Command = ({ state }, _session, { url, deleteAfterMs }) => {
  const { bucket, timeMs } = state
  const problem = bucketProblem(url, deleteAfterMs)
  if (problem !== undefined) return invalid(problem)
  const address = parseBucketUrl(url)!
  const objects = bucket.totals.objects + bucket.deletions.size
  if (objects > 0 && bucketUrlOf(address) !== bucketUrlOf(bucket)) {
    return precondition(`the bucket cannot change while the cluster has ${objects} objects in ${bucketUrlOf(bucket)}`)
  }
  if (objects > 0) bucket.keepUntilMs = Math.max(bucket.keepUntilMs, timeMs + bucket.deleteAfterMs)
  Object.assign(bucket, address)
  bucket.deleteAfterMs = (deleteAfterMs as number | undefined) ?? bucket.deleteAfterMs
  return undefined
}

/** The object keeps its key and is not deleted, so whatever is intact in it can still be read. */
export const acceptObjectLoss: Command = (context, _session, { key }) => {
  if (typeof key !== 'string') return invalid('the key is not a string')
  const found = locateSegment(context.state, segmentNameIn(key) ?? '')
  const object = found?.segment.object
  if (found === undefined || object?.key !== key)
    return { code: 'NotFound', message: 'no segment has an object with this key' }
  found.partition.setObject(context.state.bucket, found.segment, { ...object, isLost: true })
  return undefined
}

/**
 * Returns whether a stream offloads its segments after a command that leaves it with these properties, or why it cannot.
 * Earlier machine versions ignore the field `offload`.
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
