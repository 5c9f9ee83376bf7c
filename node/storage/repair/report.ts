/** The package ships this type, so it must not depend on the storage. */

/** The result of `repairNode`. */
export interface RepairReport {
  /** The id of the node that owns the data directory. Undefined if it cannot be determined. */
  readonly nodeId: string | undefined
  /** The damage that was found, one sentence each. */
  readonly findings: readonly string[]
  /** Explains to the operator what accepting the loss of data would do. Undefined if there is no loss to accept. */
  readonly meaning: string | undefined
  /** Whether this repair has accepted the loss of the damaged data, so that the node can be started. */
  readonly accepted: boolean
  /** How much data this repair has given up, one sentence for each kind. Empty if none. Absent unless `accepted`. */
  readonly losses?: readonly string[]
  /**
   * The folder in which this repair has saved a copy of the checkpoint. A later repair needs it if the store gets lost,
   * since the log can no longer be replayed from its start. Absent if no copy was saved.
   */
  readonly checkpointCopy?: string
  /** What the repair has not examined, so that `findings` says nothing about it. Absent if the node has no streams. */
  readonly unchecked?: string
}
