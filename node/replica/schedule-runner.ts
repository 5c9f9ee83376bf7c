/**
 * Runs the schedules while this node leads: proposes a fire frame for each one that is due (node/machine/apply/fire.ts).
 * What to propose follows from the replicated state alone, so a new leader goes on where the old one stopped. A run that
 * did not take effect is proposed again within a second.
 */
import { decodeMessage, withProperties } from '../../wire/message/message.ts'
import { markUnchecked } from '../../wire/message/raw-message.ts'
import { fromBase64 } from '../../wire/model/schedule.ts'
import type { NodeClock } from '../base/clock.ts'
import { TimeSlice } from '../base/time-slice.ts'
import type { FreeSpace } from '../disk/free-space.ts'
import { destinationOf, encodeFireFrame, isHalted, type Machine, type Schedule } from '../machine/index.ts'
import { Calendar, MISSED_AFTER_MS } from './calendar.ts'
import { TimerWatch } from './timer-watch.ts'

export interface ScheduleRunnerOptions {
  readonly clock: NodeClock
  /** The wall clock of the cluster, which may go back. */
  readonly wallNow: () => number
  readonly group: number
  readonly machine: Pick<Machine, 'schedules'>
  readonly space: Pick<FreeSpace, 'isShortFor'>
  readonly propose: (frame: Uint8Array) => void
}

/**
 * How long the computed start of a schedule's missed runs stays cached, milliseconds. After that it is computed again,
 * since more runs may have been missed.
 */
const RECOUNT_MS = 60_000

/** How many steps the search for a schedule's next run may take before the next schedule gets its turn. */
const STEPS_PER_PASS = 4

export class ScheduleRunner {
  readonly #options: ScheduleRunnerOptions
  readonly #timer: TimerWatch
  #isLeading = false
  #pass: Generator<undefined> | undefined
  /** True if a schedule has changed since the current pass began, so that another pass must follow. */
  #isStale = false
  /**
   * The schedules to skip until the next call of `check`, because their run is already proposed or has to wait. A
   * schedule also leaves this set when its run is applied, since the state machine then replaces the schedule's object.
   */
  #handled = new WeakSet<Schedule>()
  /** The searches for a schedule's next run that were paused to give other schedules a turn. */
  #unfinished = new WeakMap<Schedule, Generator<undefined, Uint8Array | undefined>>()
  /**
   * A cache for schedules that catch up on all missed runs. `startMs` is the due time of the first run to catch up on,
   * and `atMs` is when that time was computed.
   */
  readonly #backlogs = new WeakMap<Schedule['definition'], { readonly atMs: number; readonly startMs: number }>()
  readonly #unreadable = new WeakSet<Schedule['definition']>()

  constructor(options: ScheduleRunnerOptions) {
    this.#options = options
    this.#timer = new TimerWatch(options.clock, options.wallNow, () => this.wake())
  }

  /** Called when this node is the leader and its machine has caught up. */
  start(): void {
    this.#isLeading = true
    this.check()
  }

  stop(): void {
    this.#isLeading = false
    this.#pass = undefined
    this.#unfinished = new WeakMap()
    this.#timer.stop()
  }

