/** The status of a node and its cluster, as a user with the permission `observe` gets it. */
import type { ClusterStatus } from '../client/browser.ts'
import { SCHEDULES_WARNING } from '../wire/model/management/problems.ts'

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
  if (status.members === undefined) return undefined
  return { ...status, alarms: status.alarms?.filter(isNodeAlarm) } as NodeStatus
}

/** Alarms are shown as faults of a node. The overview lists the schedules among its problems instead. */
export function isNodeAlarm(alarm: string): boolean {
  return !alarm.endsWith(SCHEDULES_WARNING)
}
