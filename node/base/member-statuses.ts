/** What the node and the CLI agree on about statuses and `/cluster/status`. */
import type { NodeStatus } from './node-status.ts'

/** How long the node waits for the other members, milliseconds. */
export const MEMBERS_WAIT_MS = 1_500

/** The beginnings of the alarms about voters that have lost their data: on such a voter, and on a survivor. */
export const KNOWS_CLUSTER = 'this node knows of a cluster'
export const LOST_MAJORITY = 'no leader can be elected'

export interface MemberStatuses {
  /** The status of the asked node, and those of the members that have answered it. */
  readonly statuses: readonly NodeStatus[]
  /** The connected members whose release gives its status only at its own address. */
  readonly older: readonly string[]
}
