/** Explains why a schedule does not publish, and lists schedules for the export of definitions. */
import type { ScheduleDefinition, ScheduleProblem } from '../../../wire/model/schedule.ts'
import { roundedSize } from '../backlog/message-metadata.ts'
import { capacityOn, rejectionWhenFull } from '../delivery/admit.ts'
import { KeyWrites } from '../delivery/key-writes.ts'
import { capacityOf } from '../delivery/overflow.ts'
import { routeOfSchedule } from '../routing/schedules.ts'
import type { Rejection } from '../state/outcomes.ts'
import { bytesOf, isHalted, type Schedule } from '../state/schedules.ts'
import type { State } from '../state/state.ts'

/** A run counts as overdue, or the clock as set back, if the times differ by more than this. Milliseconds. */
const TOLERANCE_MS = 10_000
/** A page of definitions ends after this many characters of schedules. */
const PAGE_CHARS = 1024 * 1024
/** An upper bound for the characters of a schedule's definition, not counting its message. */
const ROW_CHARS = 1_500

/**
 * Returns why the schedule's message would be rejected if it were published now, such as a full or missing queue.
 * `countWork` is called with the cost of routing.
 */
export function obstacleTo(
  state: State,
  schedule: Schedule,
  countWork?: (cost: number) => void,
): Rejection | undefined {
  if (schedule.formerOwner !== '') return { code: 'Precondition', message: orphanText(schedule) }
  const routed = routeOfSchedule(state, schedule)
  countWork?.(routed.cost ?? 0)
  if ('code' in routed) return { code: routed.code, message: routed.message }
  if (capacityOn(state, routed) === 0) return rejectionWhenFull(state, routed)
  const full = routed.queues.find((queue) => capacityOf(state, queue, roundedSize(bytesOf(schedule))) <= 0)
  if (full !== undefined) return { code: 'QueueFull', message: `the queue '${full.name}' is full` }
  return KeyWrites.foresee(state, routed, schedule.definition.schedule, bytesOf(schedule), schedule.owner)
}

/**
 * Returns the problem that keeps a schedule from publishing, if any. `nowMs` is the cluster's current wall-clock time.
 * The caller supplies it because the state's clock advances only when an entry is applied.
 */
export function problemOf(state: State, schedule: Schedule, nowMs: number): ScheduleProblem | undefined {
  const { dueMs, fromMs, requested } = schedule
  if (schedule.formerOwner !== '') return { kind: 'orphaned', message: orphanText(schedule) }
  if (isHalted(schedule)) return undefined
  const { memory } = state
  const { code, message = '' } = obstacleTo(state, schedule) ?? (memory.isRaised ? memory.rejection : {})
  if (code === 'Forbidden') return { kind: 'forbidden', message }
  const isFull = code === 'QueueFull' || code === 'LimitExceeded' || code === 'DiskFull'
  if (code !== undefined && !isFull) return { kind: 'unroutable', message }
  if (isFull && (dueMs <= nowMs || requested > 0)) return { kind: 'full', message }
  if (dueMs === Number.POSITIVE_INFINITY) return { kind: 'never', message: 'its rule has no further due time' }
  if (fromMs > nowMs + TOLERANCE_MS) {
    return {
      kind: 'clock',
      message:
        'the clock was set back, and no run is due until it has caught up. To start anew, remove the schedule and set it again',
    }
  }
  if (dueMs < nowMs - TOLERANCE_MS && !schedule.isPaused) return { kind: 'late', message: 'a run is overdue' }
  return schedule.isLastSkipped ? { kind: 'skipped', message: 'its last run reached no queue or stream' } : undefined
}

function orphanText({ formerOwner }: Schedule): string {
  return `the schedule is paused, since its owner '${formerOwner}' was removed. Resume it to take it over`
}

export function schedulesAfter({ schedules }: State, after: string): Schedule[] {
  const all = [...schedules].filter(({ definition }) => definition.schedule > after)
  return all.sort((a, b) => (a.definition.schedule < b.definition.schedule ? -1 : 1))
}

export function definedSchedules(state: State, after: string): { rows: ScheduleDefinition[]; isLast: boolean } {
  const rows: ScheduleDefinition[] = []
  let characters = 0
  for (const { definition, owner, formerOwner, isPaused } of schedulesAfter(state, after)) {
    if (characters >= PAGE_CHARS) return { rows, isLast: false }
    characters += ROW_CHARS + definition.message.length
    // An empty owner would let an imported copy run without any check of permissions.
    rows.push({ ...definition, owner: formerOwner || owner, ...(isPaused && { paused: true }) })
  }
  return { rows, isLast: true }
}
