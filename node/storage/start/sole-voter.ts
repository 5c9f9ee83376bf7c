/** Determines whether other voters hold the data that this node may have lost. */
import { decodeMembership, type Entry, type Member } from '../../../raft/index.ts'

export function newestMembership(...entries: readonly (Entry | undefined)[]): Entry | undefined {
  let newest: Entry | undefined
  for (const entry of entries) if (entry !== undefined && entry.index >= (newest?.index ?? 0)) newest = entry
  return newest
}

/**
 * Whether this data directory is the only voter in `membership`; undefined if there is no membership. It is false for a
 * learner, a removed node and an emptied directory, even if the membership has only one voter.
 */
export function isSoleVoter(self: Member, membership: Entry | undefined): boolean | undefined {
  if (membership === undefined) return undefined
  const { voters, votersOutgoing } = decodeMembership(membership.data)
  const [voter, ...others] = [...voters, ...votersOutgoing]
  return others.length === 0 && voter?.id === self.id && voter.incarnation === self.incarnation
}
