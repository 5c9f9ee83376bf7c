/** Runs in which the nodes are far apart, as in several regions, and the check that each node then reads and writes. */
import { Random } from '../support/random.ts'
import type { SimulatedClient } from './client.ts'
import type { Distance } from './network.ts'

/**
 * The seeds with these remainders have distant nodes. The seeds of regressions.test.ts that were recorded without
 * distances have other remainders, and so keep their runs.
 */
const DISTANT_SEEDS = { divisor: 17, remainders: [7, 8, 10, 11] }
/** A round trip then takes half of the default election timeout. */
const DELAY_MS_MAX = 150

/**
 * Distant nodes get this many times as long for each goal. A consumer at a follower that takes one message at a time
 * waits for two round trips, and so settles fewer than two messages a second.
 */
export const DISTANT_TIME_FACTOR = 5

export const SERVES_AT_A_DISTANCE = 'every node reads and writes at a steady delay'

/**
 * Either all nodes are equally far apart, or each has a distance of its own. The draws come from a separate generator,
 * so that they change no other draw.
 */
export function drawDistance(seed: number): Distance | undefined {
  if (!DISTANT_SEEDS.remainders.includes(seed % DISTANT_SEEDS.divisor)) return undefined
  const random = new Random(-seed).fork()
  const draw = () => random.between(0, DELAY_MS_MAX)
  const common = random.pick([DELAY_MS_MAX, draw(), undefined])
  const own = new Map<string, number>()
  const delayOf = (node: string) => own.get(node) ?? own.set(node, draw()).get(node)!
  return (from, to) => common ?? Math.max(delayOf(from), delayOf(to))
}

/** Opens a session at the node, which is a write, and makes a linearizable read there. */
export async function writeAndRead(process: SimulatedClient, node: string): Promise<void> {
  const client = await process.connect({ servers: [node] })
  await client.admin.queues({ consistent: true }).finally(() => client.close())
}
