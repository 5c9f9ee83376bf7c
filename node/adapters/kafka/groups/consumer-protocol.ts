/**
 * ConsumerGroupHeartbeat (KIP-848, ADR 51). A heartbeat is answered from the replica, and needs a log entry only if it
 * changes the group.
 */

import { randomUUID } from 'node:crypto'
import { MeshError } from '../../../../wire/errors.ts'
import { limits } from '../../../../wire/limits.ts'
import {
  HEARTBEAT_REPORT_MS,
  heartbeatRejection,
  type KafkaGroupView,
  type MemberIdentity,
} from '../../../../wire/model/consumer-group.ts'
import {
  ASSIGNORS,
  freePartitions,
  isReconciled,
  isSameList,
  type MembershipView,
  type PartitionId,
  partitionIdOf,
  type SubscriptionView,
  sortedSet,
} from '../../../../wire/model/kafka/group-assignment.ts'
import type { Request, Response } from '../codec/types.ts'
import { attempt, Code, KafkaError, type Translation } from '../errors.ts'
import { refusal } from '../reporting.ts'
import type { Handler, RequestContext } from '../request-context.ts'
import { streamIdIn, streamNameOf } from '../topics/names.ts'
import { assignedTopics } from './assignments.ts'
import { currentGroup, groupErrors, permittedGroup, send, shortened } from './commands.ts'
import {
  outdatedSubscription,
  type ResolvedSubscription,
  reportOmittedPartitions,
  resolveSubscription,
} from './subscriptions.ts'

type Heartbeat = Request<'ConsumerGroupHeartbeat'>
type Answer = Response<'ConsumerGroupHeartbeat'>

/** The member epochs with a special meaning in a request. */
const [JOIN, LEAVE, LEAVE_TEMPORARILY] = [0, -1, -2]
/** From this version on, the client generates its member id. */
const OWN_ID_FROM = 1
/** Kafka's default of `group.consumer.session.timeout.ms`. It results in Kafka's default heartbeat interval of 5 s. */
const SESSION_MS = 45_000
const INTERVAL_MS_MAX = 5_000
const HEARTBEATS_PER_SESSION = 6
/** The heartbeat interval of a member that is revoking partitions or waiting for some. */
const RECONCILING_INTERVAL_MS = 500
/** The most group members on one connection. A client has only one, but a proxy may carry those of several clients. */
const MEMBERS_PER_CONNECTION_MAX = 16

const heartbeatErrors: Translation = {
  ...groupErrors,
  StaleGeneration: Code.fencedMemberEpoch,
  Precondition: Code.unreleasedInstanceId,
  InconsistentProtocol: Code.groupIdNotFound,
  Rebalancing: Code.coordinatorLoadInProgress,
  PayloadTooLarge: Code.invalidRequest,
  Unsupported: Code.unsupportedVersion,
}

/**
 * The last heartbeat response that a group member got on this connection. A heartbeat omits the partitions if they have
 * not changed since the previous heartbeat. Relying on that is safe only within one connection, where the order of the
 * heartbeats is known.
 */
interface LastAnswer {
  readonly epoch: number
  readonly assigned: readonly PartitionId[]
  /**
   * The member's subscription at the time of this response. The copy in the replicated group can be reverted by a
   * delayed heartbeat, but this copy cannot.
   */
  readonly subscription: SubscriptionView
  /**
   * The partitions that the client may be consuming: those in its last report of owned partitions, plus those assigned
   * in later responses. Undefined if the client has not reported any list yet.
   */
  readonly mayConsume: ReadonlySet<PartitionId> | undefined
}

/** The last heartbeat response to each member: by the connection's session, and then by group and member id. */
const lastAnswers = new WeakMap<object, Map<string, LastAnswer>>()

export const consumerGroupHeartbeat: Handler<'ConsumerGroupHeartbeat'> = async (request, context) => ({
  memberId: null,
  ...(await attempt(() => serve(request, context), heartbeatErrors)),
})

