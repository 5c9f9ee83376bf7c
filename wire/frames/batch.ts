/**
 * Batches: frames with the layout of a publish frame (publish.ts) that carry one Kafka record batch. Their messages are
 * appended atomically to one partition of a stream. Batches exist since machine version 5. The frame's section, which
 * comes before the messages, is this header:
 *
 *     f64 partition | f64 timestamp | f64 producer | f64 epoch | f64 sequence | f64 flags
 *
 * All messages have the same topic, which is also the name of the stream. Of their attributes, only the key, the
 * priority and the deletion of a key count.
 *
 * Since machine version 6 a batch may be a *stored batch* (ADR 43), which a bit in the frame's header marks. Its only
 * message is then the Kafka record batch itself, and has no attributes. The count in the frame's header is that of the
 * records, each of which takes a sequence number and an offset. The section has one more number:
 *
 *     f64 decoded bytes
 */
import { limits } from '../limits.ts'

/** The bits of the field `flags` in a Kafka batch's header. Machine version 5 has only `transactional`. */
const Flag = { transactional: 1, addsPartition: 2, oldest: 4, later: 8 } as const
const FLAGS_END = 16

const FIELDS = 6
export const BATCH_HEADER_BYTES = 8 * FIELDS

/** The sequence numbers of idempotent Kafka producers wrap around to 0 at this number. */
export const SEQUENCE_END = 2 ** 31

export interface BatchHeader {
  readonly partition: number
  /** The highest timestamp that the producer gave a message. Undefined if the cluster assigns the timestamps. */
  readonly timestampMs: number | undefined
  /** The idempotent Kafka producer of the batch, used to detect a resent batch. Undefined for other producers. */
  readonly producer: BatchProducer | undefined
  readonly stored?: StoredBatchSize
}

export interface StoredBatchSize {
  readonly count: number
  /** The approximate size of the batch's records once they are decoded. It bounds the work and memory of decoding. */
  readonly decodedBytes: number
}

export interface BatchProducer {
  readonly id: number
  readonly epoch: number
  /** The sequence number of the first message. Sequences count separately for each producer, epoch and partition. */
  readonly sequence: number
  readonly isTransactional: boolean
  /** If true, the batch adds its partition to the producer's transaction, and begins one if none is open (KIP-890). */
  readonly addsPartition?: boolean | undefined
  /**
   * 'oldest' if this is the producer's oldest unconfirmed batch for the partition, 'later' if it is not, and undefined
   * if that is unknown. The field matters only until the partition has stored a batch of this producer.
   */
  readonly order?: 'oldest' | 'later' | undefined
}

export function encodeBatchHeader({ partition, timestampMs, producer, stored }: BatchHeader): Uint8Array {
  const bytes = new Uint8Array(BATCH_HEADER_BYTES + (stored === undefined ? 0 : 8))
  const view = new DataView(bytes.buffer)
  const { id = -1, epoch = 0, sequence = 0, isTransactional, addsPartition, order } = producer ?? {}
  const flags =
    (isTransactional ? Flag.transactional : 0) | (addsPartition ? Flag.addsPartition : 0) | (order ? Flag[order] : 0)
  for (const [i, value] of [partition, timestampMs ?? -1, id, epoch, sequence, flags].entries()) {
    view.setFloat64(8 * i, value, true)
  }
  if (stored !== undefined) view.setFloat64(BATCH_HEADER_BYTES, stored.decodedBytes, true)
  return bytes
}

/**
 * Parses the header of a Kafka batch from `start` to `end`. Returns undefined if that range has the wrong length, or if
 * one of the numbers is out of range. `records` is the count of a stored batch, and undefined for other batches.
 */
export function readBatchHeader(view: DataView, start: number, end: number, records?: number): BatchHeader | undefined {
  const length = records === undefined ? FIELDS : FIELDS + 1
  if (end - start !== 8 * length) return undefined
  const numbers = Array.from({ length }, (_, i) => view.getFloat64(start + 8 * i, true))
  const [partition = 0, timestampMs = 0, id = 0, epoch = 0, sequence = 0, flags = 0, decodedBytes = 0] = numbers
  const isInRange = numbers.every((value) => Number.isSafeInteger(value) && value >= -1 && !Object.is(value, -0))
  if (!isInRange || Math.min(partition, epoch, sequence) < 0 || sequence >= SEQUENCE_END) return undefined
  if (decodedBytes < 0 || decodedBytes > limits.messageBytesMax) return undefined
  return {
    partition,
    timestampMs: timestampMs < 0 ? undefined : timestampMs,
    producer: id < 0 ? undefined : producerOf(id, epoch, sequence, flags < 0 || flags >= FLAGS_END ? 0 : flags),
    ...(records !== undefined && { stored: { count: records, decodedBytes } }),
  }
}

function producerOf(id: number, epoch: number, sequence: number, flags: number): BatchProducer {
  const isTransactional = (flags & Flag.transactional) !== 0
  const addsPartition = flags & Flag.addsPartition ? true : undefined
  const order = flags & Flag.later ? 'later' : flags & Flag.oldest ? 'oldest' : undefined
  return { id, epoch, sequence, isTransactional, addsPartition, order }
}
