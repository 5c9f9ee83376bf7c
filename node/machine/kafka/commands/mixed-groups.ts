/**
 * JoinGroup and SyncGroup of classic members in a Kafka group of the type `consumer`. Such a member waits for no other
 * member and is never the leader. Its generation is its member epoch.
 */
import { type ClassicJoin, memberRejection } from '../../../../wire/model/consumer-group.ts'
import { invalid } from '../../commands/result.ts'
import type { Fields } from '../../entry/msgpack-reader.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { Rejection } from '../../state/outcomes.ts'
import type { Session } from '../../state/state.ts'
import { readClassicSubscription } from '../rules/classic-metadata.ts'
import { excessOfCharacters, excessOfMembers, memberUserOf } from '../rules/group-lifecycle.ts'
import { finishChange } from '../rules/rebalance.ts'
import {
  advanceMember,
  assignFreePartitions,
  finishRevocation,
  raiseGroupEpoch,
  startDeadline,
  updateTargets,
} from '../rules/reconciliation.ts'
import { changeSubscriptions, planSubscription, subscriptionOf } from '../rules/subscriptions.ts'
import { charactersOf, type KafkaGroup, type Member } from '../state/groups.ts'
import { kafkaOf } from '../state/kafka.ts'

export function joinMixedGroup(
  context: ApplyContext,
  session: Session,
  group: KafkaGroup,
  join: ClassicJoin,
): Rejection | undefined {
  const { state } = context
  const { member: id, client, host, protocols, sessionTimeoutMs, rebalanceTimeoutMs } = join
  const same = group.members.get(id) ?? group.pending.get(id)
  if (join.isNew && same !== undefined) return invalid('the id of the member is in use')
  const isNew = join.isNew || (join.instance === undefined && group.pending.has(id))
  const previous = join.instance === undefined ? same : group.instances.get(join.instance)
  const rejection =
    (isNew ? undefined : memberRejection(group, join)) ??
    excessOfMembers(state, session, group, previous) ??
    excessOfCharacters(state, session.user, group, charactersOf(protocols) - charactersOf(previous?.protocols ?? []))
  if (rejection !== undefined) return rejection
  const subscribed = readClassicSubscription(state, protocols[0]!.metadata)
  if (subscribed === undefined) return { code: 'InconsistentProtocol', message: 'the subscription is malformed' }
  const wanted = subscriptionOf(state, session.user, subscribed.topics)
  const change = planSubscription(state, group, { id, previous }, wanted)
  if (change !== undefined && 'code' in change) return change

  const member: Member = {
    ...{ number: context.generateId(), id, instance: join.instance ?? same?.instance, client, host, protocols },
    ...{
      sessionTimeoutMs,
      rebalanceTimeoutMs,
      assignment: '',
      heardMs: state.timeMs,
      isJoining: false,
      mustSync: true,
    },
    ...{ user: memberUserOf(state, session), membership: undefined },
  }
  kafkaOf(state).consumerGroups.replaceMember(group, previous, member)
  if (change !== undefined) {
    changeSubscriptions(state, group, change)
    raiseGroupEpoch(state, group)
  }
  updateTargets(state, group)
  advanceMember(state, group, member, (partition) => subscribed.owned.has(partition))
  startDeadline(state, member)
  finishChange(context, group)
  return undefined
}

/**
 * Handles SyncGroup from a classic member in a group of the type `consumer`. It frees the partitions that the member
 * gave up in its JoinGroup. Freeing them in JoinGroup would be unsafe: that request has no generation, so a delayed
 * request looks like a current one.
 */
export function syncMixedGroup(
  context: ApplyContext,
  group: KafkaGroup,
  member: Member,
  { protocolType = group.protocolType, protocol }: Fields,
): Rejection | undefined {
  const { state } = context
  const isOffered = protocol === undefined || member.protocols.some(({ name }) => name === protocol)
  if (protocolType !== group.protocolType || !isOffered) {
    return { code: 'InconsistentProtocol', message: 'the member has joined with another protocol' }
  }
  member.heardMs = state.timeMs
  if (!member.mustSync) return undefined
  member.mustSync = false
  const { revoking, epoch } = member.membership!
  const owned = readClassicSubscription(state, member.protocols[0]!.metadata)?.owned
  if (owned !== undefined && ![...owned].some((id) => revoking.has(id))) finishRevocation(state, group, member)
  if (epoch !== group.generation) startDeadline(state, member, member.sessionTimeoutMs)
  assignFreePartitions(state, group, member)
  finishChange(context, group)
  return undefined
}
