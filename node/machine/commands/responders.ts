/** Commands that register and unregister a session as a responder to requests. */
import { patternProblem } from '../../../wire/model/names.ts'
import type { Fields } from '../entry/msgpack-reader.ts'
import { startListening, stopListening } from '../routing/responders.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Session } from '../state/state.ts'
import { type CommandResult, invalid, limitExceeded } from './result.ts'

export function listen(context: ApplyContext, session: Session, fields: Fields): CommandResult {
  const { pattern } = fields
  if (typeof pattern !== 'string') return invalid('the pattern is not a string')
  const problem = patternProblem(pattern)
  if (problem !== undefined) return invalid(problem)
  const listening = startListening(context, session, pattern)
  return typeof listening === 'string' ? limitExceeded(listening) : { result: { listener: listening.id } }
}

export function unlisten(context: ApplyContext, session: Session, fields: Fields): CommandResult {
  const listening = typeof fields.listener === 'number' ? session.listeners.get(fields.listener) : undefined
  if (listening === undefined) return { code: 'NotFound', message: 'the session has no such listener' }
  stopListening(context.state, listening)
  return undefined
}
