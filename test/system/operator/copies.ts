/** The procedures with backups and cold copies: making them, going back to them, and starting them beside production. */
import { readContents } from '../../../node/backup/contents.ts'
import { GROUP } from '../../../node/core/core.ts'
import { segmentNameIn } from '../../../node/machine/index.ts'
import { Violation } from '../../simulation/violation.ts'
import { EPOCH_MS, type SimulatedNode } from '../node.ts'
import { audit } from './audit.ts'
import type { Ledger } from './ledger.ts'
import { backUpDirectory, collect, partsOf, restoreSite } from './offline-tools.ts'
import { publish, startTraffic, transact } from './publishers.ts'
import { SUCCEEDS } from './simulation.ts'
import type { Site } from './site.ts'
import { awaitDeletions, createAgain, releaseObjects } from './streams.ts'
import { changeTrust } from './trust.ts'
import { type Copy, ORDERS, type Role, type World } from './world.ts'

const VALID = 'a backup that is called valid has its messages'
/** A copy that expires sooner than this is not started beside its original. */
const START_MS = 10_000

const copyOf = (ledgers: Map<string, Ledger>) => new Map([...ledgers].map(([name, ledger]) => [name, ledger.copy()]))

/** Verifies a backup as the command does, and compares its verdict with the store. */
async function verified(site: Site, content: Buffer, ledgers: Map<string, Ledger>) {
  const { state } = await readContents({ name: 'backup', parts: partsOf(content) }, GROUP.id)
  const { machine, missingMessages, refersTo } = state!
  const ledger = ledgers.get(ORDERS)!
  for (const { key, first, next } of missingMessages) {
    // A site that was restored from an incomplete backup lacks these messages too, and has no object for them.
    const offsets = Array.from({ length: next - first }, (_, i) => first + i)
    const isLost =
      key === undefined ? offsets.every((offset) => ledger.mayLack(offset)) : site.destroyed.has(segmentNameIn(key)!)
    if (!isLost)
      throw new Violation('a backup has every intact message', `it lacks the offsets ${first} to ${next - 1}`)
  }
  // From now on, only the messages that the backup names may be missing.
  ledger.accepted = [...missingMessages]
  ledger.lostPages = missingMessages.filter(({ isAccepted, key }) => !isAccepted && !(refersTo && key))
  return {
    content,
    ledgers,
    trust: site.trust,
    validUntilMs: (refersTo?.validUntil.getTime() ?? Number.POSITIVE_INFINITY) - EPOCH_MS,
    machine,
    missingMessages,
  }
}

export async function backUp(world: World, site: Site, refer: boolean): Promise<Copy | undefined> {
  const [ledgers, acceptLoss] = [copyOf(site.ledgers), world.random.chance(0.5)]
  if (world.draws('interruptedSteps', 0.15)) await world.attempt(() => site.client.admin.backup({ refer }).next())
  const file = await world.attempt(() => collect(site.client.admin.backup({ refer, acceptLoss })))
  if (file instanceof Error) return void world.trace.note('refused', 'backup', file.message)
  world.note(refer ? 'referringBackups' : 'backups', site.name)
  const copy = await verified(site, file, ledgers)
  const named = copy.missingMessages.map(({ key }) => key)
  for (const { object } of copy.machine.bucket.offloaded())
    if (!named.includes(object.key) && !world.stores.objects.has(object.key))
      throw new Violation(VALID, `${object.key} is missing`)
  return copy
}

async function coldCopy(world: World): Promise<Copy> {
  const { production } = world
  const [ledgers, validUntilMs] = [copyOf(production.ledgers), world.now + world.settings.deleteAfterMs]
  world.note('coldCopies')
  await production.stop()
  const content = production.nodes.map(({ disk }) => disk.image())
  await production.start()
  return { content, ledgers, trust: production.trust, validUntilMs }
}

/** Makes a backup or a cold copy of production, and keeps it. */
export async function makeCopy(world: World): Promise<Copy | undefined> {
  const { production, random } = world
  let copy: Copy | undefined
  const make = async () => {
    copy = await (random.chance(0.4) ? coldCopy(world) : backUp(world, production, random.chance(0.6)))
  }
  await (random.chance(0.3) ? transact(world, production, make) : make())
  if (copy !== undefined) world.copies.push(copy)
  return copy
}

