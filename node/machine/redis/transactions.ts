/** Applies the transactions of a pipeline in order, and stops at the first one that cannot be applied. */

import { attemptOf, DISK_FULL, FLAGS_AT } from '../../../wire/frames/pipeline.ts'
import type { PublishFrame } from '../../../wire/frames/publish.ts'
import {
  changesListOrStream,
  isRead,
  namesOf,
  type Operation,
  type OperationType,
  type ReadType,
  type RedisTransaction,
} from '../../../wire/redis/operations.ts'
import type { CommandResults, PipelineResult, Result, Stop } from '../../../wire/redis/results.ts'
import { OverBudget } from '../../redis-keyspace/base/meter.ts'
import { TRANSACTION_WORK_MAX } from '../base/constants.ts'
import { limitExceeded } from '../commands/result.ts'
import { sealIfDue } from '../delivery/sealing.ts'
import { unblockPop } from '../lifecycle/blocked-pops.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Session, State } from '../state/state.ts'
import { audited } from './audit.ts'
import { capacityRejection } from './checks/capacity.ts'
import { stopOf } from './checks/check.ts'
import { Growth } from './checks/growth.ts'
import { memoryRejection } from './checks/memory.ts'
import { lacksEntries, loadedFor } from './checks/redeliveries.ts'
import { strictRejection } from './checks/strict.ts'
import { messagesOf } from './checks/validate.ts'
import { workOf, workOfPeek } from './checks/work.ts'
import { del, expire, expireIfDue } from './commands/deletion.ts'
import { ByteBudget } from './commands/entries.ts'
import * as groups from './commands/groups.ts'
import { describe, endSharedName, type ReadScope } from './commands/keys.ts'
import { lrange, lrem, pop, push } from './commands/lists.ts'
import { emptyPollResult, type Now } from './commands/polls.ts'
import { xinfo, xpending } from './commands/stream-info.ts'
import { xadd, xdel, xrange, xtrim } from './commands/streams.ts'
import { set } from './commands/values.ts'
import { dropOldCredits, OperationExceptions } from './frameworks/index.ts'
import { applyBatch, mayJoinBatch, readBatch } from './resident/batch.ts'
import { STANDARD_BUDGET } from './resident/budgets.ts'
import { convert } from './resident/conversion.ts'
import { Interruption } from './resident/drafts.ts'
import { TransactionKeyspace } from './resident/keyspace.ts'
import {
  type PipelineFlags,
  type Prepared,
  prepareCommands,
  rejected,
  runCommands,
  UNITS_PER_ROUTING,
} from './resident/run.ts'
import { storeOf } from './rules/key-names.ts'

type Handlers<Scope, Types extends OperationType> = {
  readonly [Type in Types]: (scope: Scope, operation: Operation<Type>) => Result<Type>
}

const reads: Handlers<ReadScope, ReadType> = {
  describe: (scope, { name }) => describe(scope, name),
  peek: lrange,
  range: xrange,
  inspect: xinfo,
  listPending: xpending,
}

const handlers: Handlers<groups.GroupScope, OperationType> = {
  ...reads,
  put: set,
  expire,
  delete: del,
  push,
  pop,
  remove: lrem,
  append: xadd,
  trim: xtrim,
  erase: xdel,
  createGroup: groups.xgroupCreate,
  moveGroup: groups.xgroupSetId,
  deleteGroup: groups.xgroupDestroy,
  addConsumer: groups.xgroupCreateConsumer,
  deleteConsumer: groups.xgroupDelConsumer,
  take: groups.xreadgroupNew,
  retake: groups.xreadgroupPending,
  acknowledge: groups.xack,
  claim: groups.xclaim,
  claimIdle: groups.xautoclaim,
}

const tooLarge = limitExceeded('the transaction would read or change too many messages at once')

const NO_RESULTS: readonly Result[] = []

interface Applied {
  readonly results: readonly Result[]
  readonly commands?: CommandResults | undefined
}

/** Builds a pipeline's result. Unused fields are omitted, so that its hash matches that of earlier releases. */
function pipelineResult(applied: readonly Applied[], stop?: Stop): PipelineResult {
  const hasCommands = applied.some(({ commands }) => commands !== undefined)
  return {
    results: applied.map(({ results }) => results),
    ...(hasCommands && { commands: applied.map(({ commands }) => commands) }),
    ...(stop && { stop }),
  }
}

