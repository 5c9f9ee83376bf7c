/**
 * Tracks the stream groups for which the leader cannot read an offloaded segment. Only the leader backfills, so a leader
 * without access to the bucket would stall them on all nodes. It therefore hands the leadership to a member with access.
 */
import type { Clock } from '../../raft/index.ts'
import type { BucketMember } from '../../wire/model/management/bucket.ts'
import type { Logger } from '../logging/logger.ts'

/** A stream group counts as stalled when it has waited this long for a download from the bucket. */
export const STALL_MS = 30_000
const ASK_MS = 5_000
/**
 * The minimum time between two leadership transfers by this node. If the bucket fails for all members, the others may
 * not have noticed yet, and leadership would otherwise keep moving between them.
 */
const HANDOVER_MS = 600_000

export interface StalledGroupsOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly own: string
  readonly reports: () => Promise<readonly BucketMember[]>
  /** Transfers leadership to the member `to`. Returns false unless that member is a voter that has caught up. */
  readonly transferLeadership: (to: string) => boolean
}

export class StalledGroups {
  readonly #options: StalledGroupsOptions
  /** When each stream group began to wait for the bucket, by the group's id. */
  readonly #sinceMs = new Map<number, number>()
  #askAtMs = Number.NEGATIVE_INFINITY

  constructor(options: StalledGroupsOptions) {
    this.#options = options
  }

  get count(): number {
    const nowMs = this.#options.clock.now()
    return [...this.#sinceMs.values()].filter((sinceMs) => nowMs - sinceMs >= STALL_MS).length
  }

  /** The ids of the stream groups that wait for the bucket, including those that do not count as stalled yet. */
  ids(): number[] {
    return [...this.#sinceMs.keys()]
  }

  add(id: number): void {
    if (!this.#sinceMs.has(id)) this.#sinceMs.set(id, this.#options.clock.now())
  }

  delete(id: number): void {
    this.#sinceMs.delete(id)
  }

  clear(): void {
    this.#sinceMs.clear()
  }

  /** Transfers leadership to a member with bucket access if this node's bucket problem has stalled stream groups. */
  async check(): Promise<void> {
    const { clock, logger, own, reports, transferLeadership } = this.#options
    if (clock.now() < this.#askAtMs || this.count === 0) return
    this.#askAtMs = clock.now() + ASK_MS
    const members = await reports()
    const problem = members.find(({ node }) => node === own)?.problem
    if (problem === undefined || this.count === 0) return
    const to = members.find((member) => member.problem === undefined && transferLeadership(member.node))?.node
    if (to === undefined) return
    this.#askAtMs = clock.now() + HANDOVER_MS
    logger.warn('this node hands its leadership over, since groups wait for the bucket', { to, problem })
  }
}
