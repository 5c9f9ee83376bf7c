/**
 * Injects the faults that were drawn for a run, and crashes or isolates nodes at critical moments. `stop` undoes all
 * faults.
 *
 * It stays within what the cluster guarantees to survive (fault-budget.ts).
 */
import { CommonFaults } from '../../simulation/common-faults.ts'
import type { Begin } from '../../simulation/fault-target.ts'
import type { Weather } from '../network.ts'
import type { Moment, SimulatedNode } from '../node.ts'
import type { FaultKind } from '../swarm.ts'
import { Bearable } from './fault-budget.ts'
import { Disks } from './disks.ts'
import { Links } from './links.ts'
import { Operators } from './operators.ts'
import { Processes } from './processes.ts'
import { type NemesisCounts, type Parts, Realm } from './fault-target.ts'
import { Rollout } from './rollout.ts'

export type { NemesisCounts } from './fault-target.ts'

export class Nemesis {
  readonly #realm: Realm
  readonly #links: Links
  readonly #processes: Processes
  readonly #rollout: Rollout
  readonly #begin: Readonly<Record<FaultKind, Begin>>

  constructor(parts: Parts) {
    const realm = new Realm(parts)
    const bearable = new Bearable(realm)
    const common = new CommonFaults(realm, realm.counts)
    this.#realm = realm
    this.#links = new Links(realm, common)
    this.#processes = new Processes(realm, bearable)
    const operators = new Operators(realm, bearable)
    this.#rollout = new Rollout(realm, this.#processes, operators)
    this.#begin = {
      ...linkFaults(realm, this.#links, common),
      ...processFaults(realm, this.#processes, common),
      ...diskFaults(realm, new Disks(realm, bearable, this.#processes), common),
      ...operatorFaults(realm, operators),
      ...clientFaults(realm),
    }
  }

  get counts(): NemesisCounts {
    return this.#realm.counts
  }

  /** True if the operators have nothing left to do. */
  get isDone(): boolean {
    return this.#rollout.isDone
  }

  start(): void {
    const { swarm } = this.#realm
    this.#realm.start(this.#begin)
    if (swarm.upgrade !== undefined) this.#rollout.start(swarm.upgrade)
  }

  /** Ends all faults. The caller restarts crashed nodes. */
  stop(): void {
    this.#realm.endAll()
  }

  /** Called when a node is at a critical moment. May isolate or crash the node. */
  strike(node: SimulatedNode, moment: Moment): void {
    if (!this.#realm.isActive) return
    const { random, scheduler, swarm } = this.#realm
    const chance = swarm.ambush[moment]
    if (chance === 0 || !random.chance(chance)) return
    if (random.chance(0.5)) {
      this.#realm.endAfter(random.exponential(1_000), this.#links.isolate([node]))
      return
    }
    // In a later event, since the caller's synchronous step must run to its end first.
    const silent = random.chance(0.5)
    scheduler.after(random.pick([0, 0.05, 0.5]), () => {
      if (this.#realm.isActive) this.#processes.crashAndRestart(node, silent)
    })
  }

  /** Restarts a node whose process has exited, because its disk failed or its release is too old. */
  replace(node: SimulatedNode, why: 'disk' | 'release'): void {
    // Not within the step in which the failure was reported.
    this.#realm.scheduler.after(0, () => {
      if (why === 'disk') this.#realm.counts.diskFailures++
      node.crash()
      this.#processes.restartLater(node)
    })
  }

  /** A leader has written a raise of the machine version to its log. */
  raised(leader: SimulatedNode): void {
    this.#rollout.raised()
    this.strike(leader, 'raised')
  }
}

function linkFaults(realm: Realm, links: Links, common: CommonFaults<Weather>) {
  return {
    isolateOne: () => links.isolate([realm.anyNode()]),
    isolateLeader: () => links.isolate([realm.anyLeader()]),
    halves: () => links.isolate(realm.someNodes()),
    oneWay: () => common.cutPair(),
    breakPeers: () => links.breakPeers(),
    breakClient: () => links.breakClient(),
    cutClient: () => links.cutClient(),
    storm: () => links.storm(),
  }
}

function processFaults(realm: Realm, processes: Processes, common: CommonFaults<Weather>) {
  return {
    crashOne: () => processes.crashAndRestart(realm.anyNode(), false),
    crashLeader: () => processes.crashAndRestart(realm.anyLeader(), false),
    crashAll: () => {
      for (const node of realm.nodes) processes.crashAndRestart(node, false)
      return undefined
    },
    powerLoss: () => processes.crashAndRestart(realm.anyNode(), true),
    pauseOne: () => common.pause(realm.anyNode()),
    pauseLeader: () => common.pause(realm.anyLeader()),
    stopOne: () => processes.stopAndRestart(realm.anyNode()),
    rollingRestart: () => processes.rollingRestart(),
    wallJump: () => {
      realm.counts.wallJumps++
      realm.anyNode().jump(realm.random.pick([-3_600_000, -1_000, 1_000, 3_600_000]))
      return undefined
    },
  }
}

function diskFaults(realm: Realm, disks: Disks, common: CommonFaults<Weather>) {
  return {
    slowDisk: () => common.slowDisk(),
    diskError: () => disks.failDisk(realm.anyNode()),
    wipeOne: () => disks.wipe(realm.anyNode()),
    damageOne: () => disks.damage(realm.anyNode()),
    rotLive: () => disks.rot(realm.anyNode()),
    fillDisk: () => disks.fillDisk(),
  }
}

function operatorFaults(realm: Realm, operators: Operators) {
  return {
    removeOne: () => operators.remove(realm.anyNode()),
    transfer: () => operators.transfer(),
  }
}

function clientFaults({ counts, random, workload }: Realm) {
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
