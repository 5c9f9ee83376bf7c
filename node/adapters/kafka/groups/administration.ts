/** The requests that list, describe and delete groups. A user sees only the groups that it may read or configure. */
import { isClassic, type KafkaGroupState, type KafkaGroupView } from '../../../../wire/model/consumer-group.ts'
import { electAssignor, type PartitionId } from '../../../../wire/model/kafka/group-assignment.ts'
import { decodeName } from '../../../../wire/model/name-escape.ts'
import { bitsOf, Operation } from '../acl-operations.ts'
import { attempt, Code, KafkaError } from '../errors.ts'
import { audited } from '../reporting.ts'
import type { Handler, RequestContext } from '../request-context.ts'
import { mapInSlices } from '../slices.ts'
import { listedGroups } from '../stand-ins.ts'
import { topicIdOf, visibleTopics } from '../topics/names.ts'
import { partitionsByStream } from './assignments.ts'
import { codeOf, currentGroup, groupErrors, groupNameOf, send } from './commands.ts'
import { metadataOf } from './members.ts'

const stateNames: Readonly<Record<KafkaGroupState, string>> = {
  empty: 'Empty',
  joining: 'PreparingRebalance',
  syncing: 'CompletingRebalance',
  stable: 'Stable',
  assigning: 'Assigning',
  reconciling: 'Reconciling',
}
/** The epoch with which Kafka describes a static member that has left temporarily. */
const AWAY_EPOCH = -2
/** Earlier versions of DescribeGroups describe an unknown group as dead, without an error (KIP-1043). */
const NOT_FOUND_FROM_VERSION = 6

/**
 * Clients ask every broker, and some do not remove duplicates. So a node lists only the groups whose coordinator has
 * the node's address. Behind a load balancer all nodes share one address, so each lists all groups.
 */
export const listGroups: Handler<'ListGroups'> = ({ statesFilter, typesFilter }, context) =>
  attempt(async () => {
    const { view } = context
    await context.catchUp()
    const [hasState, hasType] = [filterOf(statesFilter), filterOf(typesFilter)]
    const coordinates = listedGroups(context)
    const groups = view.consumerGroups().flatMap(({ name, protocolType, state, assignment }) => {
      const [groupId, groupState] = [decodeName(name), stateNames[state]]
      const groupType = assignment === undefined ? 'classic' : 'consumer'
      const isWanted = hasState(groupState) && hasType(groupType)
      return isWanted && coordinates(groupId) ? { groupId, protocolType, groupState, groupType } : []
    })
    return { groups }
  }, groupErrors)

export const describeGroups: Handler<'DescribeGroups'> = async (request, context) => {
  const describe = async (groupId: string) => {
    const group = groupNameOf(groupId) === undefined ? undefined : await currentGroup(context, groupId)
    const authorizedOperations = request.includeAuthorizedOperations ? operationsOn(context, groupId) : undefined
    // As in Kafka, DescribeGroups describes only classic groups, which are those without the field `assignment`.
    if (group !== undefined && group.assignment === undefined) return { ...descriptionOf(group), authorizedOperations }
    if (context.version < NOT_FOUND_FROM_VERSION) return { groupState: 'Dead', authorizedOperations }
    const errorMessage = group === undefined ? 'there is no such group' : 'the group is not a classic group'
    return { groupState: 'Dead', errorCode: Code.groupIdNotFound, errorMessage }
  }
  const described = [...new Set(request.groups)].map(async (groupId) => {
    return { groupId, ...(await attempt(() => describe(groupId), groupErrors)) }
  })
  return { groups: await Promise.all(described) }
}

