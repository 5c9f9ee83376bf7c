/** The options and the result of one run of a simulator. */
import type { Trace } from './trace.ts'
import { Violation } from './violation.ts'

export interface RunOptions {
  /** Gets every line of the trace. */
  readonly print?: (line: string) => void
}

export interface RunResult<Counts> {
  readonly seed: number
  readonly traceHash: string
  /** The events of the run, summed over many runs to measure coverage. */
  readonly counts: Counts
  /** The time from the end of all faults until the cluster had recovered. */
  readonly healedMs: number
  readonly failure: Failure | undefined
}

export interface Failure {
  readonly invariant: string
  readonly message: string
  readonly trace: readonly string[]
}

/** Describes the error that ended a run, with the last steps of the trace. */
export function failureOf(error: unknown, steps: Trace, linesMax: number): Failure {
  const trace = steps.last(linesMax)
  if (error instanceof Violation) return { invariant: error.invariant, message: error.message, trace }
  const message = error instanceof Error ? (error.stack ?? error.message) : String(error)
  const invariant = error instanceof Error ? error.constructor.name : 'unknown error'
  return { invariant, message, trace }
}
