/** ListGroups, DescribeGroups and DeleteGroups. A user sees only the groups that it may read or configure. */
import type { ConsumerGroupState, KafkaGroupView } from '../../../../wire/model/consumer-group.ts'
import { decodeName } from '../../../../wire/model/name-escape.ts'
import { bitsOf, Operation } from '../acl-operations.ts'
import { attempt, Code, KafkaError } from '../errors.ts'
import { audited } from '../reporting.ts'
import type { Handler } from '../request-context.ts'
import { codeOf, currentGroup, groupErrors, groupNameOf, send } from './commands.ts'
import { metadataOf } from './members.ts'

const stateNames: Readonly<Record<ConsumerGroupState, string>> = {
  empty: 'Empty',
  joining: 'PreparingRebalance',
  syncing: 'CompletingRebalance',
  stable: 'Stable',
}

/**
 * Clients query every broker, and not all of them remove duplicates. So a node lists only the groups that are coordinated
 * at its address. Behind a load balancer these are all groups.
 */
export const listGroups: Handler<'ListGroups'> = ({ statesFilter }, context) =>
  attempt(async () => {
    const { view, brokers } = context
    await context.catchUp()
    const states = new Set(statesFilter.map((state) => state.trim().toLowerCase()))
    const coordinates = brokers.ownSubjects()
    const groups = view.consumerGroups().flatMap(({ name, protocolType, state }) => {
      const [groupId, groupState] = [decodeName(name), stateNames[state]]
      const isWanted = states.size === 0 || states.has(groupState.toLowerCase())
      return isWanted && coordinates(groupId) ? { groupId, protocolType, groupState } : []
    })
    return { groups }
  }, groupErrors)

export const describeGroups: Handler<'DescribeGroups'> = async (request, context) => {
  const describe = async (groupId: string) => {
    const group = groupNameOf(groupId) === undefined ? undefined : await currentGroup(context, groupId)
    const deletes = context.may('configure group', groupNameOf(groupId)) ? [Operation.delete] : []
    const operations = bitsOf([Operation.read, Operation.describe, ...deletes])
    const authorizedOperations = request.includeAuthorizedOperations ? operations : undefined
    return { ...(group === undefined ? { groupState: 'Dead' } : descriptionOf(group)), authorizedOperations }
  }
  const described = [...new Set(request.groups)].map(async (groupId) => {
    return { groupId, ...(await attempt(() => describe(groupId), groupErrors)) }
  })
  return { groups: await Promise.all(described) }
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

/** Describes a group. Protocol, metadata and assignments are included only while the group is stable. */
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
