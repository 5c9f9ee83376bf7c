/** Checks the cron expression and the time zone of a schedule before it is set. The state machine would store any text. */
import { MeshError } from '../../wire/errors.ts'
import type { ScheduleDefinition } from '../../wire/model/schedule.ts'
import { defined } from '../base/options.ts'
import type { Session } from '../session.ts'

/**
 * The three-letter names that the IANA database has. Node.js knows more, which often stand for an unexpected place: BST
 * is Dhaka there, and AST is Anchorage.
 */
const SHORT_IANA_NAMES = 'CET EET EST GMT HST MET MST PRC ROC ROK UCT UTC WET'.split(' ')

/** Rejects with MeshError Validation. A schedule that has an abbreviation as its time zone already may keep it. */
export async function checkCron(
  { queries }: Session,
  { schedule: name, cron, timeZone }: Pick<ScheduleDefinition, 'schedule' | 'cron' | 'timeZone'>,
  signal: AbortSignal | undefined,
): Promise<void> {
  if (cron === undefined) return
  await queries.ask('nextRuns', { rule: defined({ cron, timeZone }), max: 1 }, { signal })
  if (timeZone?.length !== 3 || SHORT_IANA_NAMES.includes(timeZone.toUpperCase())) return
  const { schedules } = await queries.ask('schedules', { name, consistent: true }, { signal })
  if (schedules[0]?.timeZone === timeZone) return
  const advice = "name a place, such as 'Europe/London' or 'America/Los_Angeles'"
  throw new MeshError('Validation', `the time zone '${timeZone}' is an ambiguous abbreviation: ${advice}`)
}
