/** What the operator does after each procedure: checks the bucket, deals with its faults, and reads every stream. */
import type { Client } from '../../../client/index.ts'
import type { BucketCheck, BucketFault } from '../../../wire/model/management/bucket.ts'
import { Violation } from '../../simulation/violation.ts'
import { read, readers, readWith } from './readers.ts'
import { READABLE } from './simulation.ts'
import type { Site } from './site.ts'
import { checkTrust } from './trust.ts'
import { ORDERS, type World } from './world.ts'

const DAMAGE_ALARM = /missing or damaged/

/** Runs `bucket check --full`. Each object that it calls intact must be so in the real store. */
export async function checkBucket(world: World, site: Site, client: Client = site.client): Promise<BucketCheck> {
  const keys = async () => (await site.offloaded()).flatMap(({ object }) => (object.isLost ? [] : object.key))
  const before = await keys()
  const check = await client.admin.checkBucket({ full: true, deleteOrphans: world.noise.chance(0.5) })
  for (const key of await keys()) {
    if (!before.includes(key) || world.stores.isIntact(key) || check.faults.some((each) => each.key === key)) continue
    throw new Violation('a check that says "intact" is right', `${site.name} has passed ${key}`)
  }
  world.counts.checks++
  return check
}

/** Waits until the cluster has replaced the objects that it can. Resolves with the other faults. */
async function lastingFaults(world: World, site: Site): Promise<readonly BucketFault[]> {
  let faults: readonly BucketFault[] = []
  await world.until(READABLE, async () => {
    faults = (await checkBucket(world, site)).faults
    const segments = await site.offloaded()
    const isGone = (key: string) => {
      const segment = segments.find(({ object }) => object.key === key)
      return segment && !world.stores.isIntact(key) && site.destroyed.has(segment.name) && !site.keeps(segment)
    }
    const fault = faults.find(({ key }) => !isGone(key))
    return fault && `${site.name} reports ${fault.key}: ${fault.problem}`
  })
  return faults
}

export function putBack({ stores }: World, key: string): void {
  stores.objects.set(key, stores.damaged.get(key)!)
  stores.damaged.delete(key)
}

/** For each object without a copy, an alarm must stand until the operator puts it back or accepts its loss. */
async function repair(world: World, site: Site): Promise<void> {
  for (let faults = await lastingFaults(world, site); faults.length > 0; faults = await lastingFaults(world, site)) {
    const isSilent = () =>
      site.alarms(DAMAGE_ALARM).length < site.nodes.length && `a node of ${site.name} has none for ${faults[0]!.key}`
    const isReplaced = async () => !(await site.offloaded()).some(({ object }) => object.key === faults[0]!.key)
    const alarm = () =>
      world.until('an alarm stands for a lost object', async () => !(await isReplaced()) && isSilent())
    await alarm()
    if (world.draws('restartsUnderAlarm', 0.4)) await site.restart().then(alarm)
    for (const { key, first, next } of faults) {
      if (world.stores.damaged.has(key) && world.draws('objectsPutBack', 0.3)) {
        putBack(world, key)
        continue
      }
      world.note('acceptedLosses', `${key}, offsets ${first} to ${next - 1}`)
      site.ledgers.get(ORDERS)!.accepted.push({ first, next })
      for (let times = world.draws('repeatedSteps', 0.2) ? 2 : 1; times > 0; times--)
        await world.attempt(() => site.client.admin.acceptObjectLoss(key))
    }
  }
}

/** Waits until no node has an alarm about the bucket, and all closed segments are in the cluster's own folder. */
export function untilOffloaded(world: World, site: Site): Promise<void> {
  return world.until('the bucket recovers', async () => {
    const status = (await site.client.admin.bucketStatus())!
    const { folder, borrowed, members } = status
    if (folder !== '' && site.folder === undefined) site.folder = folder
    if (site.folder !== null && folder !== '' && folder !== site.folder)
      throw new Violation('a cluster without a twin keeps its folder', `${site.name} has left ${site.folder}`)
    // A segment that a backup has only in part is never uploaded.
    const isWaiting = [...(await site.bucket()).unoffloaded()].some(
      ({ segment, isLast }) => !isLast && !site.ledgers.get(ORDERS)!.mayLack(segment.first, segment.next),
    )
    const isBusy = folder === '' || borrowed > 0 || isWaiting || members.some(({ problem }) => problem)
    return (isBusy || site.alarms(/bucket/).length > 0) && `${site.name}: ${JSON.stringify(status)} ${site.alarms(/./)}`
  })
}

export async function audit(world: World, site: Site): Promise<void> {
  await world.traffic
  world.trace.note('audit', site.name)
  const ledger = site.ledgers.get(ORDERS)!
  const losses = ledger.accepted.length
  await repair(world, site)
  await untilOffloaded(world, site)
  const hasNewLoss = ledger.accepted.length > losses
  // The caches may still have the lost messages.
  if (hasNewLoss && world.draws('readsAcrossLosses', 0.7)) await site.restart()
  const usesAllReaders = hasNewLoss || ledger.lostPages.length > 0
  for (const kind of Object.keys(readers) as (keyof typeof readers)[]) {
    if (!usesAllReaders && !world.random.chance(ledger.accepted.length > 0 ? 0.25 : 0.06)) continue
    world.note(kind)
    await readWith(world, site, kind, readers[kind])
  }
  await checkStreams(world, site, 'all')
  await checkTrust(world, site)
}

/** Reads each stream. It may have a message twice only if a reset has asked for that. */
export async function checkStreams(world: World, site: Site, what: 'all' | 'new'): Promise<void> {
  for (const [name, ledger] of site.ledgers) {
    await read(world, site, name, what)
    const isCopy = world.links.some((link) => link.destination === site && link.stream === name)
    const seen = new Set<number>()
    for (const id of ledger.known.values()) {
      if (seen.has(id) && (ledger.own.has(id) || (isCopy && !world.mayRepeat.has(id))))
        throw new Violation('a link copies each message once', `${name} of ${site.name} has ${id} twice`)
      seen.add(id)
    }
  }
}
