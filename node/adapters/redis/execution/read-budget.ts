/** Counts the results of reads toward the node's budget of requests, until they have been encoded as replies. */
import type { RedisTransaction } from '../../../../wire/redis/operations.ts'
import type { LoadedEntries, PipelineResult, Result } from '../../../../wire/redis/results.ts'
import { Aggregate, Latin1Reply, type Reply } from '../../../redis-keyspace/base/replies.ts'
import { UNCOUNTED_BYTES_MAX } from '../../shared/request-budget.ts'
import type { Planner } from './planner.ts'
import type { Step } from './steps.ts'

const ITEM_BYTES = 16
/** The objects that stand for a list element or a stream entry while it is loaded from disk. */
const MESSAGE_BYTES = 512

/**
 * Reads from the replica. The size of a result is known only afterwards. So if a large one has no room, it is dropped,
 * and the returned promise resolves when the read may be repeated. So it is while unread replies fill the node. Small reads never wait.
 */
export function readWithinBudget(
  { connection, isShared, reads, steps }: Planner,
  session: number,
  transactions: readonly RedisTransaction[],
): PipelineResult | Promise<void> {
  const result = reads.run(transactions)
  const bytes = heapBytesOf(result)
  if (reads.takesTurns) connection.services.host.sendBudget.writes.spend(bytes)
  if (bytes <= UNCOUNTED_BYTES_MAX || isShared) return result
  // A plan with conditions may hold the lock of a key, for which other counted requests wait.
  if (steps.some(({ conditions }) => conditions.length > 0)) return result
  const { budget, services } = connection
  let waiting = services.host.sendBudget.untilRoom()
  // The margin lets a repeated read pass although its result has grown meanwhile.
  if (waiting === undefined && bytes > 2 * budget.bytes) waiting = budget.acquire(bytes)
  if (waiting !== undefined) services.host.redis.pins.dropLast(session)
  return waiting ?? result
}

/** Estimates the heap that it takes to turn a result into replies. The bodies of messages are outside the heap. */
function heapBytesOf({ results, commands = [] }: PipelineResult): number {
  let bytes = 0
  for (const transaction of results) for (const result of transaction) bytes += MESSAGE_BYTES * messagesOf(result)
  for (const each of commands) if (each !== undefined) bytes += bytesOf(each.replies as Reply)
  return bytes
}

/**
 * The memory that is held for the replies from the step `first` on. The replies to reads of in-memory keys do
 * not count, since they share their strings with the keys.
 */
export function writtenBytesOf(applied: readonly Step[], first: number, loaded: LoadedEntries | undefined): number {
  let bytes = loaded?.bytes ?? 0
  for (const { hasRawWrites, commandResults } of applied.slice(first))
    if (hasRawWrites) bytes += bytesOf(commandResults!.replies as Reply)
  return bytes
}

function messagesOf(result: Result): number {
  if ('messages' in result) return result.messages.length
  return 'ranges' in result ? result.ranges.reduce((sum, { count }) => sum + count, 0) : 0
}

export function bytesOf(reply: Reply): number {
  if (typeof reply === 'string') return ITEM_BYTES + reply.length
  if (reply instanceof Latin1Reply) return bytesOf(reply.reply)
  const items = reply instanceof Aggregate ? reply.items : reply
  let bytes = ITEM_BYTES
  if (!Array.isArray(items)) return bytes
  for (let i = 0; i < items.length; i++) {
    const item: Reply = items[i]
    bytes += typeof item === 'string' ? ITEM_BYTES + item.length : bytesOf(item)
  }
  return bytes
}
