/** Classifies the errors in a link runner's round: transient errors, refusals, and problems that stop the link. */
import { MeshError } from '../../wire/errors.ts'
import type { LinkProblem, LinkRecord } from '../../wire/model/links/link.ts'

/** The error that stops a link. The runner writes the reason, and any other `changes`, to the link's record. */
export class Stop extends Error {
  readonly changes: Partial<LinkRecord>

  constructor(kind: LinkProblem['kind'], message: string, changes: Partial<LinkRecord> = {}) {
    super(message)
    this.changes = { afterRefused: undefined, outage: undefined, ...changes, problem: { kind, message } }
  }
}

/** Whether the error is temporary, and not caused by the link's setup or its messages, so the runner just retries. */
export function isTransient({ code, retryable }: MeshError): boolean {
  return code === 'Conflict' || code === 'SessionLost' || (retryable && code !== 'QueueFull')
}

export function isRefusal(error: unknown): error is MeshError {
  return (
    error instanceof MeshError && !isTransient(error) && !['Aborted', 'Closed', 'Unauthorized'].includes(error.code)
  )
}

export function ignoreRefusal(error: unknown): undefined {
  if (!isRefusal(error)) throw error
}
