/**
 * JoinGroup, SyncGroup, Heartbeat and LeaveGroup. The rules are in the state machine (node/machine/kafka/), so any node
 * can serve any member.
 */
import { randomUUID } from 'node:crypto'
import { MeshError } from '../../../../wire/errors.ts'
import { limits } from '../../../../wire/limits.ts'
import {
  HEARTBEAT_REPORT_MS,
  type KafkaGroupView,
  type MemberIdentity,
  type MemberView,
  memberRejection,
} from '../../../../wire/model/consumer-group.ts'
import { freePartitions } from '../../../../wire/model/kafka/group-assignment.ts'
import { every, systemClock } from '../../../base/clock.ts'
import type { Request, Response } from '../codec/types.ts'
import { attempt, Code, KafkaError } from '../errors.ts'
import type { Handler, RequestContext } from '../request-context.ts'
import { classicAssignmentOf } from './assignments.ts'
import { codeOf, groupErrors, identityOf, permittedGroup, send, shortened } from './commands.ts'
import { outdatedSubscription } from './subscriptions.ts'

/** Kafka's defaults of group.min.session.timeout.ms and group.max.session.timeout.ms. */
const SESSION_MS_MIN = 6_000
const SESSION_MS_MAX = 30 * 60_000
/** From this version of JoinGroup on, a new dynamic member first gets its id, and then joins with it. */
const ID_FIRST_FROM = 4
const SKIP_ASSIGNMENT_FROM = 9
/** From this version on, SyncGroup must name the protocol and its type. */
const SYNC_PROTOCOL_FROM = 5
const LEAVE_LIST_FROM = 3

export const joinGroup: Handler<'JoinGroup'> = async (request, context) => ({
  memberId: request.memberId,
  protocolName: null,
  ...(await attempt(() => join(request, context), groupErrors)),
})

export const syncGroup: Handler<'SyncGroup'> = (request, context) =>
  attempt(async () => {
    if (context.version >= SYNC_PROTOCOL_FROM && (request.protocolType === null || request.protocolName === null)) {
      throw new KafkaError(Code.inconsistentGroupProtocol, 'the request names no protocol')
    }
    const identity = identityOf(context, request)
    const { generationId: generation } = request
    await send(context, {
      ...({ type: 'syncConsumerGroup', ...identity, generation } as const),
      protocolType: request.protocolType ?? undefined,
      protocol: request.protocolName ?? undefined,
      assignments: request.assignments.map((each) => ({
        member: each.memberId,
        assignment: each.assignment.toString('base64'),
      })),
    })
    return await waitAsMember(context, identity, (group, member) => {
      if (group.assignment !== undefined) {
        if (member.membership!.epoch !== generation) throw rebalancing()
        const assignment = classicAssignmentOf(group.assignment, member.membership!.assigned.keys())
        return { protocolType: group.protocolType, protocolName: request.protocolName, assignment }
      }
      if (group.state === 'joining' || group.generation !== generation) throw rebalancing()
      if (group.state !== 'stable') return undefined
      const assignment = Buffer.from(member.assignment, 'base64')
      return { protocolType: group.protocolType, protocolName: group.protocol, assignment }
    })
  }, groupErrors)

export const heartbeat: Handler<'Heartbeat'> = async (request, context) => {
  const { coordinator } = context.host
  const errorCode = await codeOf(async () => {
    const identity = identityOf(context, request)
    // The member may just have joined through another node, so catch up before rejecting it.
    if (memberRejection(context.view.consumerGroup(identity.group), identity, request.generationId))
      await context.catchUp()
    const [group, member] = findMember(context, identity, request.generationId)
    coordinator.hear(member.number)
    if (group.state === 'joining' || (await mustReconcile(context, group, member))) throw rebalancing()
  })
  return { errorCode }
}

export const leaveGroup: Handler<'LeaveGroup'> = (request, context) =>
  attempt(async () => {
    const group = permittedGroup(context, request.groupId)
    const leave = (member: string, instance: string | null) =>
      codeOf(() => send(context, { type: 'leaveConsumerGroup', group, member, instance: instance || undefined }))
    if (context.version < LEAVE_LIST_FROM) return { errorCode: await leave(request.memberId, null) }
    if (request.members.length > limits.membersPerConsumerGroupMax) return { errorCode: Code.invalidRequest }
    const members = await Promise.all(
      request.members.map(async (each) => ({ ...each, errorCode: await leave(each.memberId, each.groupInstanceId) })),
    )
    // Clients retry only on the response's top-level error code, so copy a member's retriable error there.
    const retriable: readonly Code[] = [Code.coordinatorNotAvailable, Code.coordinatorLoadInProgress]
    return { errorCode: members.find(({ errorCode }) => retriable.includes(errorCode))?.errorCode, members }
  }, groupErrors)

