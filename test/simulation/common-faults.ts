/** The faults that both simulators share: partitions, a degraded network, paused processes and slow disks. */
import type { Random } from '../support/random.ts'
import type { Undo, Victim, Ways } from './fault-target.ts'
import type { Trace } from './trace.ts'

/** The part of a fault target that these faults use. */
interface Realm<Weather> {
  readonly network: Ways<Weather>
  readonly nodes: readonly Victim[]
  readonly random: Random
  readonly swarm: { readonly weather: Weather }
  readonly trace: Trace
  anyNode(): Victim
}

export class CommonFaults<Weather> {
  readonly #realm: Realm<Weather>
  readonly #counts: { partitions: number; pauses: number }

  constructor(realm: Realm<Weather>, counts: { partitions: number; pauses: number }) {
    this.#realm = realm
    this.#counts = counts
  }

  /** Isolates a group from the other nodes: its inbound links, its outbound links, or both. */
  isolate(group: readonly Victim[], way: 'in' | 'out' | 'both'): Undo {
    const { network, nodes, trace } = this.#realm
    this.#counts.partitions++
    trace.note('cut', way, group.map((node) => node.id).join(' '))
    const undos: Undo[] = []
    for (const inside of group) {
      for (const outside of nodes) {
        if (group.includes(outside)) continue
        if (way !== 'in') undos.push(network.cut(inside.id, outside.id))
        if (way !== 'out') undos.push(network.cut(outside.id, inside.id))
      }
    }
    return this.mending(undos)
  }

  cutPair(bothWays = false): Undo | undefined {
    const { network, nodes, random, trace } = this.#realm
    const [one, other] = random.shuffled(nodes)
    if (one === undefined || other === undefined) return undefined
    this.#counts.partitions++
    trace.note('cut', one.id, bothWays ? '↔' : '→', other.id)
    const undos = [network.cut(one.id, other.id)]
    if (bothWays) undos.push(network.cut(other.id, one.id))
    return this.mending(undos)
  }

  /** Returns one function that undoes all these cuts. */
  mending(undos: readonly Undo[]): Undo {
    return () => {
      this.#realm.trace.note('heal', '')
      for (const undo of undos) undo()
    }
  }

  storm(weather: Weather): Undo {
    const { network, swarm, trace } = this.#realm
    trace.note('storm', '')
    network.weather = weather
    return () => {
      network.weather = swarm.weather
    }
  }

  pause(node: Victim): Undo | undefined {
    if (!node.isUp || node.isPaused) return undefined
    this.#counts.pauses++
    node.pause()
    return () => node.resume()
  }

  slowDisk(): Undo {
    const { random, trace } = this.#realm
    const node = this.#realm.anyNode()
    trace.note('slowDisk', node.id)
    node.disk.slownessMs = random.pick([5, 100, 1000])
    return () => {
      node.disk.slownessMs = 0
    }
  }
}
