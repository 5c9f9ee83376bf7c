/**
 * Commands that set, remove, run, pause and resume schedules. They check their own permissions, which depend on the
 * schedule's owner.
 */

import { limits } from '../../../wire/limits.ts'
import { userNameOf } from '../../../wire/model/permissions/principal.ts'
import { exceededQuota } from '../../../wire/model/quotas.ts'
import { type ScheduleDefinition, scheduleDefinitionProblem, scheduleIdProblem } from '../../../wire/model/schedule.ts'
import type { Fields } from '../entry/msgpack-reader.ts'
import { keepList } from '../lifecycle/queue-expiry.ts'
import { obstacleTo } from '../queries/schedules.ts'
import { deny, principalProblem } from '../routing/authorize.ts'
import { denyForeignId } from '../routing/claims.ts'
import { denyOwner } from '../routing/schedules.ts'
import { onlyFromStream } from '../routing/streams.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Rejection } from '../state/outcomes.ts'
import { quotaRejection } from '../state/quotas.ts'
import { bytesOf, type Schedule, type StoredDefinition, storedDefinition } from '../state/schedules.ts'
import type { Session, State } from '../state/state.ts'
import { mergeOnUse } from './defaults.ts'
import { type CommandResult, invalid, limitExceeded, precondition } from './result.ts'

const UNUSED = { runs: 0, skipped: 0, requested: 0, lastDueMs: 0, lastRunMs: 0, isPaused: false, isLastSkipped: false }

export function setSchedule(context: ApplyContext, session: Session, fields: Fields): CommandResult {
  const { state } = context
  const { owner = session.user } = fields
  if (typeof owner !== 'string') return invalid('the owner is not a string')
  const paused = state.rules.keepsSchedules ? fields.paused : undefined
  if (paused !== undefined && typeof paused !== 'boolean') return invalid('paused is not a boolean')
  const problem = scheduleDefinitionProblem(fields) ?? (owner === '' ? undefined : principalProblem(state, owner))
  if (problem !== undefined) return invalid(problem)
  const definition = storedDefinition(fields as unknown as ScheduleDefinition)
  // An admin may give the schedule an owner who does not exist yet, as an import of definitions does.
  const forbidden =
    denyId(state, session, definition.schedule) ??
    (owner === session.user ? denyOwner(state, { definition, owner }) : deny(state, session, 'admin'))
  if (forbidden !== undefined) return forbidden
  const known = state.schedules.get(definition.schedule)
  const isSame = known !== undefined && JSON.stringify(known.definition) === JSON.stringify(definition)
  // Setting an identical schedule changes nothing. Every instance of a service may set it, each as a different user. So
  // the schedule keeps its owner, unless the command names another owner or the owner may no longer publish.
  // Whoever sets a schedule takes it over if its owner was removed, except for an import that still names that owner.
  const isOrphan = isSame && known.formerOwner !== ''
  const staysAsItIs = isOrphan
    ? owner === known.formerOwner && state.users.get(owner) === undefined
    : isSame && (known.owner === owner || (fields.owner === undefined && !denyOwner(state, known)))
  if (staysAsItIs) {
    if (paused === undefined || paused === known!.isPaused) return undefined
    const denial = denySchedule(state, session, known)
    if (denial === undefined) replace(context, { ...withPause(state, known!, paused), revision: context.generateId() })
    return denial
  }
  const isAdded = owner === session.user && known?.owner !== owner
  const growth = owner === session.user ? bytesOf({ definition }) - (isAdded ? 0 : bytesOf(known)) : 0
  const rejection =
    (isOrphan ? undefined : denySchedule(state, session, known)) ??
    queueRejection(state, definition) ??
    excessOf(state, definition, known) ??
    (isAdded ? quotaRejection(state, owner, 'schedules') : undefined) ??
    (growth > 0 ? quotaRejection(state, owner, 'scheduleBytes', growth) : undefined) ??
    rateRejection(state, owner, definition)
  if (rejection !== undefined) return rejection
  keepList(state, state.queues.get(definition.queue ?? ''))
  mergeOnUse(context, session, state.queues.get(definition.queue ?? ''))
  const revision = context.generateId()
  const counts = known ?? { id: revision, ...UNUSED }
  const unplanned = { isPlanned: false, dueMs: state.clockMs, fromMs: state.clockMs, firedMs: 0 }
  const times = known !== undefined && isSameRule(known.definition, definition) ? known : unplanned
  const schedule = { ...counts, ...times, revision, definition, owner, formerOwner: '' }
  replace(context, withPause(state, schedule, paused ?? schedule.isPaused))
  return undefined
}

