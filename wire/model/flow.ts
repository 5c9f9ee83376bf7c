/** Flows: trees of jobs in which a parent waits for its children, as nodes describe them to clients. */

/** The states of a job's message in its queue. Never reorder this list: checkpoints store indexes into it. */
export const flowJobStates = ['blocked', 'waiting', 'delayed', 'running'] as const
export type FlowJobState = (typeof flowJobStates)[number]

/** How a job of a flow can end. Never reorder this list: checkpoints store indexes into it. */
export const flowOutcomes = ['completed', 'removed', 'rejected', 'failed', 'expired', 'length'] as const
export type FlowOutcome = (typeof flowOutcomes)[number]

/**
 * Why a flow discards a child's result: the flow's creator may not read the queue to which the child was moved, or the
 * creator is far above the quota `diskBytes`. Never reorder this list: checkpoints store indexes into it.
 */
export const flowOmissions = ['forbidden', 'over-quota'] as const
export type FlowOmission = (typeof flowOmissions)[number]

/** A child job whose failure has made its parent a dead letter. `session` and `sequence` are the child's message id. */
export interface FailedChild {
  readonly session: number
  readonly sequence: number
  readonly queue: string
  readonly outcome: FlowOutcome
  /** If the child has failed because of a descendant: the descendant with which the failure began. */
  readonly cause?: FailedChild
  /** The error message of the job that failed first. The node adds this field when it answers a client. */
  readonly error?: string
}

const outcomeTexts: Partial<Record<FlowOutcome, string>> = {
  removed: 'was removed',
  rejected: 'was rejected',
  expired: 'has expired',
  length: 'was dropped by a length limit',
}

export function childError(child: FailedChild, idPrefix = '') {
  const describe = ({ session, sequence, queue, outcome }: FailedChild) =>
    `${idPrefix}${session}-${sequence} in the queue '${queue}' ${outcomeTexts[outcome] ?? 'has failed'}`
  const cause = child.cause ? `, because its descendant ${describe(child.cause)}` : ''
  return {
    error: `the child ${describe(child)}${cause}${child.error ? `: ${child.error}` : ''}`,
    errorName: 'ChildFailed',
  }
}

/** A job in the answers to the queries `flow` and `childResults`. All jobs of a flow have the same session. */
export interface FlowRow {
  readonly sequence: number
  /** The job's depth in the flow's tree; 0 for the root. */
  readonly depth: number
  /** The name of the job's queue. Empty if the user may not see that queue. */
  readonly queue: string
  readonly state: FlowJobState | FlowOutcome
  /**
   * Only for `childResults`: the job's result, encoded as a message. If it is missing, `omitted` says why (see `JobRow`
   * and `flowOmissions`).
   */
  readonly value?: Uint8Array
  readonly omitted?: string
  /** For a job that has not completed: how many of its deliveries have ended, and the text of its last error. */
  readonly attempts?: number
  readonly error?: string
  /** Only for `childResults`: the name and the stack trace of that error. */
  readonly errorName?: string
  readonly errorStack?: string
  /** True if the job has failed, and the flow knows of no dead letter with the job's message. */
  readonly isGone?: boolean
}

export interface FlowPage {
  readonly jobs: readonly FlowRow[]
  /** Whether the job that the query names runs even if its children have failed. */
  readonly continues: boolean
  /** True while the cluster is still removing the descendants of the queried job. Set only on the last page. */
  readonly isRemoving?: boolean
  /** The queue that holds the dead letter of a failed parent job. Set only if the query asks for that single job. */
  readonly deadLetterQueue?: string
  /** The cursor to pass as `after` for the next page. Absent on the last page. */
  readonly next?: string
}