async function join(request: Request<'JoinGroup'>, context: RequestContext): Promise<Response<'JoinGroup'>> {
  const { version } = context
  const { sessionTimeoutMs, rebalanceTimeoutMs } = request
  const requested = identityOf(context, request)
  if (sessionTimeoutMs < SESSION_MS_MIN || sessionTimeoutMs > SESSION_MS_MAX) {
    return { errorCode: Code.invalidSessionTimeout }
  }
  const isNew = requested.member === ''
  const isPending = isNew && requested.instance === undefined && version >= ID_FIRST_FROM
  const client = shortened(context.clientId)
  const identity = isNew
    ? { ...requested, member: `${shortened(requested.instance ?? client)}-${randomUUID()}` }
    : requested
  const command = {
    ...({ type: 'joinConsumerGroup', ...identity, client, host: context.address } as const),
    // Nodes report heartbeats to the state machine only at intervals, so extend the timeout by one interval.
    sessionTimeoutMs: sessionTimeoutMs + HEARTBEAT_REPORT_MS,
    rebalanceTimeoutMs: Math.min(rebalanceTimeoutMs > 0 ? rebalanceTimeoutMs : sessionTimeoutMs, limits.delayMsMax),
    protocolType: request.protocolType,
    protocols: request.protocols.map(({ name, metadata }) => ({ name, metadata: metadata.toString('base64') })),
  }
  const previousLeader = context.view.consumerGroup(identity.group)?.leader ?? ''
  await send(context, { ...command, isNew, isPending })
  if (isPending) return { errorCode: Code.memberIdRequired, memberId: identity.member }
  for (;;) {
    const joined = await waitAsMember(context, identity, (group, member) => {
      if (member.isJoining) return undefined
      return group.state === 'joining' ? 'missed' : generationFor(group, member, version, previousLeader)
    })
    if (joined !== 'missed') return joined
    // The next rebalance began before this node saw the end of the last one. The client is still waiting for its
    // response, so join the new rebalance on its behalf.
    await send(context, command)
  }
}

/**
 * Whether a member must rejoin in order to give up or get partitions. This concerns members that use the classic
 * protocol in a group of the type `consumer`.
 */
async function mustReconcile(
  context: RequestContext,
  { assignment, generation }: KafkaGroupView,
  { membership, mustSync }: MemberView,
): Promise<boolean> {
  if (assignment === undefined || membership === undefined) return false
  if (mustSync || membership.epoch !== generation || membership.revoking.size > 0) return true
  if (freePartitions(assignment, membership).length > 0) return true
  // Check for new topics and partitions here, since a KIP-848 group has no leader member that would notice them.
  return (await outdatedSubscription(context, assignment, membership.subscription)) !== undefined
}

/** Builds the JoinGroup response. Only the leader gets the list of members. */
function generationFor(
  group: KafkaGroupView,
  { id: memberId, membership, protocols }: MemberView,
  version: number,
  previousLeader: string,
): Response<'JoinGroup'> {
  const { generation: generationId, protocolType, protocol: protocolName, leader } = group
  const answer = { generationId, protocolType, protocolName, leader, memberId }
  if (membership !== undefined) return { ...answer, generationId: membership.epoch, protocolName: protocols[0]!.name }
  if (leader !== memberId) return answer
  // The group's leader may be a static member that rejoins after a restart. If the group is stable, it accepts no new
  // assignments, so the leader must not compute any. Old versions of JoinGroup lack `skipAssignment`, so there the
  // response pretends that the client is not the leader.
  const skipAssignment = group.state === 'stable'
  if (skipAssignment && version < SKIP_ASSIGNMENT_FROM) {
    return { ...answer, leader: previousLeader === memberId ? '' : previousLeader }
  }
  const members = [...group.members.values()].map((each) => {
    return { memberId: each.id, groupInstanceId: each.instance, metadata: metadataOf(group, each) }
  })
  return { ...answer, skipAssignment, members }
}

export function metadataOf({ protocol }: KafkaGroupView, { protocols }: MemberView): Buffer {
  return Buffer.from(protocols.find(({ name }) => name === protocol)?.metadata ?? '', 'base64')
}

/**
 * Waits until `check` returns a value other than undefined, and resolves with that value. `check` runs now and after
 * each change of the group. Meanwhile this node reports heartbeats for the member, because the waiting connection
 * cannot send any. Rejects if the member is removed or the connection ends.
 */
async function waitAsMember<T>(
  context: RequestContext,
  identity: MemberIdentity,
  check: (group: KafkaGroupView, member: MemberView) => T | undefined,
): Promise<T> {
  const { signal, host } = context
  const [group, member] = findMember(context, identity)
  let result = check(group, member)
  if (result !== undefined) return result
  let wake = () => {}
  const onChange = () => wake()
  const unwatch = host.coordinator.watch(identity.group, onChange)
  const stopHearing = every(systemClock, HEARTBEAT_REPORT_MS, () => host.coordinator.hear(member.number))
  signal.addEventListener('abort', onChange)
  try {
    while (result === undefined) {
      if (signal.aborted) throw new KafkaError(Code.notCoordinator, 'the connection ends')
      await new Promise<void>((resolve) => {
        wake = resolve
      })
      // Look up the group and the member again, since installing a checkpoint replaces the replica's objects.
      result = check(...findMember(context, identity))
    }
    return result
  } finally {
    unwatch()
    stopHearing()
    signal.removeEventListener('abort', onChange)
  }
}

/** Throws MeshError unless the replica has this member. */
function findMember(
  context: RequestContext,
  identity: MemberIdentity,
  generation?: number,
): [KafkaGroupView, MemberView] {
  const group = context.view.consumerGroup(identity.group)
  const rejection = memberRejection(group, identity, generation)
  if (rejection !== undefined) throw new MeshError(rejection.code, rejection.message)
  return [group!, group!.members.get(identity.member)!]
}

function rebalancing(): KafkaError {
  return new KafkaError(Code.rebalanceInProgress, 'the member must join again')
}
