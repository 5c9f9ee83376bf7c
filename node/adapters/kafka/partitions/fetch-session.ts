/**
 * Tracks the partitions that a connection fetches, and which of them may have something new. With a fetch session
 * (KIP-227), a request lists only the partitions whose offsets have moved, and the response has only the partitions
 * that have changed. A request without a fetch session lists all partitions, but still reuses the lookups of the
 * previous request.
 *
 * Unlike in Kafka, a fetch session belongs to one connection. It ends when a partition has an error, so it holds only
 * partitions that exist. The client then starts over with a full request.
 */

import { randomInt } from 'node:crypto'
import type { PendingRead } from '../../../../wire/frames/partition-page.ts'
import type { PartitionOffsets, StreamMetadata } from '../../../../wire/model/stream.ts'
import { systemClock } from '../../../base/clock.ts'
import { Code, type Failure } from '../errors.ts'
import type { RequestContext } from '../request-context.ts'

/** The epoch with which a request opens a fetch session. Later requests count up from 1, and wrap around to 1. */
const OPENING_EPOCH = 0
const EPOCH_MAX = 2 ** 31 - 1

export interface FetchedTopic {
  /** How the client's requests refer to the topic: its name or its topic id. */
  readonly name: string
  readonly partitions: Map<number, FetchedPartition>
  /** Undefined until the topic has been found. */
  stream: StreamMetadata | undefined
  unwatch: (() => void) | undefined
}

export interface FetchedPartition {
  readonly topic: FetchedTopic
  readonly number: number
  fetchOffset: number
  bytesMax: number
  /** The number of the last Fetch request in this fetch session that has listed the partition. */
  request: number
  /** The partition's offsets as most recently put into a Fetch response. */
  offsets: PartitionOffsets | undefined
  failure: Failure | undefined
}

const sessions = new WeakMap<AbortSignal, FetchSession>()

export class FetchSession {
  /** The id of the fetch session, or 0 while the client has none. */
  id = 0
  size = 0
  hasTopicIds = false
  readonly topics = new Map<string, FetchedTopic>()
  /** The partitions that may have new records or offsets, in the order in which they get room in a response. */
  readonly due = new Set<FetchedPartition>()
  readonly #signal: AbortSignal
  #nextEpoch = 0
  #request = 0
  #isolationLevel = 0
  #wake = () => {}

  static of({ signal }: RequestContext): FetchSession {
    if (!sessions.has(signal)) sessions.set(signal, new FetchSession(signal))
    return sessions.get(signal)!
  }

  private constructor(signal: AbortSignal) {
    this.#signal = signal
    signal.addEventListener('abort', () => {
      this.#unwatchAll()
      this.#wake()
    })
  }

  /** A switch between topic ids and names ends the fetch session. */
  useTopicIds(hasTopicIds: boolean): void {
    if (hasTopicIds !== this.hasTopicIds) this.clear()
    this.hasTopicIds = hasTopicIds
  }

  beginFull(epoch: number, isolationLevel: number): void {
    this.id = epoch === OPENING_EPOCH ? randomInt(1, EPOCH_MAX) : 0
    this.#nextEpoch = 1
    this.#isolationLevel = isolationLevel
    this.#request++
    this.due.clear()
  }

  /** Returns an error code if the request is not the next one in this fetch session. */
  beginIncremental(id: number, epoch: number, isolationLevel: number): Code | undefined {
    if (id !== this.id || isolationLevel !== this.#isolationLevel) return Code.fetchSessionIdNotFound
    if (epoch !== this.#nextEpoch) return Code.invalidFetchSessionEpoch
    this.#nextEpoch = (epoch % EPOCH_MAX) + 1
    return undefined
  }

  topic(name: string): FetchedTopic {
    let topic = this.topics.get(name)
    if (topic === undefined) {
      topic = { name, partitions: new Map(), stream: undefined, unwatch: undefined }
      this.topics.set(name, topic)
    }
    return topic
  }

  /** Adds a partition to the fetch session or updates it, and marks it to be read by the next fetch. */
  put(topic: FetchedTopic, number: number, fetchOffset: number, bytesMax: number): void {
    let partition = topic.partitions.get(number)
    if (partition === undefined) {
      partition = { topic, number, fetchOffset, bytesMax, request: 0, offsets: undefined, failure: undefined }
      topic.partitions.set(number, partition)
      this.size++
    }
    partition.fetchOffset = fetchOffset
    partition.bytesMax = bytesMax
    partition.request = this.#request
    this.due.add(partition)
  }

  remove(name: string, number: number): void {
    const topic = this.topics.get(name)
    const partition = topic?.partitions.get(number)
    if (topic === undefined || partition === undefined) return
    topic.partitions.delete(number)
    this.due.delete(partition)
    this.size--
    if (topic.partitions.size > 0) return
    topic.unwatch?.()
    this.topics.delete(name)
  }

  /** Removes the partitions that the present full request has not named. */
  removeUnnamed(): void {
    for (const { name, partitions } of this.topics.values()) {
      for (const { number, request } of partitions.values()) if (request !== this.#request) this.remove(name, number)
    }
  }

  /** Watches the topic's stream, and marks each partition that changes to be read by the next fetch. */
  watch({ view }: RequestContext, topic: FetchedTopic, stream: StreamMetadata): void {
    const isWatched = topic.stream?.name === stream.name
    topic.stream = stream
    if (isWatched || this.#signal.aborted) return
    topic.unwatch?.()
    topic.unwatch = view.watchStream(stream.name, (_isOver, changed) => {
      for (const number of changed ?? topic.partitions.keys()) {
        const partition = topic.partitions.get(number)
        if (partition !== undefined) this.due.add(partition)
      }
      if (this.due.size > 0) this.#wake()
    })
  }

  /** Marks the partition to be read again once its records have been downloaded from object storage. */
  makeDueAfter(partition: FetchedPartition, pending: PendingRead): void {
    pending(() => {
      if (this.topics.get(partition.topic.name)?.partitions.get(partition.number) !== partition) return
      this.due.add(partition)
      this.#wake()
    })
  }

  /** Resolves with true once a partition may have new records or offsets, or with false at the deadline. */
  async untilDue(deadlineMs: number): Promise<boolean> {
    const leftMs = deadlineMs - systemClock.now()
    if (leftMs <= 0 || this.#signal.aborted) return false
    if (this.due.size === 0) {
      let cancel = () => {}
      await new Promise<void>((resolve) => {
        this.#wake = resolve
        cancel = systemClock.setTimer(leftMs, resolve)
      })
      cancel()
    }
    return this.due.size > 0
  }

  clear(): void {
    this.#unwatchAll()
    this.topics.clear()
    this.due.clear()
    this.id = 0
    this.size = 0
  }

  #unwatchAll(): void {
    for (const { unwatch } of this.topics.values()) unwatch?.()
  }
}
