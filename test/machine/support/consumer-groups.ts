/** Compares the consumer groups of the machine with those of the model. */
import type { Effect, Machine } from '../../../node/machine/index.ts'
import { expectEqual } from '../../support/equal.ts'
import { admitted } from '../model/consumer-groups.ts'
import type { Model } from '../model/model.ts'

/** What waiting members see, by group, as of the last entry. */
const lastSeen = new WeakMap<Machine, Map<string, string>>()

export function consumerGroupsOf(machine: Machine) {
  return [...machine.consumerGroups.all()].map(
    ({ name, state, generation, protocolType, protocol, leader, ...group }) => {
      const members = [...group.members.values()].map((each) => {
        return [
          each.number,
          each.id,
          each.instance,
          each.client,
          each.host,
          each.protocols,
          each.assignment,
          each.isJoining,
        ]
      })
      const offsets = [...group.offsets].flatMap(([stream, partitions]) => {
        return [...partitions].map(
          ([partition, { offset, metadata }]) => `${stream} ${partition} ${offset} ${metadata}`,
        )
      })
      return { name, state, generation, protocolType, protocol, leader, members, offsets: offsets.sort() }
    },
  )
}

/** Call it after each entry. Each change that a waiting member could see must also have an effect. */
export function compareConsumerGroups(machine: Machine, model: Model, effects: readonly Effect[]): void {
  const groups = consumerGroupsOf(machine)
  const expected = model.consumerGroups.map((group) => {
    const { name, state, generation, protocolType, protocol, leader } = group
    const members = admitted(group).map(({ number, id, instance, client, host, protocols, assignment, status }) => {
      return [number, id, instance, client, host, protocols, assignment, status === 'joined']
    })
    const offsets = group.offsets.map((each) => `${each.stream} ${each.partition} ${each.offset} ${each.metadata}`)
    return { name, state, generation, protocolType, protocol, leader, members, offsets: offsets.sort() }
  })
  expectEqual(groups, expected)
  const before = lastSeen.get(machine) ?? new Map<string, string>()
  const inUse = groups.filter(({ members }) => members.length > 0)
  const now = new Map(inUse.map(({ offsets: _, ...seen }) => [seen.name, JSON.stringify(seen)]))
  lastSeen.set(machine, now)
  const woken = effects.flatMap((effect) => (effect.type === 'consumerGroupChanged' ? [effect.group] : []))
  const missed = [...before.keys(), ...now.keys()].filter(
    (name) => before.get(name) !== now.get(name) && !woken.includes(name),
  )
  expectEqual(missed, [])
}
