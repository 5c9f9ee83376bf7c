/**
 * The section of a pipeline: a publish frame whose messages are used by Redis operations (wire/redis/). It takes the
 * place of the deliveries of a transaction (transaction-acks.ts). Pipelines exist since machine version 5.
 *
 *     u32 PIPELINE_MARK | u32 bytes of the rest | MessagePack: the list of transactions
 *
 * The message for a Redis value goes to the value's store, with the value's name as its key. The message for a list
 * goes to the list's queue. The message for a stream has the stream's name as its topic. A pipeline without messages
 * has one empty message with an empty topic.
 */
import type { RedisTransaction } from '../redis/operations.ts'
import { encode } from '../values/msgpack.ts'

/** Stands in place of a transaction's number of deliveries. No transaction has this many. Batches have another mark. */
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

/** Returns the offset after the pipeline at `start`, or undefined if the section is not a pipeline. Never throws. */
export function pipelineEnd(view: DataView, start: number): number | undefined {
  const isPipeline = start + PIPELINE_HEADER_BYTES <= view.byteLength && view.getUint32(start, true) === PIPELINE_MARK
  return isPipeline ? start + PIPELINE_HEADER_BYTES + view.getUint32(start + 4, true) : undefined
}