  /**
   * Checks all schedules again. This retries the runs that were proposed but never applied, and handles jumps of the
   * clock. Call it about once a second.
   */
  check(): void {
    if (!this.#isLeading || this.#options.machine.schedules.count === 0) return
    this.#handled = new WeakSet()
    this.wake()
  }

  /** Starts a pass over the schedules. Called when a schedule has changed or is due. */
  wake(): void {
    this.#isStale = true
    if (!this.#isLeading || this.#pass !== undefined) return
    const pass = this.#runDue()
    this.#pass = pass
    this.#options.clock.defer(() => this.#continue(pass))
  }

  #continue(pass: Generator<undefined>): void {
    if (this.#pass !== pass) return
    const slice = new TimeSlice(this.#options.clock)
    while (!pass.next().done) {
      if (slice.isOver) return this.#options.clock.defer(() => this.#continue(pass))
    }
    this.#pass = undefined
    if (this.#isStale) this.wake()
  }

  *#runDue(): Generator<undefined> {
    const { machine, wallNow } = this.#options
    this.#isStale = false
    const nowMs = wallNow()
    let firstMs = Number.POSITIVE_INFINITY
    for (const schedule of machine.schedules.all()) {
      if (isHalted(schedule)) continue
      const { isPlanned, dueMs, requested } = schedule
      if (isPlanned && dueMs > nowMs && requested === 0 && !isPlannedAhead(schedule, nowMs))
        firstMs = Math.min(firstMs, dueMs)
      else if (!this.#handled.has(schedule)) yield* this.#advance(schedule, nowMs)
    }
    this.#timer.stop()
    if (Number.isFinite(firstMs)) this.#timer.watch(firstMs)
  }

  /**
   * Does a few steps of computing the frame for the schedule's next run, and proposes the frame if it is finished.
   * Otherwise a later pass continues the work, so that many missed runs of one schedule do not delay other schedules.
   */
  *#advance(schedule: Schedule, nowMs: number): Generator<undefined> {
    const work = this.#unfinished.getOrInsertComputed(schedule, () => this.#frameFor(schedule, nowMs))
    for (let steps = 0; steps < STEPS_PER_PASS; steps++) {
      const { done, value: frame } = work.next()
      if (done) {
        this.#unfinished.delete(schedule)
        this.#handled.add(schedule)
        if (frame !== undefined) this.#options.propose(frame)
      }
      yield
      if (done) return
    }
    this.#isStale = true
  }

  /**
   * Computes the frame that runs a schedule or moves its due time. Returns undefined if the run must wait for space in
   * a queue or on the disks, or if this node cannot evaluate the schedule's timing rule.
   */
  *#frameFor(schedule: Schedule, nowMs: number): Generator<undefined, Uint8Array | undefined> {
    const { group, machine, space } = this.#options
    const { id, revision, runs, dueMs, definition, isPlanned, requested } = schedule
    const firing = { id, revision, run: runs + 1, dueMs }
    const problem = machine.schedules.problemOf(schedule, nowMs)?.kind
    const moveTo = (nextMs: number, fromMs: number) =>
      encodeFireFrame(group, { ...firing, nextMs, scheduledForMs: fromMs })
    const fire = (scheduledForMs: number, nextMs: number) => {
      const isSkipped = problem === 'forbidden' || problem === 'unroutable'
      const message = isSkipped ? undefined : messageOf(definition, scheduledForMs)
      return encodeFireFrame(group, { ...firing, nextMs, scheduledForMs, isSkipped }, message)
    }
    const mustWait = space.isShortFor(definition.message.length) || problem === 'full'
    if (requested > 0) return mustWait ? undefined : fire(nowMs, dueMs)
    if (isPlanned && mustWait) return undefined
    const calendar = this.#unreadable.has(definition) ? undefined : Calendar.of(definition)
    // This node cannot evaluate the schedule's timing rule, so the schedule does not run until another node leads.
    if (calendar === undefined) return void this.#unreadable.add(definition)
    if (!isPlanned) return moveTo(calendar.next(dueMs), dueMs)
    if (isPlannedAhead(schedule, nowMs)) {
      const fromMs = Math.max(nowMs, schedule.firedMs)
      return moveTo(calendar.rewind(dueMs, fromMs), fromMs)
    }
    const runMs = yield* this.#runFor(schedule, calendar, nowMs)
    return runMs > nowMs ? moveTo(runMs, nowMs) : fire(runMs, calendar.next(runMs))
  }

  /**
   * Returns the due time of the run to fire next, according to the schedule's policy for missed runs. While a schedule
   * catches up on missed runs, the due time of the first missed run is cached, which saves a search for each run.
   */
  *#runFor({ definition, dueMs }: Schedule, calendar: Calendar, nowMs: number): Generator<undefined, number> {
    const counted = this.#backlogs.get(definition)
    if (counted !== undefined && counted.atMs <= nowMs && nowMs - counted.atMs <= RECOUNT_MS)
      return Math.max(dueMs, counted.startMs)
    const startMs = yield* calendar.runFor(dueMs, nowMs, definition.missed)
    if (definition.missed === 'all' && nowMs - dueMs > MISSED_AFTER_MS)
      this.#backlogs.set(definition, { atMs: nowMs, startMs })
    return startMs
  }
}

/**
 * Whether the schedule's next run was computed while the wall clock was wrongly ahead. If so, runs may have been
 * skipped.
 */
function isPlannedAhead({ fromMs, firedMs }: Schedule, nowMs: number): boolean {
  return fromMs > Math.max(nowMs + MISSED_AFTER_MS, firedMs)
}

function messageOf(definition: Schedule['definition'], scheduledForMs: number) {
  const bytes = markUnchecked(stamped(fromBase64(definition.message), scheduledForMs))
  const attributes = { key: definition.schedule, priority: definition.priority }
  return { destination: destinationOf(definition), bytes, attributes }
}

/**
 * Adds the due time to the message's properties. Bytes that cannot be decoded as a message are published unchanged, as
 * they would be for any publisher.
 */
function stamped(message: Uint8Array, scheduledFor: number): Uint8Array {
  try {
    const { body, properties } = decodeMessage(message)
    return withProperties(body, { ...properties, scheduledFor })
  } catch {
    return message
  }
}
