/** Checks the permissions that a transaction needs. */
import { mayPublishOnStreamTopic, type Need } from '../../../../wire/model/permissions/decisions.ts'
import { type Condition, changesListOrStream, namesOf, type Operation } from '../../../../wire/redis/operations.ts'
import { chosenBindings } from '../../commands/defaults.ts'
import { deny, denyUnlessManager, forbidden, may } from '../../routing/authorize.ts'
import { denyPassingOn } from '../../routing/claims.ts'
import type { Rejection } from '../../state/outcomes.ts'
import type { State, Stream } from '../../state/state.ts'
import { isSharedName, kindOf, type ReadScope, visibleKindOf } from '../commands/keys.ts'
import { groupsOf } from '../state/redis.ts'

export function denyTransaction(
  scope: ReadScope,
  operations: readonly Operation[],
  conditions: readonly Condition[],
): Rejection | undefined {
  const { state, session } = scope
  const names = new Set([...conditions.map(({ name }) => name), ...operations.flatMap(namesOf)])
  // The permission `queues` allows all operations on a key, so most users need only one check for each name.
  const restricted = [...names].find((name) => !may(state, session, 'queues', name))
  if (restricted !== undefined) {
    if (!state.rules.hasFinePermissions) return forbidden(state, session, 'queues', restricted)
    const rejection = denyEach(scope, operations, conditions)
    if (rejection !== undefined) return rejection
  }
  /**
   * The keys that the transaction has used as lists or streams so far. Such a use stops a Redis value of the same name
   * from hiding the stream. A later DEL of the key then deletes the stream, and needs the permission for that.
   */
  const used = new Set<string>()
  for (const operation of operations) {
    const { type, name } = operation
    if (changesListOrStream(operation)) used.add(name)
    const expires = type === 'expire' && operation.ttlMs !== undefined && state.rules.expiresAllKeys
    const deletes = (type === 'delete' || expires) && (used.has(name) || !isSharedName(state, name))
    if (type === 'append' && !mayPublishOnStreamTopic(state.users.get(session.user), name))
      return forbidden(state, session, 'publish', name)
    const rejection = deletes ? denyDeletion(scope, name) : undefined
    if (rejection !== undefined) return rejection
    // If the operation may create a stream, check the stream-specific permissions too. A Kafka ACL can deny a stream
    // without denying other objects of the same name. Check even if the key is now a value or a list, since an earlier
    // operation of the transaction may delete it.
    const creates = (type === 'append' || type === 'createGroup') && operation.creates && !state.streams.has(name)
    if (!creates) continue
    const denial =
      deny(state, session, 'configure new-stream', name) ??
      deny(state, session, type === 'append' ? 'write stream' : 'read stream', name)
    if (denial !== undefined) return denial
  }
  return undefined
}

function denyEach(
  scope: ReadScope,
  operations: readonly Operation[],
  conditions: readonly Condition[],
): Rejection | undefined {
  /** The names that earlier operations of the transaction have written as lists or streams. */
  const filled = new Set<string>()
  for (const operation of operations) {
    const rejection = denyOperation(scope, operation, filled)
    if (rejection !== undefined) return rejection
    if (changesListOrStream(operation)) for (const name of namesOf(operation)) filled.add(name)
  }
  return denyAll(
    scope,
    'see',
    conditions.map(({ name }) => name),
  )
}

function denyOperation(scope: ReadScope, operation: Operation, filled: ReadonlySet<string>): Rejection | undefined {
  const { state, session } = scope
  const { name } = operation
  const lacks = (need: Need) => deny(state, session, need, name)
  switch (operation.type) {
    case 'describe':
      return lacks(operation.isExistenceOnly === true ? 'see' : 'read')
    case 'put':
    case 'push':
      return lacks('write')
    case 'delete':
    case 'expire': {
      // The permission depends on the key's type, which the error must not reveal to a user who may not see the key.
      if (lacks('see') !== undefined) return lacks('write')
      const kind = filled.has(name) ? 'other' : visibleKindOf(state, name)
      return kind === 'value'
        ? lacks('write')
        : kind === 'none'
          ? lacks('configure') && lacks('write')
          : lacks('configure')
    }
    case 'pop':
      return (
        denyAll(scope, 'read', [name, ...(operation.others ?? [])]) ??
        (operation.to &&
          (deny(state, session, 'write', operation.to.name) ?? denyPassingOn(state, session, operation.to.name)))
      )
    case 'append':
    case 'createGroup': {
      const creates = operation.creates && kindOf(state, name) === 'none'
      return lacks(operation.type === 'append' ? 'write' : 'read') ?? (creates ? lacks('configure') : undefined)
    }
    case 'trim':
    case 'erase':
      return lacks('configure')
    case 'moveGroup':
    case 'deleteGroup':
      return lacks('read') === undefined && isOwnGroup(scope, name, operation.group) ? undefined : lacks('configure')
    case 'claim': {
      const movesOthersGroup = operation.after !== undefined && !isOwnGroup(scope, name, operation.group)
      return lacks('read') ?? (movesOthersGroup ? lacks('configure') : undefined)
    }
    case 'peek':
    case 'remove':
    case 'range':
    case 'inspect':
    case 'addConsumer':
    case 'deleteConsumer':
    case 'take':
    case 'retake':
    case 'acknowledge':
    case 'listPending':
    case 'claimIdle':
      return lacks('read')
  }
}

function denyAll({ state, session }: ReadScope, need: Need, names: readonly string[]): Rejection | undefined {
  return names.map((name) => deny(state, session, need, name)).find((rejection) => rejection !== undefined)
}

/**
 * Whether the session's user created the Redis group. Also true if the group does not exist yet: the operation can then
 * succeed only if this same transaction creates the group.
 */
function isOwnGroup({ state, session }: ReadScope, name: string, groupName: string): boolean {
  const stream = state.streams.get(name)
  const group = stream && groupsOf(stream).get(groupName)
  return group === undefined || group.creator === session.user
}

/**
 * Checks that the user may delete a stream. That normally needs `manage`, or `configure` for the stream. The stream's
 * creator needs only the permission `queues`, as long as no group or binding depends on the stream.
 */
function denyDeletion({ state, session }: ReadScope, name: string): Rejection | undefined {
  const stream = state.streams.get(name)
  if (stream === undefined || (stream.creator === session.user && !hasDependents(state, stream))) return undefined
  return denyUnlessManager(state, session, 'delete', name)
}

export function hasDependents(state: State, stream: Stream): boolean {
  return stream.groups.size + chosenBindings(stream) + state.exchanges.countTo(stream) > 0
}
