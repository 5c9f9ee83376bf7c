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
 * to join (member-requests.ts), or an operator adds it. The replacer starts one change at a time, and retries changes
 * that Raft rejects. On every node it also logs the members that have no address.
 */
import {
  allMembers,
  type ChangeRejection,
  type Clock,
  type LogIndex,
  type Member,
  type Membership,
  type MembershipChange,
  type RaftStatus,
} from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { every } from '../base/clock.ts'
import type { Logger } from '../logging/logger.ts'
import type { Listing } from '../peers/duplicate-id.ts'
import type { PeerIdentity } from '../peers/handshake.ts'
import type { MemberRegister } from '../peers/ports.ts'
import type { Replacement } from '../peers/replaced-codec.ts'

const POLL_MS = 500

/**
 * The leader replaces a member's data directory only after it has seen the same new directory at this many consecutive
 * polls. So two processes that compete for one node id do not cause a replacement.
 */
const POLLS_MIN = 3

export interface MemberReplacerOptions {
  readonly clock: Clock
  readonly logger: Logger
  readonly own: string
  readonly urlOf: (id: string) => string | undefined
  readonly driver: {
    status(): Pick<RaftStatus, 'role' | 'established' | 'membership'>
    changeMembership(change: MembershipChange): { readonly index: number } | ChangeRejection
  }
  /** The newest membership that is applied here, and the index of its entry. */
  readonly applied: { readonly membership: Membership | undefined; readonly membershipIndex: LogIndex }
  readonly mesh: {
    /**
     * Returns the identities that the node `id` sent in the handshakes of its open connections. The connection that
     * this node dialed comes first, since it is known to lead to the member's address.
     */
    identities(id: string): readonly PeerIdentity[]
    sendReplaced(to: Member, notice: Replacement): void
  }
  /** Called when another data directory has replaced this one, so this node must stop. */
  readonly onFatal: (error: Error) => void
}

/**
 * Returns the member whose data directory has replaced the peer's directory. Returns undefined if there was no
 * replacement: the peer never joined, the peer is still a member, or no member has the peer's id.
 */
export function successorOf({ node, incarnation, joined }: PeerIdentity, membership: Membership): Member | undefined {
  const listed = allMembers(membership).filter(({ id }) => id === node)
  return joined && !listed.some((member) => member.incarnation === incarnation) ? listed.at(-1) : undefined
}

/** Members for which this node has no address. The other nodes know them, but this one cannot dial them. */
export function unaddressed(membership: Membership | undefined, urlOf: (id: string) => string | undefined): string[] {
  const ids = new Set(allMembers(membership).flatMap(({ id, url }) => (url === undefined ? id : [])))
  return [...ids].filter((id) => urlOf(id) === undefined)
}

export class MemberReplacer implements MemberRegister {
  readonly #options: MemberReplacerOptions
  /**
   * The connected nodes whose data directory is not in the membership, by node id. `polls` counts the consecutive polls
   * at which that directory was seen.
   */
  readonly #seen = new Map<string, { readonly incarnation: string; polls: number }>()
  /**
   * By node id: the boot id of the last process that was logged for running on a replaced data directory. So each start
   * of such a node is logged only once.
   */
  readonly #loggedBoots = new Map<string, number>()
  #unaddressed: readonly string[] = []
  #end: (() => void) | undefined

  constructor(options: MemberReplacerOptions) {
    this.#options = options
  }

  start(): void {
    this.#end = every(this.#options.clock, POLL_MS, () => this.#poll())
  }

  stop(): void {
    this.#end?.()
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

  #poll(): void {
    const { driver, logger } = this.#options
    const { role, established, membership } = driver.status()
    this.#logUnaddressed(membership)
    if (role !== 'leader' || !established || membership === undefined) return this.#seen.clear()
    const listed = allMembers(membership)
    this.#notifyReplaced()
    const change = this.#addition(listed) ?? this.#replacement(membership.voters, membership.learners)
    if (change === undefined) return
    const done = driver.changeMembership(change)
    if (typeof done === 'string') logger.debug('membership change postponed', { change: change.type, why: done })
    else logger.info('replacing a member that has a new data directory', { change: change.type, index: done.index })
  }

