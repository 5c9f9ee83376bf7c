/** The schedules in a checkpoint. An absent string is stored as an empty one, and an absent number as -1. */
import { missedPolicies, scheduleDefinitionProblem } from '../../../wire/model/schedule.ts'
import { storedDefinition } from '../state/schedules.ts'
import { allOf, flag, oneOf, optional, real, since, text } from './columns.ts'
import { ensure } from './format/errors.ts'
import { map } from './snapshot-steps.ts'
import { type Sections, table } from './table.ts'

const TEXTS = ['schedule', 'cron', 'timeZone', 'topic', 'queue', 'message'] as const
const NUMBERS = ['everyMs', 'priority', 'ttlMs'] as const
const ABSENT = allOf([...TEXTS, ...NUMBERS], undefined)

export const scheduleSections = {
  schedules: table({
    columns: {
      ...allOf(TEXTS, optional(text, '')),
      owner: text,
      ...allOf(NUMBERS, optional(real, -1)),
      ...allOf(['id', 'revision', 'dueMs', 'fromMs', 'firedMs', 'runs', 'skipped', 'requested'], real),
      ...allOf(['lastDueMs', 'lastRunMs'], real),
      missed: oneOf(missedPolicies, 'policy for missed runs'),
      isPlanned: flag,
      formerOwner: since(10, text, ''),
      isPaused: since(10, flag, false),
      isLastSkipped: since(10, flag, false),
    },
    rows: ({ state }) => map(state.schedules, (schedule) => ({ ...ABSENT, ...schedule.definition, ...schedule })),
    restore({ schedule, cron, timeZone, topic, queue, message, everyMs, priority, ttlMs, missed, ...row }, { state }) {
      const fields = { schedule, cron, timeZone, topic, queue, message, everyMs, priority, ttlMs, missed }
      const problem = scheduleDefinitionProblem(fields)
      ensure(problem === undefined, `a schedule is invalid: ${problem}`)
      const definition = storedDefinition(fields)
      const isNew =
        state.schedules.get(definition.schedule) === undefined && state.schedules.withId(row.id) === undefined
      ensure(isNew, `the schedule '${schedule}' is there twice`)
      state.schedules.set({ ...row, definition })
    },
  }),
} satisfies Sections
