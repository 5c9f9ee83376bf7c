/** Checks that a purge does not begin after its call has timed out. All three system simulators use it. */
import type { Client } from '../../client/index.ts'
import { type Mutation, mutate } from '../simulation/mutation.ts'
import { Violation } from '../simulation/violation.ts'
import type { Random } from '../support/random.ts'
import { Actor } from './actors.ts'
import type { SimulatedClient } from './client.ts'
import type { Network } from './network.ts'
import type { SimulatedNode } from './node.ts'

/** The start of the names of the purged queues. */
export const PURGED = 'purged.'
const RULE = 'a deletion that was given up does not begin later'
const PURGE_TIMEOUT_MS = 300
/** Long enough for every call to a healthy cluster, also between distant nodes. */
const HEALTHY_TIMEOUT_MS = 3_000
/** Covers the error of the client's estimate of the cluster's clock, since simulated clocks run at different speeds. */
const CLOCK_ERROR_MS = 1_500

export const ignoreDeadlines: Mutation = mutate('ignore the deadline of a deletion', RULE, [
  'node/machine/apply/control.ts',
  'state.clockMs > deadlineMs',
  'false',
])

interface Purge {
  readonly queue: string
  /** The client that purges. It should know only one node, so that it cannot avoid a fault. */
  readonly operator: Client
  readonly sender: Client
  sleep(ms: number): Promise<void>
  /** The check gives up once this is false. */
  isActive(): boolean
  /** Begins a fault just before the purge. The returned function ends it, after the later message is confirmed. */
  disturb?(): () => void
}

/** Purges the queue. If that fails, it sends a message, which must still be there when the purge is over for good. */
async function checkPurge({ queue, operator, sender, sleep, isActive, disturb }: Purge): Promise<void> {
  const [own, other] = [operator.queue(queue), sender.queue(queue)]
  await own.declare()
  const heal = disturb?.()
  try {
    if (await succeeds(own.purge())) return
    await sleep(CLOCK_ERROR_MS)
    await other.send('later')
  } finally {
    heal?.()
  }
  // A client's commands are applied in order, so the purge is over once this one has succeeded.
  while (!(await succeeds(own.declare()))) if (!isActive()) return
  if ((await other.stats({ consistent: true })).ready === 0)
    throw new Violation(RULE, `${queue} has lost a later message`)
}

interface Cluster {
  readonly network: Network
  readonly nodes: readonly SimulatedNode[]
  readonly random: Random
}

/** On a healthy cluster, purges a queue just as the client's node freezes or its connection stalls. */
export async function abandonPurge(
  { network, nodes, random }: Cluster,
  newProcess: () => SimulatedClient,
): Promise<void> {
  const [process, node] = [newProcess(), random.pick(nodes)]
  const others = nodes.filter((each) => each !== node)
  const freezes = others.length > 1 && random.chance(0.5)
  const disturb = () => {
    network.trace.note('purge', node.id, freezes ? 'frozen' : 'cut off')
    if (!freezes) return network.cut(process.name, node.id)
    node.pause()
    return () => node.resume()
  }
  const operator = await process.connect({ servers: [node.id], publishTimeoutMs: HEALTHY_TIMEOUT_MS })
  const sender = await newProcess().connect({ servers: (freezes ? others : nodes).map(({ id }) => id) })
  const sleep = (ms: number) => new Promise<void>((resolve) => process.clock.setTimer(ms, resolve))
  await checkPurge({ queue: `${PURGED}jobs`, operator, sender, sleep, isActive: () => true, disturb })
  await Promise.all([operator.close(), sender.close()])
}

/** Purges a queue again and again through a single node, under the faults of the run. */
export class Purger extends Actor {
  protected work(sender: Client): void {
    const options = { servers: [this.random.pick(this.servers)], publishTimeoutMs: PURGE_TIMEOUT_MS }
    const connected = this.process.connect({ ...options, reconnect: { initialMs: 50, maxMs: 1_000 } })
    const again = () => this.after(500, () => this.shared.isBusy && this.work(sender))
    const queue = `${PURGED}${this.process.name}`
    const sleep = (ms: number) => new Promise<void>((resolve) => this.after(ms, resolve))
    const isActive = () => this.shared.isBusy
    this.follow(connected, (operator) => this.#repeat({ queue, operator, sender, sleep, isActive }), again)
  }

  #repeat(purge: Purge): void {
    const next = () => this.after(this.random.exponential(200), () => this.#repeat(purge))
    if (!this.shared.isBusy) return void purge.operator.close().catch(() => {})
    this.follow(checkPurge(purge), next, next)
  }
}

function succeeds(call: Promise<unknown>): Promise<boolean> {
  return call.then(
    () => true,
    () => false,
  )
}
