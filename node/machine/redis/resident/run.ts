/** Runs the raw commands of a transaction, in a log entry or on a replica. */
import type { Attempt } from '../../../../wire/frames/pipeline.ts'
import type { RedisTransaction } from '../../../../wire/redis/operations.ts'
import type { CommandResults, Stop } from '../../../../wire/redis/results.ts'
import { Abort, COMMAND_UNITS_MAX, OverBudget } from '../../../redis-keyspace/base/meter.ts'
import { engine } from '../../../redis-keyspace/lua/engine.ts'
import { identityOf } from '../../../redis-keyspace/script-identity.ts'
import { ROUTING_PER_ENTRY_MAX } from '../../base/constants.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { Session, State } from '../../state/state.ts'
import { type Budget, budgetOf } from './budgets.ts'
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

/** The flags of a pipeline's frame. */
export interface PipelineFlags {
  readonly isDiskFull: boolean
  readonly attempt: Attempt
}

export function keyspaceFor(
  { state, index, routing }: ApplyContext,
  session: Session,
  transaction: RedisTransaction,
  budget: Budget,
): TransactionKeyspace {
  // Seed random commands from the log index and the remaining budget: equal on all replicas, new in each transaction.
  return new TransactionKeyspace(state, session, transaction, budget, Math.imul(index, 0x1000193) ^ routing)
}

export function prepareCommands(
  context: ApplyContext,
  session: Session,
  transaction: RedisTransaction,
  { isDiskFull, attempt }: PipelineFlags,
): Prepared | Stop {
  const { state } = context
  const budget = budgetOf(state, attempt)
  const keyspace = keyspaceFor(context, session, transaction, budget)
  const results = runCommands(keyspace, transaction)
  if (attempt !== 'short') engine.release()
  keyspace.recordScripts()
  context.routing -= 1 + Math.floor(keyspace.units / UNITS_PER_ROUTING)
  if (keyspace.units >= EXPENSIVE_UNITS) residentOf(state).expensiveUntilMs = state.timeMs + EXPENSIVE_MS
  if (results instanceof Interruption) return results.stop!
  if (results instanceof OverBudget) {
    if (!state.rules.hasLongAttempts) return { results: rejected(results) }
    if (attempt === 'short') return { long: true }
    const message = `${results.message}; ${remedyFor(state, results, attempt, budget)}`
    residentOf(state).failingScripts.recordFailure(
      session.user,
      identityOf(transaction.commands!),
      attempt,
      message,
      state.wallMs,
    )
    return { results: rejected({ code: results.code, message }) }
  }
  if (attempt !== 'short')
    residentOf(state).failingScripts.recordSuccess(session.user, identityOf(transaction.commands!))
  if (results.rejection !== undefined) return { results }
  const commit = new Commit(context, session.user, keyspace.drafts.byName.values(), keyspace.hasRunScript, transaction)
  const rejection = commit.rejection(isDiskFull)
  results.values = commit.values
  results.wakes = commit.wakes
  commit.reportGrowth(results)
  return rejection === undefined ? { results, commit } : { results: { replies: [], values: commit.values, rejection } }
}

function remedyFor(
  state: State,
  { resource }: OverBudget,
  attempt: Attempt,
  { totalUnits, stepUnits }: Budget,
): string {
  if (attempt === 'reduced')
    return 'the full limits are withheld for a while, since a long script of this user has failed'
  const split = 'let it do less at once'
  if (resource === 'total work' || (resource === 'work of a step' && stepUnits === totalUnits))
    return `${split}, or raise the limit with 'meshmq limit set redisScriptUnits'`
  return `${split}, or ${state.memory.isRaised ? 'end the memory alarm' : 'give the nodes larger heaps'}`
}

type Outcome = CommandResults | Interruption | OverBudget

export function runCommands(keyspace: TransactionKeyspace, transaction: RedisTransaction): Outcome {
  const outcome = outcomeOf(keyspace, transaction)
  if (keyspace.missing === undefined) return outcome
  // The commands have used placeholders, so neither their results nor their errors count.
  const [resident, ...others] = keyspace.missing
  return new Interruption({ resident: resident!, ...(others.length > 0 && { others }) })
}

function outcomeOf(keyspace: TransactionKeyspace, { commands = [] }: RedisTransaction): Outcome {
  try {
    keyspace.published = undefined
    keyspace.audited = undefined
    const replies = commands.map((command) => keyspace.run(command))
    const results = { replies, values: keyspace.drafts.endTransaction(), published: keyspace.published, wakes: false }
    return keyspace.audited === undefined ? results : { ...results, audited: keyspace.audited }
  } catch (thrown) {
    if (thrown instanceof Interruption || thrown instanceof OverBudget) return thrown
    if (!(thrown instanceof Abort)) throw thrown
    return rejected(thrown)
  }
}

export function rejected(cause: Pick<Abort, 'code' | 'message'>): CommandResults {
  const { code, message } = cause
  return {
    replies: [],
    values: 0,
    rejection: { code, message, subject: cause instanceof Denial ? cause.subject : undefined },
  }
}
