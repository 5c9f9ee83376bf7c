/** CreateTopics, CreatePartitions, DeleteTopics and DeleteRecords. */
import { counted } from '../../../../wire/counted.ts'
import { MeshError } from '../../../../wire/errors.ts'
import { limits } from '../../../../wire/limits.ts'
import { VALUE_STORE } from '../../../../wire/model/names.ts'
import { reportNameConflict, VALUE_STORE_IS_RESERVED } from '../../shared/names.ts'
import { NO_UUID, type Request } from '../codec/types.ts'
import { attempt, Code, type Failure, KafkaError, type Translation } from '../errors.ts'
import { distinctPartitions, withRepeats } from '../repeats.ts'
import { audited } from '../reporting.ts'
import type { Handler, RequestContext } from '../request-context.ts'
import { checkedConfigs, describedConfigs } from './configs.ts'
import { findStream, INTERNAL_TOPICS, permittedName, topicFinder, topicIdOf } from './names.ts'
import {
  type Configs,
  checkReplicas,
  configOf,
  configsOf,
  defaultsOf,
  effectiveConfigsOf,
  listOf,
  streamSettingsOf,
} from './settings.ts'

const translation: Translation = {
  Forbidden: Code.topicAuthorizationFailed,
  NotFound: Code.unknownTopicOrPartition,
  LimitExceeded: Code.policyViolation,
  Precondition: Code.policyViolation,
  Validation: Code.invalidRequest,
}

/** How many topics of a request are served at a time. A thousand at once would stall the event loop. */
const TOPICS_AT_ONCE = 200

const NAMED_TWICE: Failure = { errorCode: Code.invalidRequest, errorMessage: 'the request names the topic twice' }

/** Rejects with KafkaError, or with MeshError, whose code is Conflict if the topic exists. */
export type CreateTopic = (
  name: string,
  options: { readonly partitions?: number; readonly configs: Configs; readonly validateOnly?: boolean },
) => Promise<void>

/** To bound the work of one request, the returned function rejects after `limits.partitionsMax` calls. */
export function topicCreator({ raw, host, may }: RequestContext): CreateTopic {
  let commands = 0
  return async (name, { partitions = host.options.partitions ?? 1, configs, validateOnly = false }) => {
    if (name === VALUE_STORE) throw new KafkaError(Code.invalidTopic, VALUE_STORE_IS_RESERVED)
    if (INTERNAL_TOPICS.includes(name)) {
      const advice = 'use OffsetFetch, DescribeGroups or DescribeTransactions'
      throw new KafkaError(Code.invalidTopic, `meshmq does not have Kafka's internal topic '${name}'; ${advice}`)
    }
    if (++commands > limits.partitionsMax) {
      throw new KafkaError(Code.policyViolation, `a request can create up to ${limits.partitionsMax} topics`)
    }
    checkReplicas(configs, host.cluster.otherVoters)
    // A new topic's stream is normally bound to its own name. Binding needs the permission `subscribe`, which no Kafka
    // ACL grants, so a user without it gets a stream without the binding. That exception does not apply to a user with
    // the permission `queues`, who must have `subscribe`.
    const unbound = !may('subscribe', name) && !may('queues', name) && { bind: [] }
    await raw
      .command({ ...declarationOf(name, configs), ...unbound, partitions, mustBeNew: true, validateOnly })
      .catch((error: unknown) => {
        // As in Kafka, tiered storage is an invalid config if the cluster has no bucket or the topic is compacted.
        const isUnfit = error instanceof MeshError && error.code === 'Precondition' && streamSettingsOf(configs).offload
        throw isUnfit ? new KafkaError(Code.invalidConfig, error.message) : error
      })
  }
}

/** Throws KafkaError if a queue has the name that a new topic needs. */
export function checkNoQueue({ host }: RequestContext, name: string): void {
  const conflict = reportNameConflict(host, 'kafka', name, 'stream')
  if (conflict !== undefined) throw new KafkaError(Code.invalidTopic, conflict)
}

function declarationOf(stream: string, configs: Configs) {
  return {
    type: 'declareStream',
    stream,
    bind: [stream],
    defaults: defaultsOf(configs),
    ...streamSettingsOf(configs),
  } as const
}

