/**
 * Recognizes *empty polls*: pops and Redis group reads that would find nothing, and so need no log entry. An occasional
 * poll still goes through the log, to renew its list's expiry or reset its consumer's idle time.
 */
import type { Operation } from '../../../../wire/redis/operations.ts'
import type { Result } from '../../../../wire/redis/results.ts'
import { isEmptyAt, needsRenewal } from '../../queries/polls.ts'
import type { State } from '../../state/state.ts'
import { groupsOf } from '../state/redis.ts'
import { kindOf, listLength, streamAt } from './keys.ts'

/** Once a consumer has been idle for this many milliseconds, its poll goes through the log to reset the idle time. */
const CONSUMER_IDLE_MS_MAX = 1_000

/** The present time, as machine time and by the cluster's wall clock. */
export interface Now {
  readonly nowMs: number
  readonly clockMs: number
}

/** If the operation is a read or pop that would find nothing, returns its empty result. Otherwise returns undefined. */
export function emptyPollResult(state: State, operation: Operation, { nowMs, clockMs }: Now): Result | undefined {
  const { type, name } = operation
  if (type === 'pop') {
    // A blocking pop needs a log entry, since the state records that it waits.
    if (operation.waitMs !== undefined) return undefined
    const isEmpty = [name, ...(operation.others ?? [])].every((each) => isEmptyList(state, each, clockMs))
    return isEmpty ? { name: undefined, logRanges: [] } : undefined
  }
  if (type !== 'take' && type !== 'retake' && type !== 'claimIdle') return undefined
  const stream = streamAt(state, name)
  if ('failure' in stream) return undefined
  const group = groupsOf(stream).get(operation.group)
  const consumer = group?.consumers.get(operation.consumer)
  if (group === undefined || consumer === undefined || nowMs - consumer.seenMs >= CONSUMER_IDLE_MS_MAX) return undefined
  if (type === 'claimIdle') return group.pending.size === 0 ? { ranges: [], dropped: [], next: 0n } : undefined
  const isEmpty = type === 'take' ? group.offset === stream.partitions[0]!.stable : consumer.pending.size === 0
  return isEmpty ? { ranges: [] } : undefined
}

function isEmptyList(state: State, name: string, clockMs: number): boolean {
  const [kind, queue] = [kindOf(state, name), state.queues.get(name)]
  if (kind !== 'none' && kind !== 'list') return false
  if (queue === undefined) return true
  return listLength(queue) === 0 && isEmptyAt(state, queue, clockMs) && !needsRenewal(state, queue, clockMs)
}
