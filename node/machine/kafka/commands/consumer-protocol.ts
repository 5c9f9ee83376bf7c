/** The state machine's side of Kafka's ConsumerGroupHeartbeat. Only heartbeats that change something reach the log. */
import { limits } from '../../../../wire/limits.ts'
import { type ConsumerProtocolCommand, heartbeatRejection, isClassic } from '../../../../wire/model/consumer-group.ts'
import { ASSIGNORS, electAssignor } from '../../../../wire/model/kafka/group-assignment.ts'
import { invalid, isIn, precondition } from '../../commands/result.ts'
import type { Fields, Value } from '../../entry/msgpack-reader.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { Rejection } from '../../state/outcomes.ts'
import type { Session, State } from '../../state/state.ts'
import { isInteger, isShortString, readIdentity } from '../rules/group-fields.ts'
import { addKafkaGroup, excessOfMembers, memberUserOf } from '../rules/group-lifecycle.ts'
import { planUpgrade, upgradeGroup } from '../rules/group-upgrade.ts'
import { finishChange, removeMembers } from '../rules/rebalance.ts'
import {
  advanceMember,
  assignFreePartitions,
  finishRevocation,
  raiseGroupEpoch,
  updateTargets,
} from '../rules/reconciliation.ts'
import { changeSubscriptions, planSubscription, subscriptionOf } from '../rules/subscriptions.ts'
import type { Subscription } from '../state/assignments.ts'
import type { KafkaGroup, Member } from '../state/groups.ts'
import { groupNamed, kafkaOf } from '../state/kafka.ts'

type Heartbeat = Omit<Extract<ConsumerProtocolCommand, { readonly type: 'reconcileGroupMember' }>, 'type'>

export function reconcileMember(context: ApplyContext, session: Session, fields: Fields): Rejection | undefined {
  const { state } = context
  const heartbeat = readHeartbeat(state, session, fields)
  if ('code' in heartbeat) return heartbeat
  const { subscription: given, epoch } = heartbeat
  const wanted = given && subscriptionOf(state, session.user, given.topics, given.regex, given.matches)
  const rejection = epoch === 0 ? join(context, session, heartbeat, wanted) : update(state, heartbeat, wanted)
  if (rejection !== undefined) return rejection

  const group = groupNamed(state, heartbeat.group)!
  const member = group.members.get(heartbeat.member)!
  const membership = member.membership!
  member.heardMs = state.timeMs
  member.sessionTimeoutMs = heartbeat.sessionTimeoutMs
  member.rebalanceTimeoutMs = heartbeat.rebalanceTimeoutMs ?? member.rebalanceTimeoutMs
  membership.rack = heartbeat.rack ?? membership.rack
  const assignor = electAssignor(group.members.values())
  if (epoch === 0 || heartbeat.assignor !== undefined) membership.assignor = heartbeat.assignor
  const hasTargets = group.assignment!.epoch === group.generation
  if (hasTargets && electAssignor(group.members.values()) !== assignor) raiseGroupEpoch(state, group)
  updateTargets(state, group)
  if (heartbeat.hasRevoked === true && epoch === membership.epoch) finishRevocation(state, group, member)
  if (epoch === 0 || membership.revoking.size === 0) advanceMember(state, group, member)
  if (epoch === 0) membership.joinEpoch = membership.epoch
  assignFreePartitions(state, group, member)
  finishChange(context, group)
  return undefined
}

export function releaseMember(context: ApplyContext, session: Session, fields: Fields): Rejection | undefined {
  const { state } = context
  const identity = readIdentity(state, session, fields)
  if ('code' in identity) return identity
  if (!isInteger(fields.epoch)) return invalid('the epoch is not a whole number')
  const group = groupNamed(state, identity.group)
  const rejection = heartbeatRejection(group, identity)
  if (group === undefined || rejection !== undefined) return rejection
  const member = group.members.get(identity.member)!
  // Reject a delayed leave from before the member's last join. Clients keep their member id when they rejoin.
  if (fields.epoch < member.membership!.joinEpoch) {
    return { code: 'StaleGeneration', message: 'the member has joined again since it asked to leave' }
  }
  if (fields.isTemporary === true && member.instance !== undefined) {
    finishRevocation(state, group, member)
    member.membership!.isAway = true
    member.heardMs = state.timeMs
  } else removeMembers(state, group, [member])
  finishChange(context, group)
  return undefined
}

