/**
 * Fetch, without fetch sessions. For a consumer with read_committed, the node itself omits the records of aborted
 * transactions, so no response needs to list aborted transactions.
 */
import type { PartitionOffsets, StreamMetadata } from '../../../../wire/model/stream.ts'
import { systemClock } from '../../../base/clock.ts'
import type { Request } from '../codec/types.ts'
import { Code, type Failure, failureOf, KafkaError } from '../errors.ts'
import { BatchWriter } from '../records/batch-writer.ts'
import { distinctPartitions } from '../repeats.ts'
import type { Handler, RequestContext } from '../request-context.ts'
import { findStream, topicFinder } from '../topics/names.ts'
import { storedConfigs } from '../topics/settings.ts'
import { codecsFor } from './consumer-codecs.ts'
import { offsetsOf, READ_COMMITTED, readErrors, visitPage } from './records.ts'

/** The most bytes of records in one response, unless its first record is larger. */
const RESPONSE_BYTES_MAX = 8 * 1024 * 1024
/** The approximate bytes that a Kafka record needs beyond its stored message, for preallocating the response. */
const RECORD_BYTES = 8
/** A read of this size suggests a backlog, so the response gets room for up to `BACKLOG_READS` such reads. */
const BACKLOG_BYTES = 256 * 1024
const BACKLOG_READS = 8
/** The longest wait of a Fetch. After that the response is empty, and the client fetches again. */
const WAIT_MS_MAX = 30_000
const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/

export const fetch: Handler<'Fetch'> = async (request, context) => {
  const { sessionId, sessionEpoch, maxWaitMs, minBytes } = request
  if (sessionId > 0 && sessionEpoch > 0) return { errorCode: Code.fetchSessionIdNotFound }
  const budget = new Budget(Math.min(request.maxBytes, RESPONSE_BYTES_MAX))
  const isCommitted = request.isolationLevel === READ_COMMITTED
  const requested = request.topics.map(({ topic, partitions }) => [topic, partitions] as const)
  const topics = distinctPartitions(requested, ({ partition }) => partition).map(([topic, partitions]) => {
    return { topic, fetches: partitions.map((each) => new PartitionFetch(context, topic, each, isCommitted)) }
  })
  const fetches = topics.flatMap((each) => each.fetches)
  const deadlineMs = systemClock.now() + Math.min(maxWaitMs, WAIT_MS_MAX)
  const findById = topicFinder(context)
  for (const each of fetches) await each.open(findById)
  const changes = new Changes(context, fetches)
  try {
    do for (const each of fetches) if (each.isDue(changes)) await each.read(budget)
    while (
      budget.used < minBytes &&
      !budget.isFull &&
      fetches.some((each) => !each.isFull) &&
      fetches.every((each) => each.failure === undefined) &&
      (await changes.next(deadlineMs))
    )
  } finally {
    changes.stop()
  }
  return {
    responses: topics.map((each) => ({ topic: each.topic, partitions: each.fetches.map((one) => one.response()) })),
  }
}

/** The size limit that all partitions of a response share. */
class Budget {
  readonly bytesMax: number
  used = 0
  /** The size of the records that were read but did not fit. */
  discarded = 0
  /** Whether a record did not fit into the response. */
  isFull = false

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  /**
   * The bytes that the response still has room for. It is 0 once the records that were read but did not fit exceed
   * `RESPONSE_BYTES_MAX`, so that a large record is not read in vain from every partition.
   */
  get left(): number {
    return this.discarded > RESPONSE_BYTES_MAX ? 0 : this.bytesMax - this.used
  }
}

/** Tells a waiting fetch which of its streams have changed. */
class Changes {
  /**
   * How often each stream has changed during this Fetch. A partition is read again only if its stream's count has
   * risen.
   */
  readonly counts = new Map<string, number>()
  readonly #signal: AbortSignal
  readonly #unwatch: (() => void)[]
  #hasChanged = false
  #wake = () => {}

