/**
 * The history of a run: every operation as its client saw it, and every fault, in order of time. The terms are
 * Jepsen's: an operation is *invoked*, and completes as :ok (it happened), :fail (it did not happen) or :info
 * (indeterminate).
 *
 * Invariants: a process has one open operation at a time. A process whose operation ended as :info is retired, and a
 * process with a new number replaces it. A timeout is :info, never :fail.
 */

export type Json = null | boolean | number | string | readonly Json[] | { readonly [key: string]: Json }

export type EventType = 'invoke' | 'ok' | 'fail' | 'info'

/** The process name under which the history records faults. Their events have the type `info`. */
export const NEMESIS = 'nemesis'

export interface Event {
  /** Position in the history, from 0. */
  readonly index: number
  /**
   * Nanoseconds since the run began, by the runner's monotonic clock. An invocation gets its time before it is sent, a
   * completion after it arrived.
   */
  readonly time: number
  /**
   * For events that a worker reports by itself: when the worker reported it, also in nanoseconds since the run began
   * (all processes of a machine share the clock). The event is recorded later, and events of two workers may be
   * recorded in the wrong order. So compare consumers by this time.
   */
  readonly at?: number
  /**
   * A client's number, NEMESIS, or the name of a consumer. A consumer's events (`ok` without an invocation) show its
   * deliveries.
   */
  readonly process: number | string
  readonly type: EventType
  /** The kind of operation: `publish`, `receive`, … */
  readonly f: string
  readonly value: Json
  /** For fail and info: the error's code and message. */
  readonly error?: string
}

/** An operation for a client to do. */
export interface Operation {
  readonly f: string
  readonly value: Json
}

/** The completion of an operation. */
export interface Completion {
  readonly type: 'ok' | 'fail' | 'info'
  /** The result, if the operation has one. It replaces the invocation's value. */
  readonly value?: Json
  readonly error?: string
}
