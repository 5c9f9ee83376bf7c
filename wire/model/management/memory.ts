/** The memory alarm, as nodes report it. */

export const memoryLevels = ['none', 'high', 'critical'] as const

/**
 * How full a heap is. At `high`, the cluster refuses operations that add state, except those that consumers need to
 * work off the backlog. At `critical`, it also refuses most of the consumers' operations that add state.
 */
export type MemoryLevel = (typeof memoryLevels)[number]

/** A node's heap, and the cluster's memory alarm as that node has applied it. */
export interface MemoryStatus {
  /**
   * The heap size after the last full garbage collection. If the index of queued messages takes much memory outside the
   * heap, that memory is included. Absent if not measured.
   */
  readonly liveBytes?: number
  /** The size that the heap may reach, or the budget of an embedded node. Absent if the heap is not measured. */
  readonly limitBytes?: number
  /** The node raises the memory alarm when `liveBytes` exceeds this. Absent if the node only warns. */
  readonly alarmBytes?: number
  /** The level of the cluster's alarm. */
  readonly alarm: MemoryLevel
  /** The nodes that have raised the alarm. */
  readonly raisedBy: readonly string[]
}

/** An estimate of the memory that one user's objects take on each node. */
export interface MemoryShare {
  /** The user who has created the objects. Empty for those of clients without a user, and of the cluster itself. */
  readonly user: string
  /** The estimated memory of all objects of the user, bytes. */
  readonly bytes: number
  /** The user's largest use of memory: `queue NAME`, `stream NAME`, or the name of a quota such as `connections`. */
  readonly largest: string
  /** The estimated memory of `largest`, bytes. */
  readonly largestBytes: number
}
