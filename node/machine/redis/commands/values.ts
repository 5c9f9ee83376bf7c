/** Applies the operation that sets a Redis value. SET uses it, and so do commands such as INCR and HSET. */
import { type Operation, VALUE_STORE } from '../../../../wire/redis/operations.ts'
import type { Result } from '../../../../wire/redis/results.ts'
import { declareStream } from '../../commands/streams/streams.ts'
import { putCompacted } from '../../delivery/compaction.ts'
import { messagePosition } from '../../entry/entry.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { Rejection } from '../../state/outcomes.ts'
import type { CompactedRow } from '../../stream/compacted.ts'
import { markSharedName, objectAt, storeOf, valueAt } from '../rules/key-names.ts'
import { visibleKindOf, type WriteScope, wrongKind } from './keys.ts'

/**
 * Creates the store for strings and hashes if it is missing. All users share the store, so it has no creator. Each value
 * counts toward the quotas of the user who wrote it.
 */
export function ensureStore(context: ApplyContext): Rejection | undefined {
  const { state } = context
  if (storeOf(state) !== undefined) return undefined
  const result = declareStream(context, state.detached, { stream: VALUE_STORE, retention: {}, latest: true })
  context.nextId()
  return result !== undefined && 'code' in result ? result : undefined
}

export function set(scope: WriteScope, { name, ttlMs = Number.POSITIVE_INFINITY }: Operation<'put'>): Result<'put'> {
  const { state, context, frame, message } = scope
  const kind = visibleKindOf(state, name)
  if (kind !== 'none' && kind !== 'value') return wrongKind
  const expiresMs =
    ttlMs === 'kept'
      ? (state.downtime.expiryOf(valueAt(state, name)) ?? Number.POSITIVE_INFINITY)
      : state.timeMs + ttlMs
  const position = messagePosition(context.frame, message)
  const bytes = frame.size(message) + name.length
  writeValue(context, name, { index: context.index, position, bytes, expiresMs, quotaOwner: state.usage.quotaOwner })
  const shadowed = objectAt(state, name)
  if (shadowed !== undefined) markSharedName(state, shadowed)
  state.totals.published++
  return {}
}

/** Writes the value of a key. An undefined `row` deletes the value. */
export function writeValue(
  context: ApplyContext,
  name: string,
  row: Pick<CompactedRow, 'index' | 'position' | 'bytes' | 'expiresMs' | 'quotaOwner' | 'writer' | 'value'> | undefined,
  version?: number,
): void {
  const store = storeOf(context.state)!
  const value = row && {
    index: row.index,
    position: row.position,
    bytes: row.bytes,
    isTombstone: false,
    timestampMs: context.state.wallMs,
    expiresMs: row.expiresMs,
    quotaOwner: row.quotaOwner,
    writer: row.writer,
    value: row.value,
    version,
  }
  putCompacted(context, store, store.partitions[0]!, name, value)
}
