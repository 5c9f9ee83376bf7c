/**
 * Quota checks for the batches of Kafka transactions. A commit copies the records to bound queues and streams, and
 * cannot fail for lack of quota. So each batch reserves the quota for these copies when it is produced.
 */
import { isStored } from '../../routing/streams.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { quotaRejection } from '../../state/quotas.ts'
import type { Route, State, Stream } from '../../state/state.ts'
import { bytesOfCopies } from '../../state/usage/quota-owners.ts'
import type { LoggedRange } from '../../stream/tail.ts'
import { usageOfRange } from '../../stream/usage.ts'

/** `others` are the queues and streams that get copies of the transactional batch. */
export function transactionQuotaRejection(
  state: State,
  stream: Stream,
  others: Route,
  ranges: readonly LoggedRange[],
): Rejection | undefined {
  const { quotaOwner } = state.usage
  const rejection = quotaRejection(state, stream.creator, 'transactionBatches')
  if (rejection !== undefined || quotaOwner === undefined || !isStored(others)) return rejection
  const bytes = ranges.reduce((sum, range) => sum + usageOfRange(range) + bytesAfterCommit(range, others), 0)
  return quotaRejection(state, quotaOwner, 'diskBytes', bytes)
}

/**
 * Adds a quota reservation to a range of transactional messages. It covers the copies that the bound queues and streams
 * (`others`) get when the transaction commits.
 */
export function withReservation(range: LoggedRange, others: Route): LoggedRange {
  if (range.quotaOwner === undefined) return range
  return {
    ...range,
    reserved: { bytes: bytesAfterCommit(range, others), messages: range.count * others.queues.length },
  }
}

function bytesAfterCommit({ count, bytes }: LoggedRange, { queues, streams = [] }: Route): number {
  return count * bytesOfCopies(Math.ceil(bytes / count), queues.length, streams.length)
}
