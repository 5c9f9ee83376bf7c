/**
 * Injects the faults that were drawn for a run, and crashes or isolates nodes at critical moments. `stop` undoes all
 * faults.
 *
 * It stays within what the cluster guarantees to survive (fault-budget.ts).
 */
import { CommonFaults } from '../../simulation/common-faults.ts'
import type { Begin } from '../../simulation/fault-target.ts'
import type { Conditions } from '../network.ts'
import type { Moment, SimulatedNode } from '../node.ts'
import type { FaultKind } from '../swarm.ts'
import { Disks } from './disks.ts'
import { FaultBudget } from './fault-budget.ts'
import { FaultTarget, type NemesisCounts, type Parts } from './fault-target.ts'
import { Links } from './links.ts'
import { Members } from './members.ts'
import { Operators } from './operators.ts'
import { Processes } from './processes.ts'
import { Rollout } from './rollout.ts'

export type { NemesisCounts } from './fault-target.ts'

export class Nemesis {
  readonly #target: FaultTarget
  readonly #links: Links
  readonly #processes: Processes
  readonly #rollout: Rollout
  readonly #members: Members
  readonly #begin: Readonly<Record<FaultKind, Begin>>

  constructor(parts: Parts) {
    const target = new FaultTarget(parts)
    const budget = new FaultBudget(target)
    const common = new CommonFaults(target, target.counts)
    this.#target = target
    this.#links = new Links(target, common)
    this.#processes = new Processes(target, budget)
    const operators = new Operators(target, budget)
    this.#rollout = new Rollout(target, this.#processes, operators)
    this.#members = new Members(target, budget, this.#processes)
    this.#begin = {
      leaveOne: () => this.#members.leave(target.anyNode()),
      moveOne: () => this.#members.move(target.anyNode()),
      ...linkFaults(target, this.#links, common),
      ...processFaults(target, this.#processes, common),
      ...diskFaults(target, new Disks(target, budget, this.#processes), common),
      ...operatorFaults(target, operators),
      ...clientFaults(target),
    }
  }

  get counts(): NemesisCounts {
    return this.#target.counts
  }

  /** True if the operators have nothing left to do. */
  get isDone(): boolean {
    return this.#rollout.isDone && this.#members.isDone
  }

  get isChangingMembers(): boolean {
    return this.#target.changing.size > 0
  }

  start(): void {
    const { swarm } = this.#target
    this.#target.start(this.#begin)
    if (swarm.upgrade !== undefined) this.#rollout.start(swarm.upgrade)
  }

  /** Ends all faults. The caller restarts crashed nodes. */
  stop(): void {
    this.#target.endAll()
  }

  /** Called when a node is at a critical moment. May isolate or crash the node. */
  atCriticalMoment(node: SimulatedNode, moment: Moment): void {
    if (!this.#target.isActive) return
    const { random, scheduler, swarm } = this.#target
    const chance = swarm.criticalFaults[moment]
    if (chance === 0 || !random.chance(chance)) return
    if (random.chance(0.5)) {
      this.#target.endAfter(random.exponential(1_000), this.#links.isolate([node]))
      return
    }
    // In a later event, since the caller's synchronous step must run to its end first.
    const silent = random.chance(0.5)
    scheduler.after(random.pick([0, 0.05, 0.5]), () => {
      if (this.#target.isActive) this.#processes.crashAndRestart(node, silent)
    })
  }

  /** Restarts a node whose process has exited, because its disk failed or its release is too old. */
  replace(node: SimulatedNode, why: 'disk' | 'release'): void {
    // Not within the step in which the failure was reported.
    this.#target.scheduler.after(0, () => {
      if (why === 'disk') this.#target.counts.diskFailures++
      // A node that is too old closes its storage before it exits, whereas a crash may tear the log.
      else if (node.core !== undefined && !node.isPaused) return this.#processes.stopAndRestart(node)
      node.crash()
      this.#processes.restartLater(node)
    })
  }

  /** A leader has written a raise of the machine version to its log. */
  raised(leader: SimulatedNode): void {
    this.#rollout.raised()
    this.atCriticalMoment(leader, 'raised')
  }
}

function linkFaults(target: FaultTarget, links: Links, common: CommonFaults<Conditions>) {
  return {
    isolateOne: () => links.isolate([target.anyNode()]),
    isolateLeader: () => links.isolate([target.anyLeader()]),
    halves: () => links.isolate(target.someNodes()),
    oneWay: () => common.cutPair(),
    breakPeers: () => links.breakPeers(),
    breakClient: () => links.breakClient(),
    cutClient: () => links.cutClient(),
    storm: () => links.storm(),
  }
}

function processFaults(target: FaultTarget, processes: Processes, common: CommonFaults<Conditions>) {
  return {
    crashOne: () => processes.crashAndRestart(target.anyNode(), false),
    crashLeader: () => processes.crashAndRestart(target.anyLeader(), false),
    crashAll: () => {
      for (const node of target.nodes) processes.crashAndRestart(node, false)
      return undefined
    },
    powerLoss: () => processes.crashAndRestart(target.anyNode(), true),
    pauseOne: () => common.pause(target.anyNode()),
    pauseLeader: () => common.pause(target.anyLeader()),
    stopOne: () => processes.stopAndRestart(target.anyNode()),
    rollingRestart: () => processes.rollingRestart(),
    wallJump: () => {
      target.counts.wallJumps++
      target.anyNode().jump(target.random.pick([-3_600_000, -1_000, 1_000, 3_600_000]))
      return undefined
    },
  }
}

function diskFaults(target: FaultTarget, disks: Disks, common: CommonFaults<Conditions>) {
  return {
    slowDisk: () => common.slowDisk(),
    diskError: () => disks.failDisk(target.anyNode()),
    wipeOne: () => disks.wipe(target.anyNode()),
    damageOne: () => disks.damage(target.anyNode()),
    corruptLive: () => disks.corruptLive(target.anyNode()),
    fillDisk: () => disks.fillDisk(),
  }
}

function operatorFaults(target: FaultTarget, operators: Operators) {
  return {
    removeOne: () => operators.remove(target.anyNode()),
    transfer: () => operators.transfer(),
  }
}

function clientFaults({ counts, random, workload }: FaultTarget) {
  return {
    crashClient: () => {
      counts.clientCrashes++
      workload.crashOne(random.between(10, 2_000))
      return undefined
    },
    pauseClient: () => {
      counts.clientPauses++
      return workload.pauseOne()
    },
  }
}
