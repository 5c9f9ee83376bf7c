/** Checks the permissions that a transaction needs. */
import { type Condition, changesListOrStream, namesOf, type Operation } from '../../../../wire/redis/operations.ts'
import { chosenBindings } from '../../commands/defaults.ts'
import { deny, publishAuthorizer } from '../../routing/authorize.ts'
import type { Rejection } from '../../state/outcomes.ts'
import type { State, Stream } from '../../state/state.ts'
import { isSharedName, type ReadScope } from '../commands/keys.ts'

export function denyTransaction(
  scope: ReadScope,
  operations: readonly Operation[],
  conditions: readonly Condition[],
): Rejection | undefined {
  const { state, session } = scope
  for (const name of new Set([...conditions.map(({ name }) => name), ...operations.flatMap(namesOf)])) {
    const forbidden = deny(state, session, 'queues', name)
    if (forbidden !== undefined) return forbidden
  }
  const authorize = publishAuthorizer(state, session)!
  /**
   * The names that earlier operations of the transaction use as lists or streams. A later DEL of such a name deletes
   * the stream, and needs the permission for that, even if a Redis value had the same name before.
   */
  const used = new Set<string>()
  for (const operation of operations) {
    const { type, name } = operation
    if (changesListOrStream(operation)) used.add(name)
    const expires = type === 'expire' && operation.ttlMs !== undefined && state.rules.expiresAllKeys
    const deletes = (type === 'delete' || expires) && (used.has(name) || !isSharedName(state, name))
    const forbidden = type === 'append' ? authorize(name) : deletes ? denyDeletion(scope, name) : undefined
    if (forbidden !== undefined) return forbidden
  }
  return undefined
}

/**
 * A user may delete a stream without the permission `manage` if the user has created it, and no group or binding
 * depends on it.
 */
function denyDeletion({ state, session }: ReadScope, name: string): Rejection | undefined {
  const stream = state.streams.get(name)
  if (stream === undefined) return undefined
  return stream.creator === session.user && !hasDependents(state, stream) ? undefined : deny(state, session, 'manage')
}

export function hasDependents(state: State, stream: Stream): boolean {
  return stream.groups.size + chosenBindings(stream) + state.exchanges.countTo(stream) > 0
}
