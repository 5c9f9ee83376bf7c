/**
 * Delays all messages between one follower and the other nodes, in both directions, but not those of its clients. The
 * majority is not slowed down. So the follower's state is always slightly stale, and clients can see both states.
 */
import type { Nemesis } from '../../nemesis.ts'
import { theLeader } from '../victims.ts'
import { between, didDelay, linkFault, without } from './link-fault.ts'

const HOLD_MS_MIN = 2_000
const HOLD_MS_MAX = 8_000

/** The longest delay is far from an election timeout, so that the follower does not campaign. */
const LAGS_MS = [50, 100, 200, 300] as const

export const lag: Nemesis = {
  name: 'lag',
  about:
    'delay messages between one follower and the others by 50 to 300 ms, but not its clients: its state is out of date',
  impairments: ['delay'],
  draw(random, nodes) {
    const order = random.shuffle(nodes)
    const ms = random.pick(LAGS_MS)
    return linkFault({
      name: `lag ${ms} ms`,
      holdMs: random.between(HOLD_MS_MIN, HOLD_MS_MAX),
      impairment: { type: 'delay', ms, jitterMs: 0 },
      async find(target) {
        const [leader] = await theLeader(order).find(target)
        const follower = order.find((node) => node !== leader) ?? order[0]!
        // A single node only has links to its clients.
        const others = order.length === 1 ? [target.links.clients] : without(order, follower)
        return { what: `${follower} is behind ${others.join(',')}`, directions: between([follower], others) }
      },
    })
  },
  checkEffect: didDelay,
}