/** Makes a new site from the copy. Its nodes are not started yet. */
async function siteFrom(world: World, role: string, { content, ledgers, trust, validUntilMs }: Copy): Promise<Site> {
  const isBackup = content instanceof Uint8Array
  const site = world.addSite(role, { nodes: isBackup ? world.random.pick([1, 1, 3]) : content.length })
  site.ledgers = copyOf(ledgers)
  site.trust = trust
  if (Number.isFinite(validUntilMs))
    for (const key of world.stores.damaged.keys()) site.destroyed.add(segmentNameIn(key)!)
  if (isBackup) {
    world.note('restores', site.name)
    await restoreSite(world, site, content)
  } else {
    site.folder = null
    for (const [i, image] of content.entries()) site.nodes[i]!.disk.load(image)
  }
  return site
}

/** Replaces a cluster with one that is made from the copy. */
export async function goBack(world: World, role: Role, copy: Copy): Promise<void> {
  const former = world[role]
  world.dismantle(former)
  const site = await siteFrom(world, role, copy)
  const isBackup = copy.content instanceof Uint8Array
  if (!isBackup) world.note('rollbacks')
  world[role] = site
  // Without objects and claims, no cluster can tell which store is meant.
  if (isBackup && Number.isFinite(copy.validUntilMs) && world.draws('wrongEndpoints', 0.25)) {
    world.stores.create('test', world.stores.name)
    site.configure('test')
    await site.start()
    await world.pause(8_000)
    await site.stop()
    site.configure('real')
  }
  await site.start()
  for (const link of world.links) {
    link.mayStop ||= link.source === site
    link.crash()
  }
}

/** Loses production some time after a copy was made, and goes back to that copy or an earlier one. */
export async function loseProduction(world: World): Promise<void> {
  await makeCopy(world)
  startTraffic(world)
  await changeTrust(world, world.production)
  await world.traffic
  if (world.random.chance(0.3)) await releaseObjects(world, world.production)
  await world.pause(5_000)
  const valid = world.copies.filter(({ validUntilMs }) => validUntilMs > world.now)
  if (valid.length > 0) await goBack(world, 'production', world.random.pick(valid))
}

/** Loses all disks but one, and builds a new cluster from that directory, perhaps with flags that do not fit. */
export async function rescue(world: World): Promise<void> {
  const { production, random } = world
  const ledgers = copyOf(production.ledgers)
  await world.traffic
  await production.caughtUp()
  await production.stop()
  await rescueFrom(world, random.pick(production.nodes), ledgers)
}

export async function rescueFrom(world: World, { id, disk }: SimulatedNode, ledgers: Site['ledgers']): Promise<void> {
  const { production, random } = world
  const backUpWith = (refer: boolean) =>
    backUpDirectory(world, id, disk.image(), { refer, acceptLoss: random.chance(0.7) })
  const first = await world.attempt(() => backUpWith(random.chance(0.3)))
  if (first instanceof Error && !first.message.includes('--refer')) throw new Violation(SUCCEEDS, first.message)
  world.note('rescues', id)
  const file = first instanceof Error ? await backUpWith(true) : first
  await goBack(world, 'production', await verified(production, file, ledgers))
}

/** Starts a copy beside production, as a staging system. Then one of the two deletes messages that the other needs. */
export async function startBeside(world: World, given?: Copy): Promise<void> {
  const { production, random, stores } = world
  const copy = given ?? (await makeCopy(world))
  await publish(world, production, random.pick([0, 12]))
  if (copy === undefined || copy.validUntilMs < world.now + START_MS) return
  const staging = await siteFrom(world, 'staging', copy)
  if (staging.folder === null) {
    world.note('twins')
    production.folder = null
  }
  const isSlow = world.draws('slowCopying', 0.5)
  const endSlowness = stores.inject(({ method }) => isSlow && method === 'copy' && 'down')
  await staging.start()
  await world.pause(4_000)
  await releaseObjects(world, random.chance(isSlow ? 0.8 : 0.3) ? production : staging)
  await publish(world, staging, random.pick([0, 12]))
  await awaitDeletions(world)
  endSlowness()
  await audit(world, staging)
  // A notice that stayed would stop all later deletions.
  await world.sleep(1_500)
  world.dismantle(staging)
}

/** Starts a cold copy that has expired beside production. It may lack messages, but must not harm its original. */
export async function startExpiredCopy(world: World): Promise<void> {
  const copy = await coldCopy(world)
  await publish(world, world.production, 15)
  if (world.random.chance(0.5)) await releaseObjects(world, world.production)
  await awaitDeletions(world)
  const staging = await siteFrom(world, 'staging', copy)
  world.note('expiredCopies')
  world.production.folder = null
  await staging.start()
  await world.attempt(() => staging.client.admin.checkBucket({ deleteOrphans: true }))
  await createAgain(world, staging)
  await awaitDeletions(world)
  world.dismantle(staging)
}
