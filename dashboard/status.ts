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

/** Returns the node's full status. Undefined if the user lacks `observe`, and so got only the node's identity. */
export function statusOf(status: ClusterStatus): NodeStatus | undefined {
  if (status.members === undefined) return undefined
  return { ...status, alarms: status.alarms?.filter(isNodeAlarm) } as NodeStatus
}

/** Whether to show the alarm as a fault of the node. The overview lists the schedules warning as a problem instead. */
export function isNodeAlarm(alarm: string): boolean {
  return !alarm.endsWith(SCHEDULES_WARNING)
}

/** The address of the dashboard of the member with this URL. */
export function dashboardOf(url: string): string {
  return url.replace(/^ws/, 'http').replace(/\/$/, '')
}
