/**
 * One run of the simulated operator. The seed draws a production cluster with a bucket, perhaps an off-site cluster with
 * links, and a few procedures of the manual, some with a mistake. Publishers and faults continue meanwhile, and an
 * audit follows each procedure.
 */
import { failureOf, type RunOptions, type RunResult } from '../../simulation/result.ts'
import { Random } from '../../support/random.ts'
import { drawDistance, SERVES_AT_A_DISTANCE, writeAndRead } from '../distance.ts'
import { simulatePlatform } from '../protocols/platform.ts'
import { withAdapters } from '../protocols/programs.ts'
import { abandonPurge } from '../purger.ts'
import { audit, checkStreams, untilOffloaded } from './audit.ts'
import {
  damageBeforeEviction,
  damageObject,
  deleteClaims,
  findLostObject,
  moveToReplica,
  replaceNode,
  upgrade,
  useWrongEndpoint,
} from './bucket.ts'
import { loseProduction, rescue, startBeside, startExpiredCopy } from './copies.ts'
import type { Counts } from './coverage.ts'
import { injectFaults } from './faults.ts'
import { operateFlows } from './flows.ts'
import {
  copyBack,
  createDestinationAgain,
  linkLater,
  loseOffsite,
  overtakeLink,
  resetNeedlessly,
  setUpLinks,
} from './linking.ts'
import { changeMember, loseFounders } from './members.ts'
import { publish, startTraffic } from './publishers.ts'
import { readAtOnce, readDuringOutages } from './readers.ts'
import { SUCCEEDS } from './simulation.ts'
import { checkTimelines } from './timelines.ts'
import { addOperator, changeTrust } from './trust.ts'
import { ORDERS, World } from './world.ts'

type Procedure = (world: World) => Promise<void>

/** A procedure that is listed twice is drawn twice as often. */
const withBucket: readonly Procedure[] = [
  damageObject,
  damageObject,
  damageObject,
  useWrongEndpoint,
  moveToReplica,
  deleteClaims,
  replaceNode,
  readDuringOutages,
  readAtOnce,
  loseProduction,
  rescue,
  startBeside,
  startBeside,
  startExpiredCopy,
]
const withLinks: readonly Procedure[] = [
  copyBack,
  createDestinationAgain,
  linkLater,
  overtakeLink,
  resetNeedlessly,
  loseOffsite,
  loseProduction,
  loseProduction,
]
const PROCEDURES = 4
/** The chance that a member changes before a procedure. */
const MEMBER_CHANCE = 0.25

/** `memberRandom` is a separate generator, so that a run without a change of members has no draws for one. */
async function operate(world: World, memberRandom: Random): Promise<void> {
  const { random, settings, stores } = world
  const { nodes, deleteAfterMs, faultEveryMs, hasLinks } = settings
  const isHeldBack = random.chance(0.15)
  const plan = Array.from({ length: PROCEDURES }, () => random.fork())
  world.trace.note('settings', JSON.stringify(settings))
  world.production = world.addSite('production', { nodes, isHeldBack })
  await world.production.start()
  await world.retry(SUCCEEDS, () => world.production.client.admin.setBucket(stores.url, { deleteAfterMs }))
  await world.declare(world.production, ORDERS)
  await publish(world, world.production, 25)
  await untilOffloaded(world, world.production)
  if (isHeldBack) await upgrade(world)
  if (world.trustRandom.chance(0.5)) await addOperator(world, world.production)
  if (hasLinks) await setUpLinks(world)
  if (faultEveryMs !== undefined) world.spawn(injectFaults(world, faultEveryMs))
  await auditAll(world)
  for (const own of plan) {
    if (memberRandom.chance(MEMBER_CHANCE)) {
      world.random = memberRandom.fork()
      startTraffic(world)
      await changeMember(world)
      await auditAll(world)
    }
    world.random = own
    const drawn = own.pick(hasLinks && own.chance(0.75) ? withLinks : withBucket)
    const hasLoss = world.production.ledgers.get(ORDERS)!.accepted.length > 0
    const procedure = own.chance(0.4) && hasLoss ? findLostObject : drawn
    world.trace.note('procedure', procedure.name)
    startTraffic(world)
    for (let left = 2; left > 0; left--) await changeTrust(world, world.production)
    await world.pause(3_000)
    await procedure(world)
    // The next procedure then begins while the cluster still copies borrowed objects.
    const isHasty = !hasLinks && [loseProduction, rescue].includes(procedure) && world.draws('omittedChecks', 0.5)
    if (!isHasty) await auditAll(world)
  }
  // No cache may hide a loss.
  await world.production.restart()
  await audit(world, world.production)
  await world.calmly(world.production, () => checkTimelines(world, world.production))
  if (hasLinks) await checkStreams(world, world.offsite, 'all')
  if (world.random.chance(0.4)) await operateFlows(world)
  // `damageObject` draws this case too, but in only one of some thousand runs.
  if (settings.isLarge) await damageBeforeEviction(world).then(() => audit(world, world.production))
  const { production: site } = world
  const cluster = { network: site.network, nodes: site.nodes, random: world.random }
  await world.calmly(site, () => world.retry(SUCCEEDS, () => abandonPurge(cluster, () => site.process())))
  if (site.nodes.length > 1 && world.random.chance(0.4))
    await loseFounders(world).then(() => audit(world, world.production))
}

async function auditAll(world: World): Promise<void> {
  await audit(world, world.production)
  if (world.distance !== undefined) await checkEachNode(world)
  if (world.offsite === undefined) return
  // The messages that one link brings back are new to the other.
  for (const link of [...world.links, ...world.links]) await link.settle()
  for (const site of [world.production, world.offsite]) await checkStreams(world, site, 'new')
}

async function checkEachNode(world: World): Promise<void> {
  const site = world.production
  for (const { id } of site.nodes) await world.retry(SERVES_AT_A_DISTANCE, () => writeAndRead(site.process(), id))
}

export async function runOperatorSeed(seed: number, { print }: RunOptions = {}): Promise<RunResult<Counts>> {
  const world = new World(seed, print)
  world.program = withAdapters
  world.distance = drawDistance(seed)
  const restorePlatform = simulatePlatform(world.scheduler, world.noise.fork())
  const observe = () => {
    for (const { nodes } of world.sites) for (const node of nodes) node.observe()
  }
  const failure = await world
    .run(() => operate(world, new Random(seed).fork().fork().fork()), observe)
    .then(
      () => undefined,
      (error: unknown) => failureOf(error, world.trace, 40),
    )
  restorePlatform()
  const { isBound, isLarge } = world.settings
  Object.assign(world.counts, { seconds: world.now / 1_000, bound: Number(isBound), large: Number(isLarge) })
  return { seed, traceHash: world.trace.hash + world.nodeTrace.hash, counts: world.counts, healedMs: 0, failure }
}
