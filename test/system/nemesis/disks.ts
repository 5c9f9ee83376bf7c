/** Disk faults: failed writes, full disks, wiped directories and corruption. */
import type { Undo } from '../../simulation/fault-target.ts'
import type { SimulatedNode } from '../node.ts'
import type { FaultBudget } from './fault-budget.ts'
import type { FaultTarget } from './fault-target.ts'
import type { Processes } from './processes.ts'

export class Disks {
  readonly #target: FaultTarget
  readonly #budget: FaultBudget
  readonly #processes: Processes

  constructor(target: FaultTarget, budget: FaultBudget, processes: Processes) {
    this.#target = target
    this.#budget = budget
    this.#processes = processes
  }

  failDisk(node: SimulatedNode): undefined {
    const { trace } = this.#target
    if (node.disk.isFailing || !node.isUp || !this.#budget.mayCrash(node)) return
    trace.note('failDisk', node.id)
    node.disk.failSomeWrite()
  }

  /** Fills one disk, or all of them, since replicas tend to run out of space together. */
  fillDisk(): Undo {
    const { nodes, random, trace } = this.#target
    const full = random.chance(0.5) ? nodes : [this.#target.anyNode()]
    this.#target.counts.fullDisks++
    trace.note('fill', full.map(({ id }) => id).join(' '))
    for (const { disk } of full) disk.fill(true)
    return () => {
      trace.note('freeSpace', full.map(({ id }) => id).join(' '))
      for (const { disk } of full) disk.fill(false)
    }
  }

  /** Restarts the node with an empty directory under its old id. */
  wipe(node: SimulatedNode): undefined {
    if (!this.#budget.mayLose(node)) return
    this.#target.counts.wipes++
    node.crash()
    node.wipe()
    this.#processes.restartLater(node)
  }

  /** Corrupts or deletes synced data while the process is down. */
  damage(node: SimulatedNode): undefined {
    const { random, trace } = this.#target
    if (!this.#budget.mayLose(node)) return
    this.#target.counts.damages++
    const { disk } = node
    const kind = random.pick(['corruptLog', 'corruptLog', 'loseSegment', 'corruptStore', 'loseStore'] as const)
    node.crash()
    trace.note('damage', node.id, kind)
    disk[kind]()
    node.setClock()
    this.#processes.restartLater(node)
  }

  /** Corrupts synced bytes under a running process, which may or may not read them. */
  corruptLive(node: SimulatedNode): undefined {
    if (!this.#budget.mayLose(node)) return
    this.#target.counts.damages++
    this.#target.trace.note('corrupt', node.id)
    node.disk.corruptLive()
  }
}