export function applyTransactions(
  context: ApplyContext,
  session: Session,
  frame: PublishFrame,
  transactions: readonly RedisTransaction[],
): PipelineResult {
  const { state } = context
  const applied: Applied[] = []
  const flags = flagsOf(state, frame.pipeline)
  let message = 0
  state.workUnits += unblockPop(state, session)
  dropOldCredits(state)
  for (let mayBatch = !flags.isDiskFull && flags.attempt === 'short'; applied.length < transactions.length;) {
    const transaction = transactions[applied.length]!
    const { commands, contents, operations, conditions, sealed = [] } = transaction
    const mayCreateStore = (commands ?? contents) !== undefined && storeOf(state) === undefined
    if (context.routing <= 0 || context.commandWork <= 0 || (mayCreateStore && context.spareIds === 0)) break
    if (mayBatch && mayJoinBatch(transactions[applied.length + 1]) && mayJoinBatch(transaction)) {
      const batch = applyBatch(context, session, transactions, applied.length)
      for (const commands of batch) applied.push({ results: NO_RESULTS, commands })
      if (batch.length > 0) continue
      mayBatch = false
    }
    let outcome: Applied | Stop | undefined
    if (commands === undefined && contents !== undefined)
      outcome = convert(context, session, transaction) ?? { results: NO_RESULTS }
    else if (commands !== undefined && operations.length === 0 && conditions === undefined) {
      outcome = committed(prepareCommands(context, session, transaction, flags))
    } else {
      const [budget, loaded, nowMs] = [new ByteBudget(), loadedFor(state, transaction), state.timeMs]
      const scope = {
        state,
        session,
        nowMs,
        sealed,
        context,
        frame,
        message,
        budget,
        loaded,
        pushed: [],
        queueReserve: 0,
      }
      outcome = applyWithOperations(scope, transaction, flags)
      for (const operation of operations) message += messagesOf(operation)
    }
    if (outcome === undefined || !('results' in outcome)) return pipelineResult(applied, outcome)
    applied.push(outcome)
  }
  return pipelineResult(applied)
}

function flagsOf({ rules }: State, section: Uint8Array): PipelineFlags {
  const attempt = rules.hasLongAttempts ? attemptOf(section) : 'short'
  const flags = section[FLAGS_AT] ?? 0
  return { attempt, isDiskFull: (attempt === 'short' ? flags : flags & DISK_FULL) === DISK_FULL }
}

function committed(prepared: Prepared | Stop): Applied | Stop {
  if (!('results' in prepared)) return prepared
  prepared.commit?.write()
  return { results: NO_RESULTS, commands: prepared.results }
}

/** Checks and applies a transaction. Returns undefined if this log entry has too few object ids left for it. */
function applyWithOperations(
  scope: groups.GroupScope,
  transaction: RedisTransaction,
  flags: PipelineFlags,
): Applied | Stop | undefined {
  const { state, context, session, loaded } = scope
  const { commands, operations } = transaction
  for (const operation of operations) for (const name of namesOf(operation)) expireIfDue(context, name)
  const work = workOf(state, transaction)
  context.routing -= Math.min(work, TRANSACTION_WORK_MAX)
  const growth = new Growth(scope, operations)
  const exceptions = new OperationExceptions(scope, transaction)
  scope.queueReserve = exceptions.queueReserve
  const stop: Stop | undefined =
    work > TRANSACTION_WORK_MAX
      ? tooLarge
      : (stopOf(scope, transaction) ??
        strictRejection(scope, transaction) ??
        growth.rejection() ??
        (exceptions.passesAlarm ? undefined : memoryRejection(scope, operations)) ??
        exceptions.rejection())
  if (stop !== undefined) return stop
  if (loaded !== undefined && lacksEntries(state, transaction, loaded)) return { unloaded: true }
  const prepared = commands && prepareCommands(context, session, transaction, flags)
  if (prepared !== undefined && !('commit' in prepared)) return committed(prepared)
  if (growth.ids > context.spareIds) return undefined
  const full = capacityRejection(scope, operations, prepared?.commit, exceptions.isWorkerPush)
  if (full !== undefined && !exceptions.mayExceed)
    return { code: full.code, message: full.message, ...(prepared && { values: prepared.results.values }) }
  const commit = () => prepared?.commit?.write()
  const results = exceptions.account(full !== undefined, commit, () => applyOperations(scope, operations))
  return { results, commands: prepared?.results }
}

/**
 * Applies the operations of one Redis transaction. No stream is sealed until the transaction ends, because its checks
 * have assumed that the Redis ids in the streams' tails stay in memory.
 */
