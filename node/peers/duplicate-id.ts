/**
 * Decides between two processes with the same node id. The cause may be a copied command line, a typo in the member
 * list of another cluster, or a copied data directory. Only one of them is connected as that member, and a new process
 * does not simply displace a running one.
 *
 * A data directory that the membership lists has precedence. Next comes the process that is reachable at the member's
 * configured address, since an operator chose that address. Otherwise the process that connected first stays as long as
 * it responds. So a restarted member is accepted, because its old connection no longer responds.
 *
 * mesh.ts opens and closes the connections.
 */
import type { PeerIdentity } from './handshake.ts'

/**
 * How the membership that this node has applied lists a peer's data directory. `listed`: it has this directory.
 * `unlisted`: it has another directory under the peer's id. `unknown`: this node does not know the members yet, or no
 * member has that id.
 */
export type Listing = 'listed' | 'unlisted' | 'unknown'

export interface Candidate {
  readonly identity: PeerIdentity
  readonly listing: Listing
  /** True if this node has reached the process at the member's configured address; false if it has only dialed in. */
  readonly isAtAddress: boolean
}

export function isSameProcess(one: PeerIdentity, other: PeerIdentity): boolean {
  return one.incarnation === other.incarnation && one.bootId === other.bootId
}

/**
 * Decides whether a newly connected process immediately replaces the connected process with the same node id. Otherwise
 * it replaces only an unresponsive process.
 */
export function hasPrecedence(newcomer: Candidate, running: Candidate): boolean {
  const priorities = [newcomer, running].map(({ listing }) => (listing === 'listed' ? 1 : 0))
  if (priorities[0] !== priorities[1]) return priorities[0]! > priorities[1]!
  return newcomer.isAtAddress && !running.isAtAddress
}

/**
 * Whether this node must reach a process at the member's configured address before accepting it. The check is for a
 * process that dials in with a data directory that is not in the membership. A member with an emptied directory passes
 * the check. A process on another host with a copied `--id` fails it. A former member's directory is exempt, so that it
 * can be told of its replacement.
 */
export function needsAddressCheck({ identity, listing, isAtAddress }: Candidate): boolean {
  return listing === 'unlisted' && !identity.joined && !isAtAddress
}
