/**
 * Moves the members of a Kafka group of the type `consumer` toward their target assignments (ADR 51). A member gets a
 * partition only after the previous owner has confirmed giving it up, or has been removed.
 */
import { isClassic } from '../../../../wire/model/consumer-group.ts'
import {
  electAssignor,
  freePartitions,
  isReconciled,
  type PartitionId,
} from '../../../../wire/model/kafka/group-assignment.ts'
import type { State } from '../../state/state.ts'
import { GENERATION_MAX, type KafkaGroup, type Member } from '../state/groups.ts'
import { assignors, poolsOf } from './assignors.ts'

/**
 * Raises the group epoch by two, which invalidates the target assignments. The skipped number is the epoch of members
 * that are revoking partitions. A heartbeat with that epoch proves that the member knows of the revocation, so a
 * delayed heartbeat cannot be mistaken for a confirmation.
 */
export function raiseGroupEpoch(state: State, group: KafkaGroup): void {
  group.generation = group.generation + 2 > GENERATION_MAX ? 2 : group.generation + 2
  state.workUnits += group.members.size
  // A classic member must rejoin. Allow it one session timeout to learn that from a heartbeat response.
  for (const member of group.members.values()) {
    if (isClassic(member)) startDeadline(state, member, member.sessionTimeoutMs)
  }
}

/** Starts the member's rebalance timeout, unless it is running. */
export function startDeadline(state: State, { membership, rebalanceTimeoutMs }: Member, extraMs = 0): void {
  membership!.deadlineMs = Math.min(membership!.deadlineMs, state.timeMs + rebalanceTimeoutMs + extraMs)
}

/** Runs the assignor if the target assignments are outdated. Only commands call it: it may exceed a timer's budget. */
export function updateTargets(state: State, group: KafkaGroup): void {
  const assignment = group.assignment!
  if (assignment.epoch === group.generation) return
  // Sort static members by their instance ids, so that a restart does not change their order.
  const placeOf = ({ instance, id }: Member) => (instance === undefined ? `1${id}` : `0${instance}`)
  const members = [...group.members.values()].sort((a, b) => (placeOf(a) < placeOf(b) ? -1 : 1))
  const subscriptions = members.map(({ membership }) => membership!.subscription)
  const { streams, pools } = poolsOf(subscriptions, (name) => assignment.streams.get(name))
  const previous = members.map(({ membership }) => membership!.target)
  const { targets, work } = assignors[electAssignor(members)](pools, previous)
  for (const [i, { membership }] of members.entries()) membership!.target = targets[i]!
  assignment.setStreams(streams)
  assignment.epoch = group.generation
  state.workUnits += work + members.length
  for (const subscription of new Set(subscriptions)) state.workUnits += subscription.streams.length
}

/**
 * Advances the member to the group's epoch, or first starts to revoke the partitions that are not in its target
 * assignment. `consumes` tells whether the member may still be consuming a partition.
 */
export function advanceMember(
  state: State,
  group: KafkaGroup,
  member: Member,
  consumes: (id: PartitionId) => boolean = () => true,
): void {
  const membership = member.membership!
  const { assigned, revoking, target } = membership
  if (membership.epoch === group.generation) return
  state.workUnits += assigned.size + revoking.size
  for (const [id, epoch] of assigned) {
    if (target.has(id)) continue
    assigned.delete(id)
    revoking.set(id, epoch)
  }
  membership.epoch = group.generation - Number([...revoking.keys()].some(consumes))
  if (revoking.size > 0) startDeadline(state, member)
}

export function finishRevocation(state: State, group: KafkaGroup, member: Member): void {
  const membership = member.membership!
  state.workUnits += membership.revoking.size
  for (const id of membership.revoking.keys()) group.assignment!.owned.delete(id)
  membership.revoking.clear()
  membership.deadlineMs = Number.POSITIVE_INFINITY
}

/**
 * Gives a member the partitions of its target assignment that no other member owns. It must be at the group's epoch.
 */
export function assignFreePartitions(state: State, group: KafkaGroup, member: Member): void {
  const membership = member.membership!
  if (membership.epoch !== group.generation || membership.revoking.size > 0) return
  state.workUnits += membership.target.size
  for (const id of freePartitions(group.assignment!, membership)) {
    membership.assigned.set(id, membership.epoch)
    group.assignment!.owned.add(id)
  }
}

export function updateGroupState(state: State, group: KafkaGroup): void {
  const members = [...group.members.values()]
  if (members.length === 0) {
    if (group.state !== 'empty') group.usedMs = state.timeMs
    group.state = 'empty'
    updateTargets(state, group)
  } else if (group.assignment!.epoch !== group.generation) group.state = 'assigning'
  else {
    const isStable = members.every(({ membership }) => isReconciled(membership!, group.generation))
    group.state = isStable ? 'stable' : 'reconciling'
  }
}
