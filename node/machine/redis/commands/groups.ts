/**
 * XGROUP, XREADGROUP, XACK, XCLAIM and XAUTOCLAIM, which change Redis groups and their pending entries
 * (redis/state/group.ts).
 */

import { readId } from '../../../../wire/redis/entry-id.ts'
import type { Operation, OperationType } from '../../../../wire/redis/operations.ts'
import type { EntryRange, Failure, Result } from '../../../../wire/redis/results.ts'
import { LOOKS_PER_CLAIM, nextDeliveryCount } from '../../../redis-keyspace/commands/group-options.ts'
import { entriesReadAt } from '../../../redis-keyspace/values/stream-group.ts'
import { reportAcknowledgement } from '../../lifecycle/settle-range.ts'
import { protectionRejection } from '../../state/protection.ts'
import { roomInQuota } from '../../state/quotas.ts'
import type { State, Stream } from '../../state/state.ts'
import type { Partition } from '../../stream/partition.ts'
import { recordProgress } from '../counters.ts'
import { keyStateOf } from '../rules/key-names.ts'
import { type RedisConsumer, RedisGroup } from '../state/group.ts'
import { groupsOf, groupTotalsOf } from '../state/redis.ts'
import { type ByteBudget, Entries } from './entries.ts'
import { type ReadScope, rejected, streamAt, type WriteScope } from './keys.ts'
import type { Loaded } from './loaded.ts'
import { streamFor } from './streams.ts'

export interface GroupScope extends WriteScope {
  readonly budget: ByteBudget
  /** The pending entries that the sending node has loaded. Undefined if any pending entry may be redelivered. */
  readonly loaded: Loaded | undefined
}

interface FoundGroup {
  readonly stream: Stream
  readonly group: RedisGroup
  readonly entries: Entries
}

export function groupAt({ state, sealed }: ReadScope, name: string, groupName: string): FoundGroup | Failure {
  const stream = streamAt(state, name)
  if ('failure' in stream) return stream
  const group = groupsOf(stream).get(groupName)
  return group === undefined ? { failure: 'noGroup' } : { stream, group, entries: new Entries(stream, sealed) }
}

function onGroup<Type extends OperationType>(
  apply: (scope: GroupScope, found: FoundGroup, operation: Operation<Type>) => Result<Type>,
): (scope: GroupScope, operation: Operation<Type> & { readonly name: string; readonly group: string }) => Result<Type> {
  return (scope, operation) => {
    const found = groupAt(scope, operation.name, operation.group)
    return 'failure' in found ? found : apply(scope, found, operation)
  }
}

export function xgroupCreate(scope: WriteScope, operation: Operation<'createGroup'>): Result<'createGroup'> {
  const stream = streamFor(scope, operation.name, operation.creates)
  if ('failure' in stream) return stream
  if (stream.redisGroups.has(operation.group)) return { failure: 'groupExists' }
  const creator = scope.state.rules.hasFinePermissions ? scope.session.user : ''
  const group = new RedisGroup(operation.group, groupTotalsOf(scope.state), creator)
  groupsOf(stream).set(group.name, group)
  moveTo(scope, { stream, group, entries: new Entries(stream, scope.sealed) }, operation.after)
  return {}
}

export const xgroupSetId = onGroup<'moveGroup'>((scope, found, { after }) => {
  moveTo(scope, found, after)
  return {}
})

function moveTo({ context }: WriteScope, { stream, group, entries }: FoundGroup, after: string | undefined): void {
  recordProgress(context.state, entries.partition, group)
  const { highestId, stable } = entries.partition
  if (after === undefined && context.state.rules.countsConfirmedMessages) {
    // The id `$` means new entries only. The records of an open Kafka transaction become new when it commits, so start
    // before them. `lastId` may be too low if the last entry is in a segment file, but reads use only the offset.
    group.lastId = entries.partition.lastEntryId
    group.offset = stable
  } else {
    group.lastId = after === undefined ? highestId : readId(after)
    group.offset = group.lastId > highestId ? undefined : entries.offsetOf(group.lastId + 1n)
  }
  storeEntriesRead(context.state, entries.partition, group)
  context.markChanged(stream)
}

function storeEntriesRead({ rules }: State, partition: Partition, group: RedisGroup): void {
  if (!rules.storesEntriesRead) return
  const position = group.offset === undefined ? undefined : partition.storedBelow(group.offset)
  group.entriesRead = entriesReadAt(group.lastId, partition.maxDeletedId, position)
}

export const xgroupDestroy = onGroup<'deleteGroup'>(({ state, context }, { stream, group }) => {
  const protection = protectionRejection(state, stream)
  if (protection !== undefined) return rejected(protection)
  groupsOf(stream).delete(group.name)
  groupTotalsOf(state).count(group, -1)
  if (state.rules.expiresAllKeys) keyStateOf(stream).hadGroup = true
  context.markChanged(stream)
  return { count: 1 }
})

export const xgroupCreateConsumer = onGroup<'addConsumer'>(({ nowMs }, { group }, { consumer }) => {
  if (group.consumers.has(consumer)) return { count: 0 }
  group.addConsumer(consumer, nowMs)
  return { count: 1 }
})

export const xgroupDelConsumer = onGroup<'deleteConsumer'>((_scope, { group }, operation) => {
  const consumer = group.consumers.get(operation.consumer)
  const count = consumer?.pending.size ?? 0
  if (consumer !== undefined) group.deleteConsumer(consumer)
  return { count }
})

function touchConsumer(group: RedisGroup, name: string, nowMs: number): RedisConsumer {
  const consumer = group.consumers.get(name) ?? group.addConsumer(name, nowMs)
  consumer.seenMs = nowMs
  return consumer
}

