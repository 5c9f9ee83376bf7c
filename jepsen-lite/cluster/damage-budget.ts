/**
 * Limits disk damage to a minority of the nodes. A replicated log keeps its guarantees only while the disks of a
 * majority are intact. After its fault has ended, a node counts as damaged until it reports that it has recovered.
 */
export class DamageBudget {
  readonly #damagedMax: number
  /** For each damaged node: how many faults are still active, and since when (monotonic milliseconds) there is none. */
  readonly #damaged = new Map<string, { open: number; faultEndedAtMs: number }>()

  constructor(nodes: number) {
    this.#damagedMax = Math.floor((nodes - 1) / 2)
  }

  /** Marks a node as damaged. Returns false, and marks nothing, if too many nodes would be damaged. */
  markDamaged(node: string): boolean {
    const damaged = this.#damaged.get(node)
    if (damaged === undefined && this.#damaged.size >= this.#damagedMax) return false
    this.#damaged.set(node, { open: (damaged?.open ?? 0) + 1, faultEndedAtMs: 0 })
    return true
  }

  /** One fault of the node has ended. The node may still be repairing itself. */
  faultEnded(node: string, nowMs: number): void {
    const damaged = this.#damaged.get(node)
    if (damaged === undefined || damaged.open === 0) return
    this.#damaged.set(node, { open: damaged.open - 1, faultEndedAtMs: nowMs })
  }

  /**
   * The node reported that it has recovered, in response to a probe sent at `probedAtMs`. Reports from before the end
   * of its fault do not count.
   */
  recovered(node: string, probedAtMs: number): void {
    const damaged = this.#damaged.get(node)
    if (damaged !== undefined && damaged.open === 0 && damaged.faultEndedAtMs <= probedAtMs) this.#damaged.delete(node)
  }

  get nodes(): string[] {
    return [...this.#damaged.keys()]
  }
}
