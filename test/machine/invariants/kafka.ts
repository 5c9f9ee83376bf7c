/** The checks of the invariants about consumer groups (../invariants.ts). */

import { UserTally } from '../../../node/machine/base/tally.ts'
import { dueMsOf } from '../../../node/machine/kafka/rules/group-lifecycle.ts'
import { partitionsIn, subscriptionCharacters } from '../../../node/machine/kafka/state/assignments.ts'
import { charactersOf, type KafkaGroup } from '../../../node/machine/kafka/state/groups.ts'
import { kafkaOf } from '../../../node/machine/kafka/state/kafka.ts'
import type { State } from '../../../node/machine/state/state.ts'

export function* phaseViolations(state: State): Iterable<string> {
  for (const group of kafkaOf(state).consumerGroups.byName.values()) {
    const isTimed = group.timer.slot >= 0 && group.timer.atMs <= dueMsOf(state, group)
    if (!isTimed || !fitsItsState(group)) yield `the consumer group '${group.name}'`
  }
}

export function* totalViolations(state: State): Iterable<string> {
  const [{ consumerGroups }, { streams }] = [kafkaOf(state), state]
  let [members, offsets, characters, tracked] = [0, 0, 0, 0]
  const uncounted = new UserTally()
  for (const [user, count] of consumerGroups.charactersByUser) uncounted.add(user, -count)
  for (const group of consumerGroups.byName.values()) {
    const before = characters
    const statics = group.everyone().filter(({ instance }) => instance !== undefined)
    const isIndexed =
      group.everyone().every((member) => consumerGroups.members.get(member.number) === member) &&
      statics.every((member) => group.instances.get(member.instance!) === member)
    if (!isIndexed || statics.length !== group.instances.size) yield `the consumer group '${group.name}'`
    members += group.size
    if (group.assignment) tracked += Math.max(partitionsIn(group.assignment.streams), group.assignment.owned.size)
    for (const each of new Set(group.everyone().flatMap(({ membership }) => membership?.subscription ?? [])))
      characters += subscriptionCharacters(each)
    for (const { protocols, assignment } of group.everyone()) characters += charactersOf(protocols) + assignment.length
    for (const [stream, partitions] of group.offsets) {
      offsets += partitions.size
      for (const [partition, { metadata }] of partitions) {
        if (streams.get(stream)?.partitions[partition] === undefined) yield `an offset of '${group.name}'`
        characters += metadata.length
      }
    }
    uncounted.add(group.creator, characters - before)
  }
  const isCounted =
    uncounted.size === 0 && offsets === consumerGroups.offsets && characters === consumerGroups.characters
  if (!isCounted || members !== consumerGroups.members.size || tracked !== consumerGroups.partitions) {
    yield `${members} members, ${offsets} offsets and ${characters} characters`
  }
}

function fitsItsState(group: KafkaGroup): boolean {
  const members = [...group.members.values()]
  if (members.some(({ membership }) => (membership === undefined) !== (group.assignment === undefined))) return false
  if (group.assignment !== undefined) return (group.state === 'empty') === (members.length === 0) && isDivided(group)
  const isSupported = (name: string) => members.every(({ protocols }) => protocols.some((each) => each.name === name))
  const isUnassigned = Number.isFinite(group.deadlineMs) && members.every(({ assignment }) => assignment === '')
  if (group.state === 'empty') return members.length === 0
  if (group.state === 'joining') {
    const waits = group.pending.size > 0 || members.some(({ isJoining }) => !isJoining)
    return waits && isUnassigned && (members[0]?.protocols.some(({ name }) => isSupported(name)) ?? true)
  }
  const isLed = group.members.has(group.leader) && isSupported(group.protocol)
  return isLed && !members.some(({ isJoining }) => isJoining) && (group.state === 'stable' || isUnassigned)
}

/** No partition has two owners, and current targets have each subscribed partition once. */
function isDivided({ assignment, members, generation }: KafkaGroup): boolean {
  const { owned, epoch, partitions } = assignment!
  const memberships = [...members.values()].map(({ membership }) => membership!)
  const held = memberships.flatMap(({ assigned, revoking }) => [...assigned.keys(), ...revoking.keys()])
  const targets = memberships.flatMap(({ target }) => [...target])
  const isDistinct = [held, targets].every((ids) => new Set(ids).size === ids.length)
  const isIndexed = held.length === owned.size && held.every((id) => owned.has(id))
  return isDistinct && isIndexed && (epoch !== generation || targets.length === partitions)
}
