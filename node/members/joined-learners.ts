/**
 * The leader's care for the learners that have joined by themselves (ADR 81). It promotes one that has asked to vote,
 * once it has kept up for a while: a voter that is gone again a moment later would only raise the quorum. It removes one
 * that has vanished. It never removes a voter, which may be merely cut off, and whose vote may be needed again.
 *
 * A new leader starts both waits again.
 */
import { type Clock, isSameMember, type LogIndex, type Member, type RaftDriver } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import type { Logger } from '../logging/logger.ts'
import type { Mesh } from '../peers/mesh.ts'
import type { MembershipOperations } from './membership-operations.ts'

/** How long a learner must have kept up before it is promoted, milliseconds. */
export const PROMOTE_AFTER_MS = 10_000
/** How long a learner must have been unreachable before it is removed, milliseconds. */
export const VANISHED_AFTER_MS = 10 * 60_000
/** The same while it takes the last place from a node that wants to join. */
const DISPLACED_AFTER_MS = 10_000

export interface JoinedLearnersOptions {
  readonly clock: Clock
  readonly logger: Logger
  /** How long a removal waits for its commit, milliseconds. */
  readonly timeoutMs: number
  readonly vanishedAfterMs?: number | undefined
  readonly driver: Pick<RaftDriver, 'status' | 'changeMembership'>
  readonly mesh: Pick<Mesh, 'identities'>
  readonly operations: Pick<MembershipOperations, 'remove'>
  readonly onFatal: (error: unknown) => void
}

/** The times are monotonic milliseconds. */
interface Watched {
  readonly member: Member
  /** The boot id of its connected process at the last check. */
  readonly bootId: number | undefined
  readonly seenMs: number
  readonly keepsUpSinceMs: number | undefined
}

export class JoinedLearners {
  readonly #options: JoinedLearnersOptions
  #watched: readonly Watched[] = []
  /** The term and the commit index at the last check. */
  #term = 0
  #commitIndex: LogIndex = 0
  #isRemoving = false

  constructor(options: JoinedLearnersOptions) {
    this.#options = options
  }

  /** Call about once a second. A learner keeps up if it has all that was committed at the check before. */
  check(): void {
    const { clock, driver, mesh, onFatal, vanishedAfterMs = VANISHED_AFTER_MS } = this.#options
    const { commitIndex, established, membership, peers, term } = driver.status()
    const nowMs = clock.now()
    const before = term === this.#term ? this.#watched : []
    const learners = established ? membership!.learners.filter(({ joinsAs }) => joinsAs !== undefined) : []
    this.#watched = learners.map((member) => {
      const last = before.find((each) => isSameMember(each.member, member))
      const bootId = mesh.identities(member.id).find(({ incarnation }) => incarnation === member.incarnation)?.bootId
      const peer = peers.find((each) => isSameMember(each, member))
      const keepsUp = peer?.isReplicating && peer.matchIndex >= this.#commitIndex && bootId === last?.bootId
      return {
        member,
        bootId,
        seenMs: bootId === undefined ? (last?.seenMs ?? nowMs) : nowMs,
        keepsUpSinceMs: keepsUp ? (last?.keepsUpSinceMs ?? nowMs) : undefined,
      }
    })
    this.#term = term
    this.#commitIndex = commitIndex
    this.#promote(nowMs)
    this.#removeOne(vanishedAfterMs).catch(onFatal)
  }

  /** Removes a vanished learner early, if there is one, because the cluster is full and another node wants to join. */
  makeRoom(): Promise<void> {
    return this.#removeOne(DISPLACED_AFTER_MS)
  }

  #promote(nowMs: number): void {
    const { driver, logger } = this.#options
    const due = this.#watched.find(
      ({ member, keepsUpSinceMs = nowMs }) => member.joinsAs === 'voter' && nowMs - keepsUpSinceMs >= PROMOTE_AFTER_MS,
    )
    if (due === undefined || typeof driver.changeMembership({ type: 'promote', id: due.member.id }) === 'string') return
    logger.info('promoting a learner that has kept up', { peer: due.member.id })
  }

  async #removeOne(afterMs: number): Promise<void> {
    const { clock, driver, logger, operations, timeoutMs } = this.#options
    const isGone = ({ seenMs }: Watched) => clock.now() - seenMs >= afterMs
    const member = this.#watched.find(isGone)?.member
    if (member === undefined || this.#isRemoving) return
    const requireGone = () => {
      const isVoter = driver.status().membership?.voters.some(({ id }) => id === member.id)
      if (!isVoter && this.#watched.some((each) => isSameMember(each.member, member) && isGone(each))) return
      throw new MeshError('Precondition', `'${member.id}' is back`)
    }
    this.#isRemoving = true
    try {
      await operations.remove(member.id, timeoutMs, requireGone)
      logger.warn('removed a learner that had joined by itself, and has vanished', { peer: member.id })
    } catch (error) {
      if (!(error instanceof MeshError)) throw error
      logger.debug('the removal of a vanished learner is postponed', { peer: member.id, why: error.message })
    } finally {
      this.#isRemoving = false
    }
  }
}
