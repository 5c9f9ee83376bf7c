/** Which Redis transactions pass the memory alarm. */
import { isRead, type Operation } from '../../../../wire/redis/operations.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { redisKeyCount, type State } from '../../state/state.ts'
import { kindOf, type ReadScope } from '../commands/keys.ts'
import type { RedisGroup } from '../state/group.ts'
import { groupsOf } from '../state/redis.ts'

/**
 * At the memory alarm's critical level, the most pending entries that a consumer may reach, and the length up to which
 * a worker may fill a list or a stream.
 */
const PENDING_MAX = 1_000
/** At the memory alarm's critical level, a Redis group gets new consumers only up to this number. */
const CONSUMERS_MAX = 10

export function memoryRejection(scope: ReadScope, operations: readonly Operation[]): Rejection | undefined {
  const { state, session } = scope
  const { memory } = state
  if (!memory.isRaised) return undefined
  const growing = operations.filter((operation) => mayGrow(state, operation))
  if (growing.length === 0) return undefined
  // Favor the writes of a user who has just popped: a worker records the popped job next, and would otherwise lose it.
  const hasPopped = memory.hasJustPopped(session.user, state.timeMs)
  const passes =
    memory.level === 'critical'
      ? hasPopped && growing.every((operation) => isWithinReserve(state, operation))
      : hasPopped || growing.every(isForConsumers) || operations.some(removesElements)
  return passes ? undefined : memory.rejection
}

function removesElements({ type }: Operation): boolean {
  return type === 'pop' || type === 'remove' || type === 'acknowledge'
}

/**
 * Whether a write fits the small allowance of list or stream length, or of keys, at the alarm's critical level. This
 * stops producers, which pass the high level if they share a user with their workers, as they often do.
 */
function isWithinReserve(state: State, { type, name }: Operation): boolean {
  if (type !== 'put' && type !== 'push' && type !== 'append') return false
  const length = state.queues.get(name)?.length ?? state.streams.get(name)?.partitions[0]?.lengthFrom(0)
  return length === undefined || type === 'put'
    ? redisKeyCount(state) < state.memory.redisKeysMax
    : length < PENDING_MAX
}

/** Whether workers may need the operation. Pushes, XADD and values without a TTL count as new work instead. */
function isForConsumers(operation: Operation): boolean {
  if (operation.type === 'put') return typeof operation.ttlMs === 'number'
  return operation.type !== 'push' && operation.type !== 'append'
}

function mayGrow(state: State, operation: Operation): boolean {
  if (isRead(operation)) return false
  switch (operation.type) {
    case 'push':
    case 'append':
      return true
    // Only a new key needs memory, since the value itself is stored in the log.
    case 'put':
      return kindOf(state, operation.name) === 'none'
    case 'pop':
      return operation.to !== undefined && (state.queues.get(operation.to.name)?.length ?? 0) >= PENDING_MAX
    case 'createGroup':
      return groupOf(state, operation) === undefined
    case 'addConsumer':
    case 'take':
    case 'retake':
    case 'claim':
    case 'claimIdle': {
      const consumers = groupOf(state, operation)?.consumers
      const pending = consumers?.get(operation.consumer)?.pending.size
      if (pending === undefined) return (consumers?.size ?? 0) >= CONSUMERS_MAX
      const addsPending = operation.type === 'take' || (operation.type === 'claim' && operation.isForced === true)
      return addsPending && pending >= PENDING_MAX
    }
    case 'expire':
    case 'delete':
    case 'remove':
    case 'trim':
    case 'erase':
    case 'moveGroup':
    case 'deleteGroup':
    case 'deleteConsumer':
    case 'acknowledge':
      return false
  }
}

function groupOf({ streams }: State, { name, group }: { name: string; group: string }): RedisGroup | undefined {
  const stream = streams.get(name)
  return stream && groupsOf(stream).get(group)
}
