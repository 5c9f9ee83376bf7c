/**
 * Simulates operators who upgrade a cluster as docs/operations/upgrade.md describes it. At first they keep the cluster
 * at the old machine version, and install the new release or the old one node by node. Then they install the new
 * release everywhere, and the cluster raises its machine version. Meanwhile a new node may join, and an old release may
 * be installed by mistake. Nodes restart one at a time, regardless of other faults.
 */
import { MACHINE_VERSION, MACHINE_VERSION_MIN } from '../../../wire/machine-version.ts'
import type { SimulatedNode } from '../node.ts'
import type { Release, Upgrade } from '../swarm.ts'
import type { FaultTarget } from './fault-target.ts'
import type { Operators } from './operators.ts'
import type { Processes } from './processes.ts'

/** The interval between two steps of an operator. */
const stepMs = [100, 600] as const

export class Rollout {
  readonly #target: FaultTarget
  readonly #processes: Processes
  readonly #operators: Operators
  /** The operators have decided for the new release, and no longer hold the cluster back. */
  #isDecided = false
  #isUpgrading = false

  constructor(target: FaultTarget, processes: Processes, operators: Operators) {
    this.#target = target
    this.#processes = processes
    this.#operators = operators
  }

  /** True if every node runs its installed program, at the machine version that the operators want. */
  get isDone(): boolean {
    const { nodes, swarm } = this.#target
    if (swarm.upgrade === undefined) return true
    const version = this.#isDecided ? MACHINE_VERSION : MACHINE_VERSION_MIN
    return nodes.every((node) => !node.isOutdated && node.machineVersion === version)
  }

  start({ changeEveryMs, heldMs, joinsAfterMs, mistakeEveryMs }: Upgrade): void {
    const { scheduler } = this.#target
    this.#repeat(changeEveryMs, () => this.#change())
    this.#repeat(mistakeEveryMs, () => this.#mistake())
    if (joinsAfterMs !== undefined) scheduler.after(joinsAfterMs, () => this.#join())
    if (heldMs < Number.POSITIVE_INFINITY) scheduler.after(heldMs, () => this.#decide())
    this.#step()
  }

  /** Counts a raise that a leader has written to its log, and whether a fault is active before all nodes apply it. */
  raised(): void {
    const { counts, scheduler } = this.#target
    counts.raises++
    let hasActiveFault = false
    const check = () => {
      hasActiveFault ||= this.#target.hasActiveFault
      if (!this.#target.nodes.every((node) => node.machineVersion === MACHINE_VERSION)) scheduler.after(20, check)
      else if (hasActiveFault) counts.raisesUnderFaults++
    }
    check()
  }

  #repeat(everyMs: number, action: () => void): void {
    const { random, scheduler } = this.#target
    scheduler.after(random.exponential(everyMs), () => {
      if (!this.#target.isActive) return
      action()
      this.#repeat(everyMs, action)
    })
  }

  /** Changes the installation of a node. At least one node always holds the machine version back. */
  #change(): void {
    const { nodes, random } = this.#target
    if (this.#isDecided) return
    const node = this.#target.anyNode()
    const isHeld = nodes.some((other) => other !== node && other.release !== 'present')
    this.#install(node, random.pick(isHeld ? ['present', 'released', 'heldBack'] : ['released', 'heldBack']))
  }

  #decide(): void {
    this.#isDecided = true
    this.#target.trace.note('decide', '')
    for (const node of this.#target.nodes) this.#install(node, 'present')
  }

  /** Installs an old release by mistake, perhaps after the raise, and corrects the mistake after a while. */
  #mistake(): void {
    const { random, nodes } = this.#target
    if (!this.#isDecided || nodes.some((node) => node.release !== 'present')) return
    const node = this.#target.anyNode()
    const release = random.pick(['released', 'heldBack'] as const)
    this.#install(node, release)
    // After the raise this option has no effect, so the node may keep it.
    if (release === 'heldBack' && nodes.every(({ machineVersion }) => machineVersion === MACHINE_VERSION)) return
    this.#target.endAfter(random.exponential(2_000), () => this.#install(node, 'present'))
  }

  #install(node: SimulatedNode, release: Release): void {
    if (node.release === release) return
    this.#target.counts.installations++
    this.#target.trace.note('program', node.id, release)
    node.release = release
  }

  /** Adds a new node. All others restart with its address. */
  #join(): void {
    const { nodes, random } = this.#target
    const isBootstrapped = nodes.some(({ core }) => core?.replica.driver.status().membership !== undefined)
    if (!this.#target.isActive || !isBootstrapped) return
    this.#target.counts.joins++
    const node = this.#target.addNode()
    node.release = this.#isDecided ? 'present' : random.pick(['present', 'released', 'heldBack'])
    this.#target.trace.note('join', node.id, node.release)
    node.start()
    this.#operators.add(node)
  }

  /** Does the next step of the upgrade. Continues after the faults have ended, until nothing is left to do. */
  #step(): void {
    const { counts, nodes, random, scheduler, swarm } = this.#target
    const running = nodes.filter((node) => node.isUp && !node.isOutdated)
    const hasOld = running.some(({ release }) => release === 'released')
    if (hasOld && running.some(({ release }) => release !== 'released')) counts.mixedRuns = 1
    const outdated = nodes.find((node) => node.isOutdated)
    if (outdated !== undefined) this.#processes.stopAndRestart(outdated)
    else if (this.#isDecided && swarm.upgrade?.byOperator === true && !this.isDone) this.#upgrade()
    if (this.#target.isActive || !this.isDone) {
      scheduler.after(random.between(stepMs[0], stepMs[1]), () => this.#step())
    } else if (!this.#isDecided) counts.heldRuns = 1
  }

  #upgrade(): void {
    const leader = this.#target.leader()
    if (leader === undefined || this.#isUpgrading) return
    this.#isUpgrading = true
    this.#operators.operate(leader, { what: 'upgrade', timeoutMs: 2_000 }, () => {
      this.#isUpgrading = false
    })
  }
}
