/** Runs the raw commands of a transaction, in a log entry or on a replica. */
import type { RedisTransaction } from '../../../../wire/redis/operations.ts'
import type { CommandResults, Stop } from '../../../../wire/redis/results.ts'
import { Abort, COMMAND_UNITS_MAX } from '../../../keyspace/base/meter.ts'
import { ROUTING_PER_ENTRY_MAX } from '../../base/constants.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { Session } from '../../state/state.ts'
import { Commit } from './commit.ts'
import { Interruption } from './drafts.ts'
import { Denial, TransactionKeyspace } from './keyspace.ts'
import { residentOf } from './state.ts'

/** Converts Redis work to routing budget, such that the longest allowed command uses up one log entry's budget. */
export const UNITS_PER_ROUTING = Math.ceil(COMMAND_UNITS_MAX / ROUTING_PER_ENTRY_MAX)
/** After a transaction with this much work, pipelines count as expensive entries for `EXPENSIVE_MS`. */
const EXPENSIVE_UNITS = COMMAND_UNITS_MAX / 4
const EXPENSIVE_MS = 60_000

/** The results of a transaction's commands. Their changes take effect with `commit`, which is missing after a rejection. */
export interface Prepared {
  readonly results: CommandResults
  readonly commit?: Commit
}

export function keyspaceFor(
  { state, index, routing }: ApplyContext,
  session: Session,
  transaction: RedisTransaction,
): TransactionKeyspace {
  // Seed random commands from the log index and the remaining budget: equal on all replicas, new in each transaction.
  return new TransactionKeyspace(state, session, transaction, Math.imul(index, 0x1000193) ^ routing)
}

export function prepareCommands(
  context: ApplyContext,
  session: Session,
  transaction: RedisTransaction,
  isDiskFull: boolean,
): Prepared | Stop {
  const { state } = context
  const keyspace = keyspaceFor(context, session, transaction)
  const results = runCommands(keyspace, transaction)
  keyspace.recordScripts()
  context.routing -= 1 + Math.floor(keyspace.units / UNITS_PER_ROUTING)
  if (keyspace.units >= EXPENSIVE_UNITS) residentOf(state).expensiveUntilMs = state.timeMs + EXPENSIVE_MS
  if (results instanceof Interruption) return results.stop!
  if (results.rejection !== undefined) return { results }
  const commit = new Commit(context, session.user, keyspace.drafts.byName.values(), keyspace.hasRunScript, transaction)
  const rejection = commit.rejection(isDiskFull)
  results.values = commit.values
  results.wakes = commit.wakes
  return rejection === undefined ? { results, commit } : { results: { replies: [], values: commit.values, rejection } }
}

export function runCommands(
  keyspace: TransactionKeyspace,
  { commands = [] }: RedisTransaction,
): CommandResults | Interruption {
  try {
    keyspace.published = undefined
    const replies = commands.map((command) => keyspace.run(command))
    return { replies, values: keyspace.drafts.endTransaction(), published: keyspace.published, wakes: false }
  } catch (thrown) {
    if (thrown instanceof Interruption) return thrown
    if (!(thrown instanceof Abort)) throw thrown
    const { code, message } = thrown
    return {
      replies: [],
      values: 0,
      rejection: { code, message, subject: thrown instanceof Denial ? thrown.subject : undefined },
    }
  }
}
