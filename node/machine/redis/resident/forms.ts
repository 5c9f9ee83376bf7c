/**
 * Tells whether a key is resident or logged. The adapter chooses between raw commands and operations by the forms in its
 * replica, and the machine stops a transaction whose choice is no longer right.
 */

import {
  isRead,
  isResidentForm,
  type KeyForm,
  namesOf,
  type Operation,
  VALUE_STORE,
} from '../../../../wire/redis/operations.ts'
import type { Stop } from '../../../../wire/redis/results.ts'
import { isLongName } from '../../../redis-keyspace/base/names.ts'
import type { State } from '../../state/state.ts'
import { kindOf } from '../commands/keys.ts'
import { poppable } from '../commands/lists.ts'
import { isResidentName } from '../directory.ts'
import { isEmptiedList, objectAt, valueAt } from '../rules/key-names.ts'
import { memoryLimitRejection } from './reserves.ts'
import { residentOf } from './state.ts'

/** A larger string or hash is moved from the log into memory only for commands that cannot work without that. */
const CONVERTED_BYTES_MAX = 1024 * 1024
/** An upper estimate of a hash's memory, as a multiple of its size in the log. */
const MEMORY_PER_BYTE = 32

export function formOf(state: State, name: string): KeyForm {
  const row = valueAt(state, name)
  if (row === undefined) {
    if (objectAt(state, name) !== undefined || name === VALUE_STORE) return 'object'
    return isResidentName(state, name) || (state.rules.hasResidentKeys && isLongName(name))
      ? 'prefixed'
      : isEmptiedList(state, name)
        ? 'emptied'
        : 'none'
  }
  const { value, bytes } = row
  if (objectAt(state, name) !== undefined && kindOf(state, name) !== 'value') return 'object'
  if (value !== undefined)
    return typeof value === 'object' && (value.type === 'list' || value.type === 'stream') ? value.type : 'resident'
  const fits =
    bytes <= CONVERTED_BYTES_MAX &&
    !state.memory.isRaised &&
    !memoryLimitRejection(state, 1024 + MEMORY_PER_BYTE * bytes)
  return fits ? 'logged' : 'oversized'
}

export function isFrozen(state: State, name: string, nowMs: number): boolean {
  return (residentOf(state).conversions.get(name)?.untilMs ?? 0) > nowMs
}

/** Returns why the adapter must retry: a list or stream is in memory, or a written key is being moved there. */
export function formStop(state: State, operations: readonly Operation[]): Stop | undefined {
  if (!state.rules.hasResidentKeys) return undefined
  for (const operation of operations) {
    const mayBeFrozen = residentOf(state).conversions.size > 0 && !isRead(operation)
    const frozen = mayBeFrozen ? namesOf(operation).find((name) => isFrozen(state, name, state.timeMs)) : undefined
    if (frozen !== undefined) return { frozen }
    const resident = residentKeyOf(state, operation, operations.length === 1)
    if (resident !== undefined) return { resident }
  }
  return undefined
}

function residentKeyOf(state: State, operation: Operation, isAlone: boolean): string | undefined {
  const { type, name } = operation
  if (type === 'describe' || type === 'put' || type === 'expire' || type === 'delete') return undefined
  const family = type === 'push' || type === 'pop' || type === 'peek' || type === 'remove' ? 'list' : 'stream'
  const isResident = (each: string) => isResidentForm(formOf(state, each), family)
  if (type !== 'pop' || !isAlone) return namesOf(operation).find(isResident)
  // Only the first non-empty list matters, so one BLPOP can wait for both queues and in-memory lists.
  for (const source of [name, ...(operation.others ?? [])]) {
    if (formOf(state, source) === 'list') return source
    if (kindOf(state, source) !== 'list' || poppable(state, state.queues.get(source)!) === 0) continue
    return operation.to !== undefined && isResident(operation.to.name) ? operation.to.name : undefined
  }
  return undefined
}

/** Refuses a queue or stream named like an in-memory Redis list or stream: Redis writes would never reach it. */
export function residentNameConflict(state: State, name: string): string | undefined {
  const form = formOf(state, name)
  if (form !== 'list' && form !== 'stream') return undefined
  return `'${name}' is the name of a Redis ${form} in memory, which other protocols cannot use`
}
