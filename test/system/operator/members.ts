/** The procedures in which a member of production leaves and joins again, or changes its address, or founders lose their disks. */
import { LOST_MAJORITY } from '../../../node/base/member-statuses.ts'
import { wipeFounders } from '../empty-founders.ts'
import { MemberChanges } from '../member-changes.ts'
import { rescueFrom } from './copies.ts'
import { SUCCEEDS } from './simulation.ts'
import type { World } from './world.ts'

/** No fault begins after this time, since a learner is promoted only after ten seconds without one. */
const FAULTS_MS = 15_000
/** Empty founders would have bootstrapped a cluster within this time. */
const BOOTSTRAP_MS = 10_000

export async function changeMember(world: World): Promise<void> {
  const { counts, production, random, scheduler, trace } = world
  const { failures, members, nodes } = production
  if (nodes.length === 1) return
  const onFailure = (error: unknown) => void failures.push(error)
  const changes = new MemberChanges({
    nodes,
    scheduler,
    random,
    trace,
    members,
    counts,
    stopAndRestart: (node) => void node.stop().then(() => node.start(), onFailure),
    vanishes: () => random.chance(0.6),
    isHealthy: (node) => production.areCaughtUp([node]),
    onFailure,
  })
  await production.caughtUp()
  await world.until(SUCCEEDS, () => !changes.areKnown && 'the members do not know all addresses')
  const [node, calmAtMs] = [random.pick(nodes), world.now + FAULTS_MS]
  let isDone = false
  const change = random.chance(0.6) ? changes.leaveAndJoin(node) : changes.move(node)
  change.then(() => (isDone = true), onFailure)
  await world.until(SUCCEEDS, () => {
    world.isCalm = !isDone && world.now > calmAtMs
    return !isDone && `${node.id} does not become a voter at its address`
  })
}

/** Two of three voters restart as empty founders. The survivor's alarm leads the operator to rescue its directory. */
export async function loseFounders(world: World): Promise<void> {
  const { production, random } = world
  await world.traffic
  await world.calmly(production, async () => {
    const [survivor, ...founders] = random.shuffled(production.nodes)
    world.note('lostFounders', founders.map(({ id }) => id).join())
    wipeFounders({ nodes: production.nodes, members: production.members, random }, founders, survivor!)
    for (const node of founders) await world.pause(4_000).then(() => node.start())
    await world.sleep(BOOTSTRAP_MS)
    const isAlarmed = () => JSON.stringify(survivor!.core!.report.ready()).includes(LOST_MAJORITY)
    await world.until(SUCCEEDS, () => !isAlarmed() && `${survivor!.id} does not say that the majority is lost`)
    await production.stop()
    await rescueFrom(world, survivor!, production.ledgers)
  })
}
