/** The simulated nodes of one cluster on a network of their own, for scripted scenarios. No nemesis acts on them. */
import type { Scheduler } from '../simulation/scheduler.ts'
import type { Trace } from '../simulation/trace.ts'
import { Random } from '../support/random.ts'
import { MembershipWatch } from './membership-watch.ts'
import { Network } from './network.ts'
import { SimulatedNode, type World } from './node.ts'
import { Oracle } from './oracle.ts'
import type { Program } from './program.ts'
import { installationsOf, presentProgram } from './programs.ts'
import { drawSwarm, type Swarm } from './swarm.ts'

export interface NodeGroupSetup
  extends Partial<
      Pick<Swarm, 'nodes' | 'checkpointBytes' | 'trailingLogBytesMax' | 'electionTimeoutMs' | 'vanishedAfterMs'>
    >,
    Pick<World, 'secret'> {
  /** The nodes stay at the previous machine version, until they are restarted with the release `present`. */
  readonly isHeldBack?: boolean
  readonly program?: Program
}

export class NodeGroup {
  readonly scheduler: Scheduler
  readonly nodes: SimulatedNode[] = []
  readonly network: Network
  readonly members: MembershipWatch
  /** The errors of the nodes that no injected fault explains. */
  readonly failures: unknown[] = []
  protected readonly random: Random
  readonly #ids: string[] = []
  readonly #world: World

  /** The nodes are not started yet. */
  constructor(scheduler: Scheduler, random: Random, trace: Trace, setup: NodeGroupSetup) {
    const { nodes = 3, checkpointBytes = 4_096, trailingLogBytesMax = 0, isHeldBack, program = presentProgram } = setup
    const { electionTimeoutMs, secret, vanishedAfterMs } = setup
    const timeouts = { nodeGraceMs: 10_000, sessionLeaseMs: 600_000, detachGraceMs: 1_000, leaderlessCloseMs: 5_000 }
    const sizes = { checkpointBytes, trailingLogBytesMax, cacheBytesMax: 0 }
    this.scheduler = scheduler
    this.random = random
    this.network = new Network(scheduler, random.fork(), trace)
    this.members = new MembershipWatch(this.network, () => {})
    this.#world = {
      ids: this.#ids,
      secret,
      installations: installationsOf(program, program),
      swarm: {
        ...drawSwarm(new Random(1)),
        ...timeouts,
        ...sizes,
        electionTimeoutMs,
        clockSkew: 0,
        vanishedAfterMs,
        upgrade: undefined,
      },
      scheduler,
      network: this.network,
      oracle: new Oracle(),
      members: this.members,
      trace,
      onMoment: () => {},
      onDiskFailure: () => {},
      onOutdated: () => {},
      onFailure: (error) => void this.failures.push(error),
    }
    for (let i = 0; i < nodes; i++) this.addNode().release = isHeldBack ? 'heldBack' : 'present'
  }

  get leader(): SimulatedNode {
    return this.nodes.find(({ core }) => core?.replica.role.established)!
  }

  get followers(): SimulatedNode[] {
    return this.nodes.filter((node) => node !== this.leader)
  }

  /** The node is not started, and the others learn its address at their next start. */
  addNode(): SimulatedNode {
    const id = `n${this.#ids.length + 1}`
    this.#ids.push(id)
    this.nodes.push(new SimulatedNode(id, this.#world, this.random.fork(), 'present'))
    return this.nodes.at(-1)!
  }

  /** Whether all of these nodes are voters, and have applied the same entries. */
  areCaughtUp(nodes: readonly SimulatedNode[] = this.nodes): boolean {
    const { membership, lastIndex } = this.leader?.core?.replica.driver.status() ?? {}
    if (membership === undefined || membership.votersOutgoing.length > 0) return false
    return nodes.every((node) => {
      const { appliedIndex, doubt } = node.core?.replica.driver.status() ?? {}
      return node.core?.replica.ready && node.isAmong(membership.voters) && appliedIndex === lastIndex && doubt === 0
    })
  }
}
