/** Creates, fills and inspects many Kafka topics with few requests. */
import { batchOf, type WireClient } from '../../jepsen-lite/workloads/kafka/wire-client.ts'

const TOPICS_PER_REQUEST = 1_000
const BATCH_BYTES = 16 * 1024
const BATCHES_PER_REQUEST = 64
const OFFSETS_PER_GROUP = 10

export interface Partition {
  readonly topic: string
  readonly partition: number
  /** The offset of the next record. */
  next: number
}

/** Returns the partitions as a request lists them. */
export function byTopic<T>(partitions: readonly Partition[], rowOf: (partition: Partition) => T): [string, T[]][] {
  const topics = new Map<string, T[]>()
  for (const each of partitions) {
    if (!topics.has(each.topic)) topics.set(each.topic, [])
    topics.get(each.topic)!.push(rowOf(each))
  }
  return [...topics]
}

export function requireSuccess(what: string, results: readonly { readonly errorCode: number }[]): void {
  const failed = results.find(({ errorCode }) => errorCode !== 0)
  if (failed !== undefined) throw new Error(`${what} has failed with Kafka's error code ${failed.errorCode}`)
}

function* chunksOf<T>(items: readonly T[], size: number): Iterable<T[]> {
  for (let i = 0; i < items.length; i += size) yield items.slice(i, i + size)
}

export async function createTopics(kafka: WireClient, count: number, numPartitions: number): Promise<Partition[]> {
  const names = Array.from({ length: count }, (_, i) => `bench.topic-${i}`)
  for (const chunk of chunksOf(names, TOPICS_PER_REQUEST)) {
    const topics = chunk.map((name) => ({ name, numPartitions, replicationFactor: -1 }))
    requireSuccess('CreateTopics', (await kafka.call('CreateTopics', { topics })).topics)
  }
  return names.flatMap((topic) => Array.from({ length: numPartitions }, (_, i) => ({ topic, partition: i, next: 0 })))
}

/** Spreads this many bytes evenly over the partitions. */
export async function fill(kafka: WireClient, partitions: readonly Partition[], bytes: number): Promise<void> {
  const records = batchOf(['x'.repeat(BATCH_BYTES)])
  const targets = Array.from({ length: bytes / BATCH_BYTES }, (_, i) => partitions[i % partitions.length]!)
  for (const chunk of chunksOf(targets, BATCHES_PER_REQUEST)) {
    const topicData = byTopic(chunk, ({ partition }) => ({ index: partition, records })).map(
      ([name, partitionData]) => ({ name, partitionData }),
    )
    const { responses } = await kafka.call('Produce', { acks: -1, timeoutMs: 60_000, topicData })
    for (const { partitionResponses } of responses) requireSuccess('Produce', partitionResponses)
    for (const each of chunk) each.next++
  }
}

export async function commit(kafka: WireClient, groupId: string, partitions: readonly Partition[]): Promise<void> {
  const topics = byTopic(partitions, ({ partition }) => ({ partitionIndex: partition, committedOffset: 0 })).map(
    ([name, rows]) => ({ name, partitions: rows }),
  )
  const response = await kafka.call('OffsetCommit', { groupId, generationIdOrMemberEpoch: -1, topics })
  for (const each of response.topics) requireSuccess('OffsetCommit', each.partitions)
}

/** Creates consumer groups without members, which have committed offsets in different partitions. */
export async function createGroups(kafka: WireClient, partitions: readonly Partition[], count: number): Promise<void> {
  for (let group = 0; group < count; group++) {
    const first = (group * OFFSETS_PER_GROUP) % partitions.length
    await commit(kafka, `group-${group}`, partitions.slice(first, first + OFFSETS_PER_GROUP))
  }
}

/** Sends the requests with which a consumer of all partitions starts and commits. */
export async function startConsumer(kafka: WireClient, partitions: readonly Partition[]): Promise<void> {
  const latest = byTopic(partitions, ({ partition }) => ({ partitionIndex: partition, timestamp: -1 }))
  for (const topics of [null, latest.map(([name]) => ({ name }))])
    requireSuccess('Metadata', (await kafka.call('Metadata', { topics })).topics)
  const topics = latest.map(([name, rows]) => ({ name, partitions: rows }))
  for (const each of (await kafka.call('ListOffsets', { replicaId: -1, topics })).topics)
    requireSuccess('ListOffsets', each.partitions)
  await commit(kafka, 'all', partitions)
  requireSuccess(
    'OffsetFetch',
    (await kafka.call('OffsetFetch', { groups: [{ groupId: 'all', topics: null }] })).groups,
  )
}
