/**
 * Produce: each record batch becomes one batch frame (wire/frames/batch.ts). Where possible the frame holds the batch as
 * it is (a stored batch, ADR 43), and otherwise one message for each record. Every `acks` is as durable as `all`.
 */

import type { BatchProducer } from '../../../../wire/frames/batch.ts'
import { PublishFrameBuilder } from '../../../../wire/frames/publish.ts'
import { limits } from '../../../../wire/limits.ts'
import { keyWriteOf, type StreamMetadata } from '../../../../wire/model/stream.ts'
import { systemClock } from '../../../base/clock.ts'
import { nextTurn } from '../../../base/time-slice.ts'
import { ByteWriter, DecodeError } from '../../../record-batches/bytes.ts'
import { Codec, INFLATED_BYTES_MAX } from '../../../record-batches/compression.ts'
import { isTimestamp, type ProducedRecord } from '../../../record-batches/format.ts'
import { MESSAGE_BYTES, writeMessage } from '../../../record-batches/message.ts'
import type { Request } from '../codec/types.ts'
import { attempt, Code, KafkaError, ProtocolError, type Translation } from '../errors.ts'
import { BatchReader, recordsIn } from '../records/batch-reader.ts'
import { errorCodeOf } from '../reporting.ts'
import type { Handler, RequestContext } from '../request-context.ts'
import { knownStream, mayProduce, streamNameOf, unknownTopic } from '../topics/names.ts'
import { type Configs, configOf, storedConfigs } from '../topics/settings.ts'
import { BatchOrder } from './batch-order.ts'

const TIMEOUT_MS = 30_000
const ZSTD_FROM_VERSION = 7
const ABORTABLE_FROM_VERSION = 11
/** From this version on, a transactional batch adds its partition to the transaction (KIP-890). */
const ADDS_PARTITION_FROM_VERSION = 12
/** Once a request has this many decompressed bytes, its further batches are refused, and the client retries them. */
const REQUEST_BYTES_MAX = 4 * INFLATED_BYTES_MAX
/** After converting this many records and headers, a request yields to the event loop. */
const ITEMS_PER_SLICE = 32_768
/**
 * An uncompressed batch with fewer records than this is converted to single messages. Storing such a batch unconverted
 * would save no measurable CPU time in Produce. It would save no space either, since the batch header is about as large
 * as what the conversion adds, or larger.
 */
const STORED_RECORDS_MIN = 4
const DELETION = keyWriteOf({ expected: undefined, kind: 'delete' })

const translation: Translation = {
  NotFound: Code.unknownTopicOrPartition,
  Forbidden: Code.topicAuthorizationFailed,
  Validation: Code.invalidRecord,
  PayloadTooLarge: Code.messageTooLarge,
  LimitExceeded: Code.policyViolation,
  Fenced: Code.invalidProducerEpoch,
  UnknownProducer: Code.invalidProducerIdMapping,
  OutOfSequence: Code.outOfOrderSequenceNumber,
  Precondition: Code.invalidTxnState,
  DiskFull: Code.kafkaStorageError,
  QueueFull: Code.notEnoughReplicas,
  Overloaded: Code.notEnoughReplicas,
}

interface Progress {
  /** Whether the replica is recent enough: it knows all partitions of the request, or has caught up with the leader. */
  readonly isCurrent: boolean
  bytesLeft: number
  /** The number of records and headers that were converted in the current time slice. */
  items: number
}

