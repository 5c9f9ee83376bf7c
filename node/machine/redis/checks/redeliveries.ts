/**
 * Predicts which pending entries of offloaded segments a transaction delivers again. The node reads them before it sends
 * the transaction. So if the bucket fails, the client gets an error, and has claimed nothing.
 */
import { readId } from '../../../../wire/redis/entry-id.ts'
import type { Operation, RedisTransaction } from '../../../../wire/redis/operations.ts'
import type { StreamSegment } from '../../base/segment.ts'
import type { State } from '../../state/state.ts'
import { LOOKS_PER_CLAIM } from '../commands/groups.ts'
import type { PendingEntry, RedisGroup } from '../state/group.ts'
import { groupsOf } from '../state/redis.ts'

export interface OffloadedEntry {
  readonly segment: StreamSegment
  readonly offset: number
}

export function* offloadedRedeliveries(
  state: State,
  nowMs: number,
  transactions: readonly RedisTransaction[],
): Iterable<OffloadedEntry> {
  for (const operation of transactions.flatMap(({ operations }) => operations)) {
    const stream = state.streams.get(operation.name)
    const group = stream?.offload && 'consumer' in operation && groupsOf(stream).get(operation.group)
    if (!group) continue
    const partition = stream.partitions[0]!
    for (const { offset } of redelivered(group, operation, nowMs)) {
      const segment = offset < partition.first || partition.isSkipped(offset) ? undefined : partition.segmentAt(offset)
      if (segment?.object !== undefined) yield { segment, offset }
    }
  }
}

function redelivered({ consumers, pending }: RedisGroup, operation: Operation, nowMs: number): readonly PendingEntry[] {
  if (operation.type === 'retake')
    return consumers.get(operation.consumer)?.pending.slice(readId(operation.from), operation.max) ?? []
  if ((operation.type !== 'claim' && operation.type !== 'claimIdle') || !operation.delivers) return []
  const isIdle = ({ deliveredMs }: PendingEntry) => nowMs - deliveredMs >= operation.minIdleMs
  if (operation.type === 'claim') return operation.ids.flatMap((id) => pending.get(readId(id)) ?? []).filter(isIdle)
  return pending
    .slice(readId(operation.from), LOOKS_PER_CLAIM * operation.max)
    .filter(isIdle)
    .slice(0, operation.max)
}
