/** The statistics of a queue that the state machine produces and the SDK returns. */
import type { GroupStats } from './stream.ts'

/** Returns the part of `ready` that a group has not read from its stream yet. */
export function unreadOf({ group }: Pick<BaseQueueStats, 'group'>): number {
  return group?.unread?.reduce((sum, count) => sum + count, 0) ?? 0
}

export interface BaseQueueStats {
  /** The name of the queue. */
  readonly queue: string
  /** False if the queue is deleted with its last consumer. */
  readonly durable: boolean
  /** True if the queue belongs to one client. */
  readonly exclusive: boolean
  /** The number of ready messages, which wait for a consumer. For a group it includes the unread messages of its stream. */
  readonly ready: number
  /** The number of messages in flight: delivered, and not yet settled. */
  readonly unsettled: number
  /** The number of delayed messages, which are not due yet. */
  readonly delayed: number
  /** The number of consumers whose clients are connected or within their grace period, not counting `receive`. */
  readonly consumers: number
  /** True while the queue is paused. Undefined if the node is of release 0.1.0. */
  readonly paused?: boolean
  /** When a pause ends by itself, in milliseconds since 1970. */
  readonly resumesAtMs?: number
  /** The state of the group. Present only if the queue is a group of a stream. */
  readonly group?: GroupStats
  /** The number of results that the queue keeps. Undefined unless it has the setting `results`. */
  readonly storedResults?: number
}
