/**
 * The section of a pipeline: a publish frame whose messages are used by operations on the keyspace (wire/redis/). It
 * takes the place of the deliveries of a transaction (transaction-acks.ts). Pipelines exist since machine version 5.
 *
 *     u32 PIPELINE_MARK | u32 bytes of the rest | MessagePack: the list of transactions
 *
 * The message of a value goes to its store, and has its name as the key. That of a list goes to the queue, and that of a
 * stream has its name as the topic. A pipeline without messages has one empty message with an empty topic.
 */
import type { RedisTransaction } from '../redis/operations.ts'
import { encode } from '../values/msgpack.ts'

/** No transaction has this many deliveries, and batches have another mark. */
const PIPELINE_MARK = 2 ** 30 + 1
export const PIPELINE_HEADER_BYTES = 8

export function encodePipeline(transactions: readonly RedisTransaction[]): Uint8Array {
  const body = encode(transactions)
  const bytes = new Uint8Array(PIPELINE_HEADER_BYTES + body.length)
  const view = new DataView(bytes.buffer)
  view.setUint32(0, PIPELINE_MARK, true)
  view.setUint32(4, body.length, true)
  bytes.set(body, PIPELINE_HEADER_BYTES)
  return bytes
}

/** Returns the offset after the pipeline at `start`, or undefined if the section is none. Never throws. */
export function pipelineEnd(view: DataView, start: number): number | undefined {
  const isPipeline = start + PIPELINE_HEADER_BYTES <= view.byteLength && view.getUint32(start, true) === PIPELINE_MARK
  return isPipeline ? start + PIPELINE_HEADER_BYTES + view.getUint32(start + 4, true) : undefined
}
