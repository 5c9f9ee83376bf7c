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
 * The first byte of a pipeline that has raw Redis commands (node/redis-keyspace/section.ts). Other pipelines are MessagePack,
 * in which no value begins with this byte.
 */
export const COMMANDS_MARK = 0xc1
/**
 * The offset of the flags in encoded Redis commands. The adapter sets the attempt. The leader sets `DISK_FULL`, so that
 * all replicas agree on whether the disk is full.
 */
export const FLAGS_AT = 1
export const DISK_FULL = 1

/**
 * Which budget a transaction gets (ADR 67). Each begins with a `short` attempt. If that is not enough, it is sent again
 * as a `long` one, or as a `reduced` one if it has failed recently. These two exist since machine version 8.
 */
export type Attempt = 'short' | 'long' | 'reduced'
export const ATTEMPT_FLAGS: Readonly<Record<Attempt, number>> = { short: 0, long: 0x10, reduced: 0x20 }

export function attemptOf(section: Uint8Array): Attempt {
  const flags = section[0] === COMMANDS_MARK ? (section[FLAGS_AT] ?? 0) & ~DISK_FULL : 0
  return flags === ATTEMPT_FLAGS.long ? 'long' : flags === ATTEMPT_FLAGS.reduced ? 'reduced' : 'short'
}

export function encodePipeline(transactions: readonly RedisTransaction[]): Uint8Array {
  return encode(transactions)
}
