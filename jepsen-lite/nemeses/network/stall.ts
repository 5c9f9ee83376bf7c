/** Links that hold all data back for a while and then deliver it, as a full queue or a change of route would do. */
import type { Nemesis } from '../../nemesis.ts'
import { didDelay, linkFault } from './link-fault.ts'
import { drawLinkSelection } from './link-selection.ts'

const HOLD_MS_MIN = 100
const HOLD_MS_MAX = 6_000

export const stall: Nemesis = {
  name: 'stall',
  about: 'hold back all data for up to 6 s, then let it pass',
  impairments: ['stall'],
  draw(random, nodes) {
    const links = drawLinkSelection(random, nodes)
    const holdMs = random.between(HOLD_MS_MIN, HOLD_MS_MAX)
    return linkFault({ name: `stall ${links.name}`, holdMs, impairment: { type: 'stall' }, find: links.find })
  },
  checkEffect: didDelay,
}
