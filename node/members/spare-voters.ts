/** Counts how many more voters may fail. */
import { type Member, majorityOf } from '../../raft/index.ts'

/** Negative if the voters that are up are no majority. */
export function spareVoters(voters: readonly Member[], isUp: (voter: Member) => boolean): number {
  return voters.filter(isUp).length - majorityOf(voters.length)
}
