/**
 * Replaces members whose data directory was emptied. Such a node returns under its id with a new incarnation, whose
 * votes and acknowledgements do not count (trap 19). The leader adds it as a learner. When it has caught up, it
 * replaces the old incarnation.
 *
 * The leader does this only if it reaches the node at the member's address, and the node also dials the
 * leader. A command line that was copied to another host meets only the second condition. An unrelated node at a
 * mistyped address meets only the first.
 *
 * A data directory that was a member and has been replaced is not readmitted: it is an old disk. The leader notifies
 * its node, which stops. A directory that merely holds part of the log was never a member: that log may come from a
 * leader that failed before it committed the addition.
 *
 * A node whose id is not in the membership is never added for connecting, however often it does (trap 18): it must ask
 * to join (member-requests.ts), or an operator adds it.
 */
import { allMembers, isAmong, type Member, type Membership, memberIds, type RaftDriver } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import type { Logger } from '../logging/logger.ts'
import type { Listing } from '../peers/duplicate-id.ts'
import type { PeerIdentity } from '../peers/handshake.ts'
import type { Mesh } from '../peers/mesh.ts'
import type { MemberRegister } from '../peers/ports.ts'
import type { Replacement } from '../peers/replaced-codec.ts'
import type { Replica } from '../replica/replica.ts'
import type { DueChange } from './member-parts.ts'

export interface MemberReplacerOptions {
  readonly logger: Logger
  readonly own: string
  readonly driver: Pick<RaftDriver, 'status'>
  /** The newest membership that is applied here, and the index of its entry. */
  readonly applied: Pick<Replica, 'membership' | 'membershipIndex'>
  readonly mesh: Pick<Mesh, 'identities' | 'sendReplaced'>
  /** Called when another data directory has replaced this one, so this node must stop. */
  readonly onFatal: (error: Error) => void
}

/**
 * Returns the member whose data directory has replaced the peer's directory. Returns undefined if there was no
 * replacement: the peer never joined, the peer is still a member, or no member has the peer's id.
 */
export function successorOf({ node, incarnation, joined }: PeerIdentity, membership?: Membership): Member | undefined {
  const listed = allMembers(membership).filter(({ id }) => id === node)
  return joined && !listed.some((member) => member.incarnation === incarnation) ? listed.at(-1) : undefined
}

export class MemberReplacer implements MemberRegister {
  readonly #options: MemberReplacerOptions
  /**
   * The new directories at the last poll, and those of them that were there at the poll before. Only these are added, so that
   * two processes which compete for one node id cause no replacement.
   */
  #seen: readonly Member[] = []
  #steady: readonly Member[] = []
  /**
   * By node id: the boot id of the last process that was logged for running on a replaced data directory. So each start
   * of such a node is logged only once.
   */
  readonly #loggedBoots = new Map<string, number>()

  constructor(options: MemberReplacerOptions) {
    this.#options = options
  }

  listing({ node, incarnation }: PeerIdentity): Listing {
    const listed = allMembers(this.#options.applied.membership).filter(({ id }) => id === node)
    if (listed.length === 0) return 'unknown'
    return listed.some((member) => member.incarnation === incarnation) ? 'listed' : 'unlisted'
  }

  onReplaced({ index, by }: Replacement): void {
    const { applied, onFatal, own } = this.#options
    // Ignore the notice that this data directory was replaced if this node has already applied a newer membership.
    if (index < applied.membershipIndex) return
    const what = `this data directory was replaced: node '${own}' is the directory ${by} now`
    onFatal(new MeshError('Precondition', `${what}; remove or empty this one to rejoin the cluster`))
  }

  observe(): void {
    const { applied, driver, mesh } = this.#options
    const { established } = driver.status()
    const seen = established ? this.#newDirectories() : []
    this.#steady = seen.filter((member) => isAmong(this.#seen, member))
    this.#seen = seen
    if (!established) return
    // A node whose directory was replaced must stop. The notice may be lost, so each poll sends it.
    for (const peer of memberIds(applied.membership).flatMap((id) => mesh.identities(id))) {
      const notice = this.replacementNotice(peer)
      if (notice !== undefined) mesh.sendReplaced({ id: peer.node, incarnation: peer.incarnation }, notice)
    }
  }

  /** The promotion of each connected learner that has a voter's id, and the addition of each new directory. */
  due(): DueChange[] {
    const { driver, logger, mesh } = this.#options
    const { learners, voters } = driver.status().membership!
    const replaces = ({ id, incarnation }: Member) =>
      voters.some((voter) => voter.id === id) && mesh.identities(id)[0]?.incarnation === incarnation
    const added = this.#newDirectories().filter((member) => isAmong(this.#steady, member))
    return [
      ...added.map((member) => ({ type: 'addLearner', member }) as const),
      ...learners.filter(replaces).map(({ id }) => ({ type: 'promote', id }) as const),
    ].map((change) => ({
      change,
      log: () => logger.info('replacing a member that has a new data directory', { change: change.type }),
    }))
  }

  /** The directories that were never members, and are connected both ways under the id of one. */
  #newDirectories(): Member[] {
    const { membership } = this.#options.driver.status()
    return memberIds(membership).flatMap((id) => {
      const [dialed, accepted] = this.#options.mesh.identities(id)
      if (dialed === undefined || dialed.joined || dialed.incarnation !== accepted?.incarnation) return []
      const member = { id, incarnation: dialed.incarnation }
      return isAmong(allMembers(membership), member) ? [] : [member]
    })
  }

  /**
   * Returns the notice that tells a peer that its data directory was replaced by another one. Undefined if it was not
   * replaced, or if this node does not lead. Also logs a warning, once for each boot of such a peer.
   */
  replacementNotice(peer: PeerIdentity): Replacement | undefined {
    const { applied, driver, logger } = this.#options
    const { established, membership: inForce } = driver.status()
    if (!established) return undefined
    // A data directory counts as replaced only if both the applied and the newest membership say so. The newest
    // membership may be uncommitted and get rolled back. The applied membership may be about to change.
    const successor = successorOf(peer, applied.membership)
    if (successor === undefined || successorOf(peer, inForce) === undefined) return undefined
    const { bootId, incarnation, node, place } = peer
    if (this.#loggedBoots.get(node) !== bootId) {
      this.#loggedBoots.set(node, bootId)
      const fields = { peer: node, incarnation, place, replacedBy: successor.incarnation }
      logger.warn('rejected a member whose data directory was replaced', fields)
    }
    return { index: applied.membershipIndex, by: successor.incarnation }
  }
}