/**
 * Binds a stream to its own name, as creating it through Kafka would have done. Called when a Kafka client would have
 * auto-created the topic, but a client of another protocol created the stream first.
 */
export async function joinAtFirstUse(context: RequestContext, name: string): Promise<void> {
  if (joinable(context, name) === undefined) return
  // Failing to add the binding is ignored, since a consumer needs metadata even without a quorum. The next request
  // tries again.
  await context.raw.command({ ...declarationOf(name, {}), ifAbsent: true }).catch(() => {})
}

/** Returns the stream if it lacks the binding to its own name, and the user may add that. */
function joinable({ view, may }: RequestContext, name: string) {
  const stream = view.streamMetadata(name)
  return stream?.isBindingMissing && may('subscribe', name) && may('configure stream', name) ? stream : undefined
}

export const createTopics: Handler<'CreateTopics'> = async ({ topics, validateOnly }, context) => {
  const { host, view, brokers } = context
  const createTopic = topicCreator(context)
  const create = async (topic: (typeof topics)[number]) => {
    const name = permittedName(context, topic.name, Code.invalidTopic)
    await context.catchUp()
    const exists = () => new KafkaError(Code.topicAlreadyExists, `the topic '${topic.name}' exists already`)
    if (host.publicFacts.kindOf(name) === 'stream') {
      // Another protocol's stream becomes a topic if it lacks only its binding. Its settings never change here.
      const known = joinable(context, name)
      if (known === undefined || topic.configs.length > 0 || (partitionsOf(topic) ?? 1) > known.partitions)
        throw exists()
      await context.raw.command({ ...declarationOf(name, {}), ifAbsent: true, validateOnly })
      const configs = describedConfigs(effectiveConfigsOf(known, host.cluster.otherVoters))
      const replicationFactor = brokers.replicas.length
      return { numPartitions: known.partitions, replicationFactor, configs, topicId: topicIdOf(context, known) }
    }
    checkNoQueue(context, name)
    const configs = checkedConfigs(topic.configs)
    const partitions = partitionsOf(topic) ?? host.options.partitions ?? 1
    await createTopic(name, { partitions, configs, validateOnly }).catch((error: unknown) => {
      throw error instanceof MeshError && error.code === 'Conflict' ? exists() : error
    })
    const stream = view.streamMetadata(name)
    const described = {
      numPartitions: partitions,
      replicationFactor: brokers.replicas.length,
      configs: describedConfigs(
        stream?.effectiveRetention ? effectiveConfigsOf(stream, host.cluster.otherVoters) : configs,
      ),
    }
    return { ...described, topicId: stream && topicIdOf(context, stream) }
  }
  const results = await forEachName(topics, create, { ...translation, Conflict: Code.topicAlreadyExists })
  return { topics: results }
}

/**
 * Returns the requested number of partitions, or undefined for the default. Any valid replication factor and replica
 * assignment is accepted and ignored, because every node has every partition.
 */
function partitionsOf(topic: Request<'CreateTopics'>['topics'][number]): number | undefined {
  const { numPartitions, replicationFactor, assignments } = topic
  if (assignments.length > 0 && (numPartitions !== -1 || replicationFactor !== -1)) {
    throw new KafkaError(
      Code.invalidRequest,
      'with an assignment, the partitions and the replication factor must be -1',
    )
  }
  const numbers = assignments.map(({ partitionIndex }) => partitionIndex).sort((a, b) => a - b)
  if (numbers.some((number, i) => number !== i)) {
    throw new KafkaError(Code.invalidReplicaAssignment, 'the partitions must be numbered from 0 without gaps')
  }
  if (replicationFactor < 1 && replicationFactor !== -1) {
    throw new KafkaError(Code.invalidReplicationFactor, 'the replication factor must be above 0, or -1 for the default')
  }
  const partitions = assignments.length || numPartitions
  return partitions === -1 ? undefined : checkedPartitions(partitions)
}

function checkedPartitions(partitions: number): number {
  if (partitions >= 1 && partitions <= limits.partitionsMax) return partitions
  throw new KafkaError(Code.invalidPartitions, `the number of partitions must be from 1 to ${limits.partitionsMax}`)
}