function applyOperations(scope: groups.GroupScope, operations: readonly Operation[]): Result[] {
  const { state, context, session } = scope
  const { maySeal } = state
  state.maySeal = false
  const results = inTurn(
    operations,
    (operation) => {
      const handler = handlers[operation.type] as (scope: groups.GroupScope, operation: Operation) => Result
      const result = audited(scope, operation, () => handler(scope, operation))
      if (changesListOrStream(operation) && !('failure' in result)) endSharedName(state, operation.name)
      if (state.rules.hasMemoryAlarm && hasPopped(operation, result)) state.memory.recordPop(session.user, state.timeMs)
      return result
    },
    (operation) => {
      scope.message += messagesOf(operation)
    },
  )
  state.maySeal = maySeal
  for (const [stream, partition] of context.takeUnsealed()) {
    if (state.streams.get(stream.name) === stream) sealIfDue(context, stream, partition)
  }
  return results
}

/** Whether the operation has handed a list's element or a stream's new entry to its client. */
function hasPopped({ type }: Operation, result: Result): boolean {
  if (type === 'pop') return 'logRanges' in result && result.logRanges.length > 0
  return type === 'take' && 'ranges' in result && result.ranges.length > 0
}

/**
 * Runs read-only Redis transactions on the local replica, without a log entry. A poll that finds no message counts as
 * read-only. The work budget is that of one log entry, so that the node is not blocked for long. `seed` is for random
 * commands such as SRANDMEMBER.
 */
export function readTransactions(
  state: State,
  session: Session,
  now: Now,
  transactions: readonly RedisTransaction[],
  seed: number,
): PipelineResult {
  if (!changeNothing(state, now, transactions)) return { results: [], needsLog: true }
  const { nowMs } = now
  const applied: Applied[] = []
  let budget = TRANSACTION_WORK_MAX
  for (
    let transaction = transactions[0];
    transaction !== undefined && budget > 0;
    transaction = transactions[applied.length]
  ) {
    if (mayJoinBatch(transaction) && mayJoinBatch(transactions[applied.length + 1])) {
      const batch = readBatch(state, session, transactions, applied.length, seed ^ budget, nowMs - state.timeMs)
      for (const commands of batch.results) applied.push({ results: NO_RESULTS, commands })
      budget -= batch.work
      if (batch.results.length > 0) continue
    }
    const scope: ReadScope = { state, session, nowMs, sealed: transaction.sealed ?? [] }
    const work = workOf(state, transaction)
    const stop = work > TRANSACTION_WORK_MAX ? tooLarge : stopOf(scope, transaction)
    // A poll that finds nothing still counts as a write. Send it through the log, so that its rejection is audited.
    if (stop !== undefined && 'code' in stop && !transaction.operations.every(isRead))
      return { results: [], needsLog: true }
    if (stop !== undefined) return pipelineResult(applied, stop)
    const keyspace =
      transaction.commands &&
      new TransactionKeyspace(state, session, transaction, STANDARD_BUDGET, seed ^ budget, nowMs - state.timeMs)
    const commands = keyspace && runCommands(keyspace, transaction)
    budget -= Math.ceil((keyspace?.units ?? 0) / UNITS_PER_ROUTING)
    if (commands instanceof Interruption)
      return commands.stop ? pipelineResult(applied, commands.stop) : { results: [], needsLog: true }
    if (commands instanceof OverBudget && state.rules.hasLongAttempts) return { results: [], needsLog: true }
    const read = (operation: Operation) => {
      if (!isRead(operation)) return emptyPollResult(state, operation, now)!
      return (reads[operation.type] as (scope: ReadScope, operation: Operation) => Result)(scope, operation)
    }
    const results = inTurn(transaction.operations, read)
    budget -= workOfPeek(state, transaction, results) ?? work
    applied.push({ results, commands: commands instanceof OverBudget ? rejected(commands) : commands })
  }
  return pipelineResult(applied)
}

export function changeNothing(state: State, now: Now, transactions: readonly RedisTransaction[]): boolean {
  return transactions.every(({ operations }) =>
    operations.every((operation) => isRead(operation) || emptyPollResult(state, operation, now) !== undefined),
  )
}

function inTurn(
  operations: readonly Operation[],
  apply: (operation: Operation) => Result,
  after?: (operation: Operation) => void,
): Result[] {
  let hasFailed = false
  return operations.map((operation) => {
    const result: Result = hasFailed && operation.isChained ? { failure: 'skipped' } : apply(operation)
    hasFailed = 'failure' in result
    after?.(operation)
    return result
  })
}
