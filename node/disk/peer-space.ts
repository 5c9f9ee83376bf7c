/**
 * Tracks the members that report a nearly full disk. A node with a full disk stops, so the leader rejects publishes
 * when the voters with free space are no longer a majority. Otherwise the cluster would accept a few last messages that
 * could not be consumed.
 *
 * A report is valid for three seconds and is repeated while true, so a node that is gone stops counting as full. A node that comes back
 * reports again.
 *
 * This node's own disk is watched in disk-space.ts.
 */
import { type Clock, type Electorate, type NodeId, reachedByQuorum } from '../../raft/index.ts'

/** How long a peer's report of a nearly full disk is valid unless it is repeated, in milliseconds: three disk polls. */
const REPORT_TTL_MS = 3_000

export interface PeerSpaceOptions {
  readonly clock: Clock
  /** Returns the cluster's voters, or undefined while they are not known yet. */
  readonly electorate: () => Electorate<{ readonly id: NodeId }> | undefined
}

export class PeerSpace {
  readonly #options: PeerSpaceOptions
  /** The nodes with a nearly full disk, each with a function that cancels the expiry of its report. */
  readonly #full = new Map<NodeId, () => void>()

  constructor(options: PeerSpaceOptions) {
    this.#options = options
  }

  /** A report of a full disk expires unless the peer repeats it. */
  onReport(node: NodeId, isFull: boolean): void {
    this.#full.get(node)?.()
    this.#full.delete(node)
    if (!isFull) return
    const cancel = this.#options.clock.setTimer(REPORT_TTL_MS, () => this.#full.delete(node))
    this.#full.set(node, cancel)
  }

  /**
   * Whether so many voters report a nearly full disk that the others are not a majority. Called for each publish, and
   * cheap while no disk is full.
   */
  get isShort(): boolean {
    if (this.#full.size === 0) return false
    const electorate = this.#options.electorate()
    return electorate !== undefined && reachedByQuorum(electorate, ({ id }) => (this.#full.has(id) ? 0 : 1)) < 1
  }

  stop(): void {
    for (const cancel of this.#full.values()) cancel()
    this.#full.clear()
  }
}
