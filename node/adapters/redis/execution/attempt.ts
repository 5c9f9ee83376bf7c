/** One attempt to apply a plan: on the replica if it changes nothing, and otherwise through the log. */

import type { RawClient } from '../../../../client/raw/index.ts'
import type { Attempt } from '../../../../wire/frames/pipeline.ts'
import { MACHINE_VERSION } from '../../../../wire/machine-version.ts'
import type { Condition } from '../../../../wire/redis/operations.ts'
import type { LoadedEntries, Stop } from '../../../../wire/redis/results.ts'
import type { Throttle } from '../../../auth/rate-quotas.ts'
import { inTurn } from '../../../base/in-turn.ts'
import { errorOf } from '../../../redis-keyspace/base/errors.ts'
import type { ErrorReply } from '../../../redis-keyspace/base/replies.ts'
import { findCommand } from '../../../redis-keyspace/table.ts'
import type { AdapterHost } from '../../shared/adapter.ts'
import { sendBroadcasts } from './broadcasts.ts'
import { ATTEMPTS_MAX, contended, sendPipeline } from './frames.ts'
import { awaitLatePops } from './lost-pops.ts'
import type { Planner } from './planner.ts'
import { readWithinBudget } from './read-budget.ts'
import { withoutIdRanges, withSealedIds } from './sealed-ids.ts'
import type { Step } from './steps.ts'

/** The result of sending a pipeline: the transactions that were applied, and why the next one was not. */
export interface Outcome {
  readonly applied: readonly Step[]
  readonly loaded?: LoadedEntries
  /** Whether the requests were refused together, so that the first one was sent alone. */
  readonly isSplit?: boolean
  readonly stopped?: Step | undefined
  readonly stop?:
    | ErrorReply
    | Extract<Stop, { unmet: number } | { resident: string } | { frozen: string } | { long: true }>
    | undefined
}

/** Plans and applies the requests, as one transaction if `watched` is given. `signal` cancels any retries. */
export async function attempt(
  raw: RawClient,
  plan: Planner,
  signal: AbortSignal,
  watched?: readonly Condition[],
  kind: Attempt = 'short',
): Promise<Outcome> {
  await (watched === undefined ? plan.pipeline() : plan.transaction(watched))
  const { steps, reads } = plan
  const { host, waiters } = plan.connection.services
  const { redis } = host
  const { load } = plan.connection
  const writes = kind !== 'short' || plan.hasRawWrites || (plan.writes && !redis.changeNothing(steps))
  const isEmpty = steps.every(
    ({ operations, conditions, commands }) => operations.length + conditions.length + commands.length === 0,
  )
  if (!writes && !isEmpty) await reads.catchUp()
  for (let count = 0; count < ATTEMPTS_MAX; count++) {
    reads.discardLoaded()
    for (const step of steps) {
      if (step.operations.length === 0) continue
      if (count > 0) step.transaction = withoutIdRanges(step.transaction)
      const needs = reads.view.needsOf(step.transaction)
      if (needs.length > 0)
        step.transaction = await load.run(() => withSealedIds(redis, reads, step.transaction, needs, count, signal))
      const loadPending = redis.withPending(step.transaction, count, reads.loaded, step === steps[0])
      if (loadPending !== undefined) step.transaction = await load.run(loadPending)
    }
    const transactions = steps.map(({ transaction }) => transaction)
    // If the plan has no writes, try it on the local replica first. It must still go through the log if a pop or a
    // group read finds data. The same holds if a key may have expired, because nodes could disagree if each expired
    // keys by its own clock.
    let read: ReturnType<typeof readWithinBudget> | undefined
    const tryToRead = () => {
      read = readWithinBudget(plan, raw.session, transactions)
    }
    if (!writes && reads.takesTurns) await inTurn(host.sendBudget.writes, tryToRead)
    else if (!writes) tryToRead()
    if (read instanceof Promise) {
      reads.discardLoaded()
      await read
      continue
    }
    if (writes && waiters.size > 0 && host.cluster.isReady) {
      for (const step of steps) for (const { type, name } of step.operations) if (type === 'push') waiters.expect(name)
    }
    const { results, commands, stop } =
      read !== undefined && !read.needsLog
        ? read
        : await sendPipeline(
            redis,
            raw,
            transactions,
            plan.messages,
            kind,
            plan.hasPops ? (error, hasResult) => awaitLatePops(plan.connection, error, hasResult) : undefined,
          )
    const needsIds = stop !== undefined && ('needs' in stop || 'unloaded' in stop)
    if (needsIds && results.length === 0) {
      signal.throwIfAborted()
      continue
    }
    const applied = steps.slice(0, results.length)
    for (let i = 0; i < applied.length; i++) {
      const step = applied[i]!
      step.results = results[i]!
      step.commandResults = commands?.[i]
      sendBroadcasts(host.broadcasts, plan.connection, step.publishes, step.commandResults)
      audit(host, step.shared?.session ?? raw.session, step)
    }
    const { throttle } = plan.connection.login
    if (throttle?.rates !== undefined) countExcess(throttle, applied)
    return {
      applied,
      loaded: reads.loaded,
      stopped: steps[results.length],
      stop: stop === undefined || needsIds ? undefined : 'code' in stop ? errorOf(stop) : stop,
    }
  }
  throw contended
}

function audit(host: AdapterHost, session: number, { commandResults, commands }: Step): void {
  if (commandResults?.audited) for (const change of commandResults.audited) host.auditOf(session)?.applied(change)
  const rejection = commandResults?.rejection
  if (rejection?.subject === undefined) return
  const action = actionOf(commands.map(({ args }) => args[0]!))
  host.auditOf(session)?.rejected({ action, subject: rejection.subject, isRoutine: true }, 'Forbidden')
}

/** Returns the action under which the audit log records denied Redis commands. */
function actionOf(commands: readonly string[]): string {
  const write = commands.find((name) => findCommand(name, MACHINE_VERSION)?.writes)
  if (write === undefined) return 'peek'
  return /^(del|unlink)$/i.test(write) ? 'delete' : /^(p?expire|persist)/i.test(write) ? 'expire' : 'put'
}

/** A request was counted as one message of its own size. This counts what the requests have stored beyond that. */
function countExcess(throttle: Throttle, steps: readonly Step[]): void {
  let [messages, bytes] = [0, 0]
  for (const step of steps) {
    messages += Math.max(0, step.messages.length - step.count)
    bytes += step.commandResults?.grownBytes ?? 0
    for (const { args } of step.transaction.commands ?? []) for (const { length } of args) bytes -= length
  }
  throttle.take('messages', messages, Math.max(0, bytes))
}
