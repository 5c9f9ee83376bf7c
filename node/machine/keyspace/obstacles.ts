/**
 * Checks a strict transaction for writes that would fail although their keys look as if they could take them. Its sender
 * cannot foresee such a failure, and may have removed the same message elsewhere in the transaction.
 */
import { isRead, namesOf, type Transaction } from '../../../wire/keyspace/operations.ts'
import { precondition } from '../commands/result.ts'
import type { Rejection } from '../state/outcomes.ts'
import type { State } from '../state/state.ts'
import { isSharedName, objectKindOf, visibleKindOf } from './keys.ts'

const writtenKinds = { put: 'value', push: 'list', append: 'stream' } as const

export function obstacleOf(state: State, { operations, isStrict }: Transaction): Rejection | undefined {
  if (isStrict !== true || !state.rules.hasStrictTransactions) return undefined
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
