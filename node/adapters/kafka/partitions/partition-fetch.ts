/** Collects the record batches of one partition for one Fetch response, within the response's size limits. */

import type { PendingRead } from '../../../../wire/frames/partition-page.ts'
import type { PartitionOffsets, StreamMetadata } from '../../../../wire/model/stream.ts'
import { type SendBudget, SendShare } from '../../../base/send-budget.ts'
import { BatchWriter } from '../records/batch-writer.ts'
import type { RequestContext } from '../request-context.ts'
import { storedConfigs } from '../topics/settings.ts'
import { codecsFor } from './consumer-codecs.ts'
import type { FetchedPartition } from './fetch-session.ts'
import { visitPage } from './records.ts'

/** The most bytes of records in one response, unless its first record is larger. */
const RESPONSE_BYTES_MAX = 8 * 1024 * 1024
/** A response ends at this size while the node's send budget is full, since its client may be about to stop reading. */
const SHORT_RESPONSE_BYTES = 1024 * 1024
/** The approximate bytes that a Kafka record needs beyond its stored message, for preallocating the response. */
const RECORD_BYTES = 8
/** A read of this size suggests a consumer backlog, so buffer space is preallocated for `BACKLOG_READS` reads. */
const BACKLOG_BYTES = 256 * 1024
const BACKLOG_READS = 8
/** The number of partitions in a response that may begin a download from the bucket while the node's cache is full. */
const URGENT_DOWNLOADS = 2

/** The size limit that all partitions of a response share. */
export class Budget {
  readonly bytesMax: number
  /** Counts the response toward the node's send budget while it is built. */
  readonly share: SendShare
  used = 0
  /** The size of the records that were read but did not fit. */
  discarded = 0
  downloads = 0
  /** Whether a record did not fit into the response. */
  isFull = false

  constructor(bytesMax: number, sendBudget: SendBudget) {
    this.share = new SendShare(sendBudget)
    this.bytesMax = Math.min(bytesMax, RESPONSE_BYTES_MAX)
  }

  /**
   * The bytes that the response still has room for. Records that were read but did not fit are wasted work. Once that
   * waste exceeds `RESPONSE_BYTES_MAX`, this is 0, so that a large record is not read in vain from every partition.
   */
  get left(): number {
    const bytesMax = this.share.budget.isFull ? Math.min(this.bytesMax, SHORT_RESPONSE_BYTES) : this.bytesMax
    return this.discarded > RESPONSE_BYTES_MAX ? 0 : bytesMax - this.used
  }
}

export class PartitionFetch {
  readonly batches = new BatchWriter()
  /** Whether this partition gets no more records in this response, usually because a record did not fit. */
  isFull = false
  /** The offset at which the next read begins. `#sentEnd` is the offset after the last record batch in the response. */
  offset: number
  #sentEnd: number
  /** Set while the partition's next records are being downloaded from the bucket. */
  pending: PendingRead | undefined
  readonly #context: RequestContext
  readonly #wanted: FetchedPartition
  readonly #isCommitted: boolean
  /** The size of the stored batch that was added last, or 0. */
  #batchBytes = 0

  constructor(context: RequestContext, wanted: FetchedPartition, isCommitted: boolean) {
    this.#context = context
    this.#wanted = wanted
    this.#isCommitted = isCommitted
    this.offset = wanted.fetchOffset
    this.#sentEnd = wanted.fetchOffset
  }

  /** Adds the records up to the end of the partition, as far as they fit. Rejects with KafkaError or MeshError. */
  async read(stream: StreamMetadata, offsets: PartitionOffsets, budget: Budget): Promise<void> {
    const before = this.batches.size
    try {
      await this.#read(stream, offsets, budget)
    } finally {
      budget.used += this.batches.size - before
      budget.isFull ||= this.isFull && budget.left < this.#wanted.bytesMax - this.batches.size
    }
  }

  async #read(stream: StreamMetadata, offsets: PartitionOffsets, budget: Budget): Promise<void> {
    // The first record of a response is sent whatever its size, so that it cannot block the consumer.
    const isFirst = budget.used === 0
    const [context, batches] = [this.#context, this.batches]
    const { number: partition, bytesMax: partitionMaxBytes } = this.#wanted
    const end = this.#isCommitted ? offsets.stable : offsets.next
    const before = batches.size
    let most = Math.min(partitionMaxBytes, before + budget.left)
    const limit = () => (isFirst && batches.size === 0 ? Number.POSITIVE_INFINITY : most)
    let codecs: readonly number[] | undefined = codecsFor(context, storedConfigs(stream.config))
    const visitor: Parameters<typeof visitPage>[2] = {
      page: (messages) => {
        // Preallocate the response's buffer, but not for records that are too large to be added at all.
        const bytes = messages.reduce((sum, { message }) => sum + RECORD_BYTES + message.length, 0)
        const expected = bytes < BACKLOG_BYTES ? bytes : BACKLOG_READS * bytes
        const room = Math.max(0, most - batches.size)
        if (messages.length > 1 || bytes <= room) batches.expect(Math.min(expected, room))
      },
      record: (offset, record) => {
        const isAdded = batches.add(offset, record, limit())
        if (isAdded) this.#sentEnd = offset + 1
        else budget.discarded += (record.key?.length ?? 0) + (record.value?.length ?? 0) + record.headers.length
        return isAdded
      },
      batch: (offset, count, batch) => {
        // The response's first batch may exceed the partition's size limit, but not the response's limit, since some
        // clients would reject that. A larger batch is split into records, which are sent in several responses.
        const isAdded = batches.addStored(offset, batch, Math.min(limit(), budget.bytesMax))
        if (isAdded) [this.#sentEnd, this.#batchBytes] = [offset + count, batch.length]
        else if (limit() > most) codecs = undefined
        else budget.discarded += batch.length
        return isAdded
      },
    }
    const source = { stream: stream.name, streamId: stream.id, partition, end, withAborted: !this.#isCommitted }
    if (this.pending !== undefined) budget.downloads--
    this.pending = undefined
    const download = budget.downloads < URGENT_DOWNLOADS ? 'now' : 'ifRoom'
    while (this.offset < end && !this.isFull) {
      const bytesMax = Math.max(Number(isFirst && batches.size === 0), most - batches.size)
      // A stored batch can only be read whole. Assume that the next is as large as the last, and stop if it would not
      // fit.
      const page =
        bytesMax > 0 && bytesMax >= this.#batchBytes
          ? await visitPage(context, { ...source, offset: this.offset, bytesMax, codecs, download }, visitor)
          : undefined
      this.pending = page?.pending
      if (this.pending !== undefined) {
        budget.downloads++
        break
      }
      this.offset = page?.offset ?? this.offset
      // If the response's first batch was too large, do not stop: the next pass reads it again as single records.
      this.isFull = page === undefined || (page.isStopped && limit() === most)
      budget.share.set(budget.used + batches.size - before)
      if (budget.share.budget.isFull) most = Math.min(most, before + budget.left)
    }
    if (this.isFull || this.#sentEnd >= this.offset) return
    // The partition ends with offsets that have no record. Send a batch that moves the consumer's position past them.
    if (offsets.endsWithDeletion) batches.addEmpty(this.offset - 1, context.host.cluster.now())
    else batches.addMarker(this.offset - 1, context.host.cluster.now())
    this.#sentEnd = this.offset
  }
}
