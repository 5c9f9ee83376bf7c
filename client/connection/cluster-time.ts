/**
 * Converts the client's monotonic time to the cluster's clock, from the readings in the node's welcome, heartbeats
 * and notices of late writes. The client's own wall clock may be wrong, and is not used.
 */

/** How many readings count. More would outlast a longer pause of the client, but follow a clock that is set back later. */
const READINGS_MAX = 3

export class ClusterTime {
  /** For each of the latest readings, the cluster's time minus the monotonic time at its arrival. */
  #offsets: readonly number[] = []

  read(clusterMs: number, nowMs: number): void {
    this.#offsets = [...this.#offsets.slice(1 - READINGS_MAX), clusterMs - nowMs]
  }

  /** A reading arrives late, so the result is never too late, and the highest offset is the most accurate. */
  at(monotonicMs: number): number | undefined {
    return this.#offsets.length === 0 ? undefined : Math.floor(monotonicMs + Math.max(...this.#offsets))
  }
}
