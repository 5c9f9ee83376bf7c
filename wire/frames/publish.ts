/**
 * Publish frames: messages of one session with consecutive sequences. Batches (batch.ts) and pipelines (pipeline.ts)
 * have the same layout under kinds of their own, and so do flows (flow.ts).
 *
 *     header (publish-header.ts) | topics: (u16 length, UTF-8)* | u16[count] topic of each message
 *            | u32[count] end of each message | attributes (wire/message/attributes.ts) | section | messages
 *
 * A message that is sent directly to a queue has the queue as its topic (wire/model/destination.ts). Ends are offsets
 * from the first byte of the first message. Only publishers and consumers decode the bytes of a message
 * (wire/message/message.ts).
 *
 * Only an atomic frame has a section. In a batch and a pipeline, a u32 with the section's length comes before it. An
 * atomic publish frame is a transaction, and its section has the deliveries that it settles (transaction-acks.ts). If
 * it publishes nothing, it has one empty message with an empty topic, because its outcome needs a sequence.
 */

import { releaseBuffer } from '../collections/buffer-pool.ts'
import { FrameKind, type FrameStamp, LOG_HEADER_BYTES, logHeader, viewOf } from '../frame.ts'
import { limits } from '../limits.ts'
import {
  ATTRIBUTE_BITS,
  AttributeReader,
  AttributeWriter,
  type CommonAttributes,
  type MessageAttributes,
} from '../message/attributes.ts'
import { HAS_PROPERTIES } from '../message/layout.ts'
import { countedSizeInVersion4, countedSizeOf } from '../message/raw-message.ts'
import { DESTINATION_BYTES_MAX } from '../model/destination.ts'
import { readKeyWrite } from '../model/stream.ts'
import { type BatchHeader, encodeBatchHeader, readBatchHeader } from './batch.ts'
import type { HandlerError } from './error-table.ts'
import { encodeFlowShape, type JobShape, readFlowShape } from './flow.ts'
import {
  ATOMIC_BIT,
  columns,
  hasValidHeader,
  headerBytesOf,
  type PublishKind,
  publishHeader,
  ROW_BYTES,
  writePublishHeader,
} from './publish-header.ts'
import {
  acksEnd,
  type DeliveryAck,
  encodeAcks,
  hasRejects,
  type ReadDeliveryAck,
  readAcks,
  rejectionError,
} from './transaction-acks.ts'
import { markedSection, type Section } from './version-5.ts'

const encoder = new TextEncoder()
const decoder = new TextDecoder('utf-8', { fatal: true })

const SECTION_LENGTH_BYTES = 4
/** The encoded size of an empty topic name. A transaction or Redis pipeline without messages has only this topic. */
const EMPTY_TOPIC_BYTES = 2

/** Collects messages for one frame. `finish` writes the header, since the first sequence number is known only then. */
export class PublishFrameBuilder {
  readonly #topics = new Map<string, number>()
  readonly #topicBytes: Uint8Array[] = []
  #topicsSize = 0
  readonly #topicOf: number[] = []
  readonly #messages: Uint8Array[] = []
  #bytes = 0
  /** Caches the last topic lookup, since the next message usually has the same topic. */
  #lastTopic: string | undefined
  #lastNumber = 0
  /** The attributes of the messages, such as keys and delays. Undefined while no message has any. */
  #attributes: AttributeWriter | undefined
  /**
   * What the frame carries besides messages, encoded: a transaction's acks, a Kafka batch's header, Redis operations or
   * a flow's job tree. Undefined for a plain publish.
   */
  readonly #section: Uint8Array | undefined
  readonly #kind: PublishKind = FrameKind.publish
  /** The number of records in a stored batch, which is added as one message. Undefined for other frames. */
  readonly #records: number | undefined

  /**
   * Without an argument, builds a plain publish. Otherwise pass what must be applied together with the messages: the
   * acks of a transaction, the header of a Kafka batch, Redis operations from `encodePipeline`, or a flow's job tree.
   */
  constructor(section?: readonly DeliveryAck[] | BatchHeader | Uint8Array | { readonly flow: readonly JobShape[] }) {
    if (section instanceof Uint8Array) {
      this.#kind = FrameKind.pipeline
      this.#section = section
    } else if (section !== undefined && 'flow' in section) {
      this.#kind = FrameKind.flow
      this.#section = encodeFlowShape(section.flow)
    } else if (section !== undefined && 'partition' in section) {
      this.#kind = FrameKind.batch
      this.#section = encodeBatchHeader(section)
      this.#records = section.stored?.count
    } else this.#section = section && encodeAcks(section)
  }

