/**
 * Estimates the work of a transaction before it is applied, in the units of the routing budget. The estimate follows
 * from lengths and counts alone, so it is the same on all replicas.
 */

import { limits } from '../../../../wire/limits.ts'
import { readId } from '../../../../wire/redis/entry-id.ts'
import { namesOf, type Operation, type RedisTransaction } from '../../../../wire/redis/operations.ts'
import type { Result } from '../../../../wire/redis/results.ts'
import { LOOKS_PER_CLAIM } from '../../../redis-keyspace/commands/group-options.ts'
import { isPlainList } from '../../backlog/plain-list.ts'
import { SINGLE_MESSAGE_WORK, SKIPPED_RANGES_MAX } from '../../base/constants.ts'
import { countOf } from '../../routing/streams.ts'
import type { State, Stream } from '../../state/state.ts'
import { Entries } from '../commands/entries.ts'
import { listLength } from '../commands/keys.ts'
import { othersOf } from '../commands/streams.ts'
import { groupsOf } from '../state/redis.ts'
import { EarlierOperations } from './earlier-operations.ts'
import { pushedOf, searchOf } from './validate.ts'

/**
 * The work units for each key name, and for each element or entry that is changed or returned. An element or entry that
 * is only inspected costs 1.
 */
const ROW_WORK = 8

export function workOf(state: State, { operations, conditions = [] }: RedisTransaction): number {
  const earlier = new EarlierOperations()
  let work = 0
  for (const { messages = [] } of conditions) work += ROW_WORK + SINGLE_MESSAGE_WORK * messages.length
  for (const operation of operations) {
    work += ROW_WORK * namesOf(operation).length + workOfOperation(state, operation, earlier)
    earlier.add(operation)
  }
  return work
}

/**
 * The work that a lone LRANGE or LINDEX has taken, or undefined if only the estimate is known. The estimate allows for a
 * pass over the list, but a plain list skips whole blocks of elements.
 */
export function workOfPeek(
  state: State,
  { operations, conditions = [] }: RedisTransaction,
  [result]: readonly Result[],
): number | undefined {
  const isLone = operations.length === 1 && conditions.length === 0 && operations[0]!.type === 'peek'
  const queue = isLone ? state.queues.get(operations[0]!.name) : undefined
  if (queue === undefined || !isPlainList(queue.backlog) || !('messages' in result!)) return undefined
  return ROW_WORK + 2 * result.messages.length + (listLength(queue) >> 10)
}

function workOfOperation(state: State, operation: Operation, earlier: EarlierOperations): number {
  const { added } = earlier
  const lengthOf = (name: string) => {
    const queue = state.queues.get(name)
    return added + (queue === undefined ? 0 : listLength(queue))
  }
  const stream = state.streams.get(operation.name)
  const partition = stream?.partitions[0]
  const offsets = added + (partition === undefined ? 0 : partition.next - partition.first)
  const spans = partition?.deleted?.spans.length ?? 0
  const group = 'group' in operation ? stream && groupsOf(stream).get(operation.group as string) : undefined
  const pending = offsets + (group?.pending.size ?? 0)
  switch (operation.type) {
    case 'push':
      return operation.count
    case 'pop':
      return (
        ROW_WORK * namesOf(operation).reduce((most, name) => Math.max(most, Math.min(operation.max, lengthOf(name))), 0)
      )
    case 'peek':
      return 2 * Math.min(lengthOf(operation.name), limits.peekedMessagesMax)
    case 'remove': {
      const searched = searchOf(state.rules, operation) === undefined ? 0 : lengthOf(operation.name)
      return SINGLE_MESSAGE_WORK * (operation.messages.length + pushedOf(state.rules, operation).length) + 2 * searched
    }
    case 'append': {
      const others = othersOf(state, operation.name)
      return others.cost + operation.count * (1 + ROW_WORK * countOf(others))
    }
    case 'trim':
    case 'erase':
      return (
        (stream?.groups.size ?? 0) + (operation.type === 'erase' ? operation.ids.length : 1) * (ROW_WORK + (spans >> 8))
      )
    case 'range':
      return workOfWalk(operation.max, added + (stream === undefined ? 0 : offsetsIn(stream, operation)))
    case 'take':
      return workOfWalk(operation.max, earlier.unread(stream, group))
    case 'inspect': {
      const { depth, max = 0 } = operation
      const groups = depth === 0 ? [] : group ? [group] : stream ? [...groupsOf(stream).values()] : []
      const rows = groups.reduce((sum, each) => sum + 1 + (depth > 1 ? each.consumers.size : 0), 0)
      const entries = groups.reduce((sum, each) => sum + each.pending.size, 0)
      return ROW_WORK * (rows + Math.min(rows * max, 2 * entries)) + groups.length * (spans >> 4)
    }
    case 'deleteConsumer':
      return group?.consumers.get(operation.consumer)?.pending.size ?? 0
    case 'retake':
      return ROW_WORK * Math.min(operation.max, pending)
    case 'acknowledge':
    case 'claim':
      return ROW_WORK * operation.ids.length
    case 'listPending':
      return operation.minIdleMs > 0 ? (group?.pending.size ?? 0) + added : Math.min(operation.max, pending)
    case 'claimIdle':
      return Math.min(LOOKS_PER_CLAIM * operation.max, pending) + ROW_WORK * Math.min(operation.max, pending)
    default:
      return 0
  }
}

function workOfWalk(max: number, offsets: number): number {
  return ROW_WORK * Math.min(max, offsets) + Math.min(SKIPPED_RANGES_MAX, offsets)
}

/**
 * An upper bound on the number of offsets that an XRANGE covers. If the start or end id is in a segment file, its
 * offset is unknown here, and the longest possible range is assumed.
 */
function offsetsIn(stream: Stream, { from, to, rest }: Operation<'range'>): number {
  const entries = new Entries(stream, [])
  const { first, next } = entries.partition
  const start = Math.max(first, rest?.[1] ?? entries.find(readId(from)) ?? first)
  return Math.max(0, Math.min(next, rest?.[2] ?? entries.offsetOf(readId(to) + 1n)) - start)
}
