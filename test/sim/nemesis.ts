/**
 * Injects the faults that were drawn for a run, and crashes or isolates processes at critical moments. `stop` undoes
 * all faults.
 *
 * It stays within what Raft tolerates: at most one directory is wiped, and only if the others form a majority.
 */
import { CommonFaults } from '../simulation/common-faults.ts'
import { Realm, type RealmParts, type Undo } from '../simulation/fault-target.ts'
import type { Network, Weather } from './network.ts'
import type { Moment, SimulatedNode } from './node.ts'
import type { FaultKind, Swarm } from './swarm.ts'

export interface NemesisCounts {
  crashes: number
  pauses: number
  partitions: number
  wipes: number
  stops: number
  diskFailures: number
}

const stormWeather: Weather = {
  delayMs: [0.5, 30],
  spikeChance: 0.1,
  spikeMs: 500,
  dropChance: 0.4,
  duplicateChance: 0.1,
  ordered: false,
}

/** A wiped member leaves the cluster for good here, so wiping more than a minority would lose the cluster. */
const wipesMax = 1

export type Parts = RealmParts<SimulatedNode, Weather, Network, Swarm>

export class Nemesis {
  readonly counts: NemesisCounts = { crashes: 0, pauses: 0, partitions: 0, wipes: 0, stops: 0, diskFailures: 0 }
  readonly #realm: Realm<FaultKind, SimulatedNode, Weather, Network, Swarm>
  readonly #common: CommonFaults<Weather>

  constructor(parts: Parts) {
    this.#realm = new Realm(parts)
    this.#common = new CommonFaults(this.#realm, this.counts)
  }

  start(): void {
    const realm = this.#realm
    const common = this.#common
    realm.start({
      isolateOne: () => common.isolate([realm.anyNode()], 'both'),
      isolateLeader: () => common.isolate([realm.anyLeader()], 'both'),
      halves: () => common.isolate(realm.someNodes(), 'both'),
      oneWay: () => common.cutPair(),
      mute: () => common.isolate([realm.anyNode()], 'out'),
      deafen: () => common.isolate([realm.anyNode()], 'in'),
      bridge: () => this.#bridge(),
      reset: () => this.#reset(),
      storm: () => common.storm(stormWeather),
      crashOne: () => this.#crashAndRestart([realm.anyNode()]),
      crashLeader: () => this.#crashAndRestart([realm.anyLeader()]),
      crashMany: () => this.#crashAndRestart(realm.someNodes()),
      crashAll: () => this.#crashAndRestart(realm.nodes),
      pauseOne: () => common.pause(realm.anyNode()),
      pauseLeader: () => common.pause(realm.anyLeader()),
      stopOne: () => this.#stopAndRestart(realm.anyNode()),
      slowDisk: () => common.slowDisk(),
      diskError: () => this.#failDisk(realm.anyNode()),
      falseRefusal: () => this.#falseRefusal(),
      wipeOne: () => this.#wipe(),
    })
  }

  /** Ends all faults. The caller restarts crashed processes. */
  stop(): void {
    this.#realm.endAll()
  }

  /** Called when a node is at a critical moment. May isolate or crash the node. */
  strike(node: SimulatedNode, moment: Moment): void {
    if (!this.#realm.isActive) return
    const { random, scheduler, swarm } = this.#realm
    const { ambush } = swarm
    const chance = ambush[moment]
    if (chance === 0 || !random.chance(chance)) return
    if (random.chance(ambush.cutOff)) {
      // At once, so that the messages which the node has just sent do not arrive.
      this.#realm.endAfter(random.exponential(ambush.cutOffMs), this.#common.isolate([node], 'both'))
      return
    }
    // In a later event, since the caller's synchronous step must run to its end first.
    scheduler.after(random.pick([0, 0.05, 0.5]), () => {
      if (this.#realm.isActive) this.#crashAndRestart([node])
    })
  }

  /** Partitions the cluster into two halves that are connected only through one node. */
  #bridge(): Undo | undefined {
    const { network, nodes, random, trace } = this.#realm
    if (nodes.length < 5) return this.#common.cutPair(true)
    const [bridge, ...others] = random.shuffled(nodes)
    const half = others.length / 2
    this.counts.partitions++
    trace.note('cut', 'all', 'bridge', bridge?.id ?? '')
    const undos: Undo[] = []
    for (const one of others.slice(0, half)) {
      for (const other of others.slice(half)) {
        undos.push(network.cut(one.id, other.id), network.cut(other.id, one.id))
      }
    }
    return this.#common.mending(undos)
  }

  #reset(): undefined {
    const { network, nodes, random, trace } = this.#realm
    const [one, other] = random.shuffled(nodes)
    if (one === undefined || other === undefined) return
    trace.note('reset', one.id, other.id)
    network.reset(one.id, other.id)
  }

  #falseRefusal(): undefined {
    const { nodes } = this.#realm
    const leader = this.#realm.anyLeader()
    for (const node of nodes) if (node !== leader && this.#realm.random.chance(0.5)) node.believeDead(leader.id)
  }

  // ---- processes and disks

  /** Restarts a node whose process has exited because its disk failed. */
  replace(node: SimulatedNode): void {
    // Not within the step in which the failure was reported.
    this.#realm.scheduler.after(0, () => {
      this.counts.diskFailures++
      node.crash()
      this.#restartLater(node)
    })
  }

  #stopAndRestart(node: SimulatedNode): undefined {
    this.counts.stops++
    node.stop().then(() => this.#restartLater(node), this.#realm.onFailure)
  }

  #crashAndRestart(victims: readonly SimulatedNode[]): undefined {
    for (const node of victims) {
      if (!node.isUp) continue
      node.crash()
      this.counts.crashes++
      this.#restartLater(node)
    }
  }

  #restartLater(node: SimulatedNode): void {
    const { random, scheduler, swarm } = this.#realm
    scheduler.after(random.between(swarm.downMs[0], swarm.downMs[1]), () => {
      if (this.#realm.isActive) node.start()
    })
    // The fault phase is over and all other nodes were started then, so this one starts at once.
    if (!this.#realm.isActive) node.start()
  }

  #failDisk(node: SimulatedNode): undefined {
    const { random, trace } = this.#realm
    if (node.disk.isFailing) return
    trace.note('failDisk', node.id)
    node.disk.failNextWrite(random.pick(['EIO', 'ENOSPC']))
  }

  /** Wipes a directory, but only after bootstrap: before that it holds no state that the cluster relies on. */
  #wipe(): undefined {
    const { nodes } = this.#realm
    const node = this.#realm.anyNode()
    if (nodes.length < 3 || this.counts.wipes >= wipesMax || node.status?.membership === undefined) return
    this.counts.wipes++
    this.#crashAndRestart([node])
    node.wipe()
  }
}