export const produce: Handler<'Produce'> = async (request, context) => {
  const isKnown = request.topicData.every(({ name, partitionData }) => {
    const partitions = context.view.streamMetadata(streamNameOf(name) ?? '')?.partitions ?? 0
    return partitionData.every(({ index }) => index < partitions)
  })
  const isCurrent =
    isKnown ||
    (await context.catchUp().then(
      () => true,
      () => false,
    ))
  if (context.raw.isBusy) await context.raw.untilIdle(context.signal)
  const progress: Progress = { isCurrent, bytesLeft: REQUEST_BYTES_MAX, items: 0 }
  const addsPartition = request.transactionalId !== null && context.version >= ADDS_PARTITION_FROM_VERSION
  const batchOrder = BatchOrder.of(context)
  const storing = []
  for (const { name, partitionData } of request.topicData) {
    const answers = []
    for (const { index, records } of partitionData) {
      if (progress.items >= ITEMS_PER_SLICE) {
        progress.items = 0
        await nextTurn(systemClock)
      }
      const count = recordsIn(records)
      const refuse = (error: unknown) => {
        if (error instanceof KafkaError) context.host.countRefused(errorCodeOf(error), count)
        throw error
      }
      const arrival = batchOrder.arrive(name, index, records)
      const sending = send(context, request, progress, name, index, records, { addsPartition, order: arrival?.order })
      const stored = attempt(() => sending.then(({ answer }) => answer).catch(refuse), errorsOf(context, request, name))
      const answer = stored.then((result) => {
        if (arrival !== undefined && 'errorCode' in result) {
          // With KIP-890 each transaction has a new producer epoch, so its first batch must have the sequence number 0.
          const mayBegin = !addsPartition && !context.view.hasWritten(streamNameOf(name) ?? '', index, arrival.producer)
          return { index, baseOffset: -1, ...batchOrder.fail(arrival, result, mayBegin) }
        }
        if (arrival !== undefined) batchOrder.confirm(arrival)
        return { index, baseOffset: -1, ...result }
      })
      // Prevents an unhandled rejection. The failure is handled below, possibly in a later time slice.
      answer.catch(() => {})
      answers.push(answer)
      await sending.catch(() => {})
    }
    storing.push({ name, answers })
  }
  // All record batches have been passed to the session in order, so the next request cannot overtake them.
  context.admitNext()
  const responses = await Promise.all(
    storing.map(async ({ name, answers }) => ({ name, partitionResponses: await Promise.all(answers) })),
  )
  if (request.acks !== 0) return { responses }
  const failed = responses.flatMap(({ partitionResponses }) => partitionResponses).find((each) => 'errorCode' in each)
  // A client with acks=0 gets no response. Closing its connection is how it learns to refresh its metadata.
  if (failed !== undefined) throw new ProtocolError(`a batch with acks=0 was not stored: ${failed.errorMessage}`)
  return undefined
}

/** If the user may publish to the topic, Forbidden means that the transactional id belongs to another user. */
function errorsOf(context: RequestContext, { transactionalId }: Request<'Produce'>, topic: string): Translation {
  const name = transactionalId === null ? undefined : streamNameOf(topic)
  if (name === undefined || !mayProduce(context, name)) return translation
  const abortable = context.version >= ABORTABLE_FROM_VERSION && { Precondition: Code.transactionAbortable }
  return { ...translation, ...abortable, Forbidden: Code.transactionalIdAuthorizationFailed }
}

/** Sends a batch through the session. Resolves as soon as it is sent, with a promise of the partition's response. */
async function send(
  context: RequestContext,
  { acks, timeoutMs, transactionalId }: Request<'Produce'>,
  progress: Progress,
  topic: string,
  partition: number,
  bytes: Buffer | null,
  flags: Pick<BatchProducer, 'addsPartition' | 'order'>,
) {
  const { raw, batches, version } = context
  const stream = knownStream(context, topic, partition)
  if (stream === undefined && !progress.isCurrent) {
    throw new KafkaError(
      Code.notLeaderOrFollower,
      'without a quorum, the node cannot know whether the partition exists',
    )
  }
  if (stream === undefined) throw unknownTopic(context, topic, partition)
  if (Math.abs(acks) > 1) throw new KafkaError(Code.invalidRequiredAcks, 'acks must be 0, 1 or -1')
  if (progress.bytesLeft <= 0)
    throw new KafkaError(Code.notEnoughReplicas, 'the request has too many bytes when it is decompressed')
  const configs = storedConfigs(stream.config)
  const batch = new BatchReader(bytes ?? Buffer.alloc(0), Number(configOf(configs, 'max.message.bytes')), flags)
  if (batch.count > limits.batchRecordsMax)
    throw new KafkaError(Code.messageTooLarge, `the batch has more than ${limits.batchRecordsMax} records`)
  if (batch.codec === Codec.zstd && version < ZSTD_FROM_VERSION) {
    throw new KafkaError(Code.unsupportedCompressionType, `zstd needs version ${ZSTD_FROM_VERSION} of Produce`)
  }
  if (batch.producer?.isTransactional && transactionalId === null) {
    throw new KafkaError(Code.transactionalIdAuthorizationFailed, 'a transactional batch needs a transactional id')
  }
  const hasAppendTime = configOf(configs, 'message.timestamp.type') === 'LogAppendTime'
  // Charge the cost of the largest possible batch in advance, because a conversion that fails may have cost that much.
  // The charge counts toward the request's limits on decompressed bytes and on work per time slice. The excess is
  // refunded after the conversion.
  progress.bytesLeft -= INFLATED_BYTES_MAX
  progress.items += ITEMS_PER_SLICE
  const key = `${partition} ${stream.name}`
  const allowed = allowedTimestamps(configs, context.host.cluster.now())
  const convert = () => frameOf(batch, stream, partition, hasAppendTime, allowed)
  const isStorable = !hasAppendTime && shouldStore(batch, configs, batches.hasStored(key))
  const stored =
    isStorable && context.view.partition(stream.name, partition)?.acceptsStoredBatches
      ? storedFrameOf(batch, stream, partition, allowed)
      : undefined
  const frame = stored?.frame ?? convert()
  progress.items += batch.count + batch.headers - ITEMS_PER_SLICE
  progress.bytesLeft += INFLATED_BYTES_MAX - (stored?.decodedBytes ?? frame.length)
  const barrier = batches.barrierFor(key, stored !== undefined)
  let waitMs = acks === -1 && timeoutMs > 0 ? timeoutMs : TIMEOUT_MS
  if (barrier !== undefined) {
    const startMs = systemClock.now()
    await barrier
    waitMs -= Math.floor(systemClock.now() - startMs)
    if (waitMs <= 0)
      throw new KafkaError(Code.requestTimedOut, "the partition's earlier batches were not stored in time")
  }
  const ack = stored === undefined ? raw.sendBatch(frame, waitMs) : batches.sendStored(key, frame, convert, waitMs)
  const answer = ack.then(({ offset, wallMs }) => {
    const logStartOffset = context.view.partition(stream.name, partition)?.offsets.first
    return { baseOffset: offset, logAppendTimeMs: hasAppendTime ? Math.floor(wallMs) : -1, logStartOffset }
  })
  return { answer }
}