export const consumerGroupDescribe: Handler<'ConsumerGroupDescribe'> = async (request, context) => {
  let topics: Map<number, Topic> | undefined
  const describe = async (groupId: string) => {
    const group = await currentGroup(context, groupId)
    // After GROUP_ID_NOT_FOUND, clients ask again with DescribeGroups, which describes classic groups.
    if (group?.assignment === undefined)
      throw new KafkaError(Code.groupIdNotFound, 'there is no such group of the type consumer')
    if ([...group.assignment.streams.keys()].some((name) => !context.view.allows('streamMetadata', name))) {
      throw new KafkaError(
        Code.topicAuthorizationFailed,
        "the user lacks the permission 'read', 'write' or 'configure' for a topic of the group",
      )
    }
    topics ??= new Map(
      visibleTopics(context).map(([topicName, stream]) => [
        stream.id,
        { topicName, topicId: topicIdOf(context, stream) },
      ]),
    )
    const authorizedOperations = request.includeAuthorizedOperations ? operationsOn(context, groupId) : undefined
    return { ...assignmentsOf(group, topics), authorizedOperations }
  }
  const groups = await mapInSlices(
    [...new Set(request.groupIds)],
    async (groupId) => ({ groupId, ...(await attempt(() => describe(groupId), groupErrors)) }),
    (groupId) => context.view.consumerGroup(groupNameOf(groupId) ?? '')?.assignment?.owned.size ?? 1,
  )
  return { groups }
}

export const deleteGroups: Handler<'DeleteGroups'> = async ({ groupsNames }, context) => {
  const errors = { ...groupErrors, NotFound: Code.groupIdNotFound, Precondition: Code.nonEmptyGroup }
  const remove = async (groupId: string) => {
    // Send a command only for a group that exists. This bounds the number of commands that one request can cause.
    const group = await currentGroup(context, groupId, 'configure', Code.groupIdNotFound)
    if (group === undefined) throw new KafkaError(Code.groupIdNotFound, 'there is no such group')
    await send(context, { type: 'deleteConsumerGroup', group: group.name })
  }
  const results = [...new Set(groupsNames)].map(async (groupId) => {
    return { groupId, errorCode: await codeOf(() => audited(context, groupId, remove(groupId)), errors) }
  })
  return { results: await Promise.all(results) }
}

function filterOf(names: readonly string[]): (name: string) => boolean {
  const wanted = new Set(names.map((name) => name.trim().toLowerCase()))
  return (name) => wanted.size === 0 || wanted.has(name.toLowerCase())
}

function operationsOn(context: RequestContext, groupId: string): number {
  const deletes = context.may('configure group', groupNameOf(groupId)) ? [Operation.delete] : []
  return bitsOf([Operation.read, Operation.describe, ...deletes])
}

type Topic = { readonly topicName: string; readonly topicId: string }

/** Describes a group of the type `consumer` (KIP-848). `topics` maps stream ids to topics. */
function assignmentsOf(group: KafkaGroupView, topics: ReadonlyMap<number, Topic>) {
  const listed = (ids: Iterable<PartitionId>) => ({
    topicPartitions: [...partitionsByStream(ids)].flatMap(([id, partitions]) =>
      topics.has(id) ? { ...topics.get(id), partitions } : [],
    ),
  })
  const members = [...group.members.values()].map((member) => {
    const { epoch, isAway, rack, subscription, assigned, revoking, target } = member.membership!
    return {
      memberId: member.id,
      instanceId: member.instance,
      rackId: rack || null,
      memberEpoch: isAway ? AWAY_EPOCH : epoch,
      clientId: member.client,
      clientHost: `/${member.host}`,
      subscribedTopicNames: subscription.topics,
      subscribedTopicRegex: subscription.regex,
      assignment: listed([...assigned.keys(), ...revoking.keys()]),
      targetAssignment: listed(target),
      memberType: isClassic(member) ? 0 : 1,
    }
  })
  const epochs = { groupEpoch: group.generation, assignmentEpoch: group.assignment!.epoch }
  return {
    groupState: stateNames[group.state],
    ...epochs,
    assignorName: electAssignor(group.members.values()),
    members,
  }
}

/** Describes a classic group. Protocol, metadata and assignments are included only while the group is stable. */
function descriptionOf(group: KafkaGroupView) {
  const isStable = group.state === 'stable'
  const members = [...group.members.values()].map((member) => ({
    memberId: member.id,
    groupInstanceId: member.instance,
    clientId: member.client,
    clientHost: `/${member.host}`,
    ...(isStable && {
      memberMetadata: metadataOf(group, member),
      memberAssignment: Buffer.from(member.assignment, 'base64'),
    }),
  }))
  const { protocolType, protocol } = group
  return { groupState: stateNames[group.state], protocolType, protocolData: isStable ? protocol : '', members }
}
