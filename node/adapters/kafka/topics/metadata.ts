/** Metadata, DescribeCluster and FindCoordinator: the brokers, the topics, and where clients should send their requests. */

import { MeshError } from '../../../../wire/errors.ts'
import { VALUE_STORE } from '../../../../wire/model/names.ts'
import { mayManage } from '../../../../wire/model/permissions/decisions.ts'
import type { StreamMetadata } from '../../../../wire/model/stream.ts'
import { bitsOf, Operation } from '../acl-operations.ts'
import { type Broker, brokerFor, type ReplicaNode } from '../brokers.ts'
import { NO_UUID } from '../codec/types.ts'
import { attempt, Code } from '../errors.ts'
import type { Handler, RequestContext } from '../request-context.ts'
import { mapInSlices } from '../slices.ts'
import { standInsFor } from '../stand-ins.ts'
import { type CreateTopic, checkNoQueue, joinAtFirstUse, topicCreator } from './administration.ts'
import {
  checkVisible,
  INTERNAL_TOPICS,
  isListed,
  mayProduce,
  permittedName,
  topicFinder,
  topicIdOf,
  unknownTopic,
  visibleTopics,
} from './names.ts'

const GROUP_KEY = 0
const TRANSACTION_KEY = 1
const BROKER_ENDPOINTS = 1

export const metadata: Handler<'Metadata'> = async (request, context) => {
  const { version, host } = context
  const isAll = request.topics === null || (version === 0 && request.topics.length === 0)
  const mayCreate = request.allowAutoTopicCreation && host.options.autoCreateTopics !== false
  const requested = isAll ? [] : [...new Map(request.topics!.map((each) => [each.name || each.topicId, each])).values()]
  // Catch up before listing all topics. A replica that lags could omit a topic that the client has just created, or
  // list one that it has deleted.
  if (isAll) await context.catchUp().catch(() => {})
  const [findById, create] = [topicFinder(context), mayCreate ? topicCreator(context) : undefined]
  const found = isAll
    ? visibleTopics(context).filter(([, { name }]) => isListed(name))
    : await mapInSlices(requested, (each) => findTopic(context, each, findById, create))
  const brokers = await liveBrokers(context)
  const [{ replicas }, standIns] = [context.brokers, standInsFor(context)]
  const describe = (each: (typeof found)[number]) => {
    if ('errorCode' in each) return each
    const [name, stream] = each
    const operations = request.includeTopicAuthorizedOperations ? topicOperations(context, stream) : undefined
    const partitions = partitionsOf(stream, brokers, replicas)
    return { name, topicId: topicIdOf(context, stream), partitions, topicAuthorizedOperations: operations }
  }
  const topics = await mapInSlices(found, describe, (each) => ('errorCode' in each ? 1 : 1 + each[1].partitions))
  const clusterAuthorizedOperations = request.includeClusterAuthorizedOperations
    ? clusterOperations(context)
    : undefined
  return { ...clusterOf(context, brokers), brokers: [...brokers, ...standIns], topics, clusterAuthorizedOperations }
}

export const describeCluster: Handler<'DescribeCluster'> = async (request, context) => {
  if (request.endpointType !== BROKER_ENDPOINTS) {
    return { errorCode: Code.mismatchedEndpointType, errorMessage: 'the cluster has only brokers' }
  }
  const brokers = await liveBrokers(context)
  return {
    ...clusterOf(context, brokers),
    brokers: brokers.map((broker) => ({ ...broker, brokerId: broker.nodeId })),
    clusterAuthorizedOperations: request.includeClusterAuthorizedOperations ? clusterOperations(context) : undefined,
  }
}

export const findCoordinator: Handler<'FindCoordinator'> = async ({ key, keyType, coordinatorKeys }, context) => {
  const brokers = await liveBrokers(context)
  const find = (each: string) => {
    const isKnown = keyType === GROUP_KEY || keyType === TRANSACTION_KEY
    const broker = isKnown ? brokerFor(brokers, each) : undefined
    const failure = isKnown
      ? { errorCode: Code.coordinatorNotAvailable, errorMessage: 'no broker is ready' }
      : { errorCode: Code.unsupportedVersion, errorMessage: 'meshmq has no share groups' }
    return { key: each, ...(broker ?? { ...failure, nodeId: -1, port: -1 }) }
  }
  return { ...find(key), coordinators: coordinatorKeys.map(find) }
}

/** Waits until there is a live broker, because a client gives up on a cluster without brokers. */
async function liveBrokers({ brokers, signal }: RequestContext): Promise<Broker[]> {
  if (brokers.live.length === 0) await brokers.registered(signal)
  return brokers.live
}

