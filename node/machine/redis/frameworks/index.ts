/**
 * The exceptions that the workers of Celery, RQ, Sidekiq and huey get at a limit (ADR 64). They are released, and
 * frozen: no framework and no exception is added.
 *
 * The rest of the machine uses them in four steps. It classifies a transaction, asks for its `rejection`, asks whether
 * it `mayExceed` a limit that it has reached, and lets it `account` for what is applied. Away from the limits, none of
 * these steps changes a result.
 */
import type { RedisTransaction } from '../../../../wire/redis/operations.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { Rejection } from '../../state/outcomes.ts'
import type { State } from '../../state/state.ts'
import { memoryRejection } from '../checks/memory.ts'
import type { WriteScope } from '../commands/keys.ts'
import { residentBytesOf } from '../directory.ts'
import type { NetChange } from '../resident/net-change.ts'
import { fitsBookkeepingReserve, fitsRegistrationReserve } from './bookkeeping.ts'
import { backlogRejection, type DueJobs, dueJobsOf, WORKER_QUEUE_RESERVE } from './due-jobs.ts'
import { isSchedule } from './keys.ts'
import {
  addOverrun,
  hasOverrunRoom,
  isTaskRecord,
  mayOverrunWithResult,
  popRejection,
  priorityPopRejection,
} from './overruns.ts'
import {
  fitsFreedMemory,
  grantCredits,
  type JobPush,
  pushOnCredit,
  residentPushOnCredit,
  spendCredit,
} from './push-credits.ts'
import { countingRequeued, isRequeueWithinBounds, isResidentRequeue, mayPopRequeued } from './requeues.ts'

export { pushedJobIdOf } from './job-ids.ts'
export { dropOldCredits } from './push-credits.ts'
export { isRequeue } from './requeues.ts'
export { FrameworkState, frameworkSections } from './state.ts'

/** The exceptions for a transaction's operations, which use queues, streams and values on disk. */
export class OperationExceptions {
  /** Whether a worker pushes due or unfinished jobs, within their bounds. Quotas and length limits do not apply. */
  readonly isWorkerPush: boolean
  readonly #scope: WriteScope
  readonly #operations: RedisTransaction['operations']
  readonly #isResult: boolean
  readonly #isRequeue: boolean
  readonly #duePush: JobPush | undefined

  constructor(scope: WriteScope, transaction: RedisTransaction) {
    const { state, session } = scope
    this.#scope = scope
    this.#operations = transaction.operations
    this.#isResult = mayOverrunWithResult(state, session.user, this.#operations)
    this.#isRequeue = isRequeueWithinBounds(state, session.user, transaction)
    this.#duePush = this.#isRequeue ? undefined : pushOnCredit(scope, this.#operations)
    this.isWorkerPush = this.#isRequeue || this.#duePush !== undefined
  }

  /** By how many queues the transaction may exceed its quota and the cluster's limit. */
  get queueReserve(): number {
    return this.isWorkerPush ? WORKER_QUEUE_RESERVE : 0
  }

  get passesAlarm(): boolean {
    return this.#isResult || this.isWorkerPush
  }

  /** Refuses a pop whose task could not be recorded. */
  rejection(): Rejection | undefined {
    return popRejection(this.#scope.state, this.#scope.session.user, this.#operations)
  }

  get mayExceed(): boolean {
    return this.#isResult
  }

  /** Applies the transaction: first its `commit`, and then its operations. `hasExceeded`: it is beyond a limit. */
  account<Results>(hasExceeded: boolean, commit: () => void, apply: () => Results): Results {
    const [scope, operations] = [this.#scope, this.#operations]
    const { state, session, frame, message } = scope
    if (this.#isResult && (hasExceeded || memoryRejection(scope, operations) !== undefined))
      addOverrun(state, session.user, residentBytesOf(operations[0]!.name, '') + frame.size(message))
    if (this.#duePush !== undefined) spendCredit(state, this.#duePush)
    commit()
    const isCounted = this.#isRequeue || mayPopRequeued(state, session.user, operations)
    return isCounted ? countingRequeued(state, session.user, apply) : apply()
  }
}

/** The exceptions for a change of resident keys. */
export class CommitExceptions {
  readonly #change: NetChange
  readonly #duePush: JobPush | undefined
  #dueJobs: DueJobs | undefined
  #isOverrun = false

  /** `transaction` is missing for a batch and for a conversion. */
  constructor(change: NetChange, transaction?: RedisTransaction) {
    this.#change = change
    this.#duePush = transaction && residentPushOnCredit(change.state, change.user, transaction)
  }

  /** Refuses the removal of jobs that could not be pushed or recorded. `diskFull` is given while the disks are full. */
  rejection(diskFull: Rejection | undefined): Rejection | undefined {
    const { state, user } = this.#change
    this.#dueJobs = dueJobsOf(this.#change)
    const cause = this.#dueJobs && (diskFull ?? backlogRejection(state, user, this.#dueJobs))
    if (cause === undefined) return priorityPopRejection(this.#change)
    return { ...cause, message: `due jobs stay scheduled until they fit: ${cause.message}` }
  }

  mayExceed(): boolean {
    const change = this.#change
    if (fitsBookkeepingReserve(change) || fitsRegistrationReserve(change)) return true
    const duePush = change.isScript ? undefined : this.#duePush
    const isWorkerWrite = isTaskRecord(change) || duePush !== undefined || isResidentRequeue(change)
    this.#isOverrun =
      (duePush !== undefined && fitsFreedMemory(duePush, change.heapBytes)) ||
      (isWorkerWrite && hasOverrunRoom(change.state, change.user))
    return this.#isOverrun
  }

  /** Call it before the change is written. */
  account(context: ApplyContext): void {
    const { state, user, heapBytes, removesRecords } = this.#change
    if (this.#dueJobs !== undefined) grantCredits(context, user, this.#dueJobs)
    if (this.#duePush !== undefined) spendCredit(state, this.#duePush)
    if (this.#isOverrun || (removesRecords && heapBytes < 0)) addOverrun(state, user, heapBytes)
  }
}

/** The net change of a batch does not show how many due jobs a script has removed, and these must fit the limits. */
export function mayCommitAsBatch({ isScript, drafts }: NetChange): boolean {
  return !isScript || !drafts.some(({ name, row }) => isSchedule(name, row?.value))
}

export function accountForBatch(state: State, user: string, transactions: readonly RedisTransaction[]): void {
  for (const transaction of transactions) {
    const push = residentPushOnCredit(state, user, transaction)
    if (push !== undefined) spendCredit(state, push)
  }
}
