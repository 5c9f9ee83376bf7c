/**
 * Fetch. For a consumer with read_committed, the node itself omits the records of aborted transactions, so no response
 * needs to list aborted transactions.
 */
import type { PartitionOffsets, StreamMetadata } from '../../../../wire/model/stream.ts'
import { systemClock } from '../../../base/clock.ts'
import { nextTurn, TimeSlice } from '../../../base/time-slice.ts'
import type { Request } from '../codec/types.ts'
import { Code, failureOf, KafkaError } from '../errors.ts'
import type { Handler, RequestContext } from '../request-context.ts'
import { findStream, knownStream, topicFinder, topicIdOf, topicOf, topicsById } from '../topics/names.ts'
import { type FetchedPartition, type FetchedTopic, FetchSession } from './fetch-session.ts'
import { Budget, PartitionFetch } from './partition-fetch.ts'
import { offsetsOf, READ_COMMITTED, readErrors } from './records.ts'

/** The longest wait of a Fetch. After that the response is empty, and the client fetches again. */
const WAIT_MS_MAX = 30_000
/** A Fetch checks whether its time slice has ended after visiting this many partitions without new records. */
const IDLE_PER_CHECK = 512
/** From this version on, requests and responses name topics by their ids. */
const IDS_FROM_VERSION = 13
const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/
const NO_TRANSACTIONS = [] as const
const NO_RECORDS = Buffer.alloc(0)

export const fetch: Handler<'Fetch'> = async (request, context) => {
  const { sessionId, sessionEpoch, isolationLevel } = request
  const session = FetchSession.of(context)
  session.useTopicIds(context.version >= IDS_FROM_VERSION)
  const isIncremental = sessionId !== 0 && sessionEpoch > 0
  if (isIncremental) {
    const errorCode = session.beginIncremental(sessionId, sessionEpoch, isolationLevel)
    if (errorCode !== undefined) return { errorCode }
  } else session.beginFull(sessionEpoch, isolationLevel)
  putPartitions(session, request)
  if (isIncremental) {
    for (const { topic, topicId, partitions } of request.forgottenTopicsData)
      for (const number of partitions) session.remove(session.hasTopicIds ? topicId : topic, number)
  } else session.removeUnnamed()
  return await new ResponseBuilder(request, context, session, isIncremental).build()
}

function putPartitions(session: FetchSession, request: Request<'Fetch'>): void {
  for (const { topic: name, topicId, partitions } of request.topics) {
    if (partitions.length === 0) continue
    const topic = session.topic(session.hasTopicIds ? topicId : name)
    for (const each of partitions) session.put(topic, each.partition, each.fetchOffset, each.partitionMaxBytes)
  }
}

class ResponseBuilder {
  readonly #request: Request<'Fetch'>
  readonly #context: RequestContext
  readonly #session: FetchSession
  readonly #isIncremental: boolean
  readonly #isCommitted: boolean
  readonly #budget: Budget
  readonly #findById: ReturnType<typeof topicFinder>
  /**
   * The partitions to list in the response. A full Fetch gets all its partitions, in the order of the request. An
   * incremental Fetch gets only the partitions that have changed.
   */
  readonly #listed: Set<FetchedPartition> | readonly FetchedPartition[]
  /** The records that this Fetch has collected, for each partition that had any to read. */
  readonly #fetches = new Map<FetchedPartition, PartitionFetch>()
  #knownById: ReturnType<typeof topicsById> | undefined
  #fullPartitions = 0
  #hasFailure = false

  constructor(request: Request<'Fetch'>, context: RequestContext, session: FetchSession, isIncremental: boolean) {
    this.#request = request
    this.#context = context
    this.#session = session
    this.#isIncremental = isIncremental
    this.#isCommitted = request.isolationLevel === READ_COMMITTED
    this.#budget = new Budget(request.maxBytes, context.host.sendBudget)
    this.#findById = topicFinder(context)
    this.#listed = isIncremental ? new Set() : [...session.due]
  }