async function findTopic(
  context: RequestContext,
  requested: { name: string | null; topicId: string },
  findById: ReturnType<typeof topicFinder>,
  create: CreateTopic | undefined,
) {
  const { name, topicId } = requested
  const find = async () => {
    if (topicId !== NO_UUID && !name) return await findById(topicId)
    return [name ?? '', await streamNamed(context, name ?? '', create)] as const
  }
  const found = await attempt(find, {
    Forbidden: Code.topicAuthorizationFailed,
    Precondition: Code.invalidTopic,
    LimitExceeded: Code.policyViolation,
    otherwise: Code.leaderNotAvailable,
  })
  return 'errorCode' in found ? { ...requested, ...found } : found
}

async function streamNamed(
  context: RequestContext,
  topic: string,
  create: CreateTopic | undefined,
): Promise<StreamMetadata> {
  const { view } = context
  const name = permittedName(context, topic, Code.invalidTopic)
  await context.catchUp().catch((error: unknown) => {
    if (view.streamMetadata(name) === undefined) throw error
  })
  // Check the permission for the topic again, since the user may have lost it while the replica caught up.
  checkVisible(context, name)
  // A consumer of Redis's keys gets an error that it retries, since the first key creates their store.
  if (create !== undefined && view.streamMetadata(name) === undefined && name !== VALUE_STORE) {
    checkNoQueue(context, name)
    await create(name, { configs: {} }).catch((error: unknown) => {
      if (error instanceof MeshError && error.code === 'Conflict') return
      // Log why the topic was not created, because the Metadata response has no field for the reason.
      context.warn('cannot create a topic at its first use', { topic, error: (error as Error).message })
      throw error
    })
  }
  if (create !== undefined) await joinAtFirstUse(context, name)
  const stream = view.streamMetadata(name)
  if (stream === undefined) throw unknownTopic(context, topic)
  if (INTERNAL_TOPICS.includes(name))
    context.warn("a topic is named like an internal topic of Kafka, but lacks the cluster's state; delete it", {
      topic,
    })
  return stream
}

function clusterOf({ host }: RequestContext, brokers: readonly Broker[]) {
  return { clusterId: host.cluster.id, controllerId: brokerFor(brokers, '')?.nodeId }
}

/** Every node is a replica of every partition, even while it is down, so that monitoring sees it as out of sync. */
function partitionsOf(
  { name, partitions }: StreamMetadata,
  brokers: readonly Broker[],
  replicas: readonly ReplicaNode[],
) {
  const all = replicas.map(({ nodeId }) => nodeId)
  const inSync = replicas.flatMap(({ nodeId, isLive }) => (isLive ? nodeId : []))
  // Clients avoid replicas that are listed as offline. Nodes behind one load balancer share a broker id, so an id is
  // listed as offline only if no running node serves it.
  const offlineReplicas = all.filter((id) => !inSync.includes(id) && !brokers.some(({ nodeId }) => nodeId === id))
  return Array.from({ length: partitions }, (_, partitionIndex) => {
    const leaderId = brokerFor(brokers, `${name} ${partitionIndex}`)?.nodeId
    if (leaderId === undefined) return { partitionIndex, errorCode: Code.leaderNotAvailable, leaderId: -1 }
    // The leader is listed first, since Kafka treats the first replica as the preferred leader.
    const leaderFirst = (ids: number[]) => ids.toSorted((a, b) => Number(b === leaderId) - Number(a === leaderId))
    return { partitionIndex, leaderId, replicaNodes: leaderFirst(all), isrNodes: leaderFirst(inSync), offlineReplicas }
  })
}

function topicOperations(context: RequestContext, { name }: StreamMetadata): number {
  const { may } = context
  const { read, write, create, alter, describe, configs, alterConfigs } = Operation
  return bitsOf([
    describe,
    configs,
    ...(may('read stream', name) ? [read] : []),
    ...(mayProduce(context, name) ? [write] : []),
    ...(may('configure new-stream', name) ? [create] : []),
    ...(mayManage(may, 'configure stream', name) ? [alter, alterConfigs] : []),
    ...(mayManage(may, 'delete stream', name) ? [Operation.delete] : []),
  ])
}

function clusterOperations({ may }: RequestContext): number {
  const { create, describe, configs, idempotentWrite } = Operation
  const more = [...(may('write') ? [idempotentWrite] : []), ...(may('configure new-stream', '#') ? [create] : [])]
  return bitsOf([describe, configs, ...more])
}
