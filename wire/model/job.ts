/** Jobs: the messages of a queue with the setting `results`, as nodes describe them to clients. */

import type { FailedChild } from './flow.ts'

/** How many job results a queue keeps if its setting `results` has no `max`. */
export const DEFAULT_RESULTS_MAX = 100_000

export const LISTED_JOBS_MAX = 100

/**
 * How a job can end. `failed`: it has reached `maxAttempts`. Never reorder this list: checkpoints store indexes into
 * it.
 */
export const finalStates = ['completed', 'failed', 'rejected'] as const
export type FinalState = (typeof finalStates)[number]

/**
 * The reasons for storing a result without its value. Never reorder this list: frames and checkpoints store a reason's
 * index plus 1.
 */
export const omissions = ['too-large', 'not-encodable', 'disk-full'] as const
export type Omission = (typeof omissions)[number]

export interface JobRow {
  /** The publisher's session and sequence, which make up the id of the message. */
  readonly session: number
  readonly sequence: number
  readonly state: 'running' | FinalState
  readonly attempt: number
  /** When the job ended, or when a running one was delivered. Wall clock, milliseconds. */
  readonly wallMs: number
  /** The progress, the return value or the `HandlerError`, encoded as a message. Absent if there is none. */
  readonly value?: Uint8Array
  /** Why the job's value is missing. `unreadable` means that the node could not read the value from its log. */
  readonly omitted?: Omission | 'unreadable'
  /** Set if the job is a parent in a flow, and has failed because of this child. */
  readonly child?: FailedChild
}
