/** Which Redis transactions pass the memory alarm. */
import { isRead, type Operation } from '../../../../wire/redis/operations.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { redisKeyCount, type State } from '../../state/state.ts'
import { kindOf, type ReadScope } from '../commands/keys.ts'
import type { RedisGroup } from '../state/group.ts'
import { groupsOf } from '../state/redis.ts'

/**
 * During a critical memory alarm, this limits a Redis consumer's pending entries. It also limits the length to which a
 * worker may grow a list or a stream, and the backlog up to which due jobs are enqueued.
 */
export const PENDING_MAX = 1_000
/** At the memory alarm's critical level, a Redis group gets new consumers only up to this number. */
const CONSUMERS_MAX = 10

export function memoryRejection(scope: ReadScope, operations: readonly Operation[]): Rejection | undefined {
  const { state, session } = scope
  const { memory } = state
  if (!memory.isRaised) return undefined
  const growing = operations.filter((operation) => mayGrow(state, operation))
  if (growing.length === 0) return undefined
  // Be more lenient with a user who has just popped an element. A worker's next write records the popped job, so
  // refusing that write would lose the job.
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
 * Whether a worker's write is allowed during a critical memory alarm. Its list or stream must still be short, or the
 * number of keys must be within a small reserve. These limits stop producers that log in as the same user as their
 * workers. Such producers are common, and the lower alarm level lets them through.
 */
function isWithinReserve(state: State, { type, name }: Operation): boolean {
  if (type !== 'put' && type !== 'push' && type !== 'append') return false
  const length = state.queues.get(name)?.length ?? state.streams.get(name)?.partitions[0]?.lengthFrom(0)
  return length === undefined || type === 'put'
    ? redisKeyCount(state) < state.memory.redisKeysMax
    : length < PENDING_MAX
}

/**
 * Whether a worker may need this operation to finish its jobs, so that a memory alarm should allow it. Pushes, XADD and
 * writes of values without a TTL are taken to come from producers.
 */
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
