/**
 * One run for one seed: draws a cluster, injects faults, heals the cluster and checks the result.
 *
 * Everything in a run is a function of the seed, except its duration in real time.
 */
import type { NodeId } from '../../raft/index.ts'
import { fastDisk } from '../simulation/disk.ts'
import { failureOf, type RunOptions, type RunResult } from '../simulation/result.ts'
import { Scheduler } from '../simulation/scheduler.ts'
import { Trace } from '../simulation/trace.ts'
import { Violation } from '../simulation/violation.ts'
import { Random } from '../support/random.ts'
import { FinalCheck } from './final-check.ts'
import { Nemesis } from './nemesis.ts'
import { Network, normalConditions } from './network.ts'
import { SimulatedNode, type World } from './node.ts'
import { Oracle } from './oracle.ts'
import { Stalls } from './stalls.ts'
import { drawSwarm, type Swarm } from './swarm.ts'
import { Workload } from './workload.ts'

/** The events of a run, summed over many runs to measure coverage. */
export interface RunCounts {
  elections: number
  commits: number
  acknowledged: number
  reads: number
  crashes: number
  stops: number
  diskFailures: number
  bytesLost: number
  entriesLost: number
  messagesSent: number
  messagesDropped: number
  partitions: number
  pauses: number
  wipes: number
  checkpoints: number
  installs: number
  stalls: number
  steps: number
  simulatedMs: number
}

/** After all faults have ended, a cluster must recover within this time. */
const healedWithinMs = 10_000
/** A cluster without faults bootstraps within this time. */
const bootstrapWithinMs = 5000
/** Commands proposed after the faults, all of which must be acknowledged. */
const healingCommands = 5
const traceLinesOfFailure = 60

export async function runSeed(seed: number, options: RunOptions = {}): Promise<RunResult<RunCounts>> {
  const run = new Run(seed, options)
  return run.execute()
}

class Run {
  readonly #seed: number
  readonly #swarm: Swarm
  readonly #scheduler = new Scheduler()
  readonly #trace: Trace
  readonly #network: Network
  readonly #oracle: Oracle
  readonly #nodes: readonly SimulatedNode[]
  readonly #nemesis: Nemesis
  readonly #workload: Workload
  readonly #random: Random
  readonly #stalls: Stalls
  #healedMs = 0
  /** The term in which the healed cluster was given its commands. */
  #proposedInTerm = 0
  /** The first error of the run. */
  #error: { readonly error: unknown } | undefined

