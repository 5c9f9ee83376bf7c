/**
 * Pipelines: frames with the layout of a publish frame (publish.ts), whose messages are used by Redis operations
 * (wire/redis/). Their section is the list of transactions in MessagePack. Pipelines exist since machine version 5.
 *
 * The message for a Redis value goes to the value's store, with the value's name as its key. The message for a list
 * goes to the list's queue. The message for a stream has the stream's name as its topic. A pipeline without messages
 * has one empty message with an empty topic.
 */
import type { RedisTransaction } from '../redis/operations.ts'
import { encode } from '../values/msgpack.ts'

/**
 * The first byte of a pipeline that has raw Redis commands (node/keyspace/section.ts). Other pipelines are MessagePack,
 * in which no value begins with this byte.
 */
export const COMMANDS_MARK = 0xc1
/**
 * The offset of the "disk full" flag in encoded Redis commands. The leader sets the flag, so that all replicas agree on
 * whether the disk is full.
 */
export const DISK_FULL_AT = 1

export function encodePipeline(transactions: readonly RedisTransaction[]): Uint8Array {
  return encode(transactions)
}
