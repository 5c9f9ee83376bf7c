/** The schedules in a checkpoint. An absent string is stored as an empty one, and an absent number as -1. */
import { missedPolicies, scheduleDefinitionProblem } from '../../../wire/model/schedule.ts'
import { storedDefinition } from '../state/schedules.ts'
import type { State } from '../state/state.ts'
import { CheckpointFormatError, type ChunkReader, Section } from './format.ts'
import { type Rows, TableRows } from './rows.ts'

const TEXTS = ['schedule', 'cron', 'timeZone', 'topic', 'queue', 'message'] as const
const OPTIONAL_NUMBERS = ['everyMs', 'priority', 'ttlMs'] as const
const NUMBERS = [
  'id',
  'revision',
  'dueMs',
  'fromMs',
  'firedMs',
  'runs',
  'skipped',
  'requested',
  'lastDueMs',
  'lastRunMs',
] as const

export function captureSchedules({ schedules }: State): Rows {
  const width = OPTIONAL_NUMBERS.length + NUMBERS.length + 2
  const rows = new TableRows(Section.schedules, width, schedules.size, TEXTS.length + 1)
  for (const schedule of schedules) {
    const { definition, owner, isPlanned } = schedule
    rows.row()
    for (const name of TEXTS) rows.text(definition[name] ?? '')
    rows.text(owner)
    for (const name of OPTIONAL_NUMBERS) rows.put(definition[name] ?? -1)
    for (const name of NUMBERS) rows.put(schedule[name])
    rows.put(missedPolicies.indexOf(definition.missed))
    rows.put(Number(isPlanned))
  }
  return rows
}

export function restoreSchedule({ schedules }: State, from: ChunkReader): void {
  const texts = readAll(TEXTS, () => from.text() || undefined)
  const owner = from.text()
  const optional = readAll(OPTIONAL_NUMBERS, () => [from.number()].find((value) => value >= 0))
  const numbers = readAll(NUMBERS, () => from.number())
  const missed = missedPolicies[from.integer()]
  const fields = { ...texts, ...optional, missed }
  const problem = missed === undefined ? 'it has no known policy' : scheduleDefinitionProblem(fields)
  if (problem !== undefined) throw new CheckpointFormatError(`a schedule is invalid: ${problem}`)
  const definition = storedDefinition(fields)
  if (schedules.get(definition.schedule) !== undefined || schedules.withId(numbers.id) !== undefined) {
    throw new CheckpointFormatError(`the schedule '${definition.schedule}' is there twice`)
  }
  schedules.set({ ...numbers, definition, owner, isPlanned: from.flag() })
}

function readAll<Name extends string, T>(names: readonly Name[], read: () => T): Record<Name, T> {
  return Object.fromEntries(names.map((name) => [name, read()])) as Record<Name, T>
}
