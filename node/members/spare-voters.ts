/** Counts how many more voters may fail. */
import type { Member } from '../../raft/index.ts'

/** Negative if the voters that are up are no majority. */
export function spareVoters(voters: readonly Member[], isUp: (voter: Member) => boolean): number {
  return voters.filter(isUp).length - (Math.floor(voters.length / 2) + 1)
}
