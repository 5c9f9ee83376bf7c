/** Blocks the event loops of services that embed nodes, as a long computation would. Their nodes must go on serving. */
import type { Nemesis } from '../../nemesis.ts'
import { drawVictims } from '../victims.ts'

/** The length of a block ranges from below the election timeout to above the clients' timeouts. */
const BLOCK_MS_MIN = 500
const BLOCK_MS_MAX = 8_000

export const block: Nemesis = {
  name: 'block',
  about: "block the event loop of one host, the leader's, a majority or all, for up to 8 s",
  needsHosts: true,
  draw(random, nodes) {
    const victims = drawVictims(random, nodes)
    const ms = random.between(BLOCK_MS_MIN, BLOCK_MS_MAX)
    return {
      name: `block ${victims.name}`,
      holdMs: ms,
      async begin(target) {
        const found = await victims.find(target)
        const answers = await Promise.all(found.map((node) => target.askHost(node, { type: 'block', ms })))
        const blocked = found.filter((_, i) => answers[i] !== undefined)
        const times = await Promise.all(blocked.map((node) => target.timeOf(node)))
        const done = { blocks: blocked.length, nodesAnswering: times.filter((time) => time !== undefined).length }
        return { what: `blocked ${blocked.join(',') || 'no host: all are down'}`, done }
      },
      end: async () => ({ what: '', done: {} }),
    }
  },
  checkEffect: ({ blocks = 0 }) => (blocks > 0 ? undefined : 'no host was blocked'),
}
