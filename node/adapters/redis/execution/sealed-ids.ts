/**
 * Adds to a transaction the ids of the sealed entries that it needs, because the state machine cannot read them from the
 * disk (ADR 42).
 */
import { isDeepStrictEqual } from 'node:util'
import type { RedisTransaction } from '../../../../wire/redis/operations.ts'
import type { Need } from '../../../../wire/redis/results.ts'
import { errorOf } from '../../../redis-keyspace/base/errors.ts'
import type { RedisServices } from '../../shared/redis.ts'
import type { Reads } from './reads.ts'

/**
 * The most rounds of reading sealed entries' ids from disk before a transaction is sent. The ids of one round may show
 * that the transaction needs more.
 */
const ROUNDS_MAX = 32

const tooManyIds = errorOf({ code: 'LimitExceeded', message: 'the transaction would read too many entries from disk' })

/**
 * Reads from disk the ids of the sealed stream entries that a transaction needs, and returns the transaction with these
 * ids added. `first` lists the lookups to start with, whose results may call for more lookups. `attempt` is the number
 * of times that the state machine has already rejected the transaction for missing ids.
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
      // Ids are still missing after `ROUNDS_MAX` rounds of lookups. If the original transaction still needs the same
      // ids as at the start, it simply needs too many. Otherwise other clients have changed the stream meanwhile, and
      // another attempt may succeed.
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
 * Prepares a transaction for another attempt by removing outdated data about sealed stream entries: their id ranges,
 * and the entries loaded from disk. The Redis groups have read past these entries meanwhile. The offsets that were
 * looked up for single ids are still valid, and are kept.
 */
export function withoutIdRanges(transaction: RedisTransaction): RedisTransaction {
  return {
    ...transaction,
    loaded: undefined,
    sealed: transaction.sealed?.map(({ streamId, offsets }) => ({ streamId, offsets, runs: [] })),
  }
}
