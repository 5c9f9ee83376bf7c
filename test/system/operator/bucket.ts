/** The procedures that concern the bucket and the nodes' disks, and the mistakes in them. */

import { blocksOf, tableBytesOf } from '../../../node/bucket/object-format.ts'
import type { OffloadedSegment } from '../../../node/machine/index.ts'
import { Violation } from '../../simulation/violation.ts'
import { checkBucket, putBack, untilOffloaded } from './audit.ts'
import { backUp, goBack, startBeside } from './copies.ts'
import { faults } from './faults.ts'
import { publish } from './publishers.ts'
import { SUCCEEDS } from './simulation.ts'
import { isSegmentKey } from './stores.ts'
import { awaitDeletions } from './streams.ts'
import { ORDERS, type World } from './world.ts'

/** Records that the object is about to be damaged or removed. */
function willLose({ production, stores }: World, segment: OffloadedSegment): void {
  const { key } = segment.object
  if (!stores.damaged.has(key)) stores.damaged.set(key, stores.objects.get(key)!)
  if (!production.keeps(segment)) production.destroyed.add(segment.name)
}

function damageFirstBlock({ stores: { objects } }: World, segment: OffloadedSegment): void {
  const [bytes, at] = [objects.get(segment.object.key)!, tableBytesOf(segment) + 20]
  objects.set(segment.object.key, Uint8Array.from(bytes).with(at, ~bytes[at]!))
}

async function setLocalBytes({ production }: World, localBytes: number): Promise<void> {
  if (production.localBytes === localBytes) return
  production.localBytes = localBytes
  production.configure('real')
  await production.restart()
}

/** Lowers the nodes' limit for local copies, and waits for the checkpoint that an eviction needs. */
async function evictAll(world: World): Promise<void> {
  await setLocalBytes(world, 0)
  await world.sleep(7_000)
}

/** The newest object is damaged before its last block while the nodes have its copies. Then they are to evict them. */
export async function damageBeforeEviction(world: World): Promise<void> {
  const { production, settings, stores } = world
  await setLocalBytes(world, 1_000 * settings.segmentBytes)
  await publish(world, production, 25)
  await untilOffloaded(world, production)
  const segment = (await production.offloaded()).findLast(
    (each) => blocksOf(each) > 1 && stores.isIntact(each.object.key) && production.keeps(each),
  )
  if (segment === undefined) return
  willLose(world, segment)
  world.note('evictionsAfterDamage', segment.object.key)
  damageFirstBlock(world, segment)
  await evictAll(world)
}

/** An object disappears, or its first block is damaged. The operator works on for a while before the next check. */
export async function damageObject(world: World): Promise<void> {
  const { production, random, stores } = world
  const isKept = random.chance(0.5)
  if (!isKept) await evictAll(world)
  const intact = (await production.offloaded()).filter(({ object }) => stores.isIntact(object.key))
  const fitting = intact.filter((segment) => production.keeps(segment) === isKept)
  const segment = random.pick(fitting.length > 0 ? fitting : intact)
  if (segment === undefined) return
  const { key } = segment.object
  willLose(world, segment)
  const isMissing = random.chance(world.settings.isLarge ? 0.2 : 0.6)
  world.note(
    isMissing ? 'missingObjects' : 'damagedObjects',
    `${key}, ${production.keeps(segment) ? 'not ' : ''}evicted`,
  )
  if (isMissing) stores.objects.delete(key)
  else damageFirstBlock(world, segment)
  if (random.chance(0.4)) {
    const copy = await backUp(world, production, random.chance(0.8))
    if (copy !== undefined) world.copies.push(copy)
  } else if (production.keeps(segment) && world.draws('evictionsAfterDamage', 0.8)) await evictAll(world)
  else if (random.chance(0.7)) await production.restart()
}

/** An object whose loss was accepted turns up again. All its messages must be back, also in the next backup. */
export async function findLostObject(world: World): Promise<void> {
  const { production, stores } = world
  const lost = async () => (await production.offloaded()).filter(({ object }) => object.isLost)
  const segment = (await lost()).find(({ object }) => stores.damaged.has(object.key))
  if (segment === undefined) return
  world.note('lostObjectsPutBack', segment.object.key)
  putBack(world, segment.object.key)
  await world.until('a full check ends an accepted loss', async () => {
    await checkBucket(world, production)
    return (await lost()).some(({ name }) => name === segment.name) && `${segment.object.key} counts as lost`
  })
  const ledger = production.ledgers.get(ORDERS)!
  ledger.accepted = ledger.accepted.filter(({ first }) => first !== segment.first)
  if (world.random.chance(0.5)) await startBeside(world, await backUp(world, production, true))
}

