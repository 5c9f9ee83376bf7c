/** What the node and the CLI agree on about `/cluster/status`. */
import type { NodeStatus } from './node-status.ts'

/** How long the node waits for the other members, milliseconds. */
export const MEMBERS_WAIT_MS = 1_500

export interface MemberStatuses {
  /** The status of the asked node, and those of the members that have answered it. */
  readonly statuses: readonly NodeStatus[]
  /** The connected members whose release gives its status only at its own address. */
  readonly older: readonly string[]
}
