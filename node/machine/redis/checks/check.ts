/**
 * Checks a transaction before any of its operations is applied, so that nothing stops it halfway. A transaction that
 * writes is also checked against limits (growth.ts, capacity.ts).
 */

import type { Condition, RedisTransaction } from '../../../../wire/redis/operations.ts'
import type { Stop } from '../../../../wire/redis/results.ts'
import { describe, type ReadScope } from '../commands/keys.ts'
import { isReady } from '../commands/lists.ts'
import { formStop } from '../resident/forms.ts'
import { needsOf } from './needs.ts'
import { denyTransaction } from './permissions.ts'
import { nextPopped } from './taken-elements.ts'

/**
 * Returns why the transaction cannot be applied, if there is a reason. A permission may be missing, a key may be stored
 * in an unexpected form, or a condition may be unmet. The sender may also have to supply the ids of stream entries that
 * are in segment files.
 */
export function stopOf(scope: ReadScope, transaction: RedisTransaction): Stop | undefined {
  const { operations, conditions = [] } = transaction
  const forbidden = scope.session.user === '' ? undefined : denyTransaction(scope, operations, conditions)
  if (forbidden !== undefined) return { code: forbidden.code, message: forbidden.message }
  const misplaced = formStop(scope.state, operations)
  if (misplaced !== undefined) return misplaced
  const unmet = conditions.findIndex((condition) => !holds(scope, condition))
  if (unmet >= 0) return { unmet }
  const needs = needsOf(scope.state, transaction)
  return needs.length > 0 ? { needs } : undefined
}

function holds(scope: ReadScope, condition: Condition): boolean {
  const { name, version, missingAt, kinds, messages = [], nextAt } = condition
  // Earlier machine versions record no creations, and so ignore this field, whatever it holds.
  if (typeof missingAt === 'number' && scope.state.keyCreations.mayHaveCreated(name, missingAt)) return false
  const key = describe(scope, name)
  if ((version ?? key.version) !== key.version || kinds?.includes(key.kind) === false) return false
  if (nextAt !== undefined && scope.state.rules.usesBothListEnds) {
    const [next, [wanted]] = [nextPopped(scope.state, name, nextAt), messages]
    if (next === undefined || next.index !== wanted?.index || next.position !== wanted.position) return false
  }
  return messages.every((handle) => isReady(scope.state.queues.get(name), handle))
}