/** Adds a member. It takes over the partitions of the member with the same id or instance id, if there is one. */
function join(
  context: ApplyContext,
  session: Session,
  heartbeat: Heartbeat,
  wanted: Subscription | undefined,
): Rejection | undefined {
  const { state } = context
  const { member: id, instance, client, host, sessionTimeoutMs, rebalanceTimeoutMs } = heartbeat
  if (wanted === undefined || rebalanceTimeoutMs === undefined) {
    return invalid('a member that joins needs a subscription and a rebalance timeout')
  }
  const known = groupNamed(state, heartbeat.group)
  const previous = instance === undefined ? known?.members.get(id) : known?.instances.get(instance)
  const rejection = identityRejection(known, heartbeat, previous) ?? excessOfMembers(state, session, known, previous)
  if (rejection !== undefined) return rejection
  const upgrade = known?.assignment === undefined ? planUpgrade(state, known) : undefined
  if (upgrade !== undefined && 'code' in upgrade) return upgrade
  const change = planSubscription(state, known, { id, previous }, wanted, upgrade?.subscriptions)
  if (change !== undefined && 'code' in change) return change

  const group = known ?? addKafkaGroup(state, heartbeat.group, session.user)
  if (upgrade !== undefined) upgradeGroup(state, group, upgrade)
  const member: Member = {
    ...{ number: context.generateId(), id, instance, client, host, sessionTimeoutMs, rebalanceTimeoutMs },
    ...{ protocols: [], assignment: '', heardMs: state.timeMs, isJoining: false, mustSync: false },
    ...{ user: memberUserOf(state, session), membership: undefined },
  }
  kafkaOf(state).consumerGroups.replaceMember(group, previous, member)
  if (change !== undefined) changeSubscriptions(state, group, change)
  // A member that joins again needs a new epoch, which distinguishes its further commands from delayed ones.
  if (change !== undefined || previous?.id === id) raiseGroupEpoch(state, group)
  return undefined
}

function identityRejection(
  group: KafkaGroup | undefined,
  { member: id, instance }: Heartbeat,
  previous: Member | undefined,
): Rejection | undefined {
  const same = group?.members.get(id)
  if (group?.pending.has(id) || (same !== undefined && (isClassic(same) || same.instance !== instance))) {
    return invalid('the id of the member is in use')
  }
  // A static member of the classic protocol sends no leave request when it stops, so it can always be replaced.
  if (previous === undefined || previous === same || isClassic(previous) || previous.membership!.isAway)
    return undefined
  return precondition('another member has this instance id, and has not left the consumer group')
}

function update(state: State, heartbeat: Heartbeat, wanted: Subscription | undefined): Rejection | undefined {
  const group = groupNamed(state, heartbeat.group)
  const rejection = heartbeatRejection(group, heartbeat, heartbeat.epoch)
  if (group === undefined || rejection !== undefined || wanted === undefined) return rejection
  const previous = group.members.get(heartbeat.member)!
  const change = planSubscription(state, group, { id: previous.id, previous }, wanted)
  if (change === undefined || 'code' in change) return change
  changeSubscriptions(state, group, change)
  raiseGroupEpoch(state, group)
  return undefined
}

function readHeartbeat(state: State, session: Session, fields: Fields): Heartbeat | Rejection {
  const identity = readIdentity(state, session, fields)
  if ('code' in identity) return identity
  const { epoch, client, host, rack = '', assignor, sessionTimeoutMs, rebalanceTimeoutMs = 1, subscription } = fields
  if (identity.member === '') return invalid('the id of the member is empty')
  if (!isInteger(epoch) || epoch < 0) return invalid('the epoch must be a whole number from 0 on')
  if (![client, host, rack].every(isShortString)) {
    return invalid(`client, host and rack must be strings of up to ${limits.nameBytesMax} characters`)
  }
  if (!isIn(sessionTimeoutMs, limits.delayMsMax) || !isIn(rebalanceTimeoutMs, limits.delayMsMax)) {
    return invalid(`the timeouts of a member must be from 1 to ${limits.delayMsMax} milliseconds`)
  }
  if (assignor !== undefined && !ASSIGNORS.some((name) => name === assignor)) {
    return invalid(`the assignors are ${ASSIGNORS.join(' and ')}`)
  }
  const rejection = subscription === undefined ? undefined : subscriptionRejection(state, subscription)
  return rejection ?? (fields as unknown as Heartbeat)
}

function subscriptionRejection({ rules }: State, value: Value): Rejection | undefined {
  const { topics, regex, matches } = (value ?? {}) as Fields
  const most = limits.subscribedTopicsPerGroupMax
  if (![topics, matches].every((list) => Array.isArray(list) && list.length <= most && list.every(isShortString))) {
    return invalid(`a subscription has up to ${most} topics, with names of up to ${limits.nameBytesMax} characters`)
  }
  const sizeMax = rules.hasHigherKafkaLimits ? limits.subscriptionRegexSizeMax : limits.policyPatternSizeMax
  if (typeof regex === 'string' && regex.length <= sizeMax) return undefined
  return invalid(`the regular expression must be a string of up to ${sizeMax} characters`)
}
