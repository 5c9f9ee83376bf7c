/**
 * Counts the memory that connections hold between their requests: queued commands, watched keys and subscriptions. One
 * client can add these faster than the memory alarm reacts, so they also share a budget at each node.
 */

import { limits } from '../../../wire/limits.ts'
import { memoryError } from '../../keyspace/base/errors.ts'
import { ErrorReply } from '../../keyspace/base/replies.ts'
import type { AdapterHost } from '../shared/adapter.ts'
import { MemoryBudget } from '../shared/memory-budget.ts'
import type { Connection } from './command.ts'

const HEAP_SHARE = 1 / 4
/** The budget is at most this multiple of `gatewayPendingBytesMax`. */
const PENDING_FACTOR = 16
/** How many a connection may have although the budget is full, so that one greedy client does not stop the others. */
const ASSURED = { 'queued commands': limits.batchMessagesMax, 'watched keys': 4_096, subscriptions: 10_000 }

export function heldBudgetOf({ gatewayPendingBytesMax, heapBudgetBytes }: AdapterHost['config']): MemoryBudget {
  const heapBytes = heapBudgetBytes || Number.POSITIVE_INFINITY
  return new MemoryBudget(Math.min(PENDING_FACTOR * gatewayPendingBytesMax, Math.floor(HEAP_SHARE * heapBytes)))
}

export function heldBytesOf({ queued, watched, subscriptions }: Connection): number {
  return (queued?.heapBytes ?? 0) + watched.heapBytes + subscriptions.heapBytes
}

/** Returns an error if a connection may not have `count` of these things, of which the new ones take `addedBytes`. */
export function holdingError(
  { services: { host, heldBudget } }: Connection,
  things: keyof typeof ASSURED,
  count: number,
  addedBytes: number,
): ErrorReply | undefined {
  if (count <= ASSURED[things] || heldBudget.fits(addedBytes)) return memoryError(host.memoryLevel(), count, things)
  const held = `${heldBudget.bytesMax} bytes for queued commands, watched keys and subscriptions`
  return new ErrorReply(
    `OOM this node has used up its ${held}, so a connection may have only ${ASSURED[things]} ${things}`,
  )
}
