/** The faults after which a run ends: founders lose their disks, or a learner hangs just before its promotion. */
import { Violation } from '../../simulation/violation.ts'
import { wipeFounders } from '../empty-founders.ts'
import type { MembershipWatch } from '../membership-watch.ts'
import type { SimulatedNode } from '../node.ts'
import { type CheckContext, cutOff } from './context.ts'

export interface MemberCheckContext extends CheckContext {
  readonly members: MembershipWatch
  readonly addNode: () => SimulatedNode
  readonly counts: Record<'lostFounders' | 'hungLearners', number>
}

/** The seed chooses the fault, so that it changes no draw of the run before. */
const SEED_DIVISOR = 7
const settledWithinMs = 30_000
/** A learner that has answered the leader's question is promoted within a heartbeat and a poll. */
const silentMsMax = 250
/** Less than an election timeout, so Raft still counts on the learner. */
const hangMs = 500

export async function runMemberCheck(seed: number, context: MemberCheckContext): Promise<void> {
  const { nodes, shared, trace } = context
  const check = [undefined, losesFounders, hangsLearner][seed % SEED_DIVISOR]
  if (check === undefined || nodes.length < 3 || !shared.isUpgraded()) return
  trace.note('memberCheck', '', check.name)
  await allVote(context)
  await check(context)
}

async function allVote({ leader, nodes, run }: CheckContext): Promise<void> {
  const doVote = () => {
    const { voters = [], votersOutgoing = [] } = leader()?.replica.membership ?? {}
    return votersOutgoing.length === 0 && nodes.every((node) => node.core?.replica.ready && node.isAmong(voters))
  }
  await run(settledWithinMs, doVote)
  if (doVote()) return
  const states = nodes.map(({ id, core }) => `${id} ${JSON.stringify(core?.report.ready())}`)
  throw new Violation('all members return to their cluster', states.join('\n'))
}

/** Two nodes start empty, with options that founders may have. One member reaches one of them. */
async function losesFounders(context: MemberCheckContext): Promise<void> {
  const { counts, network, nodes, random, run } = context
  const shuffled = random.shuffled(nodes)
  const [founders, others] = [shuffled.slice(0, 2), shuffled.slice(2)]
  counts.lostFounders++
  wipeFounders(context, founders, others[0]!)
  const heals = founders.flatMap((founder, i) =>
    others
      .slice(i === 0 ? 1 : 0)
      .filter(() => random.chance(0.5))
      .flatMap(({ id }) => [network.cut(id, founder.id), network.cut(founder.id, id)]),
  )
  const isolations = founders.map((node) => cutOff(context, node, 'both'))
  const steps = [() => isolations.map((heal) => heal()), () => founders.map((node) => node.start())]
  for (const step of random.shuffled(steps)) {
    await run(random.pick([0, 1_000, 4_000]))
    step()
  }
  await run(10_000)
  for (const heal of heals) heal()
  if (others.length > founders.length) await allVote(context)
}

async function hangsLearner({
  addNode,
  counts,
  leader,
  network,
  nodes,
  random,
  run,
}: MemberCheckContext): Promise<void> {
  const join = nodes.map(({ url }) => url)
  const node = addNode()
  const isPromoted = () => node.isAmong(leader()?.replica.driver.status().membership?.voters ?? [])
  node.membership = { join, voter: true }
  node.start()
  await run(settledWithinMs, () => node.core?.replica.ready === true)
  await run(9_000 + random.below(hangMs))
  counts.hungLearners++
  for (let hangs = 0; hangs < 8 && !isPromoted(); hangs++) {
    const pausedAtMs = network.scheduler.now()
    node.pause()
    await run(hangMs, isPromoted)
    const silentMs = network.scheduler.now() - pausedAtMs
    if (isPromoted() && silentMs > silentMsMax)
      throw new Violation('a learner that hangs is not promoted', `${node.id} has been silent for ${silentMs} ms`)
    node.resume()
    await run(10, isPromoted)
  }
}