  /** The number of messages, each of which takes a sequence number. In a stored batch, each record counts. */
  get count(): number {
    return this.#records ?? this.#messages.length
  }

  get bytes(): number {
    return this.#bytes
  }

  /**
   * Whether one more message keeps the frame within its limits on bytes, messages and topics. The bytes include the
   * frame's tables. Any message fits an empty frame.
   */
  fits(topic: string, size: number): boolean {
    if (this.count === 0) return true
    return (
      this.length - LOG_HEADER_BYTES + size <= limits.frameBytesTarget &&
      this.count < limits.frameMessagesMax &&
      (topic === this.#lastTopic || this.#topics.has(topic) || this.#topics.size < limits.frameTopicsMax)
    )
  }

  /** The size in bytes of the frame that `finish` will return. */
  get length(): number {
    return this.#messagesAt + this.#bytes
  }

  get #messagesAt(): number {
    const header = headerBytesOf(this.#kind, this.#attributes?.bits ?? 0)
    const attributes = this.#attributes?.size(this.count) ?? 0
    const section = (this.#kind === FrameKind.publish ? 0 : SECTION_LENGTH_BYTES) + (this.#section?.length ?? 0)
    return header + this.#topicsSize + ROW_BYTES * this.#messages.length + attributes + section
  }

  /** `message` is not copied until `finish`, so it must not change before then. */
  add(topic: string, message: Uint8Array, attributes?: MessageAttributes): void {
    if (attributes !== undefined) {
      this.#attributes ??= new AttributeWriter()
      this.#attributes.add(this.count, attributes)
    }
    if (topic !== this.#lastTopic) {
      this.#lastTopic = topic
      this.#lastNumber = this.#numberOf(topic)
    }
    this.#topicOf.push(this.#lastNumber)
    this.#messages.push(message)
    this.#bytes += message.length
  }

  /** Gives the added append `i` a deadline by the cluster's clock. No later message may have one yet. */
  addDeadline(i: number, deadlineMs: number): void {
    this.#attributes!.addDeadline(i, deadlineMs)
  }

  /** Returns the messages' buffers to the buffer pool. Call it after `finish`, and only if nobody else holds them. */
  releaseMessages(): void {
    for (const message of this.#messages) releaseBuffer(message)
  }

  #numberOf(topic: string): number {
    const known = this.#topics.get(topic)
    if (known !== undefined) return known
    const number = this.#topics.size
    const bytes = encoder.encode(topic)
    this.#topics.set(topic, number)
    this.#topicBytes.push(bytes)
    this.#topicsSize += 2 + bytes.length
    return number
  }

  /** The caller may supply an uninitialized buffer of `length` bytes as `frame`. */
  finish(stamp: FrameStamp, frame: Uint8Array = new Uint8Array(this.length)): Uint8Array {
    const count = this.#messages.length
    const messages = this.#messagesAt
    const section = this.#section
    frame.fill(0, 0, messages)
    const view = viewOf(frame)
    const fields = {
      kind: this.#kind,
      count: this.count,
      topicBytes: this.#topicsSize,
      attributeBits: this.#attributes?.bits ?? 0,
      isAtomic: section !== undefined,
      isStoredBatch: this.#records !== undefined,
    }
    let at = writePublishHeader(view, stamp, fields, this.length)
    for (const bytes of this.#topicBytes) {
      view.setUint16(at, bytes.length, true)
      frame.set(bytes, at + 2)
      at += 2 + bytes.length
    }
    const endColumn = at + columns.topic * count
    this.#attributes?.write(frame, view, at + ROW_BYTES * count, count)
    if (section !== undefined) {
      const start = messages - section.length
      if (this.#kind !== FrameKind.publish) view.setUint32(start - SECTION_LENGTH_BYTES, section.length, true)
      frame.set(section, start)
    }
    let end = 0
    for (let i = 0; i < count; i++) {
      const message = this.#messages[i]!
      view.setUint16(at + columns.topic * i, this.#topicOf[i]!, true)
      frame.set(message, messages + end)
      end += message.length
      view.setUint32(endColumn + columns.end * i, end, true)
    }
    return frame
  }
}

/**
 * Returns the byte range of the section that begins at `at`. The section precedes the messages, and has a transaction's
 * acks, a Kafka batch's header, Redis operations or a flow's job tree. For a malformed frame, the range may be out of
 * bounds. Never throws.
 */
function sectionOf(view: DataView, at: number, kind: number): Section {
  if (kind !== FrameKind.batch && kind !== FrameKind.pipeline && kind !== FrameKind.flow) {
    return markedSection(view, at) ?? { kind: FrameKind.publish, start: at, end: acksEnd(view, at) }
  }
  const start = at + SECTION_LENGTH_BYTES
  return { kind, start, end: start > view.byteLength ? start : start + view.getUint32(at, true) }
}

/**
 * Whether the frame is a transaction or a Redis pipeline that publishes no message, and so is accepted even on a full
 * disk. The frame's header must be complete.
 */
export function onlyAcknowledges(view: DataView, at: number): boolean {
  if (logHeader.count(view, at) !== 1 || logHeader.tableBytes(view, at) !== ATOMIC_BIT + EMPTY_TOPIC_BYTES) return false
  return publishHeader.topicsAt(view, at) <= view.byteLength && publishHeader.attributeBits(view, at) === 0
}

/** The section of a pipeline frame, without validating the frame's messages. It is empty if the header is invalid. */
export function pipelineSectionOf(bytes: Uint8Array, view: DataView, at: number, length: number): Uint8Array {
  return hasValidHeader(view, at, length) && publishHeader.isAtomic(view, at)
    ? new PublishFrame(bytes, view, at).pipeline
    : new Uint8Array(0)
}

// The next two are no methods of `PublishFrame`, so that a page's bundle can leave them out.

/** The job tree of a flow frame, or undefined if the tree is invalid. The frame itself must have been validated. */
export function flowOf({ bytes, count, section }: PublishFrame): JobShape[] | undefined {
  return readFlowShape(bytes.subarray(section!.start, section!.end), count)
}

/** The header of a Kafka batch. Undefined if the frame is no batch, or if that header is invalid. */
export function batchOf({ isStoredBatch, section, sequences, view }: PublishFrame): BatchHeader | undefined {
  if (section?.kind !== FrameKind.batch) return undefined
  return readBatchHeader(view, section.start, section.end, isStoredBatch ? sequences : undefined)
}

/** Whether all messages of a publish frame delete keys of stores. */
export function onlyDeletes(frame: PublishFrame): boolean {
  if (!frame.hasAppends || frame.size(0, frame.count) > 0) return false
  for (let i = 0; i < frame.count; i++) {
    if (readKeyWrite(frame.commonAttributesOf(i)?.keyWrite ?? 0).kind !== 'delete') return false
  }
  return true
}

/**
 * A publish frame, a batch or a pipeline, read in place. The machine, the delivery of messages and the client read such
 * frames only through this class. Use `readPublishFrame` for a frame that may be malformed. Call the constructor only
 * for a frame that the machine has accepted.
 */
export class PublishFrame {
  /** The number of messages. A stored batch is one message, whatever the number of its records. */
  readonly count: number
  /** How many sequence numbers the frame takes: one for each message, or for each record of a stored batch. */
  readonly sequences: number
  readonly isStoredBatch: boolean
  /** A bit mask of the attributes, such as key or delay, that at least one message of the frame has. */
  readonly attributeBits: number
  readonly #at: number
  readonly #bytes: Uint8Array
  readonly #view: DataView
  readonly #topicColumn: number
  readonly #endColumn: number
  readonly #columnsEnd: number
  readonly #attributes: AttributeReader | undefined
  /** The byte range of the extra data before the messages, such as a transaction's acks or a Kafka batch's header. */
  readonly #section: Section | undefined
  readonly #messages: number
  /** Caches the frame's topic names, which are decoded in order and on demand. */
  readonly #topics: string[] = []
  /** The offset of the first topic in the frame's topic table that is not decoded yet. */
  #topicAt: number
  #countedSizeOf = countedSizeOf

  constructor(bytes: Uint8Array, view: DataView, at: number) {
    this.sequences = logHeader.count(view, at)
    this.isStoredBatch = publishHeader.isStoredBatch(view, at)
    this.count = this.isStoredBatch ? 1 : this.sequences
    this.#at = at
    this.#bytes = bytes
    this.#view = view
    this.#topicAt = publishHeader.topicsAt(view, at)
    this.#topicColumn = this.#topicAt + publishHeader.topicBytes(view, at)
    this.#endColumn = this.#topicColumn + columns.topic * this.count
    this.#columnsEnd = this.#endColumn + columns.end * this.count
    const bits = publishHeader.attributeBits(view, at)
    this.attributeBits = bits
    this.#attributes = bits === 0 ? undefined : new AttributeReader(bytes, view, this.#columnsEnd, this.count, bits)
    const attributesEnd = this.#attributes?.end ?? this.#columnsEnd
    const isAtomic = publishHeader.isAtomic(view, at)
    this.#section = isAtomic ? sectionOf(view, attributesEnd, logHeader.kind(view, at)) : undefined
    this.#messages = this.#section?.end ?? attributesEnd
  }

  /**
   * The real kind of the frame. In the format of machine version 5, the header of a Kafka batch or Redis pipeline says
   * `publish`, but this getter still returns the batch or pipeline kind.
   */
  get kind(): PublishKind {
    return this.#section?.kind ?? FrameKind.publish
  }

  /** The offset of a transaction's deliveries. Undefined if the frame is not a transaction. */
  get #acks(): number | undefined {
    return this.#section?.kind === FrameKind.publish ? this.#section.start : undefined
  }

  /** The session that sent the messages, or the schedule that published them. */
  get session(): number {
    return logHeader.session(this.#view, this.#at)
  }

  get firstSequence(): number {
    return logHeader.sequence(this.#view, this.#at)
  }

  /** The bytes that the frame is a part of, for reading it in place with `offsetOf` and `textOffsetOf`. */
  get bytes(): Uint8Array {
    return this.#bytes
  }

  get view(): DataView {
    return this.#view
  }

  /** Where message `i` begins. With `count`, it is where the last message ends. */
  offsetOf(i: number): number {
    return this.#messages + (i === 0 ? 0 : this.#end(i - 1))
  }

  /** Skips the messages without properties from `i` on. Returns the first that may have some, or else `end`. */
  skipPlain(i: number, end: number): number {
    let next = i
    for (let at = this.offsetOf(i); next < end && (this.#bytes[at]! & HAS_PROPERTIES) === 0; next++)
      at = this.#messages + this.#end(next)
    return next
  }

  /** The offset of the key or `dedupId` of message `i`, as two bytes of length and then UTF-8. 0 if it has none. */
  textOffsetOf(i: number, isKey: boolean): number {
    return this.#attributes?.textOffsetOf(i, isKey) ?? 0
  }

  /** The deliveries that the frame acknowledges or rejects. Undefined if the frame is not a transaction. */
  get acks(): ReadDeliveryAck[] | undefined {
    return this.#acks === undefined ? undefined : readAcks(this.#view, this.#acks)
  }

  /** The encoded Redis transactions of a pipeline. Use it only on a pipeline that was validated. */
  get pipeline(): Uint8Array {
    return this.#bytes.subarray(this.#section!.start, this.#messages)
  }

  /** The byte range of the extra data before the messages, if the frame has any. */
  get section(): Section | undefined {
    return this.#section
  }

  /** Whether all messages have the same topic. Use it only on a frame that was validated. */
  get hasOneTopic(): boolean {
    return this.#topics.length === 1
  }

  /** Whether the frame is a transaction that is flagged as rejecting deliveries, which needs machine version 5. */
  get hasRejects(): boolean {
    return this.#acks !== undefined && hasRejects(this.#view, this.#acks)
  }

  error(number: number): HandlerError | undefined {
    return this.#acks === undefined ? undefined : rejectionError(this.#bytes, this.#view, this.#acks, number)
  }

  /** Identifies the topic of message `i` without decoding its name. Pass the result to `topic` for the name. */
  topicNumber(i: number): number {
    return this.#view.getUint16(this.#topicColumn + columns.topic * i, true)
  }

  /**
   * Finds the consecutive messages from `i` on that have the same topic and attributes, and so can be routed together.
   * Returns the index after the last such message. Key, priority and `dedupId` are not compared, since they usually
   * differ from message to message.
   */
  rangeEnd(i: number): number {
    const view = this.#view
    const topic = this.topicNumber(i)
    let at = this.#topicColumn + columns.topic * (i + 1)
    const attributes = this.#attributes
    if (attributes === undefined || attributes.areAllAlike) {
      while (at < this.#endColumn && view.getUint16(at, true) === topic) at += columns.topic
      return (at - this.#topicColumn) / columns.topic
    }
    let next = i + 1
    for (; at < this.#endColumn && view.getUint16(at, true) === topic; at += columns.topic, next++) {
      if (!attributes.isAlike(next, i)) break
    }
    return next
  }

  /**
   * Finds the consecutive messages from `i` on that have the same key and priority, and so can be enqueued together.
   * Returns the index after the last such message, at most `end`. A message with a `dedupId` is always enqueued alone.
   */
  orderedEnd(i: number, end: number): number {
    const attributes = this.#attributes
    if (attributes === undefined || !(attributes.isOrdered || attributes.hasDedupIds)) return end
    let next = i + 1
    while (next < end && attributes.isOrderedAlike(next, i)) next++
    return next
  }

  /** The attributes that message `i` has. Undefined if no message of the frame has any. */
  attributesOf(i: number): MessageAttributes | undefined {
    return this.#attributes?.of(i)
  }

  /** The attributes of message `i` without key, priority and `dedupId`. */
  commonAttributesOf(i: number): CommonAttributes | undefined {
    return this.#attributes?.commonOf(i)
  }

  /**
   * Makes this reader drop a leading byte-order mark from keys and `dedupId`s. Machine version 4 did so, and its
   * entries must give the same state when they are replayed.
   */
  dropByteOrderMarks(): void {
    if (this.#attributes !== undefined) this.#attributes.dropsByteOrderMarks = true
  }

  /** Whether `clockMs` is past the deadline of a message from `from` on. The 0 of a call that has ended does not count. */
  isLate(from: number, clockMs: number): boolean {
    for (let i = from; i < this.count; i++) {
      const deadlineMs = this.#attributes?.deadlineOf(i) ?? 0
      if (deadlineMs > 0 && deadlineMs < clockMs) return true
    }
    return false
  }

  /** Overwrites the deadline of message `i` in the frame's bytes, if it has one. Only for a client that resends. */
  renewDeadline(i: number, deadlineMs: number): void {
    this.#attributes?.renewDeadline(i, deadlineMs)
  }

  keyOf(i: number): string | undefined {
    return this.#attributes?.keyOf(i)
  }

  partitionIn(stream: string, i: number): number | undefined {
    return this.#attributes?.partitionIn(stream, i)
  }

  priorityOf(i: number): number | undefined {
    return this.#attributes?.priorityOf(i)
  }

  /** Whether messages of the frame may have a key or a priority. */
  get isOrdered(): boolean {
    return this.#attributes?.isOrdered ?? false
  }

  /** Whether any message may have the attribute `stream` or `keyWrite`, which append it directly to a named stream. */
  get hasAppends(): boolean {
    return this.#attributes?.hasAppends ?? false
  }

  get hasDedupIds(): boolean {
    return this.#attributes?.hasDedupIds ?? false
  }

  hasDedupId(i: number): boolean {
    return this.#attributes?.hasDedupId(i) ?? false
  }

  /**
   * Copies the `dedupId` of message `i` into `to` as UTF-8, and returns the end offset. The message must have a
   * `dedupId`.
   */
  copyDedupId(i: number, to: Uint8Array, at: number): number {
    return this.#attributes!.copyDedupId(i, to, at)
  }

  /** Returns the topic name for a result of `topicNumber`. Each name is decoded only once per frame. */
  topic(number: number): string {
    while (this.#topics.length <= number) this.#readTopic()
    return this.#topics[number]!
  }

  /** The number of topics that `topic` has decoded so far. */
  get decodedTopics(): number {
    return this.#topics.length
  }

  /** The offset of each topic in the table, for `topicAt`. */
  topicOffsets(): Uint32Array {
    const offsets: number[] = []
    for (let at = publishHeader.topicsAt(this.#view, this.#at); at < this.#topicColumn; at = this.#topicEnd(at))
      offsets.push(at)
    return Uint32Array.from(offsets)
  }

  /** Decodes one topic, without those before it. */
  topicAt(offset: number): string {
    return decoder.decode(this.#bytes.subarray(offset + 2, this.#topicEnd(offset)))
  }

  message(i: number): Uint8Array {
    const start = i === 0 ? 0 : this.#end(i - 1)
    return this.#bytes.subarray(this.#messages + start, this.#messages + this.#end(i))
  }

  messages(i: number, count: number): Uint8Array {
    const end = this.#messages + this.#end(i + count - 1)
    return this.#bytes.subarray(end - this.size(i, count), end)
  }

  /** The number of bytes in `count` messages, from message `i` on. */
  size(i: number, count = 1): number {
    return this.#end(i + count - 1) - (i === 0 ? 0 : this.#end(i - 1))
  }

  /** The bytes of message `i` that count toward `maxBytes` of its queues. */
  countedSize(i: number): number {
    return this.#countedSizeOf(this.message(i))
  }

  /** Makes `countedSize` follow machine version 4: AMQP messages count only their body, and others count in full. */
  countSizesAsVersion4(): void {
    this.#countedSizeOf = countedSizeInVersion4
  }

  /** Whether the frame ends at `end` and each number and offset in it is valid. Never throws, for any bytes. */
  isValid(end: number, topicBytesMax: number, messageBytesMax: number, ttlMsMax: number): boolean {
    if (this.#messages > end || !this.#hasTopics(topicBytesMax)) return false
    // The state machine spends most of its time in this loop, so it reads the frame directly and calls no accessors.
    const view = this.#view
    const topics = this.#topics.length
    let topicAt = this.#topicColumn
    let previous = 0
    for (let endAt = this.#endColumn; endAt < this.#columnsEnd; endAt += columns.end) {
      const next = view.getUint32(endAt, true)
      if (next < previous || next - previous > messageBytesMax) return false
      if (view.getUint16(topicAt, true) >= topics) return false
      topicAt += columns.topic
      previous = next
    }
    return this.#messages + previous === end && (this.#attributes?.isValid(ttlMsMax) ?? true)
  }

  #end(i: number): number {
    return this.#view.getUint32(this.#endColumn + columns.end * i, true)
  }

  /** Decodes the whole topic table, and returns whether it is valid. */
  #hasTopics(bytesMax: number): boolean {
    const end = this.#topicColumn
    while (this.#topicAt < end) {
      if (this.#topicAt + 2 > end || this.#topics.length === limits.frameTopicsMax) return false
      const length = this.#view.getUint16(this.#topicAt, true)
      if (this.#topicAt + 2 + length > end || length > bytesMax) return false
      try {
        this.#readTopic()
      } catch {
        return false
      }
    }
    return true
  }

  #readTopic(): void {
    const start = this.#topicAt + 2
    this.#topicAt = this.#topicEnd(this.#topicAt)
    this.#topics.push(decoder.decode(this.#bytes.subarray(start, this.#topicAt)))
  }

  #topicEnd(offset: number): number {
    return offset + 2 + this.#view.getUint16(offset, true)
  }
}

/**
 * Reads the frame of `length` bytes at `at`, and validates every count and offset. Returns undefined if the frame is
 * malformed. Never throws, for any bytes. The names of the topics are validated elsewhere. Machine version 3 has no
 * attributes, and lower limits for topics and messages. Version 4 has a lower `ttlMsMax`.
 */
export function readPublishFrame(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  length: number,
  isFirstVersion = false,
  ttlMsMax: number = limits.ttlMsMax,
): PublishFrame | undefined {
  if (!hasValidHeader(view, at, length)) return undefined
  if (isFirstVersion && logHeader.tableBytes(view, at) !== publishHeader.topicBytes(view, at)) return undefined
  const frame = new PublishFrame(bytes, view, at)
  if (frame.attributeBits > (frame.isStoredBatch ? 0 : ATTRIBUTE_BITS)) return undefined
  if (frame.count > limits.frameMessagesMax && frame.kind === FrameKind.publish) return undefined
  const isValid = isFirstVersion
    ? frame.isValid(at + length, limits.nameBytesMax, limits.smallMessageBytesMax, ttlMsMax)
    : frame.isValid(at + length, DESTINATION_BYTES_MAX, limits.messageBytesMax, ttlMsMax)
  return isValid ? frame : undefined
}