async function serve(request: Heartbeat, context: RequestContext): Promise<Answer> {
  const name = permittedGroup(context, request.groupId, 'read', Code.invalidRequest)
  checkRequest(request, context)
  const { memberEpoch: epoch } = request
  const identity = { group: name, member: request.memberId || randomUUID(), instance: request.instanceId ?? undefined }
  // A node that is cut off from the others must not confirm an assignment, so every heartbeat waits for a ReadIndex.
  await currentGroup(context, request.groupId)
  const answers = lastAnswers.getOrInsertComputed(context.raw, () => new Map())
  const key = `${name} ${identity.member}`
  if (epoch < JOIN) return await leave(request, context, identity, answers.get(key))

  const last = answers.get(key)?.epoch === epoch ? answers.get(key) : undefined
  const mayConsume = await reconcile(request, context, identity, last)
  const { group, member, membership } = findMember(context, identity, JOIN)
  context.host.coordinator.hear(member.number)
  // The response may omit some partitions that the member still owns. Remember only the listed ones as sent.
  const topicPartitions = assignedTopics(context, group.assignment!, membership.assigned.keys())
  const assigned = partitionIdsIn(topicPartitions)
  const retained = [...(mayConsume ?? [])].filter((id) => owns(membership, id))
  answers.delete(key)
  if (answers.size === MEMBERS_PER_CONNECTION_MAX) answers.delete(answers.keys().next().value!)
  answers.set(key, {
    epoch: membership.epoch,
    subscription: membership.subscription,
    assigned,
    mayConsume: mayConsume && new Set([...assigned, ...retained]),
  })
  // Omit the assignment if the client already has it. After an error or a timeout, the client sends a full heartbeat
  // (with `rebalanceTimeoutMs`), and then gets the assignment again.
  const isKnown = last !== undefined && request.rebalanceTimeoutMs < 0 && isSameList(last.assigned, assigned)
  const intervalMs = isReconciled(membership, group.generation) ? INTERVAL_MS_MAX : RECONCILING_INTERVAL_MS
  return {
    memberId: member.id,
    memberEpoch: membership.epoch,
    heartbeatIntervalMs: Math.min(intervalMs, Math.floor(sessionMsOf(context) / HEARTBEATS_PER_SESSION)),
    assignment: isKnown ? null : { topicPartitions },
  }
}

/** Sends the heartbeat to the cluster if it changes anything. Resolves with the partitions that the client may consume. */
async function reconcile(
  request: Heartbeat,
  context: RequestContext,
  identity: MemberIdentity,
  last: LastAnswer | undefined,
): Promise<ReadonlySet<PartitionId> | undefined> {
  const { memberEpoch: epoch, rebalanceTimeoutMs: timeoutMs } = request
  const command = {
    ...({ type: 'reconcileGroupMember', ...identity, epoch, client: shortened(context.clientId) } as const),
    host: context.address,
    // Nodes report heartbeats to the state machine only at intervals, so extend the timeout by one interval.
    sessionTimeoutMs: sessionMsOf(context) + HEARTBEAT_REPORT_MS,
    rebalanceTimeoutMs: timeoutMs < 0 ? undefined : Math.min(Math.max(1, timeoutMs), limits.delayMsMax),
    rack: request.rackId ?? undefined,
    assignor: ASSIGNORS.find((each) => each === request.serverAssignor),
    subscription: await changedSubscription(request, context, identity, last),
  }
  if (epoch === JOIN) {
    await send(context, command)
    return new Set()
  }
  const { group, member, membership } = findMember(context, identity, epoch)
  const mayConsume = request.topicPartitions === null ? last?.mayConsume : reportedBy(request, membership)
  const hasRevoked =
    epoch === membership.epoch && [...membership.revoking.keys()].every((id) => mayConsume?.has(id) === false)
  const isChanged =
    command.subscription !== undefined ||
    (command.rebalanceTimeoutMs ?? member.rebalanceTimeoutMs) !== member.rebalanceTimeoutMs ||
    (command.rack ?? membership.rack) !== membership.rack ||
    (command.assignor ?? membership.assignor) !== membership.assignor
  if (isChanged || canAdvance(group, membership, hasRevoked)) await send(context, { ...command, hasRevoked })
  if (command.subscription !== undefined) {
    const applied = findMember(context, identity)
    reportOmittedPartitions(context, applied.group, applied.membership.subscription)
  }
  return mayConsume
}

function canAdvance(group: KafkaGroupView, membership: MembershipView, hasRevoked: boolean): boolean {
  if (membership.revoking.size > 0) return hasRevoked || group.state === 'assigning'
  return membership.epoch !== group.generation || freePartitions(group.assignment!, membership).length > 0
}

