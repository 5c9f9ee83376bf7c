/**
 * Selects Redis operations for the audit log. Each is logged under the name of the native command with the same effect
 * (commands/audit.ts).
 */
import { namesOf, type Operation } from '../../../wire/redis/operations.ts'
import type { Result } from '../../../wire/redis/results.ts'
import { may } from '../routing/authorize.ts'
import type { Effect } from '../state/effect.ts'
import { currentAttachment, type State } from '../state/state.ts'
import { messagesOf } from './checks/validate.ts'
import { isSharedName, kindOf, type WriteScope } from './commands/keys.ts'
import { codeOfFailure } from './counters.ts'
import { isSpared } from './rules/key-names.ts'

type Line = Pick<Extract<Effect, { type: 'audited' }>, 'action' | 'subject' | 'detail' | 'limit'>
type Scope = Pick<WriteScope, 'context' | 'session'>

const groupActions = { moveGroup: 'seekGroup', deleteGroup: 'deleteConsumerGroup', deleteConsumer: 'deleteConsumer' }

/**
 * Applies a Redis operation, and writes it to the audit log if it removes data from a list or a stream, changes its
 * TTL, or moves or deletes a group or consumer.
 */
export function audited(scope: WriteScope, operation: Operation, apply: () => Result): Result {
  const line = scope.state.rules.reportsAllProtocols ? lineOf(scope.state, operation) : undefined
  const result = apply()
  if (line === undefined) return result
  if ('failure' in result) {
    if (result.failure !== 'skipped') report(scope, line, codeOfFailure(result))
  } else if (!('count' in result) || result.count > 0) report(scope, line)
  // The operation has removed nothing. That is logged as routine, since a cleanup job may repeat it for days.
  else if (line.limit === undefined) report(scope, { ...line, limit: 'routine' })
  return result
}

/** Leaves out operations that add messages: like other rejected publishes, they only count in the metrics. */
export function auditRejection(scope: Scope, operations: readonly Operation[], code: string): void {
  const { state } = scope.context
  for (const operation of operations) {
    if (messagesOf(operation) > 0 || operation.isChained) continue
    const line = lineOf(state, operation)
    if (line !== undefined) report(scope, line, code)
    if (line !== undefined || code !== 'Forbidden') continue
    const subject = namesOf(operation).find((name) => !may(state, scope.session, 'queues', name))
    if (subject !== undefined) report(scope, { action: operation.type, subject, limit: 'routine' }, code)
  }
}

/**
 * Returns the audit line for an operation, if it has one. LREM, XDEL, the trim of XADD and EXPIRE are marked as
 * routine, because workers and producers send them with every message.
 */
function lineOf(state: State, operation: Operation): Line | undefined {
  const { name: subject } = operation
  switch (operation.type) {
    case 'delete':
    case 'expire':
      return keyLineOf(state, operation)
    case 'trim':
      if (!state.streams.has(subject)) return undefined
      return { action: 'trimStream', subject, ...(operation.isChained && { limit: 'routine' }) }
    case 'erase':
    case 'remove':
      return { action: 'removeMessages', subject, limit: 'routine' }
    case 'moveGroup':
    case 'deleteGroup':
    case 'deleteConsumer':
      return { action: groupActions[operation.type], subject: operation.group, detail: `stream '${subject}'` }
    default:
      return undefined
  }
}

/** Redis strings and hashes are not audited, just as the keys of key-value stores are not. */
function keyLineOf(state: State, operation: Operation<'delete' | 'expire'>): Line | undefined {
  const { name: subject } = operation
  const kind = kindOf(state, subject)
  if (kind === 'none' || kind === 'value' || isSharedName(state, subject)) return undefined
  if (operation.type === 'delete' && isSpared(state, subject)) return undefined
  if (operation.type === 'delete' || operation.ttlMs === 0) {
    return { action: state.streams.has(subject) ? 'deleteStream' : 'purgeQueue', subject }
  }
  if (operation.ttlMs === undefined) return { action: 'persist', subject, limit: 'routine' }
  return { action: 'expire', subject, detail: `in ${operation.ttlMs} ms`, limit: 'routine' }
}

function report({ context, session }: Scope, line: Line, code?: string): void {
  const rejection = code !== undefined && ({ code, limit: line.limit ?? 'rejection' } as const)
  context.effects.push({ type: 'audited', to: currentAttachment(session)!, user: session.user, ...line, ...rejection })
}
