/** How the errors of a runner's round are told apart. */
import { MeshError } from '../../wire/errors.ts'
import type { LinkProblem, LinkRecord } from '../../wire/model/links/link.ts'

/** Ends a round with a problem, which is written to the record together with `changes`. */
export class Stop extends Error {
  readonly changes: Partial<LinkRecord>

  constructor(kind: LinkProblem['kind'], message: string, changes: Partial<LinkRecord> = {}) {
    super(message)
    this.changes = { afterRefused: undefined, outage: undefined, ...changes, problem: { kind, message } }
  }
}

/** Whether the error says nothing about the link or its messages. */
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
