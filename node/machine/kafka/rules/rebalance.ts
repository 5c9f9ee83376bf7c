/**
 * The phases of a rebalance, and the timeouts of members. All of it is replicated, so the loss of a node changes no
 * group. Machine time stands still while the cluster has no leader, so no member expires then.
 */
import { REJOIN_WAIT_MS_MIN } from '../../base/constants.ts'
import type { Fields } from '../../entry/msgpack-reader.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { State } from '../../state/state.ts'
import type { KafkaGroup, Member } from '../state/groups.ts'
import { endOf, expiryOf, removeKafkaGroup, resetTimer } from './group-lifecycle.ts'

/** Protocols carry generations as signed 32-bit numbers. */
const GENERATION_MAX = 2 ** 31 - 1

/** Makes all members join again, unless they do so already. */
export function startRebalance(state: State, group: KafkaGroup): void {
  if (group.state === 'joining') return
  group.state = 'joining'
  group.deadlineMs = state.timeMs + rebalanceTimeoutOf(group)
  for (const member of group.members.values()) {
    member.mustSync = false
    state.consumerGroups.assign(member, '')
  }
}

/** Removes members or pending ids. The other members must then join again. */
export function removeMembers(state: State, group: KafkaGroup, members: readonly Member[]): void {
  const before = group.members.size
  for (const member of members) state.consumerGroups.removeMember(group, member)
  if (group.members.size < before) startRebalance(state, group)
}

/** Ends each change of a group's members: starts the next generation if all have joined, and wakes those who wait. */
export function finishChange({ state, effects }: ApplyContext, group: KafkaGroup): void {
  const hasAll = group.pending.size === 0 && [...group.members.values()].every(({ isJoining }) => isJoining)
  if (group.state === 'joining' && hasAll) startGeneration(state, group)
  resetTimer(state, group)
  effects.push({ type: 'consumerGroupChanged', group: group.name })
}

/** The names among these that every member supports. */
export function commonProtocols(state: State, group: KafkaGroup, names: readonly string[]): string[] {
  state.walked += group.members.size * names.length
  const members = [...group.members.values()]
  return names.filter((name) => members.every(({ protocols }) => protocols.some((each) => each.name === name)))
}

/** Each member votes for the first of its protocols that all support. The order of the oldest member breaks a tie. */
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

/** The rule of a group's timer. Returns its work. */
export function checkDeadlines(context: ApplyContext, name: string): number {
  const { state } = context
  const group = state.consumerGroups.byName.get(name)!
  const before = state.walked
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
  return state.walked - before
}

/** Applies a node's report of the members that it has heard. Unknown numbers are those of former members. */
export function hearMembers({ state }: ApplyContext, { members }: Fields): void {
  if (!state.rules.hasConsumerGroups || !Array.isArray(members)) return
  state.walked += members.length
  for (const number of members) {
    const member = state.consumerGroups.members.get(number)
    if (member !== undefined) member.heardMs = state.timeMs
  }
}

/** A node has failed or started again, so the members that it served could not be heard (`expiryOf`). */
export function noteDisruption({ consumerGroups, timeMs }: State): void {
  if (consumerGroups.byName.size > 0) consumerGroups.disruptedMs = timeMs
}

/** Removes all members, for a state that goes to another cluster. The retention of the offsets starts again. */
export function removeAllMembers(context: ApplyContext): void {
  for (const group of context.state.consumerGroups.byName.values()) {
    group.usedMs = context.state.timeMs
    removeMembers(context.state, group, group.everyone())
    finishChange(context, group)
  }
}

/** Goes on without the members that are late. A static member that has not joined stays until its session times out. */
function endPhase(state: State, group: KafkaGroup): void {
  const members = [...group.members.values()]
  const isJoinPhase = group.state === 'joining'
  const isLate = (member: Member) =>
    isJoinPhase ? !member.isJoining && member.instance === undefined : member.mustSync
  group.deadlineMs = Number.POSITIVE_INFINITY
  removeMembers(state, group, members.filter(isLate))
  if (!isJoinPhase) return
  if (group.members.size === 0 || members.some(({ isJoining }) => isJoining)) startGeneration(state, group)
  // Nobody could lead the generation.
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