/** Returns the member's subscription with its matching streams, or undefined if the group's copy is up to date. */
async function changedSubscription(
  { memberEpoch, subscribedTopicNames: names, subscribedTopicRegex }: Heartbeat,
  context: RequestContext,
  identity: MemberIdentity,
  last: LastAnswer | undefined,
): Promise<ResolvedSubscription | undefined> {
  const found = memberEpoch === JOIN ? undefined : findMember(context, identity, memberEpoch)
  const known = found?.membership.subscription
  const previous = last?.subscription ?? known
  const topics = names === null ? (previous?.topics ?? []) : sortedSet(names)
  const regex = subscribedTopicRegex ?? previous?.regex ?? ''
  return known?.regex === regex && isSameList(known.topics, topics)
    ? await outdatedSubscription(context, found!.group.assignment!, known)
    : await resolveSubscription(context, { topics, regex })
}

/**
 * Returns the partitions that the heartbeat lists and that the member really owns. Throws KafkaError if the heartbeat
 * has an outdated epoch and lists a partition that the member does not own.
 */
function reportedBy(request: Heartbeat, membership: MembershipView): Set<PartitionId> {
  const listed = partitionIdsIn(request.topicPartitions!)
  const reported = listed.filter((id) => owns(membership, id))
  if (request.memberEpoch === membership.epoch || reported.length === listed.length) return new Set(reported)
  throw new KafkaError(Code.fencedMemberEpoch, 'the member has an earlier epoch, and partitions that it no longer owns')
}

function partitionIdsIn(topics: NonNullable<Heartbeat['topicPartitions']>): PartitionId[] {
  return topics.flatMap(({ topicId, partitions }) => partitions.map((each) => partitionIdOf(streamIdIn(topicId), each)))
}

function owns({ assigned, revoking }: MembershipView, id: PartitionId): boolean {
  return assigned.has(id) || revoking.has(id)
}

async function leave(
  { memberId, memberEpoch }: Heartbeat,
  context: RequestContext,
  identity: MemberIdentity,
  last: LastAnswer | undefined,
): Promise<Answer> {
  const { membership } = findMember(context, identity)
  const [{ epoch }, isTemporary] = [last ?? membership, memberEpoch === LEAVE_TEMPORARILY]
  await send(context, { type: 'releaseGroupMember', ...identity, epoch, isTemporary })
  return { memberId, memberEpoch }
}

/** Throws MeshError unless the replica has this member. The result is valid only until the next `await`. */
function findMember({ view }: RequestContext, identity: MemberIdentity, epoch?: number) {
  const group = view.consumerGroup(identity.group)
  const rejection = heartbeatRejection(group, identity, epoch)
  if (rejection !== undefined) throw new MeshError(rejection.code, rejection.message)
  const member = group!.members.get(identity.member)!
  return { group: group!, member, membership: member.membership! }
}

function sessionMsOf({ host }: RequestContext): number {
  return host.options.consumerSessionTimeoutMs ?? SESSION_MS
}

/** Throws KafkaError if the request is invalid whatever the state of the group, or names a forbidden topic. */
function checkRequest(request: Heartbeat, context: RequestContext): void {
  const problem = problemOf(request, context.version)
  if (problem !== undefined) throw new KafkaError(Code.invalidRequest, problem)
  if (request.serverAssignor !== null && !ASSIGNORS.some((each) => each === request.serverAssignor)) {
    throw new KafkaError(Code.unsupportedAssignor, `group.remote.assignor must be ${ASSIGNORS.join(' or ')}`)
  }
  for (const topic of request.memberEpoch < JOIN ? [] : (request.subscribedTopicNames ?? [])) {
    const stream = streamNameOf(topic)
    if (stream === undefined || context.may('read stream', stream)) continue
    throw refusal(context, Code.topicAuthorizationFailed, 'read', stream)
  }
}

function problemOf(request: Heartbeat, version: number): string | undefined {
  const { memberEpoch: epoch, instanceId } = request
  if (request.memberId === '' && (version >= OWN_ID_FROM || epoch !== JOIN)) return 'the member id is empty'
  if (instanceId === '' || request.rackId === '') return 'the instance id or the rack id is empty'
  if (epoch < LEAVE_TEMPORARILY) return 'the member epoch is below -2'
  if (epoch < LEAVE && instanceId === null) return 'only a static member can leave temporarily'
  if (epoch !== JOIN) return undefined
  if (request.rebalanceTimeoutMs < 0) return 'a member that joins must have a rebalance timeout'
  if (request.topicPartitions?.length !== 0) return 'a member that joins must send an empty list of partitions'
  const isSubscribed = request.subscribedTopicNames !== null || request.subscribedTopicRegex !== null
  return isSubscribed ? undefined : 'a member that joins must name topics or a regular expression'
}
