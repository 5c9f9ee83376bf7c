/**
 * Runs consecutive transactions of a pipeline on the same drafts, and commits them together. A key that many of them
 * change, such as a job queue's list, is then copied and written once, and the limits are checked once.
 *
 * No transaction of a batch can be undone alone. So a batch is dropped at the first obstacle, and its transactions run
 * one by one. The same holds near a limit, where each transaction has its own right to the reserves.
 */
import type { RawCommand, RedisTransaction } from '../../../../wire/redis/operations.ts'
import type { CommandResults } from '../../../../wire/redis/results.ts'
import { COMMAND_UNITS_MAX } from '../../../redis-keyspace/base/meter.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { Session, State } from '../../state/state.ts'
import { accountForBatch, mayCommitAsBatch } from '../frameworks/index.ts'
import { storeOf } from '../rules/key-names.ts'
import { fixedBudget } from './budgets.ts'
import { Commit } from './commit.ts'
import { TransactionKeyspace } from './keyspace.ts'
import { isShortOfRoom } from './reserves.ts'
import { keyspaceFor, runCommands, UNITS_PER_ROUTING } from './run.ts'

/**
 * A batch takes no further transaction after this much work. It bounds the work that a dropped batch wastes, and
 * belongs to the machine version.
 */
const BATCH_UNITS = COMMAND_UNITS_MAX / 20
/** This command changes the stored scripts, which cannot be undone. */
const SCRIPT = /^script$/i

export function mayJoinBatch(transaction: RedisTransaction | undefined): boolean {
  if (transaction?.commands === undefined || transaction.operations.length > 0) return false
  const { commands, conditions, contents } = transaction
  return (conditions ?? contents) === undefined && !commands.some(isScriptCommand)
}

function isScriptCommand({ args }: RawCommand): boolean {
  return args[0]!.length === 'script'.length && SCRIPT.test(args[0]!)
}

/** Runs reads beginning at `from` on a replica. They change nothing, so the results before the first obstacle are kept. */
export function readBatch(
  state: State,
  session: Session,
  transactions: readonly RedisTransaction[],
  from: number,
  seed: number,
  aheadMs: number,
): { results: CommandResults[]; work: number } {
  const keyspace = new TransactionKeyspace(
    state,
    session,
    transactions[from]!,
    fixedBudget(2 * BATCH_UNITS),
    seed,
    aheadMs,
  )
  keyspace.beginBatch()
  const all: CommandResults[] = []
  for (let i = from; keyspace.units < BATCH_UNITS && mayJoinBatch(transactions[i]); i++) {
    const results = runCommands(keyspace, transactions[i]!)
    if (!('replies' in results) || results.rejection !== undefined) break
    all.push(results)
  }
  return { results: all, work: all.length + Math.floor(keyspace.units / UNITS_PER_ROUTING) }
}

/** Applies transactions beginning at `from`, and returns their results. Returns none if the batch is dropped. */
export function applyBatch(
  context: ApplyContext,
  session: Session,
  transactions: readonly RedisTransaction[],
  from: number,
): CommandResults[] {
  const { state } = context
  if (storeOf(state) === undefined || state.memory.isRaised || isShortOfRoom(state, session.user)) return []
  const keyspace = keyspaceFor(context, session, transactions[from]!, fixedBudget(2 * BATCH_UNITS))
  const { drafts } = keyspace
  keyspace.beginBatch()
  const all: CommandResults[] = []
  let isDropped = false
  for (let i = from; !isDropped && keyspace.units < BATCH_UNITS && mayJoinBatch(transactions[i]); i++) {
    const results = runCommands(keyspace, transactions[i]!)
    if (!('replies' in results) || results.rejection !== undefined || drafts.shadowsKey) isDropped = true
    else all.push(results)
  }
  context.routing -= all.length + Math.floor(keyspace.units / UNITS_PER_ROUTING)
  // A transaction may have exceeded a limit although a later one has made room again.
  if (isDropped || isShortOfRoom(state, session.user, drafts.byName.size, drafts.grossBytes)) return []
  const commit = new Commit(context, session.user, drafts.byName.values(), keyspace.hasRunScript)
  if (!commit.fitsWithoutReserve() || !mayCommitAsBatch(commit)) return []
  commit.values = all.reduce((sum, { values }) => sum + values, 0)
  commit.pops ||= drafts.hasPopped
  commit.write()
  accountForBatch(state, session.user, transactions.slice(from, from + all.length))
  keyspace.recordScripts()
  for (const results of all) results.wakes = commit.wakes
  if (all.length > 0) commit.reportGrowth(all[0]!)
  return all
}
