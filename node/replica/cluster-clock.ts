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
  }

  /** Returns the cluster's time in whole milliseconds. The time may go backwards. */
  now(): number {
    // A learner's own clock counts only while it knows no other.
    const shown = this.#readings(this.#offsets.size === 0 || this.#options.isVoter())
    return Math.floor(shown[(shown.length - 1) >> 1]!)
  }

  /** Returns undefined while this node knows the clocks of no majority. */
  bounds(): ClockBounds | undefined {
    const shown = this.#readings(true)
    const majority = 1 + Math.floor((this.#options.others().length + 1) / 2)
    if (shown.length < majority) return undefined
    const [earliestMs, latestMs] = [shown.at(-majority)!, shown[majority - 1]!]
    return { earliestMs: Math.floor(earliestMs), latestMs: Math.floor(latestMs) }
  }

  #readings(hasOwn: boolean): number[] {
    const { clock, wallNow } = this.#options
    const shown = hasOwn ? [wallNow()] : []
    for (const offset of this.#offsets.values()) shown.push(clock.now() + offset)
    return shown.sort((a, b) => a - b)
  }
}
