/** Links with latency, plus jitter of up to the same size: within a city, within a continent, or on a bad day. */
import type { Nemesis } from '../../nemesis.ts'
import { drawWhereabouts } from './client-location.ts'
import { didDelay, linkFault } from './link-fault.ts'

const HOLD_MS_MIN = 1_000
const HOLD_MS_MAX = 10_000

/** The longest delay is a good part of an election timeout. */
const DELAYS_MS = [2, 10, 50, 150, 400] as const

export const delay: Nemesis = {
  name: 'delay',
  about: 'delay data by up to 0.8 s, with jitter, in order',
  impairments: ['delay'],
  draw(random, nodes) {
    const where = drawWhereabouts(random, nodes)
    const ms = random.pick(DELAYS_MS)
    const jitterMs = random.between(0, ms)
    return linkFault({
      name: `delay ${ms}-${ms + jitterMs} ms, ${where.name}`,
      holdMs: random.between(HOLD_MS_MIN, HOLD_MS_MAX),
      impairment: { type: 'delay', ms, jitterMs },
      find: where.find,
    })
  },
  bite: didDelay,
}
