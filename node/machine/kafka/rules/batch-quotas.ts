/**
 * The quotas for the batches of Kafka transactions. A commit cannot be refused for the copies that it adds to queues
 * and other streams, so each batch reserves them when it is produced.
 */
import { isStored } from '../../routing/streams.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { quotaRejection } from '../../state/quotas.ts'
import type { Route, State, Stream } from '../../state/state.ts'
import { bytesOfCopies } from '../../state/usage/quota-owners.ts'
import type { LoggedRange } from '../../stream/tail.ts'
import { usageOfRange } from '../../stream/usage.ts'

/** Returns a rejection if a transaction's batch exceeds a quota. `others` are the further recipients of its topic. */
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

/** Returns the range with a quota reservation for the copies that the commit will add to the route `others`. */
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
