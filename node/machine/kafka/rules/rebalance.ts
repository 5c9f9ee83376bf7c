/**
 * The phases of a Kafka group's rebalance, and the timeouts of its members. All of this state is replicated, so the
 * loss of a node causes no rebalance. Machine time stands still while the cluster has no leader, so no member expires
 * during an election.
 */
import { isClassic } from '../../../../wire/model/consumer-group.ts'
import { PARTITIONS_PER_WORK, REJOIN_WAIT_MS_MIN } from '../../base/constants.ts'
import type { Fields } from '../../entry/msgpack-reader.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { State } from '../../state/state.ts'
import { GENERATION_MAX, type KafkaGroup, type Member } from '../state/groups.ts'
import { groupNamed, kafkaOf } from '../state/kafka.ts'
import { endOf, expiryOf, removeKafkaGroup, resetTimer } from './group-lifecycle.ts'
import { raiseGroupEpoch, updateGroupState } from './reconciliation.ts'

/** Starts the join phase, in which all members must send JoinGroup again. Does nothing if that phase is under way. */
export function startRebalance(state: State, group: KafkaGroup): void {
  if (group.state === 'joining') return
  group.state = 'joining'
  group.deadlineMs = state.timeMs + rebalanceTimeoutOf(group)
  for (const member of group.members.values()) {
    member.mustSync = false
    kafkaOf(state).consumerGroups.assign(member, '')
  }
}

/** Removes members from a Kafka group, and starts a rebalance unless they were only reserved ids that never joined. */
export function removeMembers(state: State, group: KafkaGroup, members: readonly Member[]): void {
  const before = group.members.size
  for (const member of members) kafkaOf(state).consumerGroups.removeMember(group, member)
  if (group.members.size === before) return
  state.workUnits += Math.ceil(group.partitions / PARTITIONS_PER_WORK)
  if (group.assignment === undefined) startRebalance(state, group)
  else raiseGroupEpoch(state, group)
}

/**
 * Call it after each change of a group's members. Starts the next generation if all members have joined, resets the
 * group's timer, and wakes the requests that wait for the group.
 */
export function finishChange({ state, effects }: ApplyContext, group: KafkaGroup): void {
  if (group.assignment !== undefined) {
    updateGroupState(state, group)
    kafkaOf(state).consumerGroups.countPartitions(group)
    downgradeIfClassic(state, group)
  }
  const hasAll = group.pending.size === 0 && [...group.members.values()].every(({ isJoining }) => isJoining)
  if (group.state === 'joining' && hasAll) startGeneration(state, group)
  resetTimer(state, group)
  effects.push({ type: 'consumerGroupChanged', group: group.name })
}

/**
 * Converts a group of the type `consumer` back to a classic group once it has only classic members, all with the same
 * epoch. That epoch becomes the generation, so every member can still commit offsets before it rejoins.
 */
function downgradeIfClassic(state: State, group: KafkaGroup): void {
  const members = [...group.members.values()]
  const epoch = members[0]?.membership?.epoch
  if (epoch === undefined || !members.every((each) => isClassic(each) && each.membership!.epoch === epoch)) return
  kafkaOf(state).consumerGroups.makeClassic(group)
  group.generation = epoch
  startRebalance(state, group)
}

/** Returns those of the protocol names that every classic member supports. */
export function commonProtocols(state: State, group: KafkaGroup, names: readonly string[]): string[] {
  state.workUnits += group.members.size * names.length
  const members = [...group.members.values()].filter(isClassic)
  return names.filter((name) => members.every(({ protocols }) => protocols.some((each) => each.name === name)))
}

/**
 * Elects the group's protocol (assignment strategy). Each member votes for the first of its protocols that all members
 * support. The preference of the oldest member breaks a tie.
 */
