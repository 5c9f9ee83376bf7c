/**
 * Stops this node if Redis scripts have had other results here than on a majority of the voters. Digests are compared
 * only at equal log indexes, and a member that does not know the digest at an index abstains.
 */

import { allMembers, type Clock, type Membership } from '../../raft/index.ts'
import { every } from '../base/clock.ts'
import type { ScriptVerdict } from '../checkpointing/install-source.ts'
import type { Logger } from '../logging/logger.ts'
import type { Replica } from '../replica/replica.ts'
import type { MemberQueries } from './member-queries.ts'

const INTERVAL_MS = 1_000
const REPAIR = "see 'Diverged script results' in docs/operations/recovery.md"

type Sample = Replica['machine']['redis']['scriptDigest']

export interface DivergenceGuardOptions {
  readonly own: string
  readonly clock: Clock
  readonly logger: Logger
  readonly replica: Pick<Replica, 'machine' | 'membership'>
  readonly members: Pick<MemberQueries, 'scriptDigest'>
  readonly onFatal: (error: unknown) => void
}

export class DivergenceGuard {
  readonly #options: DivergenceGuardOptions
  /**
   * This node's digest of Redis script results at one log index. It is compared with the other members' digests at the
   * next tick, by which time they have usually applied that index too.
   */
  #sample: Sample = { index: 0, digest: 0 }
  /** The last digest of script results that a majority has confirmed. Peers are not queried until it changes. */
  #confirmed = this.#sample
  /** The last digest that a majority has confirmed, or about which a majority has answered and nobody differs. */
  #accepted = this.#sample
  #isComparing = false
  /** Whether members have differed without a majority. Only a majority ends that. */
  #isDisputed = false
  #cancelTimer: (() => void) | undefined

  constructor(options: DivergenceGuardOptions) {
    this.#options = options
  }

  start(): void {
    this.#cancelTimer = every(this.#options.clock, INTERVAL_MS, () => this.#tick())
  }

  stop(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
  }

  /** Tells whether the script results in this node's state at a log index have passed a comparison. */
  verdictAt(index: number): ScriptVerdict {
    const digest = this.#options.replica.machine.redis.scriptDigestAt(index)
    if (index <= this.#accepted.index || digest === this.#accepted.digest) return 'accepted'
    return this.#isDisputed ? 'disputed' : 'pending'
  }

  #tick(): void {
    const { replica, onFatal } = this.#options
    const sample = this.#sample
    this.#sample = replica.machine.redis.scriptDigest
    const isConfirmed = sample.index === this.#confirmed.index && sample.digest === this.#confirmed.digest
    if (isConfirmed || this.#isComparing || replica.membership === undefined) return
    this.#isComparing = true
    this.#compare(sample.index, replica.membership).then(() => {
      this.#isComparing = false
    }, onFatal)
  }

  async #compare(index: number, membership: Membership): Promise<void> {
    const { own, logger, members, replica } = this.#options
    const ids = [...new Set(allMembers(membership).map(({ id }) => id))]
    const ask = async (id: string) => [id, await members.scriptDigest(id, membership.clusterId, index)] as const
    const answers = (await Promise.all(ids.map(ask))).filter(([, answer]) => answer !== undefined)
    const digests = new Map(answers.map(([id, answer]) => [id, answer ?? undefined]))
    // Read this node's digest only now, because a checkpoint may have replaced its state while the peers answered.
    const digest = replica.machine.redis.scriptDigestAt(index)
    if (digest === undefined || this.#cancelTimer === undefined || replica.membership !== membership) return
    const agreed = majorityOf(membership, digests.set(own, digest))
    if (agreed === digest) {
      this.#confirmed = { index, digest }
      this.#isDisputed = false
      logger.debug('a majority has the same script results as this node', { index })
    } else if (agreed !== undefined) {
      const majority = ids.filter((id) => digests.get(id) === agreed).join(', ')
      throw new Error(
        `script results on this node differ from those of the majority (${majority}), at or before log index ${index}: ` +
          `move its data directory aside, and start it with an empty one (${REPAIR})`,
      )
    } else if (!this.#isDisputed && [...digests.values()].some((each = digest) => each !== digest)) {
      this.#isDisputed = true
      const fields = { index, digests: Object.fromEntries(digests), advice: REPAIR }
      logger.error('script results differ between members, and no majority agrees', fields)
    }
    if (this.#isDisputed) this.#accepted = this.#confirmed
    else if (isMajority(membership, (id) => digests.has(id))) this.#accepted = { index, digest }
  }
}

export function majorityOf(
  membership: Membership,
  digests: ReadonlyMap<string, number | undefined>,
): number | undefined {
  return [...digests.values()].find(
    (each) => each !== undefined && isMajority(membership, (id) => digests.get(id) === each),
  )
}

/** During a membership change, a majority of both the old and the new voters must count. */
function isMajority({ voters, votersOutgoing }: Membership, counts: (id: string) => boolean): boolean {
  const isEnough = (group: Membership['voters']) => 2 * group.filter(({ id }) => counts(id)).length > group.length
  return isEnough(voters) && (votersOutgoing.length === 0 || isEnough(votersOutgoing))
}
