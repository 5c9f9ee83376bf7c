/**
 * Counts the memory that connections hold between their requests: queued commands, watched keys and subscriptions. One
 * client can add these faster than the memory alarm reacts, so they also share a budget at each node.
 */

import { MemoryBudget } from '../../base/memory-budget.ts'
import { memoryError } from '../../redis-keyspace/base/errors.ts'
import { ErrorReply } from '../../redis-keyspace/base/replies.ts'
import type { AdapterHost } from '../shared/adapter.ts'
import type { Connection } from './command.ts'

/** A third of a heap of 2 GiB holds any transaction of 65,535 commands and 2^20 arguments, which earlier releases allow. */
const HEAP_SHARE = 1 / 3
/** If the size of the heap is unknown, the budget is this multiple of `gatewayPendingBytesMax`. */
const PENDING_FACTOR = 16
/** What a connection may hold although the budget is full, so that one greedy client does not stop the others. */
const ASSURED_BYTES = 64 * 1024

export function heldBudgetOf({ gatewayPendingBytesMax, heapBudgetBytes }: AdapterHost['config']): MemoryBudget {
  return new MemoryBudget(Math.floor(HEAP_SHARE * heapBudgetBytes) || PENDING_FACTOR * gatewayPendingBytesMax)
}

export function heldBytesOf({ queued, watched, subscriptions }: Connection): number {
  return (queued?.heapBytes ?? 0) + watched.heapBytes + subscriptions.heapBytes
}

/** Returns an error if a connection may not have `count` of these things, for which it needs `addedBytes` more. */
export function holdingError(
  connection: Connection,
  things: 'queued commands' | 'watched keys' | 'subscriptions',
  count: number,
  addedBytes: number,
): ErrorReply | undefined {
  const { host, heldBudget } = connection.services
  const bytes = heldBytesOf(connection) + addedBytes
  if (bytes <= ASSURED_BYTES || (bytes <= heldBudget.bytesMax && heldBudget.fits(addedBytes)))
    return memoryError(host.memoryLevel(), count, things)
  const held = `${heldBudget.bytesMax} bytes for queued commands, watched keys and subscriptions`
  const remedy = host.config.heapBudgetBytes > 0 ? 'give the nodes a larger heap' : 'set heapBudgetBytes'
  return new ErrorReply(`OOM this node has used up its ${held}: use fewer ${things} at a time, or ${remedy}`)
}