export function electProtocol(state: State, group: KafkaGroup): string {
  const members = [...group.members.values()]
  const names = members[0]!.protocols.map(({ name }) => name)
  const votes = new Map(commonProtocols(state, group, names).map((name) => [name, 0]))
  for (const { protocols } of members) {
    const { name } = protocols.find((each) => votes.has(each.name))!
    votes.set(name, votes.get(name)! + 1)
  }
  return [...votes].reduce((best, each) => (each[1] > best[1] ? each : best))[0]
}

/** Runs when a group's timer fires. Returns the amount of work done. */
export function checkDeadlines(context: ApplyContext, name: string): number {
  const { state } = context
  const group = groupNamed(state, name)!
  const before = state.workUnits
  const silent = group.everyone().filter((member) => expiryOf(state, member) <= state.timeMs)
  if (silent.length > 0) {
    removeMembers(state, group, silent)
    finishChange(context, group)
  }
  if (group.deadlineMs <= state.timeMs) {
    endPhase(state, group)
    finishChange(context, group)
  }
  if (endOf(group) <= state.timeMs) removeKafkaGroup(state, group)
  else resetTimer(state, group)
  return state.workUnits - before
}

/** Applies a node's report of the members from which it got a Heartbeat. Members that have left are ignored. */
export function applyHeartbeats({ state }: ApplyContext, { members }: Fields): void {
  if (!state.rules.hasConsumerGroups || !Array.isArray(members)) return
  state.workUnits += members.length
  for (const number of members) {
    const member = kafkaOf(state).consumerGroups.members.get(number)
    if (member !== undefined) member.heardMs = state.timeMs
  }
}

/** Records that a node has failed or restarted, which interrupts the heartbeats of its members (see `expiryOf`). */
export function noteDisruption(state: State): void {
  const { consumerGroups } = kafkaOf(state)
  if (consumerGroups.byName.size > 0) consumerGroups.disruptedMs = state.timeMs
}

/** Removes the members of all groups when the state moves to another cluster. The retention of offsets restarts. */
export function removeAllMembers(context: ApplyContext): void {
  for (const group of kafkaOf(context.state).consumerGroups.byName.values()) {
    group.usedMs = context.state.timeMs
    removeMembers(context.state, group, group.everyone())
    finishChange(context, group)
  }
}

/**
 * Ends the join or sync phase at its deadline, and removes the members that are late. A static member that has not
 * joined stays until its session times out.
 */
function endPhase(state: State, group: KafkaGroup): void {
  const members = [...group.members.values()]
  const isJoinPhase = group.state === 'joining'
  const isLate = (member: Member) =>
    isJoinPhase ? !member.isJoining && member.instance === undefined : member.mustSync
  group.deadlineMs = Number.POSITIVE_INFINITY
  removeMembers(state, group, members.filter(isLate))
  if (!isJoinPhase) return
  if (group.members.size === 0 || members.some(({ isJoining }) => isJoining)) startGeneration(state, group)
  // No member has joined, so none could lead the next generation. Keep waiting.
  else group.deadlineMs = state.timeMs + Math.max(REJOIN_WAIT_MS_MIN, rebalanceTimeoutOf(group))
}

function startGeneration(state: State, group: KafkaGroup): void {
  group.generation = (group.generation % GENERATION_MAX) + 1
  const members = [...group.members.values()]
  if (members.length === 0) {
    group.state = 'empty'
    group.protocol = ''
    group.deadlineMs = Number.POSITIVE_INFINITY
    group.usedMs = state.timeMs
    return
  }
  group.state = 'syncing'
  group.protocol = electProtocol(state, group)
  group.deadlineMs = state.timeMs + rebalanceTimeoutOf(group)
  if (!group.members.get(group.leader)?.isJoining) group.leader = members.find(({ isJoining }) => isJoining)!.id
  for (const member of members) {
    if (member.isJoining) member.heardMs = state.timeMs
    member.isJoining = false
    member.mustSync = true
  }
}

function rebalanceTimeoutOf({ members }: KafkaGroup): number {
  let longestMs = 1
  for (const { rebalanceTimeoutMs } of members.values()) longestMs = Math.max(longestMs, rebalanceTimeoutMs)
  return longestMs
}