export function removeSchedule({ state }: ApplyContext, session: Session, { schedule: name }: Fields): CommandResult {
  const problem = scheduleIdProblem(name)
  if (problem !== undefined) return invalid(problem)
  const known = state.schedules.get(name as string)
  const rejection = denyId(state, session, name as string) ?? denySchedule(state, session, known)
  if (rejection !== undefined) return rejection
  if (known !== undefined) state.schedules.delete(known)
  return { result: { count: Number(known !== undefined) } }
}

/**
 * Takes its schedules away from a deleted user, so that a later user with the same name does not inherit them. They
 * wait for a new owner. Earlier machine versions remove them.
 */
export function removeSchedulesOf(state: State, owner: string): void {
  const { schedules } = state
  if (schedules.countsByOwner.of(owner) === 0) return
  state.workUnits += schedules.size
  for (const schedule of schedules) {
    if (userNameOf(schedule.owner) !== owner) continue
    if (state.rules.keepsSchedules) schedules.set({ ...schedule, owner: '', formerOwner: schedule.owner })
    else schedules.delete(schedule)
  }
}

/** Returns the schedule that a command names, if the session may change it. */
function ownSchedule(state: State, session: Session, { schedule: name }: Fields): Schedule | Rejection {
  const problem = scheduleIdProblem(name)
  if (problem !== undefined) return invalid(problem)
  const foreign = denyId(state, session, name as string)
  if (foreign !== undefined) return foreign
  const known = state.schedules.get(name as string)
  if (known === undefined) return { code: 'NotFound', message: `there is no schedule '${name}'` }
  return denySchedule(state, session, known) ?? known
}

export function pauseSchedule(context: ApplyContext, session: Session, fields: Fields): CommandResult {
  const known = ownSchedule(context.state, session, fields)
  if ('code' in known) return known
  if (!known.isPaused) replace(context, { ...known, revision: context.generateId(), isPaused: true })
  return undefined
}

/**
 * Ends a pause. If the schedule's owner was removed, the session's user takes it over. Nobody chose that kind of pause,
 * so its runs count as missed.
 */
export function resumeSchedule(context: ApplyContext, session: Session, fields: Fields): CommandResult {
  const { state } = context
  const known = ownSchedule(state, session, fields)
  if ('code' in known) return known
  const isOrphan = known.formerOwner !== ''
  if (!isOrphan && !known.isPaused) return undefined
  const owner = isOrphan ? session.user : known.owner
  if (isOrphan) {
    const rejection =
      denyOwner(state, { ...known, owner }) ??
      quotaRejection(state, owner, 'schedules') ??
      quotaRejection(state, owner, 'scheduleBytes', bytesOf(known)) ??
      rateRejection(state, owner, known.definition)
    if (rejection !== undefined) return rejection
  }
  replace(context, { ...withPause(state, known, false), revision: context.generateId(), owner, formerOwner: '' })
  return undefined
}

/** The runs that fell due during a pause are not made up for, so its end has the leader plan the next one from now. */
function withPause({ clockMs }: State, schedule: Schedule, isPaused: boolean): Schedule {
  const skipsRuns = schedule.isPaused && !isPaused && schedule.dueMs <= clockMs
  return { ...schedule, isPaused, ...(skipsRuns && { isPlanned: false, dueMs: clockMs, fromMs: clockMs }) }
}

