/** The status of a node and its cluster (`NodeStatus` in node/admin/source.ts). */

export interface NodeStatus {
  readonly node: string
  readonly version: string
  readonly clusterName: string
  /** Absent until the members have bootstrapped the cluster. */
  readonly clusterId?: string
  readonly role: string
  readonly term: number
  readonly leader?: string
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly lastIndex: number
  readonly firstIndex: number
  readonly checkpointIndex: number
  readonly member: string
  readonly diskFreeBytes?: number
  readonly memoryBytes?: number
  readonly alarms: readonly string[]
  readonly machine: { readonly version: number; readonly known: number; readonly waitsFor: readonly string[] }
  readonly members: readonly Member[]
  readonly sessions: number
  readonly queues: number
}

export interface Member {
  readonly id: string
  readonly url?: string
  readonly connected: boolean
  readonly down: boolean
  readonly role: string
  /** Only the leader reports it. */
  readonly progress?: { readonly lagEntries: number; readonly mode: string }
}

/** Undefined if the user lacks the permission `observe`: the node then reports only its identity. */
export function statusOf(status: Readonly<Record<string, unknown>>): NodeStatus | undefined {
  return status.members === undefined ? undefined : (status as unknown as NodeStatus)
}
