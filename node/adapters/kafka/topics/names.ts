/**
 * Maps Kafka topics to streams. A topic is the stream with the same name, and its id is derived from the stream's id.
 */

import { createHash } from 'node:crypto'
import { decodeName, encodeName } from '../../../../wire/model/name-escape.ts'
import { streamNameProblem, VALUE_STORE } from '../../../../wire/model/names.ts'
import { missingToAppend, type Need } from '../../../../wire/model/permissions/decisions.ts'
import type { StreamMetadata } from '../../../../wire/model/stream.ts'
import { reportNameConflict } from '../../shared/names.ts'
import type { ApiName } from '../codec/types.ts'
import { Code, KafkaError } from '../errors.ts'
import { refusal } from '../reporting.ts'
import type { RequestContext } from '../request-context.ts'

const TOPIC = /^(?!\.\.?$)[\w.-]{1,249}$/

/**
 * The topics in which Kafka keeps its own state. They are never created, since a lag monitor would take an empty one
 * for a cluster without lag. One that exists already is an ordinary topic, so that it can be read and deleted.
 */
export const INTERNAL_TOPICS: readonly string[] = ['__consumer_offsets', '__transaction_state', '__share_group_state']

/** Whether listings and pattern subscriptions include the stream. The store of Redis's keys is read only by its name. */
export function isListed(stream: string): boolean {
  return stream !== VALUE_STORE
}

export function streamNameOf(topic: string): string | undefined {
  const name = TOPIC.test(topic) ? encodeName(topic) : undefined
  return name !== undefined && streamNameProblem(name) === undefined ? name : undefined
}

/** Returns the name of the stream's topic, or undefined if the stream's name is not a valid topic name. */
export function topicOf(stream: string): string | undefined {
  const topic = decodeName(stream)
  return streamNameOf(topic) === stream ? topic : undefined
}

/** Caches the first half of a topic id, which is a hash of the id of the cluster that created the topic. */
const idPrefixes = new Map<string, string>()

/** A topic's id stays the same when its stream is restored into another cluster. */
export function topicIdOf({ host }: RequestContext, { id, origin }: Pick<StreamMetadata, 'id' | 'origin'>): string {
  const cluster = origin || host.cluster.id
  if (!idPrefixes.has(cluster)) idPrefixes.set(cluster, createHash('sha1').update(cluster).digest('hex').slice(0, 16))
  return idPrefixes.get(cluster) + id.toString(16).padStart(16, '0')
}

/** Returns the id of the stream from a topic id. The stream need not exist any more. */
export function streamIdIn(topicId: string): number {
  return Number.parseInt(topicId.slice(16), 16)
}

/** Returns the name of the stream. Throws KafkaError unless the name is valid, and the user may use it. */
export function permittedName(
  context: RequestContext,
  topic: string,
  invalid: Code = Code.unknownTopicOrPartition,
): string {
  const name = streamNameOf(topic)
  if (name === undefined) {
    throw new KafkaError(invalid, "the name of a topic has 1 to 249 of the characters a-z, A-Z, 0-9, '.', '_' and '-'")
  }
  checkVisible(context, name)
  return name
}

/** For each API, the permission that the error message names if the user has no access to the topic at all. */
const neededBy: Partial<Record<ApiName, Need>> = {
  Produce: 'write',
  Fetch: 'read',
  ListOffsets: 'read',
  CreateTopics: 'configure',
  CreatePartitions: 'configure',
  DeleteTopics: 'configure',
  DeleteRecords: 'configure',
  AlterConfigs: 'configure',
  IncrementalAlterConfigs: 'configure',
}

export function checkVisible(context: RequestContext, name: string): void {
  if (context.view.allows('streamMetadata', name)) return
  throw refusal(context, Code.topicAuthorizationFailed, neededBy[context.api] ?? 'see', name)
}

export function mayProduce({ may }: RequestContext, name: string): boolean {
  return missingToAppend(may, name).length === 0
}

/** Returns the stream, if the replica has it with this partition and the user may use it. */
export function knownStream(context: RequestContext, topic: string, partition = 0): StreamMetadata | undefined {
  const stream = context.view.streamMetadata(streamNameOf(topic) ?? '')
  if (stream === undefined) permittedName(context, topic)
  return stream !== undefined && partition >= 0 && partition < stream.partitions ? stream : undefined
}

/**
 * Returns the topic's stream. If the local replica lacks it, first catches up with the leader and looks again. Rejects
 * with KafkaError if there is no such partition, or with MeshError if the node cannot find out.
 */
export async function findStream(context: RequestContext, topic: string, partition = 0): Promise<StreamMetadata> {
  if (knownStream(context, topic, partition) === undefined) await context.catchUp()
  const stream = knownStream(context, topic, partition)
  if (stream !== undefined) return stream
  throw unknownTopic(context, topic, partition)
}

export function unknownTopic({ host, may }: RequestContext, topic: string, partition = 0): KafkaError {
  const name = streamNameOf(topic) ?? ''
  const conflict = reportNameConflict(host, 'kafka', name, 'stream')
  const cause = conflict !== undefined && may('see', name) ? `: ${conflict}` : ''
  const what = partition === 0 ? 'no' : `no partition ${partition} of the`
  return new KafkaError(Code.unknownTopicOrPartition, `there is ${what} topic '${topic}'${cause}`)
}

/** The topics that the user may use, sorted. */
export function visibleTopics({ view }: RequestContext): (readonly [topic: string, stream: StreamMetadata])[] {
  const topics = view.allStreamMetadata().flatMap((stream) => {
    const topic = topicOf(stream.name)
    return topic === undefined ? [] : [[topic, stream] as const]
  })
  return topics.sort(([a], [b]) => (a < b ? -1 : 1))
}

export function topicsById(context: RequestContext): Map<string, readonly [string, StreamMetadata]> {
  return new Map(visibleTopics(context).map((each) => [topicIdOf(context, each[1]), each]))
}

/** The returned function finds only the topics that the user may use. */
export function topicFinder(context: RequestContext): (id: string) => Promise<readonly [string, StreamMetadata]> {
  let byId: Map<string, readonly [string, StreamMetadata]> | undefined
  return async (id) => {
    await context.catchUp()
    byId ??= topicsById(context)
    const found = byId.get(id)
    if (found === undefined) throw new KafkaError(Code.unknownTopicId, 'no topic has this id')
    return found
  }
}
