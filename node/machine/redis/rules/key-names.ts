/**
 * Resolves the name of a Redis key to its value, queue or stream, and maintains the Redis state of queues and streams.
 */

import { Protocol } from '../../../../wire/model/protocol-defaults.ts'
import { VALUE_STORE } from '../../../../wire/redis/operations.ts'
import { clearKeyTtl } from '../../delivery/transient.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { Queue, type State, type Stream, timerFor } from '../../state/state.ts'
import type { CompactedRow } from '../../stream/compacted.ts'
import { isKey } from '../../stream/key-directory.ts'
import { existingKeyState, KeyState } from '../state/key-state.ts'

export function storeOf({ streams }: State): Stream | undefined {
  const store = streams.get(VALUE_STORE)
  return store?.kind === 'store' ? store : undefined
}

/** The store may still hold an expired value, since its timer runs late when many values expire together. */
export function valueAt(state: State, name: string): CompactedRow | undefined {
  const row = unexpiredRowAt(state, name)
  return row !== undefined && isKey(row) ? row : undefined
}

/** Whether an in-memory Redis list with this name was just emptied. A new list then stays in memory too. */
export function isEmptiedList(state: State, name: string): boolean {
  const row = unexpiredRowAt(state, name)
  return row !== undefined && !isKey(row)
}

function unexpiredRowAt(state: State, name: string): CompactedRow | undefined {
  const row = storeOf(state)?.compacted?.get(name)
  return row !== undefined && state.downtime.expiryOf(row) > state.timeMs ? row : undefined
}

export function objectAt({ queues, streams }: State, name: string): Queue | Stream | undefined {
  return streams.get(name) ?? queues.get(name)
}

export function keyStateOf(object: Queue | Stream): KeyState {
  const type = object instanceof Queue ? 'listExpiry' : 'streamExpiry'
  object.asKey ??= new KeyState(timerFor({ type, object }, object.id))
  return existingKeyState(object)!
}

/** The machine time at which the TTL of a list or a stream ends. Infinity if it has none. */
export function keyExpiresMs(object: Queue | Stream | undefined): number {
  return object?.asKey?.expiry.atMs ?? Number.POSITIVE_INFINITY
}

/** Call it after a queue, stream or Redis value was created. */
export function markSharedName(state: State, object: Queue | Stream): void {
  if (!state.rules.sharesKeyNames || valueAt(state, object.name) === undefined) return
  keyStateOf(object).sharesName = true
  clearKeyTtl(state, object)
}

/**
 * Runs at the upgrade to machine version 6. In earlier versions, a queue or stream hid a Redis value with the same
 * name. This function makes such values visible again, unless Redis commands have used the queue or stream.
 */
export function markSharedNames(state: State): void {
  for (const object of [...state.queues.values(), ...state.streams.values()]) {
    if (!isUsedAsKey(object)) markSharedName(state, object)
  }
}

/** Whether Redis commands have created or changed the queue or stream. */
export function isUsedAsKey(object: Queue | Stream): boolean {
  if (object instanceof Queue) return (object.pushedAt ?? existingKeyState(object)?.poppedAt) !== undefined
  const { defaults, partitions, redisGroups } = object
  const hasUsedGroups = redisGroups.size > 0 || existingKeyState(object)?.hadGroup === true
  return defaults?.protocol === Protocol.redis || partitions[0]!.lastId !== undefined || hasUsedGroups
}

/**
 * Whether the name is that of another protocol's queue or stream, which Redis neither lists, deletes nor expires. A
 * cache invalidates keys that it has never set. A stream stays another's even if Redis clients read and write it.
 */
export function isSpared(state: State, name: string): boolean {
  const object = state.rules.sparesOtherProtocols ? objectAt(state, name) : undefined
  if (object === undefined || object.asKey?.sharesName) return false
  const creator = object instanceof Queue ? undefined : object.defaults?.protocol
  return creator === undefined ? !isUsedAsKey(object) : creator !== Protocol.redis
}

/** Refuses XTRIM and XDEL for a stream to which Redis has neither written nor added a group. */
export function unusedStreamRejection({ rules }: State, stream: Stream): Rejection | undefined {
  if (!rules.sparesOtherProtocols || isUsedAsKey(stream)) return undefined
  const remedy = 'use the CLI or the SDK, or read it with a group first'
  const message = `the stream '${stream.name}' belongs to another protocol: no Redis client has written to it; ${remedy}`
  return { code: 'Precondition', message }
}
