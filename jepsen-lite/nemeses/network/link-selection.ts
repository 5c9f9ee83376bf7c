/**
 * Chooses the link directions to slow down: those of one node, the leader or all nodes, with or without their clients.
 */
import type { FaultTarget } from '../../nemesis.ts'
import type { Random } from '../../random.ts'
import { theLeader } from '../victims.ts'
import { between, type LinkDirection, towards, without } from './link-fault.ts'

export interface LinkSelection {
  readonly name: string
  find(target: FaultTarget): Promise<{ readonly what: string; readonly directions: readonly LinkDirection[] }>
}

export function drawLinkSelection(random: Random, nodes: readonly string[]): LinkSelection {
  const order = random.shuffle(nodes)
  const kind = random.pick(['one', 'leader', 'out of', 'all'] as const)
  // A single node only has links to its clients.
  const hasClients = nodes.length === 1 || random.chance(0.4)
  const name = { one: order[0]!, leader: 'leader', 'out of': 'out of the leader', all: 'all nodes' }[kind]
  return {
    name: hasClients ? `${name}, clients too` : name,
    async find(target) {
      const { clients } = target.links
      const around = hasClients ? [clients] : []
      const [leader] = await theLeader(order).find(target)
      const node = kind === 'one' ? order[0]! : leader!
      const others = [...without(order, node), ...around]
      if (kind === 'out of') return { what: `from ${node} to ${others}`, directions: towards([node], others) }
      if (kind !== 'all') return { what: `between ${node} and ${others}`, directions: between([node], others) }
      const pairs = order.flatMap((from) => towards([from], without(order, from)))
      return { what: 'between all nodes', directions: [...pairs, ...between(order, around)] }
    },
  }
}
