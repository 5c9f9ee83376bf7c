/** Links with little bandwidth, which heartbeats and bulk data have to share (trap 45). */
import type { Nemesis } from '../../nemesis.ts'
import { didDelay, linkFault } from './link-fault.ts'
import { drawLinkSelection } from './link-selection.ts'

const HOLD_MS_MIN = 2_000
const HOLD_MS_MAX = 10_000

const BYTES_PER_SECOND = [8_000, 32_000, 128_000, 512_000] as const

export const slowLink: Nemesis = {
  name: 'slow-link',
  about: 'let only 8 to 512 KB per second pass in each direction',
  impairments: ['rate'],
  draw(random, nodes) {
    const links = drawLinkSelection(random, nodes)
    const bytesPerSecond = random.pick(BYTES_PER_SECOND)
    return linkFault({
      name: `slow link ${bytesPerSecond / 1000} KB/s, ${links.name}`,
      holdMs: random.between(HOLD_MS_MIN, HOLD_MS_MAX),
      impairment: { type: 'rate', bytesPerSecond },
      find: links.find,
    })
  },
  checkEffect: didDelay,
}
