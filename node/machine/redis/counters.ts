/**
 * Updates the metrics for Redis operations on lists and streams, so that they count as they do for the other protocols.
 */
import type { ErrorCode } from '../../../wire/errors.ts'
import type { Operation, RedisTransaction } from '../../../wire/redis/operations.ts'
import type { Failure, PipelineResult } from '../../../wire/redis/results.ts'
import type { MessageCounts } from '../state/effect.ts'
import type { State } from '../state/state.ts'
import { advanced } from '../stream/group-progress.ts'
import type { Partition } from '../stream/partition.ts'
import { messagesOf } from './checks/validate.ts'
import type { RedisGroup } from './state/group.ts'

export function codeOfFailure(result: Failure): ErrorCode {
  if (result.failure === 'rejected') return result.code
  return result.failure === 'noKey' || result.failure === 'noGroup' ? 'NotFound' : 'Precondition'
}

/** A transaction that was neither applied nor rejected does not count, since its sender will send it again. */
export function countMessages(
  transactions: readonly RedisTransaction[],
  { results, commands, stop }: PipelineResult,
): MessageCounts {
  let accepted = 0
  const refused: Partial<Record<ErrorCode, number>> = {}
  const refuse = (operation: Operation, code: ErrorCode) => {
    if (messagesOf(operation) > 0) refused[code] = (refused[code] ?? 0) + messagesOf(operation)
  }
  for (const [number, applied] of results.entries()) {
    const [values, code] = [commands?.[number]?.values ?? 0, commands?.[number]?.rejection?.code]
    if (code === undefined) accepted += values
    else if (values > 0) refused[code] = (refused[code] ?? 0) + values
    for (const [i, operation] of transactions[number]!.operations.entries()) {
      const result = applied[i]!
      if (code !== undefined) refuse(operation, code)
      else if ('failure' in result) refuse(operation, codeOfFailure(result))
      else accepted += messagesOf(operation)
    }
  }
  if (stop !== undefined && 'code' in stop) {
    if (stop.values) refused[stop.code] = (refused[stop.code] ?? 0) + stop.values
    for (const operation of transactions[results.length]!.operations) refuse(operation, stop.code)
  }
  return { accepted, refused }
}

/**
 * Makes the metrics count the messages of a Redis push, move or XADD like published messages. `enqueueLogged` and
 * `transfer` have added these messages to the total `joined`, which no metric shows.
 */
export function recountAsRouted({ rules, totals }: State, copies: number): void {
  if (!rules.reportsAllProtocols) return
  totals.joined -= copies
  totals.routedCopies += copies
}

/**
 * Makes the metrics count the messages of LMOVE and LREM as delivered and acknowledged, like popped messages. In
 * Redis's reliable queue pattern, a worker receives a job with LMOVE and finishes it with LREM.
 */
export function recountAsPopped({ rules, totals }: State, previous: 'moved' | 'dropped', count: number): void {
  if (!rules.reportsAllProtocols) return
  totals[previous] -= count
  totals.delivered += count
  totals.acked += count
}

/** Updates the group's counts of read and missed entries. Call it before the group's offset changes. */
export function recordProgress({ rules }: State, partition: Partition, group: RedisGroup, read = 0): void {
  if (rules.reportsAllProtocols) group.progress = advanced(partition, group.progress, group.offset, read)
}
