/** Resolves a name of the keyspace to its value, queue or stream, and keeps the state that these have as keys. */

import { Protocol } from '../../../../wire/model/protocol-defaults.ts'
import { VALUE_STORE } from '../../../../wire/redis/operations.ts'
import { type Due, Queue, type State, type Stream, settingOf, timerFor } from '../../state/state.ts'
import type { CompactedRow } from '../../stream/compacted.ts'
import { KeyState } from '../state/key-state.ts'

export function storeOf({ streams }: State): Stream | undefined {
  const store = streams.get(VALUE_STORE)
  return store !== undefined && store.maxBytes > 0 ? store : undefined
}

/** The timer of the store may be behind, if many values expire together. */
export function valueAt(state: State, name: string): CompactedRow | undefined {
  const row = storeOf(state)?.latest?.get(name)
  return row !== undefined && row.expiresMs > state.timeMs ? row : undefined
}

export function objectAt({ queues, streams }: State, name: string): Queue | Stream | undefined {
  return streams.get(name) ?? queues.get(name)
}

/** Creates it if necessary. */
export function keyStateOf(object: Queue | Stream): KeyState<Due> {
  const type = object instanceof Queue ? 'listExpiry' : 'streamExpiry'
  object.asKey ??= new KeyState(timerFor({ type, object }, object.id))
  return object.asKey
}

/** The machine time at which the TTL of a list or a stream ends. Infinity: it has none. */
export function keyExpiresMs(object: Queue | Stream | undefined): number {
  return object?.asKey?.expiry.atMs ?? Number.POSITIVE_INFINITY
}

export function clearKeyTtl({ timers }: State, { asKey }: Queue | Stream): void {
  if (asKey !== undefined) timers.stop(asKey.expiry)
}

/** Makes a queue that a push has created stay when it is empty, as a declaration does. */
export function makePermanent(state: State, queue: Queue): void {
  queue.isTransient = false
  if (settingOf(state, queue, 'expiresMs') === undefined) state.timers.stop(queue.idleExpiry)
}

/**
 * Call it for the queues that get messages from another protocol than Redis. Such a sender does not create a missing
 * queue as a push does, and has not chosen the TTL of a list. So the lists among the queues become permanent.
 */
export function keepListsForSender(state: State, queues: readonly Queue[]): void {
  if (!state.rules.keepsSharedLists) return
  for (const queue of queues) {
    if (queue.isTransient) makePermanent(state, queue)
    if (queue.asKey !== undefined) clearKeyTtl(state, queue)
  }
}

/** Call it when the queue or stream is new, or a value of its name is. */
export function markSharedName(state: State, object: Queue | Stream): void {
  if (!state.rules.sharesKeyNames || valueAt(state, object.name) === undefined) return
  keyStateOf(object).sharesName = true
  clearKeyTtl(state, object)
}

/** For the upgrade. The values that queues and streams have hidden reappear, unless operations have used these since. */
export function markSharedNames(state: State): void {
  for (const object of [...state.queues.values(), ...state.streams.values()]) {
    if (!isUsedAsKey(object)) markSharedName(state, object)
  }
}

/** Whether operations of the keyspace have created or changed the queue or stream. */
export function isUsedAsKey(object: Queue | Stream): boolean {
  if (object instanceof Queue) return (object.pushedAt ?? object.asKey?.poppedAt) !== undefined
  const { defaults, partitions, redisGroups } = object
  return defaults?.protocol === Protocol.redis || partitions[0]!.lastId !== undefined || redisGroups.size > 0
}