/**
 * Whether to store a record batch unconverted. A small batch qualifies if earlier unconverted batches are in flight
 * (`followsStored`), because a converted batch would have to wait for them.
 */
function shouldStore({ codec, count }: BatchReader, configs: Configs, followsStored: boolean): boolean {
  if (codec !== Codec.uncompressed) return configOf(configs, 'compression.type') !== 'uncompressed'
  return followsStored || count >= STORED_RECORDS_MIN
}

/** Returns undefined if the batch must be converted to single messages. */
function storedFrameOf(
  batch: BatchReader,
  { name, isCompacted }: StreamMetadata,
  partition: number,
  { fromMs, toMs }: AllowedTimestamps,
) {
  const storable = batch.toStored(isCompacted)
  if (storable === undefined || storable.earliestMs < fromMs || storable.latestMs > toMs) return undefined
  const { bytes, decodedBytes, latestMs } = storable
  const stored = { count: batch.count, decodedBytes }
  const frame = new PublishFrameBuilder({
    partition,
    timestampMs: Math.max(0, latestMs),
    producer: batch.producer,
    stored,
  })
  frame.add(name, bytes)
  return { frame, decodedBytes }
}

function frameOf(
  batch: BatchReader,
  { name, isCompacted, isStore }: StreamMetadata,
  partition: number,
  hasAppendTime: boolean,
  allowed: AllowedTimestamps,
): PublishFrameBuilder {
  try {
    const records = batch.records(hasAppendTime)
    const needsKeys = isCompacted || isStore
    if (needsKeys && records.some(({ key }) => key === null)) {
      throw new KafkaError(Code.invalidRecord, 'a compacted topic takes no record without a key')
    }
    const timestampMs = hasAppendTime ? undefined : latestTimestampOf(records, allowed)
    const frame = new PublishFrameBuilder({ partition, timestampMs, producer: batch.producer })
    const out = new ByteWriter(records.reduce((sum, { value }) => sum + MESSAGE_BYTES + (value?.length ?? 0), 0))
    for (const record of records) {
      const start = out.at
      const key = writeMessage(out, record)
      const keyWrite = needsKeys && record.value === null ? DELETION : undefined
      frame.add(name, out.bytes.subarray(start, out.at), key === undefined ? undefined : { key, keyWrite })
    }
    return frame
  } catch (error) {
    throw error instanceof DecodeError
      ? new KafkaError(Code.invalidRecord, `a record is malformed: ${error.message}`)
      : error
  }
}

/** Throws KafkaError if a timestamp is outside the range that the topic allows. */
function latestTimestampOf(records: readonly ProducedRecord[], { nowMs, fromMs, toMs }: AllowedTimestamps): number {
  let latestMs = 0
  for (const { timestampMs } of records) {
    if (!isTimestamp(timestampMs) || (timestampMs !== -1 && (timestampMs < fromMs || timestampMs > toMs))) {
      const limit = timestampMs > nowMs ? 'after' : 'before'
      throw new KafkaError(
        Code.invalidTimestamp,
        `the timestamp ${timestampMs} is beyond message.timestamp.${limit}.max.ms`,
      )
    }
    latestMs = Math.max(latestMs, timestampMs)
  }
  return latestMs
}

interface AllowedTimestamps {
  readonly nowMs: number
  readonly fromMs: number
  readonly toMs: number
}

function allowedTimestamps(configs: Configs, nowMs: number): AllowedTimestamps {
  const fromMs = nowMs - Number(configOf(configs, 'message.timestamp.before.max.ms'))
  const toMs = nowMs + Number(configOf(configs, 'message.timestamp.after.max.ms'))
  return { nowMs, fromMs, toMs }
}
