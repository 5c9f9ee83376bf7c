/**
 * The leader's care for the learners that have joined by themselves (ADR 81). It promotes one that has asked to vote,
 * once it has kept up for a while: a voter that is gone again a moment later would only raise the quorum. It removes one
 * that has vanished. It never removes a voter, which may be merely cut off, and whose vote may be needed again.
 *
 * A new leader starts both waits again.
 */
import { isAmong, isSameMember, type LogIndex, type Member } from '../../raft/index.ts'
import { type DueChange, FOURTH_FORMAT_FROM_VERSION, type MemberParts, VOTERS_NEEDED } from './member-parts.ts'

/** How long a learner must have kept up before it is promoted, milliseconds. */
export const PROMOTE_AFTER_MS = 10_000
/** How long a learner must have been unreachable before it is removed, milliseconds. */
export const VANISHED_AFTER_MS = 10 * 60_000
/** The same while it takes the last place from a node that wants to join. */
export const DISPLACED_AFTER_MS = 10_000

/** The times are monotonic milliseconds. */
interface Watched extends Member {
  /** The boot id of its connected process at the last poll. */
  readonly bootId: number | undefined
  readonly seenMs: number
  readonly keepsUpSinceMs: number | undefined
}

export class JoinedLearners {
  readonly #parts: MemberParts
  #watched: readonly Watched[] = []
  /** The term and the commit index at the last poll. */
  #term = 0
  #commitIndex: LogIndex = 0

  constructor(parts: MemberParts) {
    this.#parts = parts
  }

  /** A learner keeps up if it has all that was committed at the poll before. */
  observe(): void {
    const { clock, mesh, replica } = this.#parts
    const { commitIndex, established, membership, peers, term } = replica.driver.status()
    const nowMs = clock.now()
    const before = term === this.#term ? this.#watched : []
    const learners = established ? membership!.learners.filter(({ joinsAs }) => joinsAs !== undefined) : []
    this.#watched = learners.map((member) => {
      const last = before.find((each) => isSameMember(each, member))
      const bootId = mesh.identities(member.id).find(({ incarnation }) => incarnation === member.incarnation)?.bootId
      const peer = peers.find((each) => isSameMember(each, member))
      const keepsUp = peer?.isReplicating && peer.matchIndex >= this.#commitIndex && bootId === last?.bootId
      const seenMs = bootId === undefined ? (last?.seenMs ?? nowMs) : nowMs
      return { ...member, bootId, seenMs, keepsUpSinceMs: keepsUp ? (last?.keepsUpSinceMs ?? nowMs) : undefined }
    })
    this.#term = term
    this.#commitIndex = commitIndex
  }

  due(): DueChange[] {
    return [...this.#promotions(), ...this.removals(this.#parts.vanishedAfterMs ?? VANISHED_AFTER_MS)]
  }

  removals(afterMs: number): DueChange[] {
    const { clock, config, replica } = this.#parts
    const reason = replica.machine.version >= FOURTH_FORMAT_FROM_VERSION && ({ reason: 'vanished' } as const)
    return this.#learners(({ seenMs }) => clock.now() - seenMs >= afterMs).map(({ id }) => ({
      change: { type: 'remove', id, ...reason },
      log: () => config.logger.warn('removed a learner that had joined by itself, and has vanished', { peer: id }),
    }))
  }

  /** Two voters stop when either fails. So a single voter gets two more at once, unless one has asked for `voter`. */
  #promotions(): DueChange[] {
    const { clock, config, replica } = this.#parts
    const nowMs = clock.now()
    const steady = this.#learners(({ keepsUpSinceMs = nowMs }) => nowMs - keepsUpSinceMs >= PROMOTE_AFTER_MS)
    const asking = (role: Member['joinsAs']) => steady.filter(({ joinsAs }) => joinsAs === role).map(({ id }) => id)
    const lacking = VOTERS_NEEDED - replica.driver.status().membership!.voters.length
    const candidates = [...asking('voter'), ...asking('voterIfNeeded')]
    const ids = lacking > 0 && candidates.length >= lacking ? candidates.slice(0, lacking) : asking('voter').slice(0, 1)
    const [id, together] = ids
    if (id === undefined) return []
    const log = () => config.logger.info('promoting a learner that has kept up', { peer: ids.join(' ') })
    return [{ change: { type: 'promote', id, ...(together !== undefined && { together }) }, log }]
  }

  /** The learners as the newest membership has them, without those that replace a voter (member-replacer.ts). */
  #learners(holds: (watched: Watched) => boolean): Member[] {
    const { learners, voters } = this.#parts.replica.driver.status().membership!
    const chosen = this.#watched.filter(holds)
    return learners.filter((learner) => isAmong(chosen, learner) && !voters.some(({ id }) => id === learner.id))
  }
}
