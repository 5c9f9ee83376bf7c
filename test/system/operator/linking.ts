/** The procedures with the off-site cluster and its links. */
import { backUp, goBack } from './copies.ts'
import { Link } from './link.ts'
import { publish, startTraffic } from './publishers.ts'
import { createAgain, deleteRecords } from './streams.ts'
import { AUDIT, ORDERS, type Role, TABLE, type World } from './world.ts'

/** Creates a link, unless it is refused. The backups from before lack the link, and are discarded. */
async function addLink(world: World, from: Role, stream: string): Promise<void> {
  if (world.links.some((each) => each.source === world[from] && each.stream === stream)) return
  const { first } = world[from].ledgers.get(stream)!
  const link = new Link(world, from, stream, world.random.pick([undefined, 1]))
  await world.until('a link catches up', async () => !(link.refusal ?? (await link.stats())) && `no ${link.name}`)
  world.copies = []
  if (link.refusal !== undefined && world.settings.isBound) return world.note('refusedLinks', link.refusal)
  world.note('links', link.name)
  link.excuseBefore(first)
  world.links.push(link)
}

export async function setUpLinks(world: World): Promise<void> {
  const { random, settings } = world
  world.offsite = world.addSite('offsite', { nodes: random.pick([1, 1, 1, 3]) })
  await world.offsite.start()
  await world.declare(world.offsite, ORDERS)
  const more = settings.isBound ? [AUDIT] : random.chance(0.4) ? [TABLE] : []
  for (const name of more) for (const site of [world.production, world.offsite]) await world.declare(site, name)
  for (const name of [ORDERS, ...more])
    if (name !== AUDIT || random.chance(0.6)) await addLink(world, 'production', name)
  if (random.chance(0.5)) await addLink(world, 'offsite', ORDERS)
  // A link that has copied nothing yet is a case of its own for a compacted topic.
  if (more.includes(TABLE) && random.chance(0.4)) await overtakeLink(world)
}

/** Adds a link to streams that have messages already. */
export function linkLater(world: World): Promise<void> {
  return world.settings.isBound ? addLink(world, 'production', AUDIT) : addLink(world, 'offsite', ORDERS)
}

/** Production loses its stream, and gets the messages back from the off-site copy. */
export async function copyBack(world: World): Promise<void> {
  world.note('copiesBack')
  await createAgain(world, world.production)
  await addLink(world, 'offsite', ORDERS)
}

export function createDestinationAgain(world: World): Promise<void> {
  return createAgain(world, world.offsite)
}

/** The source removes messages while the link has no runner. */
export async function overtakeLink(world: World): Promise<void> {
  const link = world.links.find(({ stream }) => stream === TABLE) ?? world.random.pick(world.links)
  link.isPaused = true
  link.crash()
  await publish(world, link.source, 20)
  await deleteRecords(world, link.source, link.stream)
  link.isPaused = false
}

/** Resets a link that has no problem. */
export async function resetNeedlessly(world: World): Promise<void> {
  await world.traffic
  await world.random.pick(world.links).reset(false)
}

export async function loseOffsite(world: World): Promise<void> {
  const copy = await backUp(world, world.offsite, false)
  startTraffic(world)
  await world.traffic
  await world.pause(3_000)
  if (copy !== undefined) await goBack(world, 'offsite', copy)
}