  constructor(seed: number, options: RunOptions) {
    const random = new Random(seed)
    this.#seed = seed
    this.#swarm = drawSwarm(random.fork())
    this.#random = random
    // Its generator is not a fork, which would shift the draws of the runs without long entries.
    this.#stalls = new Stalls(new Random(-seed))
    const { print } = options
    if (print !== undefined) print(JSON.stringify(this.#swarm))
    this.#trace = new Trace(() => this.#scheduler.now(), print)
    const ids: NodeId[] = Array.from({ length: this.#swarm.nodes }, (_, i) => `n${i + 1}`)
    this.#network = new Network(this.#scheduler, random.fork(), this.#trace, ids)
    this.#oracle = new Oracle(ids)
    const fail = (error: unknown) => {
      this.#error ??= { error }
    }
    const world: World = {
      ids,
      swarm: this.#swarm,
      stalls: this.#stalls,
      scheduler: this.#scheduler,
      network: this.#network,
      oracle: this.#oracle,
      trace: this.#trace,
      onMoment: (node, moment) => this.#nemesis.atCriticalMoment(node, moment),
      checkpointOf: (id) => {
        const node = this.#nodes.find((each) => each.id === id)
        return node?.isUp === true ? node.store.current : undefined
      },
      onAcknowledged: (command, index) => this.#workload.acknowledged.set(command, index),
      onDiskFailure: (node) => this.#nemesis.replace(node),
      onFailure: fail,
    }
    this.#nodes = ids.map((id) => new SimulatedNode(id, world, random.fork()))
    const { swarm, scheduler, network, trace, nodes } = { ...world, nodes: this.#nodes }
    this.#nemesis = new Nemesis({ swarm, scheduler, network, trace, random: random.fork(), nodes, onFailure: fail })
    this.#workload = new Workload(scheduler, random.fork(), swarm, nodes, fail)
  }

  async execute(): Promise<RunResult<RunCounts>> {
    try {
      await this.#injectFaults()
      await this.#heal()
      await new FinalCheck({
        kind: this.#swarm.hasLongEntries ? 'longEntry' : this.#swarm.finalCheck,
        members: this.#nodes.length,
        nodes: this.#healthy(),
        network: this.#network,
        trace: this.#trace,
        random: this.#random,
        stalls: this.#stalls,
        proposeLong: (leader) => this.#workload.propose(leader, true),
        run: (ms, until) => this.#advance(ms, until),
      }).run()
      this.#checkResults()
    } catch (error) {
      this.#error ??= { error }
    }
    return {
      seed: this.#seed,
      traceHash: this.#trace.hash,
      counts: this.#counts(),
      healedMs: this.#healedMs,
      failure: this.#error && failureOf(this.#error.error, this.#trace, traceLinesOfFailure),
    }
  }

  async #injectFaults(): Promise<void> {
    for (const node of this.#nodes) this.#scheduler.after(this.#random.between(0, 300), () => node.start())
    this.#workload.start()
    if (this.#swarm.bootstrapsFirst) {
      await this.#advance(bootstrapWithinMs, () => this.#nodes.some((node) => node.role?.established === true))
    }
    this.#nemesis.start()
    await this.#advance(this.#swarm.faultMs)
  }

  /** Ends all faults and starts all processes. The cluster must recover by itself and commit new commands. */
  async #heal(): Promise<void> {
    this.#trace.note('heal', '')
    this.#nemesis.stop()
    this.#workload.stop()
    this.#network.conditions = normalConditions
    for (const node of this.#nodes) {
      node.disk.latency = fastDisk
      // The process is about to exit because of the failure. The restarted process finds a working disk.
      if (node.disk.isFailing) node.crash()
      node.start()
    }
    const began = this.#scheduler.now()
    const wanted = new Set<number>()
    await this.#advance(this.#healedWithinMs, () => {
      this.#proposeInTerm(wanted)
      return wanted.size > 0 && this.#isHealthy(wanted)
    })
    this.#healedMs = this.#scheduler.now() - began
    if (wanted.size === 0 || !this.#isHealthy(wanted)) this.#reportUnhealed(wanted)
  }

  /** A restarted node may have to apply each long entry again, and the last one excuses silence for a while. */
  get #healedWithinMs(): number {
    const { longEntries } = this.#workload
    return healedWithinMs + (longEntries === 0 ? 0 : (longEntries + 2) * this.#stalls.msMax)
  }

  /**
   * Proposes commands to the leader that all nodes follow. If it steps down, because it notices only now that it was
   * isolated, its commands may be lost, and its successor gets new ones.
   */
  #proposeInTerm(wanted: Set<number>): void {
    const leader = this.#leader()
    const term = leader?.role?.term ?? 0
    if (leader === undefined || term <= this.#proposedInTerm || !this.#isHealthy(new Set())) return
    this.#proposedInTerm = term
    wanted.clear()
    for (let i = 0; i < healingCommands; i++) {
      const command = this.#workload.propose(leader)
      if (command !== undefined) wanted.add(command)
    }
  }

  #leader(): SimulatedNode | undefined {
    return this.#healthy().find((node) => node.claimsToLead)
  }

  /** One leader that all follow, everything applied everywhere, and all commands acknowledged. */
  #isHealthy(wanted: ReadonlySet<number>): boolean {
    const healthy = this.#healthy()
    const leaders = healthy.filter((node) => node.claimsToLead)
    if (leaders.length !== 1 || leaders[0]?.role?.established !== true) return false
    for (const command of wanted) if (!this.#workload.acknowledged.has(command)) return false
    const { committedIndex } = this.#oracle
    return healthy.every(
      (node) =>
        !node.isBlocked &&
        node.applied === committedIndex &&
        node.role?.leader === leaders[0]?.id &&
        node.stateHash === leaders[0]?.stateHash,
    )
  }

  #reportUnhealed(wanted: ReadonlySet<number>): void {
    const nodes = this.#nodes.map((node) => `${node.id} ${JSON.stringify(node.status)}`)
    const missing = [...wanted].filter((command) => !this.#workload.acknowledged.has(command))
    throw new Violation(
      'the cluster recovers when faults end',
      `after ${this.#healedWithinMs} ms: committed ${this.#oracle.committedIndex}, proposed ${wanted.size}, ` +
        `not acknowledged ${missing.join(' ') || 'none'}\n${nodes.join('\n')}`,
    )
  }

  /** The nodes that are still members: all but those whose directory was wiped after bootstrap. */
  #healthy(): readonly SimulatedNode[] {
    const { membership } = this.#oracle
    if (membership === undefined) return this.#nodes
    const voters = new Set(membership.voters.map(({ incarnation }) => incarnation))
    return this.#nodes.filter((node) => voters.has(node.incarnation))
  }

  /** Checks at the end of a run that no acknowledged command is missing. */
  #checkResults(): void {
    for (const [command, index] of this.#workload.acknowledged) {
      if (this.#oracle.indexOf(command) === index) continue
      throw new Violation('what was acknowledged is never lost', `command ${command} at ${index}`)
    }
  }

  async #advance(ms: number, until?: () => boolean): Promise<void> {
    const stop = () => this.#error !== undefined || until?.() === true
    await this.#scheduler.runUntil(this.#scheduler.now() + ms, () => this.#checkStep(), stop)
    if (this.#error !== undefined) throw this.#error.error
  }

  /** Checks each node's term and commit index after every step. */
  #checkStep(): void {
    for (const node of this.#nodes) node.checkProgress()
  }

  #counts(): RunCounts {
    const { crashes, stops, diskFailures, partitions, pauses, wipes } = this.#nemesis.counts
    let bytesLost = 0
    let entriesLost = 0
    for (const { id, disk } of this.#nodes) {
      bytesLost += disk.bytesLost
      entriesLost += this.#oracle.model(id).entriesLost
    }
    const { messagesSent, messagesDropped } = this.#network.counts
    return {
      elections: this.#oracle.elections,
      commits: this.#oracle.committedIndex,
      acknowledged: this.#workload.acknowledged.size,
      reads: this.#workload.reads,
      crashes,
      stops,
      diskFailures,
      bytesLost,
      entriesLost,
      messagesSent,
      messagesDropped,
      partitions,
      pauses,
      wipes,
      checkpoints: this.#nodes.filter(({ store }) => store.current !== undefined).length,
      installs: this.#nodes.reduce((sum, { installs }) => sum + installs, 0),
      stalls: this.#stalls.count,
      steps: this.#scheduler.steps,
      simulatedMs: this.#scheduler.now(),
    }
  }
}
