/** Predicts what a key has after operations that are planned but not applied yet. */
import type { KeyKind, Operation } from '../../../../wire/redis/operations.ts'
import type { Current } from './reads.ts'

export interface Prediction {
  readonly kind: KeyKind
  readonly current: Current
  /** Undefined: it is not known. */
  readonly hasTtl?: boolean | undefined
  /** No condition ensures the kind. */
  readonly isAssumed?: boolean | undefined
  readonly isDeclared?: boolean | undefined
}

/** `other` is an operation that may create or empty a list or a stream. */
export type Change =
  | (Operation<'put'> & { readonly message: Uint8Array })
  | Operation<'expire' | 'delete'>
  | { readonly type: 'other' }

export const OTHER_CHANGE: Change = { type: 'other' }
export const MISSING: Prediction = { kind: 'none', current: { is: 'none' }, hasTtl: false }
/** For a key that has not been read. */
export const UNREAD: Prediction = { ...MISSING, hasTtl: undefined, isAssumed: true }

/** Undefined, also for `before`: it depends on the results of the operations. */
export function predict(before: Prediction | undefined, change: Change): Prediction | undefined {
  if (change.type === 'delete') {
    if (before?.kind === 'other' || before?.isDeclared) return before
    // A queue may have been declared meanwhile, and a stream may not be deletable.
    return { ...MISSING, isAssumed: before === undefined || !takesValue(before.kind) || before.isAssumed }
  }
  if (before === undefined) return undefined
  if (change.type === 'other') return before.kind === 'value' && !before.isAssumed ? before : undefined
  if (change.type === 'expire') {
    if (before.kind === 'value') return afterExpire(before, change)
    return change.ttlMs === 0 && (before.kind === 'list' || before.kind === 'stream') ? undefined : before
  }
  if (!takesValue(before.kind)) return before
  const hasTtl = change.ttlMs === 'kept' ? before.hasTtl : change.ttlMs !== undefined
  return { kind: 'value', current: { is: 'value', message: change.message }, hasTtl, isAssumed: before.isAssumed }
}

export function takesValue(kind: KeyKind): boolean {
  return kind === 'none' || kind === 'value'
}

function afterExpire(before: Prediction, { ttlMs, when }: Operation<'expire'>): Prediction | undefined {
  const { hasTtl, isAssumed } = before
  if (ttlMs === undefined)
    return when.includes('none') || when.includes('shorter') ? before : { ...before, hasTtl: false }
  if (ttlMs !== 0) {
    const needsTtl = when.includes('some') || when.includes('longer')
    return needsTtl ? before : { ...before, hasTtl: true }
  }
  // A TTL of 0 is shorter than that of any value.
  const holds = { none: hasTtl === undefined ? undefined : !hasTtl, some: hasTtl, longer: false, shorter: true }
  if (when.some((each) => holds[each] === false)) return before
  return when.every((each) => holds[each]) ? { ...MISSING, isAssumed } : undefined
}