export const createPartitions: Handler<'CreatePartitions'> = async ({ topics, validateOnly }, context) => {
  const grow = async ({ name, count, assignments }: (typeof topics)[number]) => {
    await context.catchUp()
    const stream = await findStream(context, name)
    if (count <= stream.partitions) {
      throw new KafkaError(Code.invalidPartitions, `the topic has ${counted(stream.partitions, 'partition')} already`)
    }
    if (assignments !== null && assignments.length !== count - stream.partitions) {
      throw new KafkaError(Code.invalidReplicaAssignment, 'there must be one assignment for each new partition')
    }
    const command = { type: 'growStream', stream: stream.name, partitions: checkedPartitions(count) } as const
    await context.raw.command({ ...command, validateOnly })
    return {}
  }
  const work: typeof grow = (topic) => audited(context, topic.name, grow(topic))
  return { results: await forEachName(topics, work, { ...translation, Conflict: Code.invalidPartitions }) }
}

export const deleteTopics: Handler<'DeleteTopics'> = async ({ topics, topicNames }, context) => {
  const findById = topicFinder(context)
  const remove = async ({ name, topicId }: { readonly name: string | null; readonly topicId: string }) => {
    if ((name === null) === (topicId === NO_UUID))
      throw new KafkaError(Code.invalidRequest, 'name either a topic or its id')
    await context.catchUp()
    const topic = name ?? (await findById(topicId))[0]
    const stream = await findStream(context, topic)
    if (stream.name === VALUE_STORE) throw new KafkaError(Code.policyViolation, VALUE_STORE_IS_RESERVED)
    await context.raw.command({ type: 'deleteStream', stream: stream.name })
    return { name: topic, topicId: topicIdOf(context, stream) }
  }
  const requested = [...topics, ...topicNames.map((name) => ({ name, topicId: NO_UUID }))]
  const answers = withRepeats(requested, ({ name, topicId }) => `${topicId} ${name}`).map(
    async ([each, isRepeated]) => {
      const work = () => audited(context, each.name ?? each.topicId, remove(each))
      return { ...each, ...(isRepeated ? NAMED_TWICE : await attempt(work, translation)) }
    },
  )
  return { responses: await Promise.all(answers) }
}

export const deleteRecords: Handler<'DeleteRecords'> = async ({ topics }, context) => {
  const trim = async (topic: string, partition: number, offset: number) => {
    const stream = await findStream(context, topic, partition)
    if (!listOf(configOf(configsOf(stream), 'cleanup.policy')).includes('delete')) {
      throw new KafkaError(Code.policyViolation, "the topic's cleanup.policy does not include delete")
    }
    const below = offset === -1 ? {} : { offset }
    const { first } = await context.raw.command({ type: 'trimStream', stream: stream.name, partition, ...below })
    return { lowWatermark: first as number }
  }
  const requested = topics.map(({ name, partitions }) => [name, partitions] as const)
  const answers = distinctPartitions(requested, (each) => each.partitionIndex).map(async ([name, partitions]) => {
    const trimming = partitions.map(async ({ partitionIndex, offset }) => {
      const result = await attempt(() => audited(context, name, trim(name, partitionIndex, offset)), {
        ...translation,
        OffsetGone: Code.offsetOutOfRange,
      })
      return { partitionIndex, lowWatermark: -1, ...result }
    })
    return { name, partitions: await Promise.all(trimming) }
  })
  return { topics: await Promise.all(answers) }
}

/** A name that occurs twice is not served, and gets a single error. */
async function forEachName<Item extends { readonly name: string }, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
  codes: Translation,
): Promise<({ readonly name: string } & (Result | Failure))[]> {
  const distinct = withRepeats(items, ({ name }) => name)
  const results = []
  for (let first = 0; first < distinct.length; first += TOPICS_AT_ONCE) {
    const answers = distinct.slice(first, first + TOPICS_AT_ONCE).map(async ([item, isRepeated]) => {
      return { name: item.name, ...(isRepeated ? NAMED_TWICE : await attempt(() => work(item), codes)) }
    })
    results.push(...(await Promise.all(answers)))
  }
  return results
}