export function runSchedule(context: ApplyContext, session: Session, fields: Fields): CommandResult {
  const { state } = context
  const known = ownSchedule(state, session, fields)
  if ('code' in known) return known
  const name = known.definition.schedule
  const rejection = obstacleTo(state, known, (cost) => (state.workUnits += cost))
  if (rejection !== undefined) return rejection
  if (known.requested >= limits.scheduleBacklogMax) {
    return limitExceeded(`${limits.scheduleBacklogMax} runs of the schedule '${name}' wait to be published already`)
  }
  const requested = known.requested + 1
  replace(context, { ...known, revision: context.generateId(), requested })
  return { result: { session: known.id, sequence: known.runs + requested } }
}

function replace({ state, effects }: ApplyContext, schedule: Schedule): void {
  state.schedules.set(schedule)
  effects.push({ type: 'scheduleChanged' })
}

function denyId(state: State, session: Session, id: string): Rejection | undefined {
  return denyForeignId(state, session, 'schedule id', id, 'configure')
}

function denySchedule(state: State, session: Session, known: Schedule | undefined): Rejection | undefined {
  const rejection = known === undefined || known.owner === session.user ? undefined : deny(state, session, 'manage')
  if (rejection === undefined) return undefined
  return {
    ...rejection,
    message: `the schedule '${known!.definition.schedule}' has another owner, and ${rejection.message}`,
  }
}

/** A schedule's queue need not exist yet, but its name must not be that of a stream or a stream group. */
function queueRejection({ queues, streams }: State, { queue }: StoredDefinition): Rejection | undefined {
  if (queue === undefined) return undefined
  if (streams.has(queue)) return precondition(`'${queue}' is a stream or a store; schedule a topic that it is bound to`)
  return queues.get(queue)?.group === undefined ? undefined : onlyFromStream(queue)
}

function excessOf(
  { schedules }: State,
  definition: StoredDefinition,
  known: Schedule | undefined,
): Rejection | undefined {
  if (known === undefined && schedules.size >= limits.schedulesMax) {
    return limitExceeded(`there are ${limits.schedulesMax} schedules already`)
  }
  if (schedules.bytes - bytesOf(known) + bytesOf({ definition }) <= limits.schedulesBytesMax) return undefined
  return limitExceeded(`the messages of all schedules would have more than ${limits.schedulesBytesMax} bytes`)
}

/**
 * Schedules send without a connection, so no node counts them toward their owner's rates. Instead, the owner's schedules
 * together must stay within these. Each counts as running at least once a second, which also bounds their number.
 */
function rateRejection(state: State, owner: string, definition: StoredDefinition): Rejection | undefined {
  const quotas = state.users.get(owner)?.quotas
  if ((quotas?.messagesPerSecond ?? quotas?.bytesPerSecond) === undefined) return undefined
  state.workUnits += state.schedules.size
  const others = [...state.schedules].filter(
    (each) => each.owner === owner && each.definition.schedule !== definition.schedule,
  )
  const rates = { messagesPerSecond: 0, bytesPerSecond: 0 }
  for (const each of [...others, { definition }]) {
    const runs = Math.ceil(1000 / (each.definition.everyMs ?? 1000))
    rates.messagesPerSecond += runs
    rates.bytesPerSecond += runs * bytesOf(each)
  }
  for (const quota of ['messagesPerSecond', 'bytesPerSecond'] as const) {
    const most = quotas![quota]
    if (most === undefined || rates[quota] <= most) continue
    const why = 'with its schedules, each of which counts as running at least once a second'
    return limitExceeded(`${exceededQuota(userNameOf(owner), quota, most)} ${why}`)
  }
  return undefined
}

function isSameRule(a: StoredDefinition, b: StoredDefinition): boolean {
  return a.cron === b.cron && a.everyMs === b.everyMs && (a.timeZone ?? 'UTC') === (b.timeZone ?? 'UTC')
}
