/** The rights that a transaction needs. */
import { type Condition, namesOf, type Operation } from '../../../wire/keyspace/operations.ts'
import { lack, publishAuthorizer } from '../routing/authorize.ts'
import type { Rejection } from '../state/outcomes.ts'
import type { ReadScope } from './keys.ts'

export function lackOfRights(
  scope: ReadScope,
  operations: readonly Operation[],
  conditions: readonly Condition[],
): Rejection | undefined {
  const { state, session } = scope
  for (const name of new Set([...conditions.map(({ name }) => name), ...operations.flatMap(namesOf)])) {
    const forbidden = lack(state, session, 'queues', name)
    if (forbidden !== undefined) return forbidden
  }
  const authorize = publishAuthorizer(state, session)!
  for (const { type, name } of operations) {
    const forbidden = type === 'append' ? authorize(name) : type === 'delete' ? lackOfDeletion(scope, name) : undefined
    if (forbidden !== undefined) return forbidden
  }
  return undefined
}

/** Users delete their own streams, as long as no group and no binding depends on them. */
function lackOfDeletion({ state, session }: ReadScope, name: string): Rejection | undefined {
  const stream = state.streams.get(name)
  if (stream === undefined) return undefined
  const isUsed = stream.groups.size + stream.bindings.size + state.exchanges.countTo(stream) > 0
  return stream.creator === session.user && !isUsed ? undefined : lack(state, session, 'manage')
}
