/** Disk faults: failed writes, full disks, wiped directories and corruption. */
import type { Undo } from '../../simulation/fault-target.ts'
import type { SimulatedNode } from '../node.ts'
import type { Bearable } from './fault-budget.ts'
import type { Processes } from './processes.ts'
import type { Realm } from './fault-target.ts'

export class Disks {
  readonly #realm: Realm
  readonly #bearable: Bearable
  readonly #processes: Processes

  constructor(realm: Realm, bearable: Bearable, processes: Processes) {
    this.#realm = realm
    this.#bearable = bearable
    this.#processes = processes
  }

  failDisk(node: SimulatedNode): undefined {
    const { trace } = this.#realm
    if (node.disk.isFailing || !node.isUp || !this.#bearable.mayCrash(node)) return
    trace.note('failDisk', node.id)
    node.disk.failSomeWrite()
  }

  /** Fills one disk, or all of them, since replicas tend to run out of space together. */
  fillDisk(): Undo {
    const { nodes, random, trace } = this.#realm
    const full = random.chance(0.5) ? nodes : [this.#realm.anyNode()]
    this.#realm.counts.fullDisks++
    trace.note('fill', full.map(({ id }) => id).join(' '))
    for (const { disk } of full) disk.fill(true)
    return () => {
      trace.note('freeSpace', full.map(({ id }) => id).join(' '))
      for (const { disk } of full) disk.fill(false)
    }
  }

  /** Restarts the node with an empty directory under its old id. */
  wipe(node: SimulatedNode): undefined {
    if (!this.#bearable.mayLose(node)) return
    this.#realm.counts.wipes++
    node.crash()
    node.wipe()
    this.#processes.restartLater(node)
  }

  /** Corrupts or deletes synced data while the process is down. */
  damage(node: SimulatedNode): undefined {
    const { random, trace } = this.#realm
    if (!this.#bearable.mayLose(node)) return
    this.#realm.counts.damages++
    const { disk } = node
    const kind = random.pick(['rotLog', 'rotLog', 'loseSegment', 'rotStore', 'loseStore'] as const)
    node.crash()
    trace.note('damage', node.id, kind)
    disk[kind]()
    node.setClock()
    this.#processes.restartLater(node)
  }

  /** Corrupts synced bytes under a running process, which may or may not read them. */
  rot(node: SimulatedNode): undefined {
    if (!this.#bearable.mayLose(node)) return
    this.#realm.counts.damages++
    this.#realm.trace.note('corrupt', node.id)
    node.disk.rotLive()
  }
}
