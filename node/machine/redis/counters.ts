/** Updates the counters of the metrics for operations on lists and streams, as they count for the other protocols. */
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

/** Transactions that were neither applied nor rejected do not count, since their sender plans them again. */
export function countMessages(
  transactions: readonly RedisTransaction[],
  { results, stop }: PipelineResult,
): MessageCounts {
  let accepted = 0
  const refused: Partial<Record<ErrorCode, number>> = {}
  const refuse = (operation: Operation, code: ErrorCode) => {
    if (messagesOf(operation) > 0) refused[code] = (refused[code] ?? 0) + messagesOf(operation)
  }
  for (const [number, applied] of results.entries()) {
    for (const [i, operation] of transactions[number]!.operations.entries()) {
      const result = applied[i]!
      if ('failure' in result) refuse(operation, codeOfFailure(result))
      else accepted += messagesOf(operation)
    }
  }
  if (stop !== undefined && 'code' in stop) {
    for (const operation of transactions[results.length]!.operations) refuse(operation, stop.code)
  }
  return { accepted, refused }
}

/** `enqueueLogged` and `transfer` count their copies as joined, which no metric shows. */
export function recountAsRouted({ rules, totals }: State, copies: number): void {
  if (!rules.reportsAllProtocols) return
  totals.joined -= copies
  totals.routedCopies += copies
}

/** Reliable workers take a message by moving it to their own list, and finish it by removing it. Each counts like a pop. */
export function recountAsPopped({ rules, totals }: State, former: 'moved' | 'dropped', count: number): void {
  if (!rules.reportsAllProtocols) return
  totals[former] -= count
  totals.delivered += count
  totals.acked += count
}

/** Call it before the group's offset changes. */
export function recordProgress({ rules }: State, partition: Partition, group: RedisGroup, read = 0): void {
  if (rules.reportsAllProtocols) group.progress = advanced(partition, group.progress, group.offset, read)
}
