/** The rules that decide which commands of table.ts are allowed during a memory alarm (ADR 61). */
import { isObject } from '../../../wire/guards.ts'
import { isPermanent } from '../state/state.ts'
import { changesNothing } from './redeclarations.ts'
import type { AlarmRule } from './result.ts'

/** A queue with fewer consumers than this accepts a new consumer even during a critical memory alarm. */
const CONSUMERS_ALWAYS_ADMITTED = 4

/**
 * Allows a command at any level of the memory alarm. Use it for commands that free memory or need almost none. Moves
 * and redrives use it too, since they slow down to the pace of their target's consumers.
 */
export const always: AlarmRule = () => true
export const never: AlarmRule = () => false
export const ifUnchanged: AlarmRule = changesNothing
/** For a command that adds state, but is needed for consumers to make progress or for operators to end the alarm. */
export const unlessCritical: AlarmRule = (state, fields) =>
  state.memory.level !== 'critical' || changesNothing(state, fields)
/** Each queue may always have a few consumers, so that a flood of consumers on one queue cannot block the others. */
export const withinReserve: AlarmRule = ({ consumers, memory, queues }, { queue }) =>
  consumers.size < memory.consumersMax || (queues.get(queue as string)?.consumers.size ?? 0) < CONSUMERS_ALWAYS_ADMITTED

/**
 * Lets declarations of existing queues pass the memory alarm, since clients send them at each start. Below the critical
 * level, new temporary queues pass too, since workers need them for replies and remote control.
 */
export const queueDeclaration: AlarmRule = (state, fields) => {
  const { durable, exclusive } = isObject(fields.settings) ? fields.settings : fields
  const isTemporary = durable === false || exclusive === true
  return state.queues.has(fields.queue as string) || (isTemporary && unlessCritical(state, fields))
}

export const binding: AlarmRule = (state, fields) => {
  const queue = state.queues.get(fields.queue as string)
  const isTemporary = queue !== undefined && !isPermanent(queue)
  return isTemporary ? unlessCritical(state, fields) : changesNothing(state, fields)
}

export const groupDeclaration: AlarmRule = (state, fields) =>
  state.queues.has(fields.queue as string) || unlessCritical(state, fields)

export const exchangeDeclaration: AlarmRule = (state, fields) =>
  state.exchanges.get(fields.exchange as string) !== undefined || unlessCritical(state, fields)

export const knownSchedule: AlarmRule = ({ schedules }, { schedule }) => schedules.get(schedule as string) !== undefined

/** Lets changes of existing users pass any memory alarm, so an operator can revoke permissions or lower quotas. */
export const user: AlarmRule = (state, fields) =>
  state.users.get(fields.user as string) !== undefined || unlessCritical(state, fields)

export const policy: AlarmRule = (state, fields) => fields.operator === true || unlessCritical(state, fields)