  /**
   * Returns the change that adds a learner for a member that has come back with a new, empty data directory, if there
   * is such a member.
   */
  #addition(listed: readonly Member[]): MembershipChange | undefined {
    for (const id of new Set(listed.map((member) => member.id))) {
      const peer = this.#peer(id)
      const isListed = listed.some((each) => each.id === id && each.incarnation === peer?.incarnation)
      if (peer === undefined || peer.joined || isListed || !this.#isConnectedBothWays(peer)) {
        this.#seen.delete(id)
        continue
      }
      const { incarnation } = peer
      const seen = this.#seen.get(id)
      if (seen?.incarnation !== incarnation) this.#seen.set(id, { incarnation, polls: 1 })
      else if (++seen.polls >= POLLS_MIN) return { type: 'addLearner', member: { id, incarnation } }
    }
    return undefined
  }

  /**
   * Returns the change that promotes a learner to replace the voter with the same id, if such a learner is connected.
   * Other learners are promoted only by an operator.
   */
  #replacement(voters: readonly Member[], learners: readonly Member[]): MembershipChange | undefined {
    for (const { id, incarnation } of learners) {
      const replaces = voters.some((voter) => voter.id === id)
      if (replaces && this.#peer(id)?.incarnation === incarnation) return { type: 'promote', id }
    }
    return undefined
  }

  #isConnectedBothWays({ node, incarnation }: PeerIdentity): boolean {
    const connections = this.#options.mesh.identities(node)
    return connections.length > 1 && connections.every((connection) => connection.incarnation === incarnation)
  }

  #peer(id: string): PeerIdentity | undefined {
    const { mesh, own } = this.#options
    return id === own ? undefined : mesh.identities(id)[0]
  }

  /**
   * Tells each connected node whose data directory was replaced that it must stop. The notice is sent at every poll,
   * because it may be lost.
   */
  #notifyReplaced(): void {
    const { applied, mesh, own } = this.#options
    for (const id of new Set(allMembers(applied.membership).map((member) => member.id))) {
      if (id === own) continue
      for (const peer of mesh.identities(id)) {
        const notice = this.replacementNotice(peer)
        if (notice !== undefined) mesh.sendReplaced({ id, incarnation: peer.incarnation }, notice)
      }
    }
  }

  /**
   * Returns the notice that tells a peer that its data directory was replaced by another one. Undefined if it was not
   * replaced, or if this node does not lead. Also logs a warning, once for each boot of such a peer.
   */
  replacementNotice(peer: PeerIdentity): Replacement | undefined {
    const { applied, driver, logger } = this.#options
    const { membership, membershipIndex: index } = applied
    const { role, established, membership: inForce } = driver.status()
    if (role !== 'leader' || !established || membership === undefined || inForce === undefined) return undefined
    // A data directory counts as replaced only if both the applied and the newest membership say so. The newest
    // membership may be uncommitted and get rolled back. The applied membership may be about to change.
    const successor = successorOf(peer, membership)
    if (successor === undefined || successorOf(peer, inForce) === undefined) return undefined
    const { bootId, incarnation, node, place } = peer
    if (this.#loggedBoots.get(node) !== bootId) {
      this.#loggedBoots.set(node, bootId)
      const fields = { peer: node, incarnation, place, replacedBy: successor.incarnation }
      logger.warn('rejected a member whose data directory was replaced', fields)
    }
    return { index, by: successor.incarnation }
  }

  #logUnaddressed(membership: Membership | undefined): void {
    const { logger, urlOf } = this.#options
    const ids = unaddressed(membership, urlOf)
    const news = ids.filter((id) => !this.#unaddressed.includes(id))
    this.#unaddressed = ids
    if (news.length > 0) logger.warn('this node knows no address of some members', { members: news })
  }
}
