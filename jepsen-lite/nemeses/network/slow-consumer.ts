/**
 * Clients that read slowly, or not at all for a while. Their data piles up in the nodes. It must neither grow without
 * limit nor hinder other clients.
 */
import type { Nemesis } from '../../nemesis.ts'
import { didDelay, linkFault, towards } from './link-fault.ts'

const HOLD_MS_MIN = 1_000
const HOLD_MS_MAX = 8_000

const BYTES_PER_SECOND = [1_000, 4_000, 16_000] as const

export const slowConsumer: Nemesis = {
  name: 'slow-consumer',
  about: 'let clients of one node or of all read only 1 to 16 KB per second, or nothing',
  notWithHosts: "a host's clients have no link, so use 'block'",
  impairments: ['rate', 'stall'],
  draw(random, nodes) {
    const slowed = random.chance(0.5) ? [random.pick(nodes)] : [...nodes]
    const isStalled = random.chance(0.3)
    const bytesPerSecond = random.pick(BYTES_PER_SECOND)
    const how = isStalled ? 'nothing' : `${bytesPerSecond / 1000} KB/s`
    return linkFault({
      name: `slow consumers of ${slowed}: ${how}`,
      holdMs: random.between(HOLD_MS_MIN, HOLD_MS_MAX),
      impairment: isStalled ? { type: 'stall' } : { type: 'rate', bytesPerSecond },
      find: async ({ links }) => ({
        what: `clients read ${how} from ${slowed}`,
        directions: towards(slowed, [links.clients]),
      }),
    })
  },
  checkEffect: didDelay,
}
