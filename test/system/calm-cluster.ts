/** Three simulated nodes without a nemesis, for tests that script their own scenario. */
import { fastDisk } from '../simulation/disk.ts'
import { Scheduler } from '../simulation/scheduler.ts'
import { Trace } from '../simulation/trace.ts'
import type { Random } from '../support/random.ts'
import { MembershipWatch } from './membership-watch.ts'
import { type Conditions, Network } from './network.ts'
import { SimulatedNode, type World } from './node.ts'
import { Oracle } from './oracle.ts'
import { installations } from './programs.ts'
import { drawSwarm, type Swarm } from './swarm.ts'

/** No step of a run takes this long, in simulated milliseconds. */
const STEP_MS_MAX = 60_000

/** The nodes are not started yet. Their errors are added to `failures`. */
export async function calmCluster(random: Random, drawConditions: () => Conditions, print?: (line: string) => void) {
  const scheduler = new Scheduler(3)
  const trace = new Trace(() => scheduler.now(), print)
  const network = new Network(scheduler, random.fork(), trace)
  network.conditions = drawConditions()
  const failures: string[] = []
  const ids = ['n1', 'n2', 'n3']
  const world: World = {
    ids,
    installations: await installations(),
    swarm: calm(drawSwarm(random.fork())),
    scheduler,
    network,
    oracle: new Oracle(),
    members: new MembershipWatch(network, () => {}),
    trace,
    onMoment: () => {},
    onDiskFailure: () => {},
    onOutdated: () => {},
    onFailure: (error) => failures.push(`node: ${error}`),
  }
  const nodes = ids.map((id) => new SimulatedNode(id, world, random.fork(), 'present'))

  /** Runs `begin` as an event after `afterMs`, and then advances simulated time until `isDone`. */
  async function step(afterMs: number, begin: () => void, isDone: () => boolean): Promise<void> {
    const check = () => {
      for (const node of nodes) node.observe()
    }
    let hasBegun = false
    scheduler.after(afterMs, () => {
      hasBegun = true
      begin()
    })
    await scheduler.runUntil(scheduler.now() + STEP_MS_MAX, check, () => hasBegun && isDone())
    if (!isDone()) throw new Error(`never true: ${isDone}; ${failures}`)
  }

  const areReady = () => nodes.every(({ core }) => core?.replica.ready === true)
  return { scheduler, network, ids, nodes, failures, step, areReady }
}

/** Keeps only the sizes of caches and checkpoints random. */
function calm(swarm: Swarm): Swarm {
  const timeouts = { nodeGraceMs: 10_000, sessionLeaseMs: 60_000, detachGraceMs: 1_000, leaderlessCloseMs: 5_000 }
  return { ...swarm, ...timeouts, disk: fastDisk, clockSkew: 0, upgrade: undefined }
}
