/** Writes the changes of a transaction to the state, if there is room for them. */

import type { RedisTransaction } from '../../../../wire/redis/operations.ts'
import type { CommandResults } from '../../../../wire/redis/results.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { recordCreation } from '../../state/record-creation.ts'
import { ensureStore, writeValue } from '../commands/values.ts'
import { putResident } from '../directory.ts'
import { CommitExceptions } from '../frameworks/index.ts'
import { markSharedName, objectAt } from '../rules/key-names.ts'
import type { Draft } from './drafts.ts'
import { groupGrowthRejection } from './groups.ts'
import { EMPTY_LIST, NetChange } from './net-change.ts'
import { roomRejection } from './reserves.ts'

/** An emptied in-memory list is remembered this long, so that the next push recreates it instead of a queue. */
const EMPTIED_LIST_KEPT_MS = 60_000

const diskFull: Rejection = { code: 'DiskFull', message: 'the cluster has no room on its disks' }

export class Commit extends NetChange {
  readonly #context: ApplyContext
  readonly #exceptions: CommitExceptions

  constructor(
    context: ApplyContext,
    user: string,
    drafts: Iterable<Draft>,
    isScript = false,
    transaction?: RedisTransaction,
  ) {
    super(context.state, user, drafts, isScript)
    this.#context = context
    this.#exceptions = new CommitExceptions(this, transaction)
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
    const tooManyGroups = this.#groupRejection()
    if (tooManyGroups !== undefined) return tooManyGroups
    const refusedPop = this.#exceptions.rejection(isDiskFull ? diskFull : undefined)
    if (refusedPop !== undefined) return refusedPop
    // Writes that remove data may use all the headroom above the limits. A user who has just popped is probably a
    // worker, but gets only half of it, since producers often log in as the same user.
    const reserve = drain ? 1 : state.memory.hasJustPopped(this.user, state.timeMs) ? 0.5 : 0
    const rejection = isDiskFull && this.adds && !this.removes ? diskFull : roomRejection(this, reserve)
    return rejection === undefined || this.#exceptions.mayExceed() ? undefined : rejection
  }

  /** A short command or script may store much, so the client's node counts the growth toward the user's rate. */
  reportGrowth(results: CommandResults): void {
    if (this.bytes > 0 && this.state.users.get(this.user)?.quotas.bytesPerSecond !== undefined)
      results.grownBytes = this.bytes
  }

  fitsWithoutReserve(): boolean {
    return (this.#groupRejection() ?? roomRejection(this, 0)) === undefined
  }

  #groupRejection(): Rejection | undefined {
    return this.groupGrowth && groupGrowthRejection(this.state, this.groupGrowth)
  }

  write(): void {
    const context = this.#context
    const { state } = context
    this.#exceptions.account(context)
    for (const draft of this.drafts) {
      const { name, row, value, logged, expiresMs, wasList } = draft
      // The transaction has created the key and deleted it again, so the store will never have it.
      if ((row ?? value ?? logged) === undefined) recordCreation(state, name)
      if (value !== undefined) {
        const version = draft.keepsVersion ? (row!.version ?? row!.offset) : undefined
        putResident(context, name, value, expiresMs, this.ownerOf(draft), version)
        const shadowed = objectAt(state, name)
        if (shadowed !== undefined) markSharedName(state, shadowed)
        if (typeof value === 'object') state.onReady?.(name)
      } else if (logged !== undefined) writeValue(context, name, { ...row!, expiresMs })
      else if (wasList) putResident(context, name, EMPTY_LIST, state.timeMs + EMPTIED_LIST_KEPT_MS, undefined)
      else if (row !== undefined) writeValue(context, name, undefined)
    }
    state.totals.published += this.values
    if (this.pops) state.memory.recordPop(this.user, state.timeMs)
    if (state.memory.level === 'critical') state.memory.residentGrowth += this.exactHeapBytes
  }
}
