/**
 * Limits disk damage to a minority of the nodes. A replicated log keeps its guarantees only while the disks of a
 * majority are intact. After its fault has ended, a node counts as damaged until it reports that it has recovered.
 *
 * A power failure may tear a node's log, which puts the node in doubt. A cluster survives that on all nodes at once, but
 * only if every voter still has its data. So while a node is damaged, nodes that have lost power count too.
 */

interface Affected {
  /** False if the node has only lost power. */
  readonly isDamaged: boolean
  /** How many of the node's faults are still active. */
  readonly open: number
  /** When the node's last fault ended, in monotonic milliseconds. */
  readonly faultEndedAtMs: number
}

export class DamageBudget {
  readonly #affectedMax: number
  readonly #affected = new Map<string, Affected>()

  constructor(nodes: number) {
    this.#affectedMax = Math.floor((nodes - 1) / 2)
  }

  /** Marks a node as damaged. Returns false, and marks nothing, if too many nodes would be affected. */
  markDamaged(node: string): boolean {
    return this.#mark(node, true)
  }

  /**
   * Marks a node as losing its unsynced writes. Returns false, and marks nothing, if too many nodes would be affected.
   */
  markPowerFailure(node: string): boolean {
    return this.#mark(node, false)
  }

  /** One fault of the node has ended. The node may still be repairing itself. */
  faultEnded(node: string, nowMs: number): void {
    const affected = this.#affected.get(node)
    if (affected === undefined || affected.open === 0) return
    this.#affected.set(node, { ...affected, open: affected.open - 1, faultEndedAtMs: nowMs })
  }

  /**
   * The node reported that it has recovered, in response to a probe sent at `probedAtMs`. Reports from before the end
   * of its fault do not count.
   */
  recovered(node: string, probedAtMs: number): void {
    const affected = this.#affected.get(node)
    if (affected?.open === 0 && affected.faultEndedAtMs <= probedAtMs) this.#affected.delete(node)
  }

  get nodes(): string[] {
    return [...this.#affected.keys()]
  }

  #mark(node: string, isDamage: boolean): boolean {
    const known = this.#affected.get(node)
    const isLimited = isDamage || [...this.#affected.values()].some(({ isDamaged }) => isDamaged)
    if (isLimited && this.#affected.size + (known === undefined ? 1 : 0) > this.#affectedMax) return false
    const isDamaged = isDamage || known?.isDamaged === true
    this.#affected.set(node, { isDamaged, open: (known?.open ?? 0) + 1, faultEndedAtMs: 0 })
    return true
  }
}
