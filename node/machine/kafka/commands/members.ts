/** The state machine's side of Kafka's JoinGroup, SyncGroup and LeaveGroup requests. */
import { limits } from '../../../../wire/limits.ts'
import {
  type ClassicJoin,
  type MemberProtocol,
  memberRejection,
  unknownMemberRejection,
} from '../../../../wire/model/consumer-group.ts'
import { invalid, isIn } from '../../commands/result.ts'
import type { Fields, Value } from '../../entry/msgpack-reader.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { Rejection } from '../../state/outcomes.ts'
import type { Session, State } from '../../state/state.ts'
import { isInteger, isListOfMaps, isShortString, opaqueRejection, readIdentity } from '../rules/group-fields.ts'
import { addKafkaGroup, excessOfCharacters, excessOfMembers, memberUserOf } from '../rules/group-lifecycle.ts'
import { commonProtocols, electProtocol, finishChange, removeMembers, startRebalance } from '../rules/rebalance.ts'
import { charactersOf, type KafkaGroup, type Member } from '../state/groups.ts'
import { groupNamed, kafkaOf } from '../state/kafka.ts'
import { joinMixedGroup, syncMixedGroup } from './mixed-groups.ts'

export function joinGroup(context: ApplyContext, session: Session, fields: Fields): Rejection | undefined {
  const { state } = context
  const join = readJoin(state, session, fields)
  if ('code' in join) return join
  const known = groupNamed(state, join.group)
  if (known === undefined && !join.isNew) return memberRejection(known, join)
  const rejection = protocolRejection(state, known, join)
  if (rejection !== undefined) return rejection
  const isMixed = known?.assignment !== undefined && known.members.size > 0
  if (isMixed && !join.isPending) return joinMixedGroup(context, session, known, join)
  const isReserved = join.instance === undefined && known?.pending.has(join.member)
  return join.isNew || isReserved ? admit(context, session, known, join) : rejoin(context, known!, join)
}

export function syncGroup(context: ApplyContext, session: Session, fields: Fields): Rejection | undefined {
  const { state } = context
  const identity = readIdentity(state, session, fields)
  if ('code' in identity) return identity
  if (!isInteger(fields.generation)) return invalid('the generation is not a whole number')
  const assignments = readAssignments(state, fields.assignments)
  if ('code' in assignments) return assignments
  const group = groupNamed(state, identity.group)
  const rejection = memberRejection(group, identity, fields.generation)
  if (group === undefined || rejection !== undefined) return rejection
  if (group.assignment !== undefined) return syncMixedGroup(context, group, group.members.get(identity.member)!, fields)
  const { protocolType = group.protocolType, protocol = group.protocol } = fields
  if (protocolType !== group.protocolType || protocol !== group.protocol) {
    return { code: 'InconsistentProtocol', message: 'the consumer group uses another protocol' }
  }
  if (group.state === 'joining') return { code: 'Rebalancing', message: 'the member must join again' }
  if (group.state === 'syncing' && group.leader === identity.member) {
    const tooMuch = assignAll(context, group, assignments)
    if (tooMuch !== undefined) return tooMuch
  }
  const member = group.members.get(identity.member)!
  member.mustSync = false
  member.heardMs = state.timeMs
  return undefined
}

export function leaveGroup(context: ApplyContext, session: Session, fields: Fields): Rejection | undefined {
  const { state } = context
  const identity = readIdentity(state, session, fields)
  if ('code' in identity) return identity
  const { instance } = identity
  const group = groupNamed(state, identity.group)
  const id = identity.member || (group?.instances.get(instance ?? '')?.id ?? '')
  const pending = group?.pending.get(id)
  const rejection = pending === undefined ? unknownMemberRejection(group, { member: id, instance }) : undefined
  if (group === undefined || rejection !== undefined) return rejection
  removeMembers(state, group, [pending ?? group.members.get(id)!])
  finishChange(context, group)
  return undefined
}

/**
 * Adds a new member to a Kafka group, or with `isPending` only reserves its id (Kafka's MEMBER_ID_REQUIRED). The member
 * replaces the reservation of its id, or the static member with the same instance id.
 */
function admit(
  context: ApplyContext,
  session: Session,
  known: KafkaGroup | undefined,
  join: ClassicJoin,
): Rejection | undefined {
  const { state } = context
  const { consumerGroups } = kafkaOf(state)
  const { member: id, instance, client, host, sessionTimeoutMs, rebalanceTimeoutMs } = join
  if (join.isNew && (known?.members.has(id) || known?.pending.has(id))) return invalid('the id of the member is in use')
  const previous = instance === undefined ? known?.pending.get(id) : known?.instances.get(instance)
  const protocols = join.isPending ? [] : join.protocols
  const rejection =
    excessOfMembers(state, session, known, previous) ??
    excessOfCharacters(state, session.user, known, charactersOf(protocols) - charactersOf(previous?.protocols ?? []))
  if (rejection !== undefined) return rejection

  const group = known ?? addKafkaGroup(state, join.group, session.user)
  if (group.members.size === 0) consumerGroups.makeClassic(group)
  const member: Member = {
    ...{ number: context.generateId(), id, instance, client, host, protocols, sessionTimeoutMs, rebalanceTimeoutMs },
    ...{ assignment: previous?.assignment ?? '', heardMs: state.timeMs, isJoining: false, mustSync: false },
    ...{ user: memberUserOf(state, session), membership: undefined },
  }
  const isLeader = previous?.id === group.leader
  if (previous !== undefined) consumerGroups.removeMember(group, previous)
  consumerGroups.addMember(group, member, join.isPending === true)
  if (isLeader) group.leader = id
  // A static member that has restarted keeps its assignment, and causes no rebalance.
  const isRestart = previous?.instance !== undefined && group.state === 'stable'
  if (!join.isPending && !(isRestart && electProtocol(state, group) === group.protocol)) {
    group.protocolType = join.protocolType
    member.isJoining = true
    startRebalance(state, group)
  }
  finishChange(context, group)
  return undefined
}