  constructor({ view, signal }: RequestContext, fetches: readonly PartitionFetch[]) {
    this.#signal = signal
    this.#unwatch = [...new Set(fetches.flatMap(({ stream }) => stream?.name ?? []))].map((name) =>
      view.watchStream(name, () => {
        this.counts.set(name, (this.counts.get(name) ?? 0) + 1)
        this.#hasChanged = true
        this.#wake()
      }),
    )
  }

  /** Resolves with true once a stream has changed since the last call, or with false at the deadline. */
  async next(deadlineMs: number): Promise<boolean> {
    const [signal, leftMs] = [this.#signal, deadlineMs - systemClock.now()]
    if (leftMs <= 0 || signal.aborted) return false
    if (!this.#hasChanged) {
      let cancel = () => {}
      await new Promise<void>((resolve) => {
        this.#wake = () => resolve()
        cancel = systemClock.setTimer(leftMs, resolve)
        signal.addEventListener('abort', this.#wake)
      })
      cancel()
      signal.removeEventListener('abort', this.#wake)
    }
    const hasChanged = this.#hasChanged
    this.#hasChanged = false
    return hasChanged
  }

  stop(): void {
    for (const unwatch of this.#unwatch) unwatch()
  }
}

type Wanted = Request<'Fetch'>['topics'][number]['partitions'][number]

class PartitionFetch {
  stream: StreamMetadata | undefined
  failure: Failure | undefined
  /** Whether this partition gets no more records in this response, usually because a record did not fit. */
  isFull = false
  readonly #context: RequestContext
  #topic: string
  readonly #wanted: Wanted
  readonly #isCommitted: boolean
  readonly #batches = new BatchWriter()
  #offsets: PartitionOffsets | undefined
  /** The offset at which the next read begins. `#sentEnd` is the offset after the last record batch in the response. */
  #offset: number
  #sentEnd: number
  #changes = -1
  /** The size of the stored batch that was added last, or 0. */
  #batchBytes = 0

  constructor(context: RequestContext, topic: string, wanted: Wanted, isCommitted: boolean) {
    this.#context = context
    this.#topic = topic
    this.#wanted = wanted
    this.#isCommitted = isCommitted
    this.#offset = wanted.fetchOffset
    this.#sentEnd = wanted.fetchOffset
  }

  async open(findById: ReturnType<typeof topicFinder>): Promise<void> {
    const [context, { partition }] = [this.#context, this.#wanted]
    try {
      // @platformatic/kafka 1.x sends the topic's id even in the versions of Fetch that expect the topic's name.
      if (UUID.test(this.#topic) && context.host.publicFacts.kindOf(this.#topic) === undefined) {
        const found = await findById(this.#topic.replaceAll('-', '')).catch(() => undefined)
        this.#topic = found?.[0] ?? this.#topic
      }
      this.stream = await findStream(context, this.#topic, partition)
      if (this.#isInRange(offsetsOf(context, this.stream, partition))) return
      // OFFSET_OUT_OF_RANGE makes the client reset its offset, so the error must not come from a replica that lags.
      await context.catchUp()
      this.stream = await findStream(context, this.#topic, partition)
    } catch (error) {
      this.failure = failureOf(error, readErrors)
    }
  }

  isDue({ counts }: Changes): boolean {
    if (this.failure !== undefined || this.isFull) return false
    const [before, now] = [this.#changes, counts.get(this.stream!.name) ?? 0]
    this.#changes = now
    return now !== before
  }

  async read(budget: Budget): Promise<void> {
    const before = this.#batches.size
    try {
      await this.#read(budget)
    } catch (error) {
      // If some records were read, return them. The client then gets the error with its next request.
      const failure = failureOf(error, readErrors)
      if (this.#batches.size === 0) this.failure = failure
      else this.isFull = true
    }
    budget.used += this.#batches.size - before
    budget.isFull ||= this.isFull && budget.left < this.#wanted.partitionMaxBytes - this.#batches.size
  }

  response() {
    const { partition: partitionIndex } = this.#wanted
    if (this.failure !== undefined)
      return { partitionIndex, ...this.failure, highWatermark: -1, abortedTransactions: null }
    const { first, stable, next } = this.#offsets!
    const abortedTransactions = this.#isCommitted ? [] : null
    const records = this.#batches.finish()
    return {
      partitionIndex,
      highWatermark: next,
      lastStableOffset: stable,
      logStartOffset: first,
      abortedTransactions,
      records,
    }
  }

  #isInRange({ first, next }: PartitionOffsets): boolean {
    return first <= this.#offset && this.#offset <= next
  }

  async #read(budget: Budget): Promise<void> {
    // The first record of a response is sent whatever its size, so that it cannot block the consumer.
    const isFirst = budget.used === 0
    const [context, batches, stream] = [this.#context, this.#batches, this.stream!]
    const { partition, partitionMaxBytes } = this.#wanted
    const offsets = offsetsOf(context, stream, partition)
    if (!this.#isInRange(offsets)) throw new KafkaError(Code.offsetOutOfRange, 'the partition has no such offset')
    this.#offsets = offsets
    const end = this.#isCommitted ? offsets.stable : offsets.next
    const most = Math.min(partitionMaxBytes, batches.size + budget.left)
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
        // The first batch may exceed the partition's limit, but not that of the response. Some clients reject a larger
        // response, so they get the records of such a batch in several responses.
        const isAdded = batches.addStored(offset, batch, Math.min(limit(), budget.bytesMax))
        if (isAdded) [this.#sentEnd, this.#batchBytes] = [offset + count, batch.length]
        else if (limit() > most) codecs = undefined
        else budget.discarded += batch.length
        return isAdded
      },
    }
    const source = { stream: stream.name, streamId: stream.id, partition, end, withAborted: !this.#isCommitted }
    while (this.#offset < end && !this.isFull) {
      const bytesMax = Math.max(Number(isFirst && batches.size === 0), most - batches.size)
      // A stored batch is read whole. So stop if another batch of the previous one's size would not fit.
      const page =
        bytesMax > 0 && bytesMax >= this.#batchBytes
          ? await visitPage(context, { ...source, offset: this.#offset, bytesMax, codecs }, visitor)
          : undefined
      this.#offset = page?.offset ?? this.#offset
      // A page that has stopped at a first batch that is too large is read again, as single records.
      this.isFull = page === undefined || (page.isStopped && limit() === most)
    }
    if (this.isFull || this.#sentEnd >= this.#offset) return
    // The partition ends with offsets that have no record. Send a batch that moves the consumer's position past them.
    if (offsets.endsWithDeletion) batches.addEmpty(this.#offset - 1, Date.now())
    else batches.addMarker(this.#offset - 1, Date.now())
    this.#sentEnd = this.#offset
  }
}
