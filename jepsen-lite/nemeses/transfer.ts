/**
 * Transfers the leadership with `meshmq cluster transfer-leader`. Under other faults the cluster may reject the
 * command, which is a valid result.
 */
import type { Nemesis } from '../nemesis.ts'
import { answerOf } from './operator.ts'

const COMMAND_S = 10

export const transfer: Nemesis = {
  name: 'transfer',
  about: 'meshmq cluster transfer-leader, to a given node or to the best one',
  draw(random, nodes) {
    const to = random.chance(0.3) ? undefined : random.pick(nodes)
    return {
      name: to === undefined ? 'transfer leadership' : `transfer leadership to ${to}`,
      holdMs: 0,
      async begin(target) {
        const before = await target.leader()
        // The current leader cannot be the target. Without a target, the leader chooses the best node.
        const named = to === undefined || to === before ? [] : [to]
        const result = await target.cli(['cluster', 'transfer-leader', ...named, '--timeout', String(COMMAND_S)])
        const isMoved = result.code === 0 && before !== undefined
        return { what: `from ${before ?? 'no node'}: ${answerOf(result)}`, done: { transfers: Number(isMoved) } }
      },
      end: async () => ({ what: '', done: {} }),
    }
  },
  checkEffect: ({ transfers = 0 }) => (transfers > 0 ? undefined : 'leadership was never handed over'),
}
