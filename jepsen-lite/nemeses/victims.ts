/**
 * Chooses the nodes that a fault hits. They are drawn in advance, except for the leader, which is looked up when the
 * fault begins.
 */
import type { FaultTarget } from '../nemesis.ts'
import type { Random } from '../random.ts'

export interface Victims {
  /** The names of the nodes, or `leader`. */
  readonly name: string
  find(target: FaultTarget): Promise<readonly string[]>
}

/**
 * Chooses the nodes that a fault hits: one node, the leader, a majority or all. The first two are chosen most often,
 * since the cluster must stay available then.
 */
export function drawVictims(random: Random, nodes: readonly string[]): Victims {
  const shuffled = random.shuffle(nodes)
  const kind = random.pick(['one', 'one', 'one', 'leader', 'leader', 'leader', 'majority', 'majority', 'all'] as const)
  switch (kind) {
    case 'one':
      return these(shuffled.slice(0, 1))
    case 'leader':
      return theLeader(shuffled)
    case 'majority':
      return these(shuffled.slice(0, Math.floor(nodes.length / 2) + 1))
    case 'all':
      return these(shuffled)
  }
}

/** The leader, or the first of `nodes` while there is none. */
export function theLeader(nodes: readonly string[]): Victims {
  return { name: 'leader', find: async (target) => [(await target.leader()) ?? nodes[0]!] }
}

function these(nodes: readonly string[]): Victims {
  const sorted = [...nodes].sort()
  return { name: sorted.join(','), find: async () => sorted }
}
