/** Redis scripts that need a long attempt. Each node blocks while it applies one, for a time of its own (ADR 67). */
import { Violation } from '../../simulation/violation.ts'
import type { Random } from '../../support/random.ts'
import type { CheckContext } from '../final-checks/context.ts'
import type { SimulatedNode } from '../node.ts'
import type { History } from './history.ts'
import { actorOf, type Context, type Role } from './role.ts'

/** The loop exceeds a short attempt, which must undo the increment. */
const LONG_INCREMENT = "local count = redis.call('INCR', KEYS[1]) for i = 1, 6000000 do end return count"
/** Each script costs real time at each node, and simulated time at each replay. */
const SCRIPTS_MAX = 3
/** The slowest node takes up to this many times as long as the fastest one. The cluster tolerates three. */
const SLOWNESS_MAX = 2.7
const REPLY_MS = 40_000
/** Locks and leases are shorter than any stall of the trial. */
const LEASE_MS = 2_000
const RENEW_EVERY_MS = 300
const BEGUN_WITHIN_MS = 5_000
/** A restarted leader campaigns after one election timeout, and a short election follows. */
const ELECTION_WITHIN_MS = 3_000

export function drawStalls(nodes: readonly SimulatedNode[], random: Random, msMin: number): void {
  for (const node of nodes) {
    node.drawStallMs = () => msMin * random.pick([1, random.between(1, SLOWNESS_MAX), SLOWNESS_MAX])
  }
}

/** A script takes effect at most once, although it has two attempts and its frames may be resent. */
export const longScripter: Role = ({ name, redis, history, random }) => {
  let [sent, confirmed] = [0, 0]
  return async () => {
    if (sent === SCRIPTS_MAX || random.chance(0.7)) return
    sent++
    const count = await redis.use((client) => client.call<number>('EVAL', LONG_INCREMENT, 1, name), REPLY_MS)
    if (count < ++confirmed || count > sent) {
      throw new Violation('a long script takes effect once', `${name} got ${count} from script ${sent}`)
    }
    history.counts.longScripts++
  }
}

/**
 * On the healed cluster, a long script causes no election, and the clients of all nodes keep their locks and leases. A
 * leader that is killed during the next one is replaced when the stall ends.
 */
export async function stallTrial(history: History, cluster: CheckContext, isLeaderFastest: boolean): Promise<void> {
  const { nodes, random, run, trace } = cluster
  // A node with a damaged log may exit at any time.
  if (nodes.some(({ disk }) => disk.isCorrupt)) return
  trace.note('trial', '', 'stall')
  const msMin = random.pick([2_500, 5_000])
  drawStalls(nodes, random.fork(), msMin)
  if (isLeaderFastest) {
    for (const node of nodes) node.drawStallMs = () => msMin * (node.claimsToLead ? 1 : SLOWNESS_MAX)
  }
  const before = roles(nodes)
  const holders = nodes.map(({ id }) => startClient(cluster, history, `holder-${id}`, id, holdsLeases))
  await run(BEGUN_WITHIN_MS, () => holders.every(({ hasBegun }) => hasBegun))
  const script = await beginStall(cluster, history, 'stall')
  await run(REPLY_MS, () => script.isDone && !nodes.some((node) => node.isBlocked))
  await run(LEASE_MS)
  for (const holder of holders) holder.isWanted = false
  const clients = [script, ...holders]
  await run(REPLY_MS, () => clients.every(({ isDone }) => isDone))
  if (roles(nodes) !== before) throw new Violation('a stall causes no election', `${before}, then ${roles(nodes)}`)
  const failed = clients.find(({ isDone, error }) => !isDone || error !== undefined)
  if (failed) throw new Violation('a stall fails no call', `${failed.name}: ${failed.error ?? 'it has not finished'}`)
  if (nodes.length > 1) await killLeader(cluster, history)
  for (const node of nodes) node.drawStallMs = undefined
  await cluster.conclude()
  history.counts.stallTrials++
}

/** A leader that restarts at once refuses no redial of the blocked followers. */
async function killLeader(cluster: CheckContext, history: History): Promise<void> {
  const { nodes, random, run } = cluster
  const leader = nodes.find((node) => node.claimsToLead)!
  const script = await beginStall(cluster, history, 'stall-and-kill')
  await run(random.between(10, 1_000))
  leader.crash()
  // Otherwise its replay would take as long as all scripts of the run.
  leader.drawStallMs = undefined
  if (random.chance(0.5)) leader.start()
  await run(REPLY_MS, () => !nodes.some((node) => node.isBlocked))
  const hasLeader = () => nodes.some((node) => node.claimsToLead)
  await run(ELECTION_WITHIN_MS, hasLeader)
  if (!hasLeader()) throw new Violation('a dead leader is replaced soon', roles(nodes))
  leader.start()
  await run(REPLY_MS, () => script.isDone)
}

async function beginStall(cluster: CheckContext, history: History, name: string): Promise<TrialClient> {
  const { nodes, random, run } = cluster
  const script = startClient(cluster, history, name, random.pick(nodes).id, async ({ redis }) => {
    const count = await redis.use((client) => client.call('EVAL', LONG_INCREMENT, 1, name), REPLY_MS)
    if (count !== 1) throw new Violation('a long script takes effect once', `${name} got ${count}`)
  })
  const isStalled = () => nodes.every((node) => node.isBlocked)
  await run(BEGUN_WITHIN_MS, isStalled)
  if (!isStalled()) throw new Violation('all nodes stall together', script.error ?? roles(nodes))
  return script
}

/** Keeps renewing a lock through Redis, while the SDK renews the lease of a message. */
async function holdsLeases({ name, redis, sdk, sleep }: Context, client: TrialClient): Promise<void> {
  const call = (...command: (string | number)[]) => redis.use((each) => each.call(...command), REPLY_MS)
  const queue = sdk.queue(`leased-${client.name}`)
  await queue.declare()
  await queue.send('held')
  const [delivery] = await queue.receive({ max: 1, waitMs: 1_000, visibilityTimeoutMs: LEASE_MS })
  await call('SET', name, 'token', 'PX', LEASE_MS)
  client.hasBegun = true
  while (client.isWanted) {
    await sleep(RENEW_EVERY_MS)
    if ((await call('PEXPIRE', name, LEASE_MS)) !== 1) throw new Violation('a lock outlasts a stall', name)
  }
  // This fails if the lease has expired.
  await delivery!.ack()
}

interface TrialClient {
  readonly name: string
  hasBegun: boolean
  isWanted: boolean
  isDone: boolean
  error?: string
}

/** Runs `work` once, in a new client of this node. */
function startClient(
  { workload }: CheckContext,
  history: History,
  name: string,
  node: string,
  work: (context: Context, client: TrialClient) => Promise<void>,
): TrialClient {
  const client: TrialClient = { name, hasBegun: false, isWanted: true, isDone: false }
  const role: Role = (context) => () => work(context, client).finally(() => (client.isDone = true))
  const onFailure = ({ message }: Error) => (client.error = message)
  const isActive = () => !client.isDone
  workload.startGuest(name, actorOf(role, history, { everyMs: 1, isActive, servers: [node], onFailure }))
  return client
}

function roles(nodes: readonly SimulatedNode[]): string {
  return nodes.map(({ id, core }) => `${id} ${core?.replica.role.role} in term ${core?.replica.role.term}`).join(', ')
}
