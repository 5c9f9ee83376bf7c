/** Operations on values, and the deletion of any key. */
import { type Operation, VALUE_STORE } from '../../../wire/keyspace/operations.ts'
import type { Result } from '../../../wire/keyspace/results.ts'
import { declareStream, deleteStream } from '../commands/streams.ts'
import { putLatest } from '../delivery/latest.ts'
import { messagePosition } from '../entry/entry.ts'
import { deleteQueue, isIdleList, purgeQueue } from '../lifecycle/queues.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { Rejection } from '../state/outcomes.ts'
import type { LatestRow } from '../stream/latest.ts'
import { kindOf, listLength, rejected, releaseDirection, storeOf, valueAt, type WriteScope, wrongKind } from './keys.ts'

/** The store counts for no user's quota, since all users share it. */
export function ensureStore(context: ApplyContext): Rejection | undefined {
  const { state } = context
  if (storeOf(state) !== undefined) return undefined
  const result = declareStream(context, state.detached, { stream: VALUE_STORE, retention: {}, latest: true })
  context.nextId()
  return result !== undefined && 'code' in result ? result : undefined
}

export function put(scope: WriteScope, { name, ttlMs = Number.POSITIVE_INFINITY }: Operation<'put'>): Result<'put'> {
  const { state, context, frame, message } = scope
  const kind = kindOf(state, name)
  if (kind !== 'none' && kind !== 'value') return wrongKind
  const expiresMs =
    ttlMs === 'kept' ? (valueAt(state, name)?.expiresMs ?? Number.POSITIVE_INFINITY) : state.timeMs + ttlMs
  const place = { index: context.index, position: messagePosition(context.frame, message) }
  write(context, name, { ...place, bytes: frame.size(message) + name.length, expiresMs })
  state.totals.published++
  return {}
}

export function expire({ state, context }: WriteScope, operation: Operation<'expire'>): Result<'expire'> {
  const { name, ttlMs = Number.POSITIVE_INFINITY, when } = operation
  const kind = kindOf(state, name)
  const isEmptyList = kind === 'list' && listLength(state.queues.get(name)!) === 0
  if (kind !== 'value') return kind === 'none' || isEmptyList ? { count: 0 } : wrongKind
  const row = valueAt(state, name)!
  const expiresMs = state.timeMs + ttlMs
  const hasTtl = Number.isFinite(row.expiresMs)
  const holds = { none: !hasTtl, some: hasTtl, longer: expiresMs > row.expiresMs, shorter: expiresMs < row.expiresMs }
  if (!when.every((each) => holds[each])) return { count: 0 }
  write(context, name, ttlMs === 0 ? undefined : { ...row, expiresMs })
  return { count: 1 }
}

export function deleteKey({ state, context, session }: WriteScope, { name }: Operation<'delete'>): Result<'delete'> {
  const kind = kindOf(state, name)
  if (kind === 'other') return wrongKind
  const queue = state.queues.get(name)
  const count = Number(kind === 'list' ? listLength(queue!) > 0 : kind !== 'none')
  const result = kind === 'stream' ? deleteStream(context, session, { stream: name }) : undefined
  if (result !== undefined && 'code' in result) return rejected(result)
  if (queue !== undefined) {
    purgeQueue(state, queue)
    releaseDirection(queue)
    if (isIdleList(state, queue)) deleteQueue(state, queue)
  }
  if (valueAt(state, name) !== undefined) write(context, name, undefined)
  return { count }
}

function write(
  context: ApplyContext,
  name: string,
  row: Pick<LatestRow, 'index' | 'position' | 'bytes' | 'expiresMs'> | undefined,
): void {
  const store = storeOf(context.state)!
  const value = row && {
    index: row.index,
    position: row.position,
    bytes: row.bytes,
    isTombstone: false,
    timestampMs: context.state.wallMs,
    expiresMs: row.expiresMs,
  }
  putLatest(context, store, store.partitions[0]!, name, value)
}
