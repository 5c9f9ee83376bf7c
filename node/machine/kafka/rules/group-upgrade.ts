/** Converts a classic Kafka group to the type `consumer`. Its members keep their partitions and their generation. */
import { limits } from '../../../../wire/limits.ts'
import type { PartitionId } from '../../../../wire/model/kafka/group-assignment.ts'
import type { Rejection } from '../../state/outcomes.ts'
import type { State } from '../../state/state.ts'
import { GroupAssignment, Membership, type Subscription } from '../state/assignments.ts'
import type { KafkaGroup, Member } from '../state/groups.ts'
import { kafkaOf } from '../state/kafka.ts'
import { readClassicAssignment, readClassicSubscription } from './classic-metadata.ts'
import { excessOfPartitions, subscriptionOf } from './subscriptions.ts'

/** The decoded metadata and assignments of a classic group. */
export interface Upgrade {
  readonly subscriptions: Map<string, Subscription>
  readonly members: { member: Member; assigned: Set<PartitionId>; owned: Set<PartitionId> }[]
}

/** Plans the conversion of a classic group to the type `consumer`, or returns a rejection. Changes no state. */
export function planUpgrade(state: State, group: KafkaGroup | undefined): Upgrade | Rejection {
  const upgrade: Upgrade = { subscriptions: new Map(), members: [] }
  if (group === undefined || group.members.size === 0) return upgrade
  if (group.protocolType !== 'consumer') return impossible('its members are not consumers')
  // During a classic rebalance, the cluster does not know which partitions the members still consume.
  if (group.state !== 'stable')
    return { code: 'Rebalancing', message: 'the classic group must first end its rebalance' }
  const [distinct, taken] = [new Map<string, Subscription>(), new Set<PartitionId>()]
  let characters = 0
  for (const member of group.members.values()) {
    const { metadata } = member.protocols.find(({ name }) => name === group.protocol)!
    characters += metadata.length + member.assignment.length
    if (characters > limits.upgradedGroupCharactersMax) {
      return impossible(`its metadata and assignments have more than ${limits.upgradedGroupCharactersMax} characters`)
    }
    const subscribed = readClassicSubscription(state, metadata)
    const assigned = readClassicAssignment(state, member.assignment, group.protocol)
    if (subscribed === undefined || assigned === undefined) return impossible('its assignor has a format of its own')
    for (const id of assigned) {
      if (taken.has(id)) return impossible('its assignor gives one partition to several members')
      taken.add(id)
    }
    const key = JSON.stringify([member.user, subscribed.topics.sort()])
    upgrade.subscriptions.set(
      member.id,
      distinct.getOrInsertComputed(key, () => subscriptionOf(state, member.user, subscribed.topics)),
    )
    upgrade.members.push({ member, assigned, owned: subscribed.owned })
  }
  for (const { owned } of upgrade.members) for (const id of owned) taken.add(id)
  return excessOfPartitions(state, group, group.creator, taken.size) ?? upgrade
}

/** Converts a classic group as planned. The caller must then set the subscriptions, and raise the group epoch. */
export function upgradeGroup(state: State, group: KafkaGroup, { members }: Upgrade): void {
  const assignment = new GroupAssignment()
  group.assignment = assignment
  group.protocolType = 'consumer'
  group.protocol = ''
  group.leader = ''
  group.deadlineMs = Number.POSITIVE_INFINITY
  const claim = (ids: ReadonlySet<PartitionId>, into: Map<PartitionId, number>) => {
    for (const id of ids) {
      if (!assignment.owned.has(id)) into.set(id, group.generation)
      assignment.owned.add(id)
    }
  }
  for (const { member, assigned } of members) {
    kafkaOf(state).consumerGroups.assign(member, '')
    member.membership = Object.assign(new Membership(), { epoch: group.generation, target: assigned })
    claim(assigned, member.membership.assigned)
  }
  // Between the two rounds of a cooperative rebalance, members still consume partitions that are assigned to nobody.
  for (const { member, owned } of members) claim(owned, member.membership!.revoking)
}

function impossible(reason: string): Rejection {
  const message = `the classic group cannot change its protocol while it has members, since ${reason}`
  return { code: 'InconsistentProtocol', message }
}