/** Some or all nodes run with the endpoint of a test store, whose bucket is empty or an old copy of the real one. */
export async function useWrongEndpoint(world: World): Promise<void> {
  const { production, random, stores } = world
  // A cluster without objects and claims cannot tell which store is meant.
  if ((await production.offloaded()).length === 0) await untilOffloaded(world, production)
  const isOldCopy = world.draws('oldCopiesOfTheBucket', 0.3)
  const objects = isOldCopy ? [...stores.objects] : []
  if (isOldCopy) {
    await publish(world, production, 45)
    await world.sleep(world.settings.deleteAfterMs / 2)
    await untilOffloaded(world, production)
  }
  const segments = await production.offloaded()
  const isRecent = segments.slice(-3).some(({ object }) => objects.some(([key]) => key === object.key))
  stores.create('test', stores.name, isRecent ? [] : objects)
  const wrong = random.shuffled(production.nodes).slice(0, random.pick([1, 2, 3, 3]))
  world.note('otherStores', wrong.map(({ id }) => id).join())
  if (random.chance(0.5)) production.localBytes = 0
  production.configure('test', wrong)
  await production.restart(wrong)
  await publish(world, production, 12)
  await world.until('an alarm names the endpoint of another store', async () => {
    const { members } = (await production.client.admin.bucketStatus())!
    const isNamed = (id: string) => members.find(({ node }) => node === id)!.problem?.includes('the test endpoint')
    const silent = wrong.find((node) => !isNamed(node.id) || production.alarms(/bucket/, [node]).length === 0)
    return silent && `${silent.id} has none: ${JSON.stringify(members)}`
  })
  const client = await production.connect(production.process(), wrong)
  await world.attempt(() => checkBucket(world, production, client))
  const key = random.pick(segments)?.object.key
  if (stores.isIntact(key) && !((await world.attempt(() => client.admin.acceptObjectLoss(key))) instanceof Error))
    throw new Violation('the loss of an intact object cannot be accepted', key)
  await world.pause(12_000)
  await world.attempt(() => client.close())
  await production.stop(wrong)
  production.configure('real')
  await production.start()
  if (random.chance(0.3)) await awaitDeletions(world)
}

/** The bucket is lost, perhaps with production. Its replica has another name, and may lack the newest objects. */
export async function moveToReplica(world: World): Promise<void> {
  const { production, random, stores } = world
  const backup = random.chance(0.6) ? await backUp(world, production, true) : undefined
  const replica = `west-${world.counts.movesToReplicas}`
  const objects = new Map(stores.objects)
  stores.create('real', replica, objects)
  await publish(world, production, random.pick([0, 15]), 400)
  await world.traffic
  await production.caughtUp()
  for (const segment of await production.offloaded()) if (!objects.has(segment.object.key)) willLose(world, segment)
  world.note('movesToReplicas', replica)
  stores.loseFor(replica)
  world.copies = []
  if (backup !== undefined && Number.isFinite(backup.validUntilMs)) {
    world.note('lostRegions')
    await goBack(world, 'production', backup)
  }
  const { admin } = world.production.client
  // A cluster whose objects are all lost expects none, and so accepts any bucket.
  const intact = async () => (await world.production.offloaded()).filter(({ object }) => !object.isLost)
  if ((await intact()).length > 0 && world.draws('wrongBuckets', 0.4)) {
    stores.create('real', 'empty')
    if (!((await world.attempt(() => admin.setBucket('s3://empty/prod'))) instanceof Error))
      throw new Violation('only a bucket with a claim or objects is accepted', 'an empty one is')
  }
  // The replica may be older than the folder of a restored cluster. The operator then follows the error's advice.
  const expected = await intact()
  const folder = (await world.production.bucket()).current?.folder
  const hasClaim = [...objects.keys()].some((key) => key.includes(`/${folder}/`) && !isSegmentKey(key))
  const acceptMissing = expected.length > 0 && !hasClaim && !expected.some(({ object }) => objects.has(object.key))
  for (let times = world.draws('repeatedSteps', 0.3) ? 2 : 1; times > 0; times--)
    await world.retry(SUCCEEDS, () => admin.setBucket(stores.url, { acceptMissing }))
}

/** Somebody deletes all objects that are not segments. */
export async function deleteClaims(world: World): Promise<void> {
  const { production, stores } = world
  if (!(await production.offloaded()).some(({ object }) => stores.isIntact(object.key))) return
  world.note('deletedClaims')
  for (const key of stores.objects.keys()) if (!isSegmentKey(key)) stores.objects.delete(key)
  await world.pause(6_000)
  await world.retry(SUCCEEDS, () => production.client.admin.setBucket(stores.url))
  // The command takes a new folder, since the old one may now belong to a copy of the cluster.
  production.folder &&= undefined
}

/** A node that has lagged starts with an empty directory, and may crash while it copies the data. */
export async function replaceNode(world: World): Promise<void> {
  const { production, random } = world
  if (production.nodes.length === 1) return
  await world.calmly(production, async () => {
    const node = random.pick(production.nodes)
    await faults.lateListings(world, production, node)
    await world.sleep(2_000).then(() => production.caughtUp())
    world.note('replacedNodes', node.id)
    node.crash()
    node.wipe()
    node.start()
    if (world.draws('interruptedSteps', 0.4)) {
      await world.pause(2_500)
      await production.stop([node])
    }
    await production.start()
  })
}

/** Upgrades a cluster that was held back. The new configuration may have a wrong endpoint. */
export async function upgrade(world: World): Promise<void> {
  const { production, stores } = world
  const isWrong = (await production.offloaded()).length > 0 && world.draws('wrongEndpoints', 0.5)
  world.note('upgrades')
  await production.stop()
  for (const node of production.nodes) node.release = 'present'
  stores.create('test', stores.name)
  if (isWrong) production.configure('test')
  await production.start()
  await world.retry(SUCCEEDS, async () => {
    await production.caughtUp()
    await production.leader.core!.operations.run({ what: 'upgrade', timeoutMs: 5_000 })
  })
  await production.caughtUp()
  await world.sleep(8_000)
  production.configure('real')
  if (isWrong) await production.restart()
}