function rejoin(context: ApplyContext, group: KafkaGroup, join: ClassicJoin): Rejection | undefined {
  const { state } = context
  const member = group.members.get(join.member)
  const rejection =
    memberRejection(group, join) ??
    excessOfCharacters(state, group.creator, group, charactersOf(join.protocols) - charactersOf(member!.protocols))
  if (member === undefined || rejection !== undefined) return rejection
  member.heardMs = state.timeMs
  // A member that missed its JoinGroup response repeats the request, which needs no rebalance. But when the leader of a
  // stable group joins again, it wants to compute new assignments.
  const mayRepeat = group.state === 'syncing' || (group.state === 'stable' && group.leader !== member.id)
  if (mayRepeat && isSame(member.protocols, join.protocols)) return undefined
  kafkaOf(state).consumerGroups.setProtocols(member, join.protocols)
  member.sessionTimeoutMs = join.sessionTimeoutMs
  member.rebalanceTimeoutMs = join.rebalanceTimeoutMs
  member.isJoining = true
  startRebalance(state, group)
  finishChange(context, group)
  return undefined
}

/** Stores the assignments from the leader's SyncGroup. A member that the leader left out gets an empty assignment. */
function assignAll(
  context: ApplyContext,
  group: KafkaGroup,
  assignments: ReadonlyMap<string, string>,
): Rejection | undefined {
  const { state } = context
  const members = [...group.members.values()]
  state.workUnits += members.length
  const characters = members.reduce((sum, { id }) => sum + (assignments.get(id)?.length ?? 0), 0)
  const rejection = excessOfCharacters(state, group.creator, group, characters)
  if (rejection !== undefined) return rejection
  for (const member of members) kafkaOf(state).consumerGroups.assign(member, assignments.get(member.id) ?? '')
  group.state = 'stable'
  finishChange(context, group)
  return undefined
}

function protocolRejection(state: State, group: KafkaGroup | undefined, join: ClassicJoin): Rejection | undefined {
  const names = join.protocols.map(({ name }) => name)
  const fits =
    group === undefined || group.members.size === 0
      ? join.protocolType !== '' && names.length > 0
      : join.protocolType === group.protocolType && commonProtocols(state, group, names).length > 0
  if (fits) return undefined
  return { code: 'InconsistentProtocol', message: 'the member has no protocol that all members of the group support' }
}

function isSame(a: readonly MemberProtocol[], b: readonly MemberProtocol[]): boolean {
  return a.length === b.length && a.every(({ name, metadata }, i) => name === b[i]!.name && metadata === b[i]!.metadata)
}

function readJoin(state: State, session: Session, fields: Fields): ClassicJoin | Rejection {
  const identity = readIdentity(state, session, fields)
  if ('code' in identity) return identity
  const { client, host, protocolType, sessionTimeoutMs, rebalanceTimeoutMs } = fields
  const [isNew, isPending] = [fields.isNew === true, fields.isPending === true]
  if (identity.member === '') return invalid('the id of the member is empty')
  if (isPending && (!isNew || identity.instance !== undefined)) {
    return invalid('only a new member without an instance can be pending')
  }
  if (!isShortString(client) || !isShortString(host) || !isShortString(protocolType)) {
    return invalid(`client, host and protocolType must be strings of up to ${limits.nameBytesMax} characters`)
  }
  if (!isIn(sessionTimeoutMs, limits.delayMsMax) || !isIn(rebalanceTimeoutMs, limits.delayMsMax)) {
    return invalid(`the timeouts of a member must be from 1 to ${limits.delayMsMax} milliseconds`)
  }
  const protocols = readProtocols(state, fields.protocols)
  if ('code' in protocols) return protocols
  return { ...identity, isNew, isPending, client, host, protocolType, sessionTimeoutMs, rebalanceTimeoutMs, protocols }
}

function readProtocols(state: State, value: Value): MemberProtocol[] | Rejection {
  const most = limits.protocolsPerMemberMax
  if (!isListOfMaps(value, most)) return invalid(`the protocols must be a list of up to ${most}`)
  const protocols: MemberProtocol[] = []
  for (const { name, metadata } of value) {
    if (!isShortString(name)) return invalid(`the name of a protocol has up to ${limits.nameBytesMax} characters`)
    const rejection = opaqueRejection(state, metadata, 'the metadata of a member')
    if (rejection !== undefined) return rejection
    protocols.push({ name, metadata: metadata as string })
  }
  return protocols
}

function readAssignments(state: State, value: Value): Map<string, string> | Rejection {
  const most = limits.membersPerConsumerGroupMax
  if (!isListOfMaps(value, most)) return invalid(`the assignments must be a list of up to ${most}`)
  state.workUnits += value.length
  const assignments = new Map<string, string>()
  for (const { member, assignment } of value) {
    if (typeof member !== 'string') return invalid('an assignment names no member')
    const rejection = opaqueRejection(state, assignment, 'an assignment')
    if (rejection !== undefined) return rejection
    assignments.set(member, assignment as string)
  }
  return assignments
}
