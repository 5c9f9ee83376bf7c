/**
 * The final check of a run with long entries, which block each member that applies them (raft/stalls.ts).
 * A stall alone must cause no election, and its excuse must not keep a lost leader in place.
 */
import { Violation } from '../simulation/violation.ts'
import type { CheckContext } from './check-context.ts'
import type { SimulatedNode } from './node.ts'

/** An election after the longest timeout, with time for a split vote. */
const electionWithinMs = 3000
/** A leader steps down one election timeout after its last contact with a quorum, plus clock skew. */
const stepDownWithinMs = 900
/** A restarted or deposed leader campaigns after at most 1,200 ms, and a short election follows. */
const campaignWithinMs = 2000
const commitWithinMs = 200
const readTimeoutMs = 500
const resendEveryMs = 100

const scenarios = { staysLeader, killLeader, isolateLeader, isolateBeforeCommit }

interface Scene extends CheckContext {
  readonly leader: SimulatedNode
  readonly cutOff: (node: SimulatedNode) => () => void
}

export async function checkLongEntry(context: CheckContext, cutOff: Scene['cutOff']): Promise<void> {
  const { nodes, random, run, stalls, trace } = context
  // The excuses of the fault phase end first.
  await run(2 * stalls.msMax)
  const [name, scenario] = random.pick(Object.entries(scenarios))
  trace.note('longEntry', '', name)
  await scenario({ ...context, cutOff, leader: nodes.find((node) => node.claimsToLead)! })
}

async function staysLeader(scene: Scene): Promise<void> {
  const { leader, nodes, proposeLong, run, stalls } = scene
  const before = roles(scene)
  proposeLong(leader)
  await run(commitWithinMs, () => leader.isBlocked)
  await run(stalls.msMax, () => !leader.isBlocked)
  // The read waits for the followers that are still blocked.
  let isRead = false
  void leader.read(readTimeoutMs).then((result) => (isRead = result))
  await run(stalls.msMax, () => roles(scene) !== before || nodes.every((node) => !node.isBlocked))
  await run(electionWithinMs, () => roles(scene) !== before)
  if (roles(scene) !== before) throw new Violation('a stall causes no election', `${before}, then ${roles(scene)}`)
  if (!isRead) throw new Violation('a read outlasts a stall', leader.id)
}

/** A leader that restarts at once refuses no redial of a blocked follower. */
async function killLeader(scene: Scene): Promise<void> {
  const { leader, nodes, network, random, run, stalls } = scene
  const others = nodes.filter((node) => node !== leader)
  await beginStall(scene)
  // A blocked process does not redial, so it cannot see that the leader is down before the restart.
  const heal = scene.cutOff(leader)
  leader.crash()
  // A leader that replays earlier long entries campaigns only after them, and may leave the excuse to run out.
  stalls.isOver = true
  if (random.chance(0.5)) leader.start()
  await run(stalls.msMax, () => others.every((node) => !node.isBlocked))
  heal()
  for (const { id } of others) network.reset(leader.id, id)
  await expectLeader(scene, nodes, campaignWithinMs, 'a dead leader is replaced fast')
}

async function isolateLeader(scene: Scene): Promise<void> {
  const { leader, nodes, run, stalls } = scene
  await beginStall(scene)
  scene.cutOff(leader)
  const others = nodes.filter((node) => node !== leader)
  // The stall, and the excuse that follows it.
  const excusedMs = 3 * stalls.msMax
  await expectLeader(scene, others, excusedMs + electionWithinMs, 'a majority elects a leader')
  await run(excusedMs, () => !leader.claimsToLead)
  if (leader.claimsToLead) throw new Violation('a leader without a quorum steps down', roles(scene))
}

/** The followers may have the entry, but nobody applies it. Routers keep resending such an entry to the leader. */
async function isolateBeforeCommit(scene: Scene): Promise<void> {
  const { leader, nodes, network, proposeLong, run } = scene
  const heals = nodes.map(({ id }) => network.cut(id, leader.id))
  proposeLong(leader)
  await run(resendEveryMs)
  proposeLong(leader)
  await run(stepDownWithinMs)
  if (leader.claimsToLead) throw new Violation('a leader without a quorum steps down', roles(scene))
  for (const heal of heals) heal()
  await expectLeader(scene, nodes, campaignWithinMs, 'a majority elects a leader')
}

async function beginStall(scene: Scene): Promise<void> {
  const { leader, nodes, proposeLong, run } = scene
  proposeLong(leader)
  await run(commitWithinMs, () => nodes.every((node) => node.isBlocked))
  if (!nodes.every((node) => node.isBlocked)) throw new Violation('all members stall together', roles(scene))
}

async function expectLeader(scene: Scene, among: readonly SimulatedNode[], ms: number, rule: string): Promise<void> {
  const hasLeader = () => among.some((node) => node.claimsToLead)
  await scene.run(ms, hasLeader)
  if (!hasLeader()) throw new Violation(rule, `after ${ms} ms: ${roles(scene)}`)
}

function roles({ nodes }: Scene): string {
  return nodes.map(({ id, role }) => `${id} ${role?.role} in term ${role?.term}`).join(', ')
}
