/**
 * Lets services that embed nodes leak more memory than would raise their nodes' memory alarm. A leak lasts until its host
 * ends. So if a node counted it, the cluster would refuse publishes for good, and the run would be invalid.
 */
import type { Nemesis } from '../../nemesis.ts'
import { drawVictims } from '../victims.ts'

const MIB = 1024 * 1024
const BUDGET_BYTES = 256 * MIB
/** The alarm is at 40 % of the budget. */
const LEAK_BYTES = BUDGET_BYTES / 2
const HOLD_MS = 1_000

export const leak: Nemesis = {
  name: 'leak',
  about: "let one host, the leader's, a majority or all leak half of their node's heap budget, until they restart",
  needsHosts: true,
  launch: { nodeOptions: { heapBudgetBytes: BUDGET_BYTES } },
  draw(random, nodes) {
    const victims = drawVictims(random, nodes)
    return {
      name: `leak in ${victims.name}`,
      holdMs: HOLD_MS,
      async begin(target) {
        const found = await victims.find(target)
        const answers = await Promise.all(
          found.map((node) => target.askHost(node, { type: 'leak', bytes: LEAK_BYTES })),
        )
        const bytesLeaked = answers.reduce((sum, answer) => sum + (answer?.bytes ?? 0), 0)
        return { what: `${found.join(',')} leaked ${bytesLeaked / MIB} MiB more`, done: { bytesLeaked } }
      },
      end: async () => ({ what: '', done: {} }),
    }
  },
  checkEffect: ({ bytesLeaked = 0 }) => (bytesLeaked > 0 ? undefined : 'no host has leaked'),
}
