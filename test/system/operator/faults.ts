/** The ordinary faults that occur while the operator works, one at a time. Each ends by itself. */
import type { SimulatedNode } from '../node.ts'
import type { Site } from './site.ts'
import type { World } from './world.ts'

const FAULT_MS_MAX = 2_500
/** The claims are read and renewed at least this often. */
const CLAIM_INTERVAL_MS = 4_000

type Fault = (world: World, site: Site, node: SimulatedNode) => Promise<void>

async function crash(world: World, site: Site, nodes: readonly SimulatedNode[]): Promise<void> {
  for (const node of nodes) node.crash()
  await world.pause(FAULT_MS_MAX)
  if (site.isRunning) for (const node of nodes) node.start()
}

/** Returns the function that ends the partition. */
function isolate({ network, nodes }: Site, { id }: SimulatedNode): () => void {
  const cuts = nodes.flatMap((other) => [network.cut(id, other.id), network.cut(other.id, id)])
  return () => {
    for (const heal of cuts) heal()
  }
}

export const faults = {
  crashes: (world, site, node) => crash(world, site, [node]),
  powerFailures: (world, site) => crash(world, site, site.nodes),
  pauses(world, _, node) {
    node.pause()
    return world.pause(FAULT_MS_MAX).then(() => node.resume())
  },
  partitions: (world, site, node) => world.pause(FAULT_MS_MAX).then(isolate(site, node)),
  storeOutages(world, site, { id }) {
    const [who, how] = [world.noise.pick(['', `${site.name}/${id}`]), world.noise.pick(['down', 'stalled'] as const)]
    return world.pause(FAULT_MS_MAX).then(world.stores.inject(({ node }) => node.startsWith(who) && how))
  },
  /** A follower gets a listing with a claim that is newer than its state. */
  async lateListings(world, site, node) {
    if (node.claimsToLead) return
    const who = `${site.name}/${node.id}`
    let isListing = false
    const end = world.stores.inject((call) => {
      if (call.node !== who || call.method !== 'list' || !call.key.includes('claim')) return false
      isListing = true
      return 'stalled'
    })
    for (let ms = 0; ms < CLAIM_INTERVAL_MS && !isListing; ms += 100) await world.sleep(100)
    const heal = isolate(site, node)
    await world.sleep(CLAIM_INTERVAL_MS).then(end)
    await world.sleep(400).then(heal)
  },
  async runnerCrashes({ links, noise }) {
    if (links.length > 0) noise.pick(links).crash()
  },
} satisfies Record<string, Fault>

export async function injectFaults(world: World, everyMs: number): Promise<never> {
  const { noise } = world
  for (;;) {
    await world.sleep(noise.exponential(everyMs))
    const site = noise.pick([...world.sites])
    if (world.isCalm || !site?.isRunning) continue
    const kind = noise.pick(Object.keys(faults) as (keyof typeof faults)[])
    const node = noise.pick(site.nodes)
    world.note(kind, `${site.name}/${node.id}`)
    world.fault = faults[kind](world, site, node)
    await world.fault
  }
}
