/**
 * Predicts which pending entries a Redis transaction will redeliver from segments that may exist only in the bucket.
 * The node loads these entries before it sends the transaction, and the state machine checks that none is missing. So
 * if the bucket fails, the client gets an error and has claimed nothing.
 */
import { readId } from '../../../../wire/redis/entry-id.ts'
import type { Operation, RedisTransaction } from '../../../../wire/redis/operations.ts'
import { LOOKS_PER_CLAIM } from '../../../redis-keyspace/commands/group-options.ts'
import type { StreamSegment } from '../../base/segment.ts'
import type { State } from '../../state/state.ts'
import { Entries } from '../commands/entries.ts'
import { Loaded } from '../commands/loaded.ts'
import type { PendingEntry, RedisGroup } from '../state/group.ts'
import { groupsOf } from '../state/redis.ts'
import { loadedOf } from './validate.ts'

type Redelivery = Operation<'retake' | 'claim' | 'claimIdle'>

/** The pending entries that one operation may redeliver from segments that may exist only in the bucket. */
export interface Redelivered {
  readonly streamId: number
  readonly entries: readonly { readonly segment: StreamSegment; readonly offset: number }[]
}

/**
 * Yields the pending entries that the node should load before it sends the transaction. The result is an overestimate,
 * because one operation may change which entries the next operation finds. It includes `extra` spare entries, in case
 * other consumers claim some entries first.
 */
export function* entriesToLoad(
  state: State,
  nowMs: number,
  { operations, sealed = [] }: RedisTransaction,
  extra: number,
): Iterable<Redelivered> {
  const lastRead = operations.findLastIndex((each) => isRedelivery(each) && delivers(each))
  /** For each stream, how many pending entries the operations visited so far may have acknowledged or claimed. */
  const changed = new Map<string, number>()
  for (const operation of operations.slice(0, lastRead + 1)) {
    const before = changed.get(operation.name) ?? 0
    if (operation.type === 'acknowledge') changed.set(operation.name, before + operation.ids.length)
    const found = isRedelivery(operation) ? groupOf(state, operation, sealed) : undefined
    if (found === undefined) continue
    const { entries, group } = found
    const offsets = offsetsOf(group, entries, operation as Redelivery, nowMs, before + extra)
    if (operation.type !== 'retake') changed.set(operation.name, before + offsets.length)
    yield {
      streamId: entries.stream.id,
      entries: offsets
        .filter((offset) => entries.mayBeEvicted(offset))
        .map((offset) => ({ segment: entries.partition.segmentAt(offset)!, offset })),
    }
  }
}

/** Returns the pending entries that the sending node has loaded, or undefined if redeliveries need no check. */
export function loadedFor(state: State, transaction: RedisTransaction): Loaded | undefined {
  const applies = state.rules.redeliversLoadedEntries && transaction.operations.some(isRedelivery)
  return applies ? new Loaded(loadedOf(transaction)) : undefined
}

/**
 * Whether the transaction would redeliver a stream entry that the sending node has not loaded. In two cases only the
 * first entry must be loaded: for XAUTOCLAIM, whose cursor lets the client continue, and when the node had no room to
 * load more.
 */
export function lacksEntries(state: State, { operations, sealed = [] }: RedisTransaction, loaded: Loaded): boolean {
  for (const operation of operations) {
    if (!isRedelivery(operation) || !delivers(operation)) continue
    const found = groupOf(state, operation, sealed)
    if (found === undefined) continue
    const offsets = offsetsOf(found.group, found.entries, operation, state.timeMs, 0)
    const needed = loaded.isFull || operation.type === 'claimIdle' ? offsets.slice(0, 1) : offsets
    if (needed.some((offset) => loaded.lacks(found.entries, offset))) return true
    if (loaded.isFull && needed.length > 0) return false
  }
  return false
}

function isRedelivery(operation: Operation): operation is Redelivery {
  return operation.type === 'retake' || operation.type === 'claim' || operation.type === 'claimIdle'
}

function delivers(operation: Redelivery): boolean {
  return operation.type === 'retake' || operation.delivers
}

function groupOf(state: State, { name, group: groupName }: Redelivery, sealed: RedisTransaction['sealed'] = []) {
  const stream = state.streams.get(name)
  const group = stream?.offload ? groupsOf(stream).get(groupName) : undefined
  return group && { group, entries: new Entries(stream!, sealed) }
}

function offsetsOf(group: RedisGroup, entries: Entries, operation: Redelivery, nowMs: number, extra: number): number[] {
  const { consumers, pending } = group
  if (operation.type === 'retake') {
    const own = consumers.get(operation.consumer)?.pending.slice(readId(operation.from), operation.max + extra)
    return own?.map(({ offset }) => offset) ?? []
  }
  const isIdle = ({ deliveredMs }: PendingEntry) => nowMs - deliveredMs >= operation.minIdleMs
  if (operation.type === 'claim') {
    return operation.ids.map(readId).flatMap((id) => {
      const entry = pending.get(id)
      if (entry !== undefined) return isIdle(entry) ? entry.offset : []
      return (operation.isForced ? entries.offsetOfEntry(id) : undefined) ?? []
    })
  }
  return pending
    .slice(readId(operation.from), LOOKS_PER_CLAIM * operation.max + extra)
    .filter(isIdle)
    .slice(0, operation.max + extra)
    .map(({ offset }) => offset)
}
