/**
 * Empties a node's directory and starts the node again under its id. It must come back as a learner, and become a voter
 * only when it has all data.
 */
import { emptyDirectory } from '../../files/damage.ts'
import type { Nemesis } from '../../nemesis.ts'
import { damageFault } from './damage.ts'

const DOWN_MS_MIN = 50
const DOWN_MS_MAX = 4_000

export const wipe: Nemesis = {
  name: 'wipe',
  about: 'kill a node, empty its directory and start it under the same id; a minority at a time',
  draw: (random, nodes) =>
    damageFault({
      name: 'emptied directory of',
      node: random.pick(nodes),
      holdMs: random.between(DOWN_MS_MIN, DOWN_MS_MAX),
      counter: 'wipes',
      inflict: emptyDirectory,
    }),
  checkEffect: ({ wipes = 0 }) => (wipes > 0 ? undefined : 'no directory was emptied'),
}
