/**
 * The table of schedules. The state machine does not compute due times, since time zone data differs between nodes.
 * Each schedule stores its next due time, and the leader proposes the following due time with each run (apply/fire.ts).
 */

import { queueDestination } from '../../../wire/model/destination.ts'
import { base64Bytes, type MissedPolicy, type ScheduleDefinition } from '../../../wire/model/schedule.ts'
import { UserTally } from '../base/tally.ts'

/** The stored form of a schedule's definition, with defaults. It omits the owner, the pause and undefined fields. */
export type StoredDefinition = Omit<ScheduleDefinition, 'owner' | 'paused'> & { readonly missed: MissedPolicy }

/**
 * A stored schedule, which publishes a message at recurring times. The object is never changed, only replaced, so
 * checkpoints and the leader may keep a reference to it.
 */
export interface Schedule {
  /**
   * The generated id of the schedule. A message id consists of a session id and a sequence number, and the schedule's
   * messages use this id in place of a session id.
   */
  readonly id: number
  /**
   * Identifies this version of the schedule, so that a run proposed for an older version is ignored. It is the
   * generated id of the last command that changed the schedule.
   */
  readonly revision: number
  readonly definition: StoredDefinition
  /** The user with whose permissions the messages are published. If empty, no permissions are checked. */
  readonly owner: string
  /**
   * The name of the owner, if that user was removed, and otherwise empty. Such a schedule has no `owner`, so that a
   * later user with the same name does not inherit it, and it does not run until somebody takes it over.
   */
  readonly formerOwner: string
  /** True while somebody has paused the schedule. Only requested runs happen meanwhile. */
  readonly isPaused: boolean
  /** False until the leader has computed the first due time from the schedule's cron expression or interval. */
  readonly isPlanned: boolean
  /**
   * The schedule's next due time by the wall clock, or infinity if it has none. Until the leader has computed the first
   * due time (`isPlanned`), it is the time at which the schedule's timing was set.
   */
  readonly dueMs: number
  /**
   * The time from which the leader has computed the next due time. If it lies in the future, the clock was set back.
   */
  readonly fromMs: number
  /**
   * The due time of the latest run, or 0 if there was no run since the cron expression or interval was set. The next
   * due time is always later, even if the clock is set back, so that no run is repeated.
   */
  readonly firedMs: number
  /** How often the schedule has run. It is also the sequence number in the id of the schedule's last message. */
  readonly runs: number
  /** The number of runs whose message reached no queue. */
  readonly skipped: number
  /** Whether the latest run is one of those. Always false before machine version 10. */
  readonly isLastSkipped: boolean
  /**
   * The number of runs that `runSchedule` has requested and that have not happened yet. They precede the regular runs.
   */
  readonly requested: number
  /** The due time of the last run, and the wall-clock time at which it happened. 0 before the first run. */
  readonly lastDueMs: number
  readonly lastRunMs: number
}

export class Schedules {
  /** The schedules, in the order of their generated ids. */
  readonly #byId = new Map<number, Schedule>()
  readonly #ids = new Map<string, number>()
  readonly countsByOwner = new UserTally()
  readonly bytesByOwner = new UserTally()
  #bytes = 0

  get size(): number {
    return this.#byId.size
  }

  get bytes(): number {
    return this.#bytes
  }

  [Symbol.iterator](): IterableIterator<Schedule> {
    return this.#byId.values()
  }

  get(name: string): Schedule | undefined {
    return this.#byId.get(this.#ids.get(name) ?? 0)
  }

  withId(id: number): Schedule | undefined {
    return this.#byId.get(id)
  }

  set(schedule: Schedule): void {
    const previous = this.#byId.get(schedule.id)
    if (previous !== undefined) this.#count(previous, -1)
    this.#count(schedule, 1)
    this.#byId.set(schedule.id, schedule)
    this.#ids.set(schedule.definition.schedule, schedule.id)
  }

  delete(schedule: Schedule): void {
    this.#count(schedule, -1)
    this.#byId.delete(schedule.id)
    this.#ids.delete(schedule.definition.schedule)
  }

  #count(schedule: Schedule, change: 1 | -1): void {
    this.#bytes += change * bytesOf(schedule)
    this.countsByOwner.add(schedule.owner, change)
    this.bytesByOwner.add(schedule.owner, change * bytesOf(schedule))
  }
}

/** Whether the schedule is paused or has lost its owner, and has no requested run that may happen. */
export function isHalted({ formerOwner, isPaused, requested }: Schedule): boolean {
  return formerOwner !== '' || (isPaused && requested === 0)
}

export function bytesOf(schedule: Pick<Schedule, 'definition'> | undefined): number {
  return schedule === undefined ? 0 : base64Bytes(schedule.definition.message)
}

export function destinationOf({ topic, queue }: StoredDefinition): string {
  return topic ?? queueDestination(queue!)
}

/** Normalizes a valid schedule definition for storage: drops unknown fields, and puts the others in a fixed order. */
export function storedDefinition(
  fields: { [K in keyof ScheduleDefinition]: ScheduleDefinition[K] | undefined },
): StoredDefinition {
  const { schedule, cron, timeZone, everyMs, topic, queue, message, missed = 'last', priority, ttlMs } = fields
  const all = { schedule, cron, timeZone, everyMs, topic, queue, message, missed, priority, ttlMs }
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined)) as StoredDefinition
}
