/** What the parts of `MembershipService` share. */
import type { Clock, MembershipChange } from '../../raft/index.ts'
import type { NodeConfig } from '../config/config.ts'
import type { Mesh } from '../peers/mesh.ts'
import type { Replica } from '../replica/replica.ts'
import type { AddressBook } from './address-book.ts'

/** From this machine version on, all members know membership format 4, with `Member.reason` and `voterIfNeeded`. */
export const FOURTH_FORMAT_FROM_VERSION = 11
/** The fewest voters that survive the loss of one. */
export const VOTERS_NEEDED = 3

export interface MemberParts {
  readonly clock: Clock
  readonly config: NodeConfig
  readonly replica: Replica
  readonly mesh: Mesh
  readonly addresses: AddressBook
  readonly vanishedAfterMs?: number | undefined
  readonly votesIfNeeded?: boolean | undefined
  /** Whether this node would raise the memory alarm as a voter. */
  readonly isHeapFull: () => boolean
  /** Called, perhaps repeatedly, when the cluster has removed this node for good, and not through `leave`. */
  readonly onRemoved: () => void
  readonly onFatal: (error: unknown) => void
}

/** A change that the leader should make by itself. */
export interface DueChange {
  readonly change: MembershipChange
  /** Called when the change is in the leader's log. */
  readonly log?: () => void
}
