/** The status of a node and its cluster, as a user with the permission `observe` gets it. */
import type { ClusterStatus } from '../client/browser.ts'

type AlwaysReported =
  | 'clusterName'
  | 'role'
  | 'term'
  | 'commitIndex'
  | 'appliedIndex'
  | 'firstIndex'
  | 'lastIndex'
  | 'checkpointIndex'
  | 'alarms'
  | 'members'
  | 'sessions'
  | 'queues'

export type NodeStatus = ClusterStatus & Required<Pick<ClusterStatus, AlwaysReported>>

/** Undefined if the user lacks the permission `observe`: the node then reports only its identity. */
export function statusOf(status: ClusterStatus): NodeStatus | undefined {
  return status.members === undefined ? undefined : (status as NodeStatus)
}
