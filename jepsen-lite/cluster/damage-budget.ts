/**
 * Decides which nodes' disks may be damaged. A replicated log keeps its promises while the disks of a majority are
 * whole, so faults of disks and directories must take turns. After its fault has ended, a node counts as damaged until
 * it reports itself that it is whole.
 */
export class Wounds {
  readonly #woundsMax: number
  /** For each damaged node: how many faults are still active, and since when (monotonic milliseconds) there is none. */
  readonly #wounded = new Map<string, { open: number; mendedAtMs: number }>()

  constructor(nodes: number) {
    this.#woundsMax = Math.floor((nodes - 1) / 2)
  }

  /** Marks a node as damaged. Returns false, and marks nothing, if too many nodes would be damaged. */
  wound(node: string): boolean {
    const wounded = this.#wounded.get(node)
    if (wounded === undefined && this.#wounded.size >= this.#woundsMax) return false
    this.#wounded.set(node, { open: (wounded?.open ?? 0) + 1, mendedAtMs: 0 })
    return true
  }

  /** One fault of the node has ended. The node may still be repairing itself. */
  mended(node: string, nowMs: number): void {
    const wounded = this.#wounded.get(node)
    if (wounded === undefined || wounded.open === 0) return
    this.#wounded.set(node, { open: wounded.open - 1, mendedAtMs: nowMs })
  }

  /**
   * The node reported that it is whole, in an answer to a question asked at `askedAtMs`. Reports from before the end of
   * its fault do not count.
   */
  whole(node: string, askedAtMs: number): void {
    const wounded = this.#wounded.get(node)
    if (wounded !== undefined && wounded.open === 0 && wounded.mendedAtMs <= askedAtMs) this.#wounded.delete(node)
  }

  get nodes(): string[] {
    return [...this.#wounded.keys()]
  }
}
