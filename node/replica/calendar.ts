/**
 * The due times of schedules. Cron expressions depend on time zone data, which differs between nodes, so none of this
 * is part of the machine. All times are by the wall clock, milliseconds.
 */
import { MeshError } from '../../wire/errors.ts'
import { limits } from '../../wire/limits.ts'
import { type MissedPolicy, type ScheduleRule, scheduleRuleProblem } from '../../wire/model/schedule.ts'
import { CronTimes } from './cron-times.ts'

/** A run that is more than this many milliseconds late counts as missed. Failovers and most restarts take less time. */
export const MISSED_AFTER_MS = 10_000

/** The resolution of cron expressions is one second. */
const SECOND_MS = 1_000

export class Calendar {
  readonly #everyMs: number
  readonly #cron: CronTimes | undefined

  /** Returns undefined if the rule is invalid, or if this node does not know its time zone. */
  static of(rule: ScheduleRule): Calendar | undefined {
    const read = Calendar.#read(rule)
    return read instanceof Calendar ? read : undefined
  }

  static problemOf(rule: ScheduleRule): string | undefined {
    const read = Calendar.#read(rule)
    return read instanceof Calendar ? undefined : read.message
  }

  static #read(rule: ScheduleRule): Calendar | MeshError {
    try {
      return new Calendar(rule)
    } catch (error) {
      if (error instanceof MeshError) return error
      throw error
    }
  }

  /** Throws MeshError `Validation` if the cron expression or interval is invalid, or the time zone is unknown. */
  constructor(rule: ScheduleRule) {
    const problem = scheduleRuleProblem(rule)
    if (problem !== undefined) throw new MeshError('Validation', problem)
    this.#everyMs = rule.everyMs ?? 0
    this.#cron = rule.cron === undefined ? undefined : new CronTimes(rule.cron, rule.timeZone ?? 'UTC')
  }

  /**
   * Returns the next due time after `afterMs`, or Infinity if there is none. `afterMs` must be a due time itself, or
   * the time at which the cron expression or interval was set.
   */
  next(afterMs: number): number {
    return this.#cron?.next(afterMs) ?? afterMs + this.#everyMs
  }

  /**
   * Returns a schedule's first due time after `afterMs`, when the clock has been set back. `dueMs` is the due time that
   * was planned before. An interval schedule keeps its phase: the result is a whole number of intervals before `dueMs`.
   */
  rewind(dueMs: number, afterMs: number): number {
    return this.#cron?.next(afterMs) ?? afterMs + ((dueMs - afterMs) % this.#everyMs || this.#everyMs)
  }

  /**
   * Chooses the due time of the next run of a schedule that has been due since `dueMs`. `missed` says which missed runs
   * to catch up on: all, the last, or none. If none are run, the result may be after `nowMs`. Yields after each step,
   * since the search may take milliseconds.
   */
  *runFor(dueMs: number, nowMs: number, missed: MissedPolicy): Generator<undefined, number> {
    if (nowMs - dueMs <= MISSED_AFTER_MS) return dueMs
    if (missed === 'all') return yield* this.#backlogStart(dueMs, nowMs)
    const lastMs = yield* this.#latest(dueMs, nowMs)
    return missed === 'last' || nowMs - lastMs <= MISSED_AFTER_MS ? lastMs : this.next(lastMs)
  }

  /** Returns the last due time between `dueMs` and `nowMs`. For a cron expression this is a binary search. */
  *#latest(dueMs: number, nowMs: number): Generator<undefined, number> {
    if (this.#cron === undefined) return nowMs - ((nowMs - dueMs) % this.#everyMs)
    let [foundMs, endMs] = [dueMs, nowMs]
    while (this.next(foundMs) <= endMs) {
      const middleMs = Math.floor((foundMs + endMs) / 2)
      const nextMs = this.next(middleMs)
      if (nextMs <= endMs) foundMs = nextMs
      else endMs = middleMs
      yield
    }
    return foundMs
  }

  /**
   * Returns the first missed due time to catch up on. Of the due times from `dueMs` to `nowMs`, only the last
   * `scheduleBacklogMax` are run.
   */
  *#backlogStart(dueMs: number, nowMs: number): Generator<undefined, number> {
    const most = limits.scheduleBacklogMax
    let startMs = yield* this.#latest(dueMs, nowMs)
    if (this.#cron === undefined) return Math.max(dueMs, startMs - (most - 1) * this.#everyMs)
    for (let count = 1; count < most && startMs > dueMs; count++) {
      startMs = yield* this.#before(startMs, dueMs)
      yield
    }
    return startMs
  }

  /** Returns the last due time before `atMs`. The result is not earlier than `firstMs`. */
  *#before(atMs: number, firstMs: number): Generator<undefined, number> {
    const guessMs = this.#cron!.guessPrevious(atMs) ?? firstMs
    // The guessed previous due time may be wrong, as around a change of daylight saving time. Verify it with `next`.
    const isRight = guessMs >= firstMs && this.next(guessMs - SECOND_MS) === guessMs && this.next(guessMs) === atMs
    return isRight ? guessMs : yield* this.#latest(firstMs, atMs - 1)
  }
}
