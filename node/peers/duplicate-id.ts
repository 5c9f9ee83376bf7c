/**
 * Decides between two processes that have the same name. The cause may be a copied command line, a typing error in the list of another
 * cluster, or a copied directory. Only one of the two can have the member's place in the mesh, and a newcomer does not push a running
 * process aside.
 *
 * A directory that the membership lists goes before any other one. Between equals, the process that answers at the address that this
 * node has for the member goes first, since an operator wrote that address down. In all other cases the process that was there first
 * stays, as long as it answers. So a member that restarts gets in, because its old link is silent.
 *
 * mesh.ts opens and closes the links.
 */
import type { PeerIdentity } from './handshake.ts'

/**
 * How this node's log lists a directory. `listed`: the membership has this directory. `unlisted`: it has another one under this name.
 * `unknown`: this node does not know the members yet, or none of them has this name.
 */
export type Standing = 'listed' | 'unlisted' | 'unknown'

export interface Claim {
  readonly identity: PeerIdentity
  readonly standing: Standing
  /** The process answers at the address that this node has for the member. Otherwise it has only called from somewhere. */
  readonly isAtAddress: boolean
}

/** Whether both are the same start of the same directory. */
export function isSameProcess(one: PeerIdentity, other: PeerIdentity): boolean {
  return one.incarnation === other.incarnation && one.bootId === other.bootId
}

/** Whether the newcomer takes the place at once. If not, it gets the place only when the running process does not answer. */
export function goesBefore(newcomer: Claim, running: Claim): boolean {
  const ranks = [newcomer, running].map(({ standing }) => (standing === 'listed' ? 1 : 0))
  if (ranks[0] !== ranks[1]) return ranks[0]! > ranks[1]!
  return newcomer.isAtAddress && !running.isAtAddress
}

/**
 * Whether a process that called must first answer at the member's address. A member whose directory was emptied does so. A process on
 * another machine, with a copied command line and so the same `--id`, does not. A directory that was a member once is let in, so that
 * it can be told that it was replaced.
 */
export function hasToAnswerFirst({ identity, standing, isAtAddress }: Claim): boolean {
  return standing === 'unlisted' && !identity.joined && !isAtAddress
}
