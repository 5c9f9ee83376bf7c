/** The checks of the invariants about consumer groups (../invariants.ts). */

import { dueMsOf } from '../../../node/machine/kafka/rules/group-lifecycle.ts'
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
  let [members, offsets, characters] = [0, 0, 0]
  for (const group of consumerGroups.byName.values()) {
    const statics = group.everyone().filter(({ instance }) => instance !== undefined)
    const isIndexed =
      group.everyone().every((member) => consumerGroups.members.get(member.number) === member) &&
      statics.every((member) => group.instances.get(member.instance!) === member)
    if (!isIndexed || statics.length !== group.instances.size) yield `the consumer group '${group.name}'`
    members += group.size
    for (const { protocols, assignment } of group.everyone()) characters += charactersOf(protocols) + assignment.length
    for (const [stream, partitions] of group.offsets) {
      offsets += partitions.size
      for (const [partition, { metadata }] of partitions) {
        if (streams.get(stream)?.partitions[partition] === undefined) yield `an offset of '${group.name}'`
        characters += metadata.length
      }
    }
  }
  const isCounted = offsets === consumerGroups.offsets && characters === consumerGroups.characters
  if (!isCounted || members !== consumerGroups.members.size) {
    yield `${members} members, ${offsets} offsets and ${characters} characters`
  }
}

function fitsItsState(group: KafkaGroup): boolean {
  const members = [...group.members.values()]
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
