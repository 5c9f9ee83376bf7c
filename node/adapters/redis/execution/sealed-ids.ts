/**
 * Adds to a transaction the ids of the sealed entries that it needs, because the state machine cannot read them from the
 * disk (ADR 42).
 */
import { isDeepStrictEqual } from 'node:util'
import type { RedisTransaction } from '../../../../wire/redis/operations.ts'
import type { Need } from '../../../../wire/redis/results.ts'
import { errorOf } from '../../../keyspace/base/errors.ts'
import type { RedisServices } from '../../shared/redis.ts'
import type { Reads } from './reads.ts'

/**
 * The most rounds of reading sealed entries' ids from disk before a transaction is sent. The ids of one round may show
 * that the transaction needs more.
 */
const ROUNDS_MAX = 32

const tooManyIds = errorOf({ code: 'LimitExceeded', message: 'the transaction would read too many entries from disk' })

/**
 * Returns the transaction with the ids of the sealed stream entries that it needs, read from disk. `first` is what the
 * transaction needs as it is. `attempt` is the number of times that the state machine has already rejected it for
 * missing ids.
 */
export async function withSealedIds(
  redis: RedisServices,
  { view, loaded }: Reads,
  original: RedisTransaction,
  first: readonly Need[],
  attempt: number,
  signal: AbortSignal,
): Promise<RedisTransaction> {
  let transaction = original
  for (let [needs, round] = [first, 0]; needs.length > 0; round++) {
    if (round === ROUNDS_MAX) {
      // The lookups have not found all ids within the limit of rounds. That is an error, unless the original
      // transaction now needs other ids than at first: then other clients have changed the stream, and another attempt
      // may succeed.
      if (isDeepStrictEqual(view.needsOf(original), first)) throw tooManyIds
      break
    }
    if (round > 0) signal.throwIfAborted()
    transaction = await redis.withIds(transaction, needs, attempt + round, loaded, signal)
    needs = view.needsOf(transaction)
  }
  return transaction
}

/**
 * Drops a transaction's ranges of sealed entry ids and its loaded entries before another attempt, since the Redis groups have read past them.
 * The offsets that were looked up for single ids stay valid.
 */
export function withoutIdRanges(transaction: RedisTransaction): RedisTransaction {
  return {
    ...transaction,
    loaded: undefined,
    sealed: transaction.sealed?.map(({ streamId, offsets }) => ({ streamId, offsets, runs: [] })),
  }
}
