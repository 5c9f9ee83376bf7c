/** Writes the changes of a transaction to the state, if there is room for them. */
import type { ApplyContext } from '../../state/apply-context.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { ensureStore, writeValue } from '../commands/values.ts'
import { putResident } from '../directory.ts'
import { markSharedName, objectAt } from '../rules/key-names.ts'
import type { Draft } from './drafts.ts'
import { backlogRejection, type DueJobs, dueJobsOf } from './due-jobs.ts'
import { EMPTY_LIST, NetChange } from './net-change.ts'
import { addOverrun, hasOverrunRoom, isTaskRecord, priorityPopRejection } from './overruns.ts'
import { fitsFreedMemory, grantCredits, type JobPush, spendCredit } from './push-credits.ts'
import { isResidentRequeue } from './requeues.ts'
import { fitsBookkeepingReserve, fitsRegistrationReserve, roomRejection } from './reserves.ts'

/** An emptied in-memory list is remembered this long, so that the next push recreates it instead of a queue. */
const EMPTIED_LIST_KEPT_MS = 60_000

const diskFull: Rejection = { code: 'DiskFull', message: 'the cluster has no room on its disks' }

export class Commit extends NetChange {
  readonly #context: ApplyContext
  #isOverrun = false
  #dueJobs: DueJobs | undefined
  /** The transaction's push of a due job, if it has credit. */
  pushOnCredit: JobPush | undefined

  constructor(context: ApplyContext, user: string, drafts: Iterable<Draft>, isScript = false) {
    super(context.state, user, drafts, isScript)
    this.#context = context
  }

  /**
   * Returns why the changes must not be written. Creates the store if it is missing, for which an id must be left.
   * Changes that `drain` may use the reserves.
   */
  rejection(isDiskFull: boolean, drain = this.removes): Rejection | undefined {
    if (this.drafts.length === 0) return undefined
    const { state } = this.#context
    const noStore = ensureStore(this.#context)
    if (noStore !== undefined) return noStore
    const refusedPop = this.#dueJobsRejection(isDiskFull) ?? priorityPopRejection(this)
    if (refusedPop !== undefined) return refusedPop
    // Writes that remove data may use all the headroom above the limits. A user who has just popped is probably a
    // worker, but gets only half of it, since producers often log in as the same user.
    const reserve = drain ? 1 : state.memory.hasJustPopped(this.user, state.timeMs) ? 0.5 : 0
    const rejection = isDiskFull && this.adds && !this.removes ? diskFull : roomRejection(this, reserve)
    if (rejection === undefined) return undefined
    if (fitsBookkeepingReserve(this) || fitsRegistrationReserve(this)) return undefined
    const duePush = this.isScript ? undefined : this.pushOnCredit
    const isWorkerWrite = isTaskRecord(this) || duePush !== undefined || isResidentRequeue(this)
    this.#isOverrun =
      (duePush !== undefined && fitsFreedMemory(duePush, this.heapBytes)) ||
      (isWorkerWrite && hasOverrunRoom(state, this.user))
    return this.#isOverrun ? undefined : rejection
  }

  #dueJobsRejection(isDiskFull: boolean): Rejection | undefined {
    this.#dueJobs = dueJobsOf(this)
    if (this.#dueJobs === undefined) return undefined
    const cause = isDiskFull ? diskFull : backlogRejection(this.state, this.user, this.#dueJobs)
    return cause && { ...cause, message: `due jobs stay scheduled until they fit: ${cause.message}` }
  }

  fitsWithoutReserve(): boolean {
    return roomRejection(this, 0) === undefined
  }

  write(): void {
    const context = this.#context
    const { state } = context
    if (this.#dueJobs !== undefined) grantCredits(context, this.user, this.#dueJobs)
    if (this.pushOnCredit !== undefined) spendCredit(state, this.pushOnCredit)
    for (const draft of this.drafts) {
      const { name, row, value, logged, expiresMs, wasList } = draft
      if (value !== undefined) {
        putResident(context, name, value, expiresMs, this.ownerOf(draft))
        const shadowed = objectAt(state, name)
        if (shadowed !== undefined) markSharedName(state, shadowed)
        if (typeof value === 'object') state.onReady?.(name)
      } else if (logged !== undefined) writeValue(context, name, { ...row!, expiresMs })
      else if (wasList) putResident(context, name, EMPTY_LIST, state.timeMs + EMPTIED_LIST_KEPT_MS, undefined)
      else if (row !== undefined) writeValue(context, name, undefined)
    }
    state.totals.published += this.values
    if (this.#isOverrun || (this.removesRecords && this.heapBytes < 0)) addOverrun(state, this.user, this.heapBytes)
    if (this.pops) state.memory.recordPop(this.user, state.timeMs)
    if (state.memory.level === 'critical') state.memory.residentGrowth += this.exactHeapBytes
  }
}
