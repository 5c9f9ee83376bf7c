/**
 * Tears the last batch of one node's log, like a power failure during its write. The node must notice that it may have
 * lost data.
 */
import { tearTail } from '../../files/damage.ts'
import type { Nemesis } from '../../nemesis.ts'
import { damageFault } from './damage.ts'

const DOWN_MS_MIN = 50
const DOWN_MS_MAX = 3_000

export const tornTail: Nemesis = {
  name: 'torn-tail',
  about: 'kill a node and tear the last batch of its log; a minority at a time',
  draw(random, nodes) {
    const rng = random.fork(`torn ${random.next()}`)
    const [name, node, counter] = ['torn tail of', random.pick(nodes), 'tornBytes']
    const holdMs = random.between(DOWN_MS_MIN, DOWN_MS_MAX)
    return damageFault({ name, node, holdMs, counter, inflict: (dataDir) => tearTail(dataDir, rng) })
  },
  checkEffect: ({ tornBytes = 0 }) => (tornBytes > 0 ? undefined : 'no log was torn'),
}
