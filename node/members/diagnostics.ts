/**
 * Logs why a cluster has no leader, and warns about clock skew.
 *
 * The reason why a member cannot be reached is logged where the member is dialled (peers/dialer.ts).
 */
import type { Clock, Membership, RoleChange, VoteRequest } from '../../raft/index.ts'
import { every } from '../base/clock.ts'
import type { NodeConfig } from '../config/config.ts'
import { clockWarning } from '../peers/peer-clocks.ts'
import { lostMajority, type PeerDirectory } from './lost-voters.ts'

const POLL_MS = 1_000
/** A cluster may be without a leader for this long before that is logged: an election takes a moment. */
const LEADERLESS_MS = 5_000

export interface DiagnosticsOptions {
  readonly clock: Clock
  readonly config: Pick<NodeConfig, 'id' | 'cluster' | 'join' | 'logger'>
  /** The ids of the members and of the configured nodes. */
  readonly ids: () => readonly string[]
  readonly replica: { readonly role: Pick<RoleChange, 'leader'>; readonly membership: Membership | undefined }
  /** True if this node's data directory already belongs to a cluster, even if no membership has been applied yet. */
  readonly founded: boolean
  /** True once a member has reached this node, which then bootstraps no cluster. */
  readonly knowsCluster: () => boolean
  readonly connected: (member: string) => boolean
  readonly directoriesOf: (member: string) => readonly PeerDirectory[]
  /**
   * The newest membership in the log, applied or not. Elections use it, and without a leader it may never be applied.
   */
  readonly newestMembership: () => Membership | undefined
  /** How far this host's clock is ahead of the clocks of the other members, milliseconds. */
  readonly clockAheadMs: () => number | undefined
}

export class Diagnostics {
  readonly #options: DiagnosticsOptions
  #leaderlessSinceMs: number | undefined
  #end: (() => void) | undefined

  constructor(options: DiagnosticsOptions) {
    this.#options = options
  }

  start(): void {
    this.#end = every(this.#options.clock, POLL_MS, () => {
      this.#checkLeader()
      this.#checkClock()
    })
  }

  stop(): void {
    this.#end?.()
  }

  /** Vote requests of a new cluster carry the sender's member list. Warns if that list differs from this node's. */
  onVoteRequest(request: VoteRequest): void {
    if (request.bootstrap === undefined) return
    const { cluster, join, logger } = this.#options.config
    const own = Object.keys(cluster).sort()
    const theirs = [...request.bootstrap].sort()
    if (this.#isFounded || join.length > 0 || own.join() === theirs.join()) return
    logger.warn(
      'a member was started with another list of members: the cluster cannot bootstrap until the lists are equal',
      {
        peer: request.from,
        itsList: theirs.join(' '),
        listHere: own.join(' '),
      },
    )
  }

  get #isFounded(): boolean {
    return this.#options.founded || this.#options.replica.membership !== undefined
  }

  #checkLeader(): void {
    const { clock, config, connected, directoriesOf, ids, replica, newestMembership } = this.#options
    if (replica.role.leader !== undefined) {
      this.#leaderlessSinceMs = undefined
      return
    }
    this.#leaderlessSinceMs ??= clock.now()
    if (clock.now() - this.#leaderlessSinceMs < LEADERLESS_MS) return
    const lost = lostMajority(newestMembership(), directoriesOf)
    if (lost !== undefined) return config.logger.error(lost)
    // A node that joins logs why it is not accepted (own-membership.ts).
    if (!this.#isFounded && config.join.length > 0) return
    const haveData = ids().filter((id) => directoriesOf(id).some(({ clusterId }) => clusterId))
    if (!this.#isFounded && haveData.length > 0) {
      return config.logger.warn(
        'this node has an empty data directory, and waits for a leader to add it. If half of the voters or more have lost ' +
          'their data, no leader can be elected: see the log of a node that has data',
        { haveData: haveData.join(' ') },
      )
    }
    if (newestMembership() === undefined && config.join.length === 0 && this.#options.knowsCluster()) {
      return config.logger.warn(
        'a member of a cluster has reached this empty node, so it bootstraps none. For a new cluster, stop all members ' +
          'of the old one, also services that have joined it, and then empty this directory',
      )
    }
    const missing = ids().filter((id) => id !== config.id && !connected(id))
    const waitsFor = missing.join(' ') || 'an election'
    config.logger.warn(
      this.#isFounded
        ? 'no leader is known: a majority of the members must be running and connected'
        : 'there is no cluster yet: a new one needs all of its members',
      { waitsFor },
    )
  }

  #checkClock(): void {
    const warning = clockWarning(this.#options.clockAheadMs())
    if (warning !== undefined) this.#options.config.logger.warn(warning)
  }
}
