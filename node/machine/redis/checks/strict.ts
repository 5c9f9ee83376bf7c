/**
 * Checks in advance whether an operation of a MULTI/EXEC transaction (a *strict* transaction) would fail for a reason
 * that does not exist in Redis. Clients do not expect such failures, and could lose messages if only the other
 * operations were applied.
 */
import {
  deletesKey,
  isRead,
  namesOf,
  type Operation,
  type RedisTransaction,
} from '../../../../wire/redis/operations.ts'
import { trimRejection } from '../../commands/deletion/protected-messages.ts'
import { precondition } from '../../commands/result.ts'
import type { Rejection } from '../../state/outcomes.ts'
import type { State } from '../../state/state.ts'
import { Entries } from '../commands/entries.ts'
import {
  isSharedName,
  keyProtectionRejection,
  kindOf,
  objectKindOf,
  type ReadScope,
  visibleKindOf,
} from '../commands/keys.ts'
import { trimmedPart, xrange } from '../commands/streams.ts'
import { isSpared, unusedStreamRejection } from '../rules/key-names.ts'

const writtenKinds = { put: 'value', push: 'list', append: 'stream' } as const

export function strictRejection(scope: ReadScope, transaction: RedisTransaction): Rejection | undefined {
  if (transaction.isStrict !== true || !scope.state.rules.hasStrictTransactions) return undefined
  const { state } = scope
  const operations = withoutSparedDeletions(state, transaction.operations)
  return (
    refusedWrite(state, operations) ??
    foreignTrim(state, operations) ??
    protectedKey(scope, operations) ??
    truncatedRange(scope, operations)
  )
}

/** A DEL of another protocol's object does nothing, unless an earlier operation has used that queue as a list. */
function withoutSparedDeletions(state: State, operations: readonly Operation[]): Operation[] {
  const used = new Set<string>()
  return operations.filter((operation) => {
    const { type, name } = operation
    if (type === 'push' || type === 'pop') for (const each of namesOf(operation)) used.add(each)
    return type !== 'delete' || used.has(name) || !isSpared(state, name)
  })
}

/** Finds an XTRIM or XDEL of a stream that Redis has not used, not even earlier in the transaction. */
function foreignTrim(state: State, operations: readonly Operation[]): Rejection | undefined {
  const used = new Set<string>()
  for (const { type, name } of operations) {
    if (type === 'append' || type === 'createGroup') used.add(name)
    if ((type !== 'trim' && type !== 'erase') || used.has(name) || kindOf(state, name) !== 'stream') continue
    const rejection = unusedStreamRejection(state, state.streams.get(name)!)
    if (rejection !== undefined) return rejection
  }
  return undefined
}

/** Finds an operation that would delete a protected list or stream, or one of its groups, empty it, or give it a TTL. */
function protectedKey({ state, sealed }: ReadScope, operations: readonly Operation[]): Rejection | undefined {
  const appended = new Set<string>()
  for (const operation of state.protectedPatterns.length === 0 ? [] : operations) {
    const { type, name } = operation
    if (type === 'append') appended.add(name)
    const deletes = type === 'delete' || type === 'deleteGroup' || (type === 'expire' && operation.ttlMs !== undefined)
    let rejection = deletes ? keyProtectionRejection(state, name) : undefined
    const isChecked = type === 'trim' && state.rules.protectsStoredMessages && !appended.has(name)
    if (isChecked && visibleKindOf(state, name) === 'stream') {
      const entries = new Entries(state.streams.get(name)!, sealed)
      const { end } = trimmedPart(state, entries, operation, entries.partition.first)
      rejection = trimRejection(state, entries.stream, entries.partition, end)
    }
    if (rejection !== undefined) return rejection
  }
  return undefined
}

/**
 * Rejects a transaction that reads a very long XRANGE and then removes those entries. If a range does not fit into one
 * result, the adapter reads the rest after the transaction. By then the entries would be gone.
 */
function truncatedRange(scope: ReadScope, operations: readonly Operation[]): Rejection | undefined {
  /**
   * Walk the operations backward, so that each XRANGE can be compared with the removals after it. This maps each stream
   * to the offset below which those removals delete every entry.
   */
  const removedBelow = new Map<string, number>()
  for (const operation of operations.toReversed()) {
    const { name } = operation
    if (visibleKindOf(scope.state, name) !== 'stream') continue
    const below = removedBelow.get(name) ?? 0
    if (deletesKey(operation)) removedBelow.set(name, Number.POSITIVE_INFINITY)
    else if (operation.type === 'trim') {
      const entries = new Entries(scope.state.streams.get(name)!, scope.sealed)
      removedBelow.set(name, Math.max(below, trimmedPart(scope.state, entries, operation, entries.partition.first).end))
    } else if (operation.type === 'range' && below > 0) {
      const result = xrange(scope, operation)
      if ('failure' in result || result.rest === undefined || result.rest[1] >= below) continue
      const returned = result.ranges.reduce((sum, { count }) => sum + count, 0)
      if (returned < operation.max || operation.isContinued === true) {
        return precondition(
          `one transaction cannot read and then remove so many entries of '${name}': use a smaller count`,
        )
      }
    }
  }
  return undefined
}

/** Finds a write that would succeed in Redis, but fails here because a queue or stream has the key's name. */
function refusedWrite(state: State, operations: readonly Operation[]): Rejection | undefined {
  const mayBeGone = new Set<string>()
  for (const operation of operations) {
    const { type, name } = operation
    if (type === 'put' || type === 'push' || type === 'append') {
      if (!isRefused(state, name, writtenKinds[type], mayBeGone.has(name))) continue
      const present = state.queues.has(name) ? 'queue' : 'stream'
      return precondition(
        `'${name}' is the name of a ${present} that cannot be written as a key of the type ${writtenKinds[type]}`,
      )
    }
    if (!isRead(operation)) for (const each of namesOf(operation)) mayBeGone.add(each)
  }
  return undefined
}

function isRefused(state: State, name: string, written: 'value' | 'list' | 'stream', mayBeGone: boolean): boolean {
  const [object, visible] = [objectKindOf(state, name), visibleKindOf(state, name)]
  if (visible === 'other') return true
  if (written === 'value') return (visible === 'list' || visible === 'stream') && !mayBeGone
  if (object === 'none' || object === written) return false
  const outlivesKey = isSharedName(state, name) || state.queues.get(name)?.isTransient === false
  return mayBeGone ? outlivesKey : visible === 'none'
}
