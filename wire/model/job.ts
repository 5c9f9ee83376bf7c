/** Jobs: the messages of a queue with the setting `results`, as nodes describe them to clients. */

import type { FailedChild } from './flow.ts'
import type { MessageState } from './queued-message.ts'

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

/** The state of a job for each state of its message. */
export const jobStates = {
  ready: 'waiting',
  delayed: 'delayed',
  blocked: 'blocked',
  'in-flight': 'running',
} as const satisfies Record<MessageState, string>

/** The longest time for which a node holds the query `jobChange`, milliseconds. */
export const WATCH_WAIT_MS_MAX = 60_000

/** What a watcher knows of a job that has not ended. */
export interface SeenJob {
  /** A value of `jobStates`, or `unknown` if the job was not in its queue. */
  readonly state?: string
  readonly attempt?: number
  /** Set if the watcher has the row of the running job. The value is that row's `revision`. */
  readonly revision?: number
}

/**
 * The answer to the query `jobChange`. A job that runs or has a result is answered with its row, whose `revision` differs
 * for each report of progress. Otherwise the job is the `same` as it was seen, may have `changed`, or is `gone` from its
 * queue without a result.
 */
export type JobChange = (JobRow & { readonly revision: number }) | 'same' | 'changed' | 'gone'
