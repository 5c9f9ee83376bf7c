/**
 * The schedules of the cluster. The machine knows no calendar, since time zone data differs between nodes. So each row
 * stores its next due time, and with each run the leader proposes the following due time (apply/fire.ts).
 */

import { queueDestination } from '../../../wire/model/destination.ts'
import { base64Bytes, type MissedPolicy, type ScheduleDefinition } from '../../../wire/model/schedule.ts'
import { Tally } from '../base/tally.ts'

/** A schedule's definition as the state stores it: with defaults filled in, and without the owner and absent fields. */
export type StoredDefinition = Omit<ScheduleDefinition, 'owner'> & { readonly missed: MissedPolicy }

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
  /** The user with whose permissions the messages are published. Empty if they may go anywhere. */
  readonly owner: string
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
   * The latest due time for which the schedule has run with its current timing, or 0. The next due time stays above it
   * even if the clock is set back, so that no run is repeated.
   */
  readonly firedMs: number
  /** How often the schedule has run. It is also the sequence number in the id of the schedule's last message. */
  readonly runs: number
  /** The number of runs whose message reached no queue. */
  readonly skipped: number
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
  readonly #countsByOwner = new Tally()
  readonly bytesByOwner = new Tally()
  #bytes = 0

  get size(): number {
    return this.#byId.size
  }

  /** The total size in bytes of the messages of all schedules. */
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

  countOf(owner: string): number {
    return this.#countsByOwner.of(owner)
  }

  /** Adds the schedule, or replaces the stored one that has the same id and name. */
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
    this.#countsByOwner.add(schedule.owner, change)
    this.bytesByOwner.add(schedule.owner, change * bytesOf(schedule))
  }
}

/** The size of the schedule's message in bytes, or 0 if `schedule` is undefined. */
export function bytesOf(schedule: Pick<Schedule, 'definition'> | undefined): number {
  return schedule === undefined ? 0 : base64Bytes(schedule.definition.message)
}

export function destinationOf({ topic, queue }: StoredDefinition): string {
  return topic ?? queueDestination(queue!)
}

/** Returns the known fields of a valid definition, always in the same order. */
export function storedDefinition(
  fields: { [K in keyof ScheduleDefinition]: ScheduleDefinition[K] | undefined },
): StoredDefinition {
  const { schedule, cron, timeZone, everyMs, topic, queue, message, missed = 'last', priority, ttlMs } = fields
  const all = { schedule, cron, timeZone, everyMs, topic, queue, message, missed, priority, ttlMs }
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined)) as StoredDefinition
}
