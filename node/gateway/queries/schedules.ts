/** Answers the queries `schedules`, which lists schedules, and `nextRuns`, which computes the due times of a rule. */
import { MeshError } from '../../../wire/errors.ts'
import type { QueryRequest } from '../../../wire/frames/queries.ts'
import type { ScheduleInfo, SchedulePage, ScheduleProblem } from '../../../wire/model/schedule.ts'
import type { Machine, Schedule } from '../../machine/index.ts'
import { Calendar } from '../../replica/calendar.ts'
import type { ClientSession } from '../client-session.ts'

const SCHEDULES_MAX = 500
const NEXT_RUNS_MAX = 20

/** Lists one page of the user's own schedules, or of all schedules if the user has `observe` or `manage`. */
export function listSchedules(
  machine: Machine,
  session: ClientSession,
  query: QueryRequest<'schedules'>,
  nowMs: number,
): SchedulePage {
  const { name = '', after = '', max = SCHEDULES_MAX } = query
  const isOwn = ({ owner }: Schedule) => session.user.kind === 'user' && owner === session.principal
  const seesAll = session.may('observe') || session.may('manage')
  const all =
    name === '' ? machine.schedules.after(after) : [machine.schedules.get(name)].filter((each) => each !== undefined)
  const visible = seesAll ? all : all.filter(isOwn)
  const page = visible.slice(0, Math.max(1, Math.min(max, SCHEDULES_MAX)))
  const schedules = page.map((schedule) => {
    const showsMessage = name !== '' && (isOwn(schedule) || session.may('admin'))
    return { ...infoOf(machine, schedule, nowMs), ...(showsMessage && { message: schedule.definition.message }) }
  })
  return page.length < visible.length ? { schedules, next: schedules.at(-1)!.schedule } : { schedules }
}

function infoOf(machine: Machine, schedule: Schedule, nowMs: number): ScheduleInfo {
  const { id, owner, runs, skipped, lastDueMs, lastRunMs } = schedule
  const { message: _message, ...definition } = schedule.definition
  const paused = schedule.isPaused || schedule.formerOwner !== ''
  const nextMs = paused ? Number.POSITIVE_INFINITY : nextOf(schedule)
  const problem = problemOf(machine, schedule, nowMs)
  return {
    ...definition,
    owner,
    session: id,
    runs,
    skipped,
    ...(paused && { paused }),
    ...(Number.isFinite(nextMs) && { nextMs }),
    ...(runs > 0 && { last: { scheduledForMs: lastDueMs, atMs: lastRunMs } }),
    ...(problem && { problem }),
  }
}

/**
 * Returns why the schedule cannot run, if there is a reason. The state machine does not evaluate cron rules, so it
 * reports a schedule with an unreadable rule only as late. This function finds the real cause.
 */
function problemOf(machine: Machine, schedule: Schedule, nowMs: number): ScheduleProblem | undefined {
  const problem = machine.schedules.problemOf(schedule, nowMs)
  const message = problem?.kind === 'late' || !schedule.isPlanned ? Calendar.problemOf(schedule.definition) : undefined
  return message === undefined ? problem : { kind: 'unreadable', message }
}

/** The leader stores the next due time shortly after a schedule is set. Until then, this node computes it. */
function nextOf({ isPlanned, dueMs, definition }: Schedule): number {
  return isPlanned ? dueMs : (Calendar.of(definition)?.next(dueMs) ?? Number.POSITIVE_INFINITY)
}

/** Throws MeshError Validation if the rule is invalid or never due. */
export function nextRuns({ rule = {}, max = 1 }: QueryRequest<'nextRuns'>, nowMs: number): number[] {
  const calendar = new Calendar(rule)
  const times = [calendar.next(nowMs)]
  if (!Number.isFinite(times[0])) throw new MeshError('Validation', `the cron expression '${rule.cron}' is never due`)
  while (times.length < Math.min(max, NEXT_RUNS_MAX)) {
    const nextMs = calendar.next(times.at(-1)!)
    if (!Number.isFinite(nextMs)) break
    times.push(nextMs)
  }
  return times
}
