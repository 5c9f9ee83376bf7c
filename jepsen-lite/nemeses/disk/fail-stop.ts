/**
 * Injects disk errors, after which a node must fail-stop: exit at once with an error message and without a retry, since
 * a failed sync may have lost its data. The faults that use this class wait for the nodes to exit, and restart them.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { EndFileFault, ExpectedEnd, FaultTarget, FileFault, Totals } from '../../nemesis.ts'
import { sumOf } from './stats.ts'

const POLL_MS = 20
/** Time limit for a node to notice the broken disk and end. */
const END_MS = 5_000

export interface BreakingOptions {
  readonly target: FaultTarget
  readonly nodes: readonly string[]
  /** The error code with which the node must exit. Any other exit counts as a crash. */
  readonly code: string
  /** Whether the failure may also end the node later: LevelDB may report it only at its next write. */
  readonly isLasting?: boolean
}

export class BreakingDisks {
  readonly nodes: readonly string[]
  readonly #target: FaultTarget
  readonly #isLasting: boolean
  readonly #expected: ReadonlyMap<string, ExpectedEnd>
  readonly #ends = new Map<string, EndFileFault>()

  /** Allows these nodes to exit from now on. */
  constructor({ target, nodes, code, isLasting = false }: BreakingOptions) {
    this.nodes = nodes
    this.#target = target
    this.#isLasting = isLasting
    this.#expected = new Map(nodes.map((node) => [node, target.expectEnd(node, { codes: [code] })]))
  }

  /** The nodes that exited, even if they were restarted since. */
  get ended(): string[] {
    return this.nodes.filter((node) => this.#expected.get(node)!.count > 0)
  }

  async break(fault: FileFault): Promise<void> {
    const begun = async (node: string) => this.#ends.set(node, await this.#target.breakFiles(node, fault))
    await Promise.all(this.nodes.map(begun))
  }

  /** Resolves when all affected nodes are down, or after a time limit. */
  async waitForEnd(): Promise<void> {
    const deadline = performance.now() + END_MS
    while (this.nodes.some((node) => this.#target.isRunning(node)) && performance.now() < deadline) await sleep(POLL_MS)
  }

  /**
   * Repairs the disks. A node that had a failed write or sync must end now if it has not yet. Nodes that ended are
   * started again. Resolves with the effects of the faults, and with `ownEnds`.
   */
  async repair(): Promise<Totals> {
    const repairs = this.nodes.map((node) => this.#repair(node))
    try {
      return sumOf([...(await Promise.all(repairs)), { ownEnds: this.ended.length }])
    } finally {
      // Even if one repair fails, wait for the others: their nodes may still be exiting.
      await Promise.allSettled(repairs)
      for (const expected of this.#expected.values())
        this.#isLasting ? expected.overAfterThisProcess() : expected.over()
      await Promise.all(this.ended.map((node) => this.#target.start(node)))
    }
  }

  async #repair(node: string): Promise<Totals | undefined> {
    const done = await this.#ends.get(node)?.()
    // This runs in the same event-loop turn as the shim's response, so that the process whose disk has failed is
    // required to exit, and not a restarted one.
    if (failures(done) > 0) await this.#target.mustEnd(node)
    return done
  }
}

function failures({ failedWrites = 0, failedSyncs = 0, writesWithoutRoom = 0, refused = 0 }: Totals = {}): number {
  return failedWrites + failedSyncs + writesWithoutRoom + refused
}

/** How many of these nodes report that their disks are full. */
export async function countFull(target: FaultTarget, nodes: readonly string[]): Promise<number> {
  const values = await Promise.all(nodes.map((node) => target.metric(node, 'meshmq_disk_full')))
  return values.filter((isFull) => isFull === 1).length
}

export function didFill({ toldFull = 0, ownEnds = 0 }: Totals): string | undefined {
  return toldFull + ownEnds > 0 ? undefined : 'no node noticed that its disk was full'
}
