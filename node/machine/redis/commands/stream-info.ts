/** XINFO and XPENDING, which describe streams, their Redis groups and their pending entries. */
import { readId } from '../../../../wire/redis/entry-id.ts'
import type { Operation } from '../../../../wire/redis/operations.ts'
import type { GroupRow, PendingRow, Result } from '../../../../wire/redis/results.ts'
import type { State } from '../../state/state.ts'
import type { Partition } from '../../stream/partition.ts'
import type { PendingEntry, PendingList, RedisGroup } from '../state/group.ts'
import { groupsOf } from '../state/redis.ts'
import { groupAt } from './groups.ts'
import { lengthFrom, type ReadScope, streamAt, streamLength } from './keys.ts'

export function xinfo({ state, nowMs }: ReadScope, operation: Operation<'inspect'>): Result<'inspect'> {
  const { name, depth, max = 0 } = operation
  const stream = streamAt(state, name)
  if ('failure' in stream) return stream
  const redisGroups = groupsOf(stream)
  const named = operation.group === undefined ? undefined : redisGroups.get(operation.group)
  if (operation.group !== undefined && named === undefined) return { failure: 'noGroup' }
  const partition = stream.partitions[0]!
  const listed = (pending: PendingList) => pending.slice(0n, max).map((entry) => rowOf(entry, nowMs))
  const groupRow = (group: RedisGroup): GroupRow => {
    const { name, lastId, pending, consumers } = group
    return {
      name,
      lastId,
      ...progressOf(state, partition, group),
      pending: pending.size,
      firstPending: pending.first?.id,
      lastPending: pending.last?.id,
      consumerCount: consumers.size,
      consumers: Array.from(depth < 2 ? [] : consumers.values(), ({ name, pending, seenMs, activeMs }) => ({
        name,
        pending: pending.size,
        idleMs: nowMs - seenMs,
        inactiveMs: Number.isFinite(activeMs) ? nowMs - activeMs : undefined,
        entries: listed(pending),
      })),
      entries: listed(pending),
    }
  }
  return {
    length: streamLength(state, partition),
    added: storedBelow(state, partition, partition.next),
    lastId: state.rules.countsConfirmedMessages ? partition.lastEntryId : partition.highestId,
    maxDeletedId: partition.maxDeletedId,
    groupCount: redisGroups.size,
    groups: Array.from(depth < 1 ? [] : named ? [named] : redisGroups.values(), groupRow),
  }
}

function progressOf(
  state: State,
  partition: Partition,
  { offset, lastId, entriesRead }: RedisGroup,
): Pick<GroupRow, 'read' | 'lag'> {
  if (offset === undefined) return { read: undefined, lag: lastId >= partition.highestId ? 0 : undefined }
  return { read: entriesRead ?? storedBelow(state, partition, offset), lag: lengthFrom(state, partition, offset) }
}

function storedBelow({ rules }: State, partition: Partition, offset: number): number {
  return rules.countsConfirmedMessages ? partition.storedBelow(offset) : offset
}

export function xpending(scope: ReadScope, operation: Operation<'listPending'>): Result<'listPending'> {
  const { name, from, max, minIdleMs, consumer } = operation
  const found = groupAt(scope, name, operation.group)
  if ('failure' in found) return found
  const pending = (consumer === undefined ? found.group : found.group.consumers.get(consumer))?.pending
  const to = readId(operation.to)
  const entries: PendingRow[] = []
  for (const entry of pending?.from(readId(from)) ?? []) {
    if (entries.length === max || entry.id > to) break
    if (scope.nowMs - entry.deliveredMs >= minIdleMs) entries.push(rowOf(entry, scope.nowMs))
  }
  return { entries }
}

function rowOf({ id, consumer, deliveredMs, deliveries }: PendingEntry, nowMs: number): PendingRow {
  return { id, consumer: consumer.name, idleMs: nowMs - deliveredMs, deliveries }
}
