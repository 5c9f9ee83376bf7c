/** A scene with short forms of the commands about consumer groups. */
import type { KafkaGroupCommand } from '../../../wire/model/consumer-group.ts'
import { streamScene } from './stream-scene.ts'
import { codeOf, type World } from './world.ts'

type Join = Extract<KafkaGroupCommand, { readonly type: 'joinConsumerGroup' }>

export const SESSION_MS = 10_000
export const REBALANCE_MS = 4_000

export function joining(member: string, fields: Partial<Join> = {}): Join {
  return {
    ...{ type: 'joinConsumerGroup', group: 'g', member, client: 'c', host: 'h', protocolType: 'consumer' },
    ...{ sessionTimeoutMs: SESSION_MS, rebalanceTimeoutMs: REBALANCE_MS, protocols: offering('range'), ...fields },
  }
}

export function offering(...names: string[]) {
  return names.map((name) => ({ name, metadata: 'AAEC' }))
}

/** The group `g` and the stream `s`. By default the machine is restored from a checkpoint after every entry. */
export function groupScene(given?: World) {
  const { world, client, declare } = streamScene(given)
  declare('s', {}, 2)
  const group = () => world.machine.consumerGroups.get('g')!
  const run = (command: KafkaGroupCommand) => codeOf(client.control(command))
  const join = (member: string, fields: Partial<Join> = {}) => run(joining(member, fields))
  const sync = (member: string, generation = group().generation) => {
    const assignments = [...group().members.keys()].map((id) => ({ member: id, assignment: btoa(id) }))
    return run({ type: 'syncConsumerGroup', group: 'g', member, generation, assignments })
  }
  return {
    ...{ world, client, declare, group, run, join, sync },
    /** Makes a stable group of generation 2, which `a` leads. */
    form(isStatic = false) {
      for (const id of ['a', 'b']) join(id, { isNew: true, instance: isStatic ? `${id}-1` : undefined })
      join('a')
      for (const id of ['a', 'b']) sync(id)
    },
    commit(member: string, generation: number, offset: number, fields: object = {}) {
      const offsets = [{ stream: 's', partition: 0, offset, metadata: '' }]
      return run({ type: 'commitOffsets', group: 'g', member, generation, offsets, ...fields })
    },
    hear: (...ids: string[]) =>
      world.node({ type: 'membersHeard', members: ids.map((id) => group().members.get(id)!.number) }),
    committed: () => world.machine.consumerGroups.get('g')?.offsets.get('s')?.get(0)?.offset,
    phase: () => [group().state, group().generation, ...group().members.keys()].join(' '),
  }
}
