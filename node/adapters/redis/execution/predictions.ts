/** Predicts the content of a key after operations that are planned but not applied yet. */
import type { KeyKind, Operation } from '../../../../wire/redis/operations.ts'
import type { Current } from './reads.ts'

export interface Prediction {
  readonly kind: KeyKind
  readonly current: Current
  /** Whether the key will have a TTL once the planned operations are applied. Undefined if that is unknown. */
  readonly hasTtl?: boolean | undefined
  /**
   * True if the key's predicted kind (missing, value, list, stream) is only an assumption. The plan does not yet have a
   * condition with which the state machine would verify it.
   */
  readonly isAssumed?: boolean | undefined
}

/** A planned operation on a key. `other` stands for any operation that may create or empty a list or a stream. */
export type Change =
  | (Pick<Operation<'put'>, 'type' | 'ttlMs'> & { readonly message: Uint8Array })
  | Operation<'expire' | 'delete'>
  | { readonly type: 'other' }

export const OTHER_CHANGE: Change = { type: 'other' }
export const MISSING: Prediction = { kind: 'none', current: { is: 'none' }, hasTtl: false }
/** The initial prediction for a key that has not been read: it is assumed to be missing. */
export const UNREAD: Prediction = { ...MISSING, hasTtl: undefined, isAssumed: true }

/**
 * Predicts a key's content after one more planned change. Undefined, as the result or as `before`, means that the
 * content cannot be known until the operations have been applied.
 */
export function predict(before: Prediction | undefined, change: Change): Prediction | undefined {
  if (change.type === 'delete') {
    if (before?.kind === 'other') return before
    // Whether DEL removes the key is only certain if the key was known to hold a value or to be missing. In other cases
    // the prediction is an assumption: a queue of this name may have been declared meanwhile, or a stream may refuse
    // its deletion.
    return { ...MISSING, isAssumed: before === undefined || !acceptsValue(before.kind) || before.isAssumed }
  }
  if (before === undefined) return undefined
  if (change.type === 'other') return before.kind === 'value' && !before.isAssumed ? before : undefined
  if (change.type === 'expire') {
    if (before.kind === 'value') return afterExpire(before, change)
    return change.ttlMs === 0 && (before.kind === 'list' || before.kind === 'stream') ? undefined : before
  }
  if (!acceptsValue(before.kind)) return before
  const hasTtl = change.ttlMs === 'kept' ? before.hasTtl : change.ttlMs !== undefined
  return { kind: 'value', current: { is: 'value', message: change.message }, hasTtl, isAssumed: before.isAssumed }
}

export function acceptsValue(kind: KeyKind): boolean {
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
  // A TTL of 0 deletes the key if the command's conditions (NX, XX, GT, LT) hold. No TTL is shorter than 0, so GT never
  // holds and LT always does.
  const holds = { none: hasTtl === undefined ? undefined : !hasTtl, some: hasTtl, longer: false, shorter: true }
  if (when.some((each) => holds[each] === false)) return before
  return when.every((each) => holds[each]) ? { ...MISSING, isAssumed } : undefined
}
