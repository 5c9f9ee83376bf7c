/**
 * The clients of a simulated cluster. They propose numbered commands to any node that claims to lead, record the
 * acknowledgements, and request linearizable reads on any node.
 *
 * They never retry. Each proposal is a unique command, so a command that is applied twice was duplicated by the
 * cluster.
 */
import type { LogIndex } from '../../raft/index.ts'
import type { Scheduler } from '../simulation/scheduler.ts'
import type { Random } from '../support/random.ts'
import { encodeCommand, firstLongCommand } from './commands.ts'
import type { SimulatedNode } from './node.ts'
import type { Swarm } from './swarm.ts'

/** The timeout of a read, as a real client would have one. */
const readTimeoutMs = 2000
const longEntriesPerSecond = 0.3

export class Workload {
  /** Command → the index at which it was acknowledged. */
  readonly acknowledged = new Map<number, LogIndex>()
  reads = 0
  longEntries = 0
  readonly #scheduler: Scheduler
  readonly #random: Random
  readonly #swarm: Swarm
  readonly #nodes: readonly SimulatedNode[]
  readonly #onFailure: (error: unknown) => void
  #commands = 0
  #active = false

  constructor(
    scheduler: Scheduler,
    random: Random,
    swarm: Swarm,
    nodes: readonly SimulatedNode[],
    onFailure: (error: unknown) => void,
  ) {
    this.#scheduler = scheduler
    this.#random = random
    this.#swarm = swarm
    this.#nodes = nodes
    this.#onFailure = onFailure
  }

  start(): void {
    this.#active = true
    const { proposalsPerSecond, readsPerSecond } = this.#swarm
    this.#repeat(proposalsPerSecond, () => this.#proposeBurst())
    this.#repeat(readsPerSecond, () => this.#read())
    if (this.#swarm.hasLongEntries) this.#repeat(longEntriesPerSecond, () => this.#proposeLong())
  }

  stop(): void {
    this.#active = false
  }

  /** Proposes one command to this node. Returns its number, or undefined if the node rejects it. */
  propose(node: SimulatedNode, isLong = false): number | undefined {
    const command = ++this.#commands + (isLong ? firstLongCommand : 0)
    const data = encodeCommand(command, this.#random.below(this.#swarm.commandBytesMax))
    return node.propose(command, data) ? command : undefined
  }

  #repeat(perSecond: number, action: () => void): void {
    if (perSecond === 0) return
    this.#scheduler.after(this.#random.exponential(1000 / perSecond), () => {
      if (!this.#active) return
      action()
      this.#repeat(perSecond, action)
    })
  }

  #proposeBurst(): void {
    const leaders = this.#nodes.filter((node) => node.claimsToLead)
    if (leaders.length === 0) return
    const node = this.#random.pick(leaders)
    const burst = 1 + this.#random.below(this.#swarm.burstMax)
    for (let i = 0; i < burst; i++) this.propose(node)
  }

  #proposeLong(): void {
    const leader = this.#nodes.find((node) => node.claimsToLead)
    if (leader !== undefined && this.propose(leader, true) !== undefined) this.longEntries++
  }

  #read(): void {
    // Leaders are preferred: a deposed leader that does not know it yet is the likeliest source of a stale read.
    const leaders = this.#nodes.filter((node) => node.claimsToLead)
    const node = this.#random.pick(leaders.length > 0 && this.#random.chance(0.5) ? leaders : this.#nodes)
    node.read(readTimeoutMs).then((done) => {
      if (done) this.reads++
    }, this.#onFailure)
  }
}
