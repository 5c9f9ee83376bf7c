/**
 * Applies a pipeline frame (wire/frames/pipeline.ts). The results go to the sender's node as an effect, and are not
 * stored in the state. So a node that misses the effect cannot know what the pipeline did.
 */
import { FrameKind, logHeader } from '../../../wire/frame.ts'
import { type Attempt, attemptOf } from '../../../wire/frames/pipeline.ts'
import { type PublishFrame, pipelineSectionOf } from '../../../wire/frames/publish.ts'
import type { Operation, RedisTransaction } from '../../../wire/redis/operations.ts'
import type { PipelineResult } from '../../../wire/redis/results.ts'
import { invalid } from '../commands/result.ts'
import { mayHaveFrame, readEntry } from '../entry/entry.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Attachment } from '../state/effect.ts'
import { inParts, rejectTransaction } from '../state/outcomes.ts'
import type { Session, State } from '../state/state.ts'
import { auditRejection } from './audit.ts'
import { transactionsOf } from './checks/validate.ts'
import { countMessages } from './counters.ts'
import { budgetOf } from './resident/budgets.ts'
import { residentOf } from './resident/state.ts'
import { applyTransactions } from './transactions.ts'

/**
 * Applies the transactions of a Redis pipeline, and emits their results. Returns the number of the frame's first
 * message that was not processed, which is `from` if the entry has no budget left for the pipeline.
 */
export function applyPipeline(
  context: ApplyContext,
  session: Session,
  to: Attachment,
  frame: PublishFrame,
  from: number,
): number {
  const { count } = frame
  if (from === count || context.routing <= 0 || context.commandWork <= 0) return from
  if (from > 0) return rejectTransaction(context, session, to, from, count, inParts)
  const transactions = transactionsOf(context.state.rules, frame)
  if (transactions === undefined) {
    return rejectTransaction(context, session, to, from, count, invalid('the pipeline is malformed'))
  }
  const result = applyTransactions(context, session, frame, transactions)
  const { reportsAllProtocols } = context.state.rules
  context.effects.push({
    type: 'pipelineResult',
    to,
    result: reportsAllProtocols ? withKeys(transactions, result) : result,
    ...(context.state.rules.hasResidentKeys && { wakes: mayWake(context.state, transactions, result) }),
  })
  if (reportsAllProtocols) {
    const { results, stop } = result
    if (stop && 'code' in stop)
      auditRejection({ context, session }, transactions[results.length]!.operations, stop.code)
    const sequence = session.lastSequence + 1
    context.effects.push({ type: 'pipelineCounts', to, sequence, ...countMessages(transactions, result) })
  }
  session.lastSequence += count
  return count
}

/** Whether a client of another node may wait for the pipeline: a blocked command, or the next writer of a key. */
function mayWake({ blockedPops }: State, transactions: readonly RedisTransaction[], result: PipelineResult): boolean {
  const wakes = (operation: Operation): boolean =>
    operation.type === 'push'
      ? blockedPops.countOn(operation.name) > 0
      : operation.type !== 'pop' || operation.to !== undefined
  return transactions.some(({ operations }, i) => result.commands?.[i]?.wakes || operations.some(wakes))
}

/** Adds to a pipeline's result the keys whose conditions held (`checkedKeys`), and the key of a `conflict`. */
function withKeys(transactions: readonly RedisTransaction[], result: PipelineResult): PipelineResult {
  const { results, stop } = result
  const checkedKeys: string[] = []
  for (let i = 0; i < results.length; i++) {
    for (const { name } of transactions[i]!.conditions ?? []) if (name !== checkedKeys.at(-1)) checkedKeys.push(name)
  }
  const unmet =
    stop !== undefined && 'unmet' in stop ? transactions[results.length]!.conditions![stop.unmet] : undefined
  // Report no conflict for a lost race to create a key, such as a lock, since that client rarely writes again.
  const conflict = unmet?.version ? unmet.name : undefined
  return checkedKeys.length === 0 && conflict === undefined ? result : { ...result, stop, checkedKeys, conflict }
}

/** A pipeline above this size counts as slow to apply, since it may have a transaction with thousands of scripts. */
const EXPENSIVE_BYTES = 512 * 1024

/** Predicts whether the Redis commands of the next entry take long (ADR 58). The prediction affects no state. */
export function hasExpensivePipeline(state: State, data: Uint8Array): boolean {
  const bytesMin = residentOf(state).expensiveUntilMs > state.timeMs ? 0 : EXPENSIVE_BYTES
  const entry = data.length > bytesMin ? readEntry(data) : undefined
  for (let frame = 0; entry !== undefined && frame < entry.frames; frame++) {
    const at = entry.start(frame)
    if (logHeader.kind(entry.view, at) === FrameKind.pipeline && entry.end(frame) - at > bytesMin) return true
  }
  return false
}

/** How long a slow machine may take for each work unit of a long attempt. It is several times the usual duration. */
const STALL_MS_PER_UNIT = 60_000 / 1e9
/** The allowance for what an attempt costs besides its units, such as decoding and garbage collection. */
const STALL_MS_MIN = 5_000

/** The longest that this attempt may take to apply. 0 for a short attempt, whose silence needs no excuse (ADR 67). */
export function stallMsMaxOf(state: State, attempt: Attempt): number {
  return attempt === 'short' ? 0 : Math.max(STALL_MS_MIN, STALL_MS_PER_UNIT * budgetOf(state, attempt).totalUnits)
}

/**
 * Like `stallMsMaxOf`, for the attempts in an entry. It does not check the machine version, since the entry that raises
 * it may not be applied yet.
 */
export function entryStallMsMax(state: State, data: Uint8Array): number {
  if (!mayHaveFrame(data, FrameKind.pipeline)) return 0
  const entry = readEntry(data)
  let ms = 0
  for (let frame = 0; entry !== undefined && frame < entry.frames; frame++) {
    const at = entry.start(frame)
    if (logHeader.kind(entry.view, at) !== FrameKind.pipeline) continue
    ms = Math.max(ms, stallMsMaxOf(state, attemptOf(pipelineSectionOf(data, entry.view, at, entry.end(frame) - at))))
  }
  return ms
}
