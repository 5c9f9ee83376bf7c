/** Flows: trees of jobs in which a parent waits for its children, as nodes describe them to clients. */

export const FLOWS_VERSION = 6

/** The states of a job's message in its queue. Never reorder this list: checkpoints store indexes into it. */
export const flowJobStates = ['blocked', 'waiting', 'delayed', 'running'] as const
export type FlowJobState = (typeof flowJobStates)[number]

/** How a job of a flow can end. Never reorder this list: checkpoints store indexes into it. */
export const flowOutcomes = ['completed', 'removed', 'rejected', 'failed', 'expired', 'length'] as const
export type FlowOutcome = (typeof flowOutcomes)[number]

/**
 * Why a flow does not keep a result that a child has reported: its creator may not read the queue to which the child was
 * moved, or is far above the quota `diskBytes`. Never reorder this list: checkpoints store indexes into it.
 */
export const flowOmissions = ['forbidden', 'over-quota'] as const
export type FlowOmission = (typeof flowOmissions)[number]

/** The child that has made its parent a dead letter. `session` and `sequence` make up the id of its message. */
export interface FailedChild {
  readonly session: number
  readonly sequence: number
  readonly queue: string
  readonly outcome: FlowOutcome
}

const outcomeTexts: Partial<Record<FlowOutcome, string>> = {
  removed: 'was removed',
  rejected: 'was rejected',
  expired: 'has expired',
  length: 'was dropped by a length limit',
}

export function childError({ session, sequence, queue, outcome }: FailedChild, idPrefix = '') {
  const error = `the child ${idPrefix}${session}-${sequence} in the queue '${queue}' ${outcomeTexts[outcome] ?? 'has failed'}`
  return { error, errorName: 'ChildFailed' }
}

/** A job in the answers to the queries `flow` and `childResults`. All jobs of a flow have the same session. */
export interface FlowRow {
  readonly sequence: number
  /** 0 for the root. */
  readonly depth: number
  /** Empty if the user may not see the queue. */
  readonly queue: string
  readonly state: FlowJobState | FlowOutcome
  /** Only for `childResults`: the job's result, encoded as a message, or why it is missing (see `JobRow` and `flowOmissions`). */
  readonly value?: Uint8Array
  readonly omitted?: string
}

export interface FlowPage {
  readonly jobs: readonly FlowRow[]
  /** Whether the job that the query names runs although children have failed. */
  readonly continues: boolean
  /** The cursor to pass as `after` for the next page. Absent on the last page. */
  readonly next?: string
}
