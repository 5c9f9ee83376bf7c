/**
 * Translates an error into the completion of an operation. The `outcome` of an SDK error states whether the operation
 * took effect. A timeout is never :fail: the checkers rely on a failed operation not having happened.
 */
import { MeshError } from '../../client/index.ts'
import type { Completion, Json } from '../history.ts'

/** Rethrows errors that are not MeshErrors. They are defects of the SDK or the workload, not results. */
export function completionOf(error: unknown): Completion {
  if (!(error instanceof MeshError)) throw error
  const isDefinite = error.outcome === 'not-applied' && error.code !== 'Timeout'
  return { type: isDefinite ? 'fail' : 'info', error: `${error.code}: ${error.message}` }
}

/** The outcome of one message of an operation that publishes several: its `id`, and a `type` as for operations. */
export interface MessageOutcome {
  readonly [key: string]: Json
  readonly type: Completion['type']
}

/**
 * The completion of an operation that published these messages: :info if any message is indeterminate, :fail if none
 * is stored.
 */
export function completionOfBurst(messages: readonly MessageOutcome[]): Completion {
  const value = { messages }
  const unknown = messages.find(({ type }) => type === 'info')
  if (unknown !== undefined) return { type: 'info', value, error: String(unknown.error) }
  const refused = messages.find(({ type }) => type === 'fail')
  if (refused === undefined || messages.some(({ type }) => type === 'ok')) return { type: 'ok', value }
  return { type: 'fail', value, error: String(refused.error) }
}