  async build() {
    try {
      return await this.#collect()
    } finally {
      this.#budget.share.set(0)
    }
  }

  async #collect() {
    const [{ maxWaitMs, minBytes }, session, budget] = [this.#request, this.#session, this.#budget]
    const deadlineMs = systemClock.now() + Math.min(maxWaitMs, WAIT_MS_MAX)
    // A topic may have been deleted and created again since the last Fetch. Only a full (non-incremental) Fetch may
    // switch to the topic's new stream.
    let mayAdopt = !this.#isIncremental
    do {
      await this.#visitDue(mayAdopt)
      mayAdopt = false
    } while (
      budget.used < minBytes &&
      !budget.isFull &&
      !this.#hasFailure &&
      this.#fullPartitions < session.size &&
      (await session.untilDue(deadlineMs))
    )
    const responses = this.#responses()
    if (this.#hasFailure) session.clear()
    else this.#keepUnreadDue()
    return { sessionId: session.id, responses }
  }

  async #visitDue(mayAdopt: boolean): Promise<void> {
    const due = [...this.#session.due]
    this.#session.due.clear()
    const slice = new TimeSlice(systemClock)
    let visited = 0
    for (const partition of due) {
      const isIdle = this.#isIdle(partition)
      if (!isIdle) await this.#visit(partition, mayAdopt)
      if ((isIdle && ++visited % IDLE_PER_CHECK !== 0) || !slice.isOver) continue
      await nextTurn(systemClock)
      slice.begin()
    }
  }

  /**
   * Fast path for a consumer at the partition's end: puts the partition's offsets into the response, and returns true.
   * Returns false if the partition needs an ordinary read.
   */
  #isIdle(partition: FetchedPartition): boolean {
    const { topic, number, fetchOffset } = partition
    if (topic.stream === undefined || number < 0 || number >= topic.stream.partitions) return false
    try {
      const offsets = offsetsOf(this.#context, topic.stream, number)
      if (fetchOffset !== offsets.next) return false
      this.#setOffsets(partition, offsets)
      return true
    } catch (error) {
      if (error instanceof KafkaError) return false
      throw error
    }
  }

  async #visit(partition: FetchedPartition, mayAdopt: boolean): Promise<void> {
    const { topic, number } = partition
    let fetch = this.#fetches.get(partition)
    if (fetch?.isFull) return
    const offset = fetch?.offset ?? partition.fetchOffset
    const isInRange = ({ first, next }: PartitionOffsets) => first <= offset && offset <= next
    try {
      await this.#findStream(topic, number, mayAdopt)
      let offsets = offsetsOf(this.#context, topic.stream!, number)
      if (!isInRange(offsets)) {
        // OFFSET_OUT_OF_RANGE makes the client reset its offset, so the error must not come from a replica that lags.
        await this.#context.catchUp()
        await this.#findStream(topic, number, mayAdopt)
        offsets = offsetsOf(this.#context, topic.stream!, number)
      }
      if (!isInRange(offsets)) throw new KafkaError(Code.offsetOutOfRange, 'the partition has no such offset')
      this.#setOffsets(partition, offsets)
      if (offset >= (this.#isCommitted ? offsets.stable : offsets.next)) return
      fetch ??= new PartitionFetch(this.#context, partition, this.#isCommitted)
      this.#fetches.set(partition, fetch)
      await fetch.read(topic.stream!, offsets, this.#budget)
      if (fetch.pending !== undefined) this.#session.makeDueAfter(partition, fetch.pending)
    } catch (error) {
      // If some records were read, return them. The client then gets the error with its next request.
      const failure = failureOf(error, readErrors)
      if (fetch !== undefined && fetch.batches.size > 0) fetch.isFull = true
      else [partition.failure, this.#hasFailure] = [failure, true]
    }
    if (fetch?.isFull) this.#fullPartitions++
    if (partition.failure !== undefined || (fetch?.batches.size ?? 0) > 0) this.#list(partition)
  }

  /**
   * Looks up the topic's stream with its current settings. Rejects with KafkaError if the stream lacks the partition.
   * Also rejects if the topic was deleted and created again since the client's last read, unless `mayAdopt` is set.
   */
  async #findStream(topic: FetchedTopic, partition: number, mayAdopt: boolean): Promise<void> {
    const context = this.#context
    if (this.#session.hasTopicIds)
      return this.#session.watch(context, topic, await this.#streamWithId(topic, partition))
    let { name } = topic
    // @platformatic/kafka 1.x sends the topic's id even in the versions of Fetch that expect the topic's name.
    if (UUID.test(name) && context.host.publicFacts.kindOf(name) === undefined) {
      const found = await this.#findById(name.replaceAll('-', '')).catch(() => undefined)
      name = found?.[0] ?? name
    }
    const stream = knownStream(context, name, partition) ?? (await findStream(context, name, partition))
    if (!mayAdopt && stream.id !== (topic.stream ?? stream).id)
      throw new KafkaError(Code.unknownTopicOrPartition, 'the topic has been deleted')
    this.#session.watch(context, topic, stream)
  }

  /**
   * Finds a topic's stream by the topic id. The leader is asked only if the replica does not know the id, so that
   * consumers can read without a quorum.
   */
  async #streamWithId({ name: id, stream: previous }: FetchedTopic, partition: number): Promise<StreamMetadata> {
    const context = this.#context
    const current = previous && knownStream(context, topicOf(previous.name)!, partition)
    if (current !== undefined && current.id === previous!.id) return current
    this.#knownById ??= topicsById(context)
    const [name] = this.#knownById.get(id) ?? (await this.#findById(id))
    const stream = knownStream(context, name) && (await findStream(context, name, partition))
    if (stream !== undefined && topicIdOf(context, stream) === id) return stream
    throw new KafkaError(Code.unknownTopicId, 'the topic has been deleted')
  }

  #setOffsets(partition: FetchedPartition, offsets: PartitionOffsets): void {
    const { first, stable, next } = partition.offsets ?? {}
    if (first === offsets.first && stable === offsets.stable && next === offsets.next) return
    partition.offsets = offsets
    this.#list(partition)
  }

  #list(partition: FetchedPartition): void {
    if (this.#listed instanceof Set) this.#listed.add(partition)
  }

  /**
   * A partition stays marked for reading until the client has moved its offset past the records. Partitions that got no
   * room in this response come first in the next one, so that a partition with a backlog cannot starve the others.
   */
  #keepUnreadDue(): void {
    const { due } = this.#session
    for (const partition of this.#fetches.keys()) due.add(partition)
    for (const [partition, { batches }] of this.#fetches)
      if (batches.size > 0 && due.delete(partition)) due.add(partition)
  }

  #responses() {
    const byTopic = new Map<FetchedTopic, ReturnType<typeof partitionResponse>[]>()
    for (const partition of this.#listed) {
      const response = partitionResponse(partition, this.#fetches.get(partition), this.#isCommitted)
      const others = byTopic.get(partition.topic)
      if (others === undefined) byTopic.set(partition.topic, [response])
      else others.push(response)
    }
    return Array.from(byTopic, ([{ name }, partitions]) => ({ topic: name, topicId: name, partitions }))
  }
}

function partitionResponse(partition: FetchedPartition, fetch: PartitionFetch | undefined, isCommitted: boolean) {
  const { number: partitionIndex, failure, offsets } = partition
  if (failure !== undefined) return { partitionIndex, ...failure, highWatermark: -1, abortedTransactions: null }
  return {
    partitionIndex,
    highWatermark: offsets!.next,
    lastStableOffset: offsets!.stable,
    logStartOffset: offsets!.first,
    abortedTransactions: isCommitted ? NO_TRANSACTIONS : null,
    records: fetch?.batches.finish() ?? NO_RECORDS,
  }
}