export const xreadgroupNew = onGroup<'take'>(
  ({ state, nowMs, budget }, { group, entries }, { consumer: name, max, holds }) => {
    const consumer = touchConsumer(group, name, nowMs)
    const { stable, highestId } = entries.partition
    if (group.lastId > highestId) return { ranges: [] }
    // Return fewer entries if the quota on pending entries is nearly used up. Rejecting the read instead could make a
    // read without COUNT fail forever.
    const most = holds ? Math.min(max, roomInQuota(state, group.creator, 'redisPendingEntries')) : max
    const { ranges, next } = entries.walk(entries.startOf(group), stable, most, { needsIds: true, budget })
    const read = ranges.reduce((sum, { count }) => sum + count, 0)
    recordProgress(state, entries.partition, group, read)
    group.offset = next
    for (const { offset, count, id } of ranges) {
      group.lastId = id! + BigInt(count - 1)
      for (let i = 0; holds && i < count; i++) {
        group.hold({ id: id! + BigInt(i), offset: offset + i, consumer, deliveredMs: nowMs, deliveries: 1 })
      }
    }
    if (ranges.length > 0) storeEntriesRead(state, entries.partition, group)
    if (holds && ranges.length > 0) consumer.activeMs = nowMs
    return { ranges }
  },
)

export const xreadgroupPending = onGroup<'retake'>((scope, { group, entries }, { consumer, from, max }) => {
  const { nowMs, budget, loaded } = scope
  const ranges: EntryRange[] = []
  for (const entry of touchConsumer(group, consumer, nowMs).pending.slice(readId(from), max)) {
    const { offset, id } = entry
    if (!budget.hasCapacity(ranges.length === 0) || loaded?.lacks(entries, offset)) break
    const isKept = exists(scope, entries, offset)
    ranges.push(isKept ? entries.entryRange(offset, id, budget) : { offset, count: 1, id })
    if (isKept) group.hold({ ...entry, deliveredMs: nowMs, deliveries: nextDeliveryCount(entry) })
  }
  return { ranges }
})

/** Whether the stream entry exists: it was not deleted, and no operator has accepted its loss from the bucket. */
function exists({ loaded }: GroupScope, entries: Entries, offset: number): boolean {
  return entries.exists(offset) && loaded?.isLost(entries, offset) !== true
}

export const xack = onGroup<'acknowledge'>(({ context, session }, { group }, { ids }) => {
  const first = ids.length > 0 ? group.pending.get(readId(ids[0]!)) : undefined
  if (first !== undefined) reportAcknowledgement(context, session, first.deliveredMs)
  let count = 0
  for (const id of ids) if (group.release(readId(id))) count++
  return { count }
})

/** A claim with JUSTID returns no bodies, so it uses no byte budget. */
function budgetOf({ budget }: GroupScope, delivers: boolean): ByteBudget | undefined {
  return delivers ? budget : undefined
}

export const xclaim = onGroup<'claim'>((scope, found, operation) => {
  const { nowMs } = scope
  const { group, entries } = found
  const { ids, minIdleMs, delivers, idleMs = 0, deliveries, isForced, after } = operation
  if (after !== undefined && readId(after) > group.lastId) moveTo(scope, found, after)
  const consumer = touchConsumer(group, operation.consumer, nowMs)
  const ranges: EntryRange[] = []
  const budget = budgetOf(scope, delivers)
  for (const id of ids.map(readId)) {
    if (budget?.hasCapacity(ranges.length === 0) === false) break
    const pending = group.pending.get(id)
    const offset = pending?.offset ?? (isForced ? entries.offsetOfEntry(id) : undefined)
    if (offset === undefined) continue
    if (!exists(scope, entries, offset)) group.release(id)
    else if (pending === undefined || nowMs - pending.deliveredMs >= minIdleMs) {
      if (delivers && scope.loaded?.lacks(entries, offset)) break
      const entry = { id, offset, consumer, deliveredMs: nowMs - idleMs, deliveries: pending?.deliveries ?? 1 }
      group.hold({ ...entry, deliveries: deliveries ?? (delivers ? nextDeliveryCount(entry) : entry.deliveries) })
      consumer.activeMs = nowMs
      ranges.push(entries.entryRange(offset, id, budget))
    }
  }
  return { ranges }
})

export const xautoclaim = onGroup<'claimIdle'>((scope, { group, entries }, operation) => {
  const { nowMs } = scope
  const { from, max, minIdleMs, delivers } = operation
  const budget = budgetOf(scope, delivers)
  const consumer = touchConsumer(group, operation.consumer, nowMs)
  const ranges: EntryRange[] = []
  const dropped: bigint[] = []
  for (const [number, entry] of group.pending.slice(readId(from), LOOKS_PER_CLAIM * max + 1).entries()) {
    const { id, offset } = entry
    const isFull = ranges.length + dropped.length === max || budget?.hasCapacity(ranges.length === 0) === false
    if (isFull || number === LOOKS_PER_CLAIM * max) return { ranges, dropped, next: id }
    if (!exists(scope, entries, offset)) {
      group.release(id)
      dropped.push(id)
    } else if (nowMs - entry.deliveredMs >= minIdleMs) {
      if (delivers && scope.loaded?.lacks(entries, offset)) return { ranges, dropped, next: id }
      group.hold({
        id,
        offset,
        consumer,
        deliveredMs: nowMs,
        deliveries: delivers ? nextDeliveryCount(entry) : entry.deliveries,
      })
      consumer.activeMs = nowMs
      ranges.push(entries.entryRange(offset, id, budget))
    }
  }
  return { ranges, dropped, next: 0n }
})
