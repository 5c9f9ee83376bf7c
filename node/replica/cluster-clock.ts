/**
 * The wall clock of the cluster: the median of the voters' clocks. So a clock that is wrong or jumps has no effect
 * while most others are right. With an even number of voters, the earlier of the two middle clocks is used, because a
 * late message does less harm than an early one.
 *
 * Other clocks are measured against this node's monotonic clock, so a jump of this node's wall clock does not affect
 * those measurements.
 */
import type { Clock } from '../../raft/index.ts'

export interface ClusterClockOptions {
  readonly clock: Pick<Clock, 'now'>
  readonly wallNow: () => number
  readonly isVoter: () => boolean
  /** The voters besides this node. */
  readonly others: () => readonly string[]
  /** Returns the member's wall-clock time minus this node's monotonic time, or undefined if it is unknown. */
  readonly offsetOf: (member: string) => number | undefined
}

/** The clocks of a majority of the voters have reached `earliestMs`, and those of a majority have not passed `latestMs`. */
export interface ClockBounds {
  readonly earliestMs: number
  readonly latestMs: number
}

export class ClusterClock {
  readonly #options: ClusterClockOptions
  /** The last known clock offset of each other voter. An offset is kept while its member is unreachable. */
  #offsets: ReadonlyMap<string, number> = new Map()
  /** The same offsets, ascending. */
  #sorted: readonly number[] = []

  constructor(options: ClusterClockOptions) {
    this.#options = options
  }

  /** Call about once a second, and when the leader or the members change. */
  refresh(): void {
    const offsets = new Map<string, number>()
    for (const member of this.#options.others()) {
      const offset = this.#options.offsetOf(member) ?? this.#offsets.get(member)
      if (offset !== undefined) offsets.set(member, offset)
    }
    this.#offsets = offsets
    this.#sorted = [...offsets.values()].sort((a, b) => a - b)
  }

  /** Returns the cluster's time in whole milliseconds. The time may go backwards. It is read for each delivery. */
  now(): number {
    const { clock, wallNow, isVoter } = this.#options
    const sorted = this.#sorted
    // A learner's own clock counts only while it knows no other.
    if (sorted.length === 0) return Math.floor(wallNow())
    const nowMs = clock.now()
    if (!isVoter()) return Math.floor(nowMs + sorted[(sorted.length - 1) >> 1]!)
    // The median is the own clock, limited to the range between the two other clocks in the middle.
    const middle = sorted.length >> 1
    const earliestMs = middle === 0 ? Number.NEGATIVE_INFINITY : nowMs + sorted[middle - 1]!
    return Math.floor(Math.min(Math.max(wallNow(), earliestMs), nowMs + sorted[middle]!))
  }

  /** Returns undefined while this node knows the clocks of no majority. */
  bounds(): ClockBounds | undefined {
    const { clock, wallNow } = this.#options
    const shown = [wallNow(), ...this.#sorted.map((offset) => clock.now() + offset)].sort((a, b) => a - b)
    const majority = 1 + Math.floor((this.#options.others().length + 1) / 2)
    if (shown.length < majority) return undefined
    const [earliestMs, latestMs] = [shown.at(-majority)!, shown[majority - 1]!]
    return { earliestMs: Math.floor(earliestMs), latestMs: Math.floor(latestMs) }
  }
}
