/** Adds latency to links, plus jitter of up to the same size: from a metropolitan network to a congested WAN. */
import type { Nemesis } from '../../nemesis.ts'
import { didDelay, linkFault } from './link-fault.ts'
import { drawLinkSelection } from './link-selection.ts'

const HOLD_MS_MIN = 1_000
const HOLD_MS_MAX = 10_000

/** The longest delay is a good part of an election timeout. */
const DELAYS_MS = [2, 10, 50, 150, 400] as const

export const delay: Nemesis = {
  name: 'delay',
  about: 'delay data by up to 0.8 s, with jitter, in order',
  impairments: ['delay'],
  draw(random, nodes) {
    const links = drawLinkSelection(random, nodes)
    const ms = random.pick(DELAYS_MS)
    const jitterMs = random.between(0, ms)
    return linkFault({
      name: `delay ${ms}-${ms + jitterMs} ms, ${links.name}`,
      holdMs: random.between(HOLD_MS_MIN, HOLD_MS_MAX),
      impairment: { type: 'delay', ms, jitterMs },
      find: links.find,
    })
  },
  checkEffect: didDelay,
}
