/** DEL, EXPIRE and PERSIST for keys of any kind, and the deletion of lists and streams whose TTL has ended. */
import type { Operation } from '../../../../wire/redis/operations.ts'
import type { KeyEvent, Result } from '../../../../wire/redis/results.ts'
import { precondition } from '../../commands/result.ts'
import { deleteStream, streamDeletionRejection } from '../../commands/streams/streams.ts'
import { clearKeyTtl } from '../../delivery/transient.ts'
import { deleteQueue, isIdleList, purgeQueue, purgeReady } from '../../lifecycle/queues.ts'
import { denyUnlessManager } from '../../routing/authorize.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { type Queue, type Session, type State, Stream } from '../../state/state.ts'
import { hasDependents } from '../checks/permissions.ts'
import { isSpared, isUsedAsKey, keyExpiresMs, keyStateOf, objectAt, valueAt } from '../rules/key-names.ts'
import {
  isSharedName,
  keyProtectionRejection,
  listLength,
  rejected,
  resetIfEmpty,
  visibleKindOf,
  type WriteScope,
  wrongKind,
} from './keys.ts'
import { writeValue } from './values.ts'

export function del({ context, session }: WriteScope, { name }: Operation<'delete'>): Result<'delete'> {
  return removeKey(context, session, name)
}

function removeKey(context: ApplyContext, session: Session, name: string, event: KeyEvent = 'del'): Result<'delete'> {
  const { state } = context
  const kind = visibleKindOf(state, name)
  if (kind === 'other') return wrongKind
  if (isSpared(state, name)) return { count: 0 }
  const protection = keyProtectionRejection(state, name)
  if (protection !== undefined) return rejected(protection)
  const queue = isSharedName(state, name) ? undefined : state.queues.get(name)
  const count = Number(kind === 'list' ? listLength(queue!) > 0 : kind !== 'none')
  if (kind === 'stream' && state.rules.sharesKeyNames && state.streams.get(name)!.partitions[0]!.openSpans > 0) {
    return rejected(precondition(`the stream '${name}' has records of an open Kafka transaction`))
  }
  const result = kind === 'stream' ? deleteStream(context, session, { stream: name }) : undefined
  if (result !== undefined && 'code' in result) return rejected(result)
  if (queue !== undefined) {
    if (state.rules.sharesKeyNames) purgeReady(state, queue, event === 'expired' ? event : undefined)
    else purgeQueue(state, queue)
    resetIfEmpty(state, queue)
    if (isIdleList(state, queue) && state.blockedPops.countOn(name) === 0) deleteQueue(state, queue)
  }
  if (valueAt(state, name) !== undefined) writeValue(context, name, undefined)
  if (count > 0 && kind !== 'value') state.keyWatcher?.removed(name, event)
  return { count }
}

export function expire({ state, context, session }: WriteScope, operation: Operation<'expire'>): Result<'expire'> {
  const { name, ttlMs = Number.POSITIVE_INFINITY, when } = operation
  const kind = visibleKindOf(state, name)
  if (kind === 'none' || (kind === 'list' && listLength(state.queues.get(name)!) === 0)) return { count: 0 }
  if (kind === 'other' || (kind !== 'value' && !state.rules.expiresAllKeys)) return wrongKind
  const [row, object] = [kind === 'value' ? valueAt(state, name) : undefined, objectAt(state, name)]
  const [previousMs, expiresMs] = [state.downtime.expiryOf(row) ?? keyExpiresMs(object), state.timeMs + ttlMs]
  const hasTtl = Number.isFinite(previousMs)
  const holds = { none: !hasTtl, some: hasTtl, longer: expiresMs > previousMs, shorter: expiresMs < previousMs }
  if (!when.every((each) => holds[each])) return { count: 0 }
  const rejection =
    row === undefined && Number.isFinite(ttlMs)
      ? (keyProtectionRejection(state, name) ?? expiryRejection(state, object!))
      : undefined
  if (rejection !== undefined) return rejected(rejection)
  if (row !== undefined) writeValue(context, name, ttlMs === 0 ? undefined : { ...row, expiresMs })
  else if (ttlMs === 0) return removeKey(context, session, name)
  else if (ttlMs === Number.POSITIVE_INFINITY) clearKeyTtl(state, object!)
  else {
    const key = keyStateOf(object!)
    key.expiresInUse = !denyUnlessManager(state, session, 'delete', name)
    state.timers.set(key.expiry, expiresMs)
  }
  return { count: 1 }
}

/**
 * Refuses a TTL for a queue or stream that Redis has never used. For example, a program that sends INCR and EXPIRE
 * wants its counter to expire. It must not delete a Kafka topic that happens to have the same name.
 */
function expiryRejection(state: State, object: Queue | Stream): Rejection | undefined {
  if (!isUsedAsKey(object)) return precondition(`only other protocols have used '${object.name}', so it cannot expire`)
  if (isSpared(state, object.name))
    return precondition(`another protocol has created '${object.name}', so it cannot expire`)
  if (!(object instanceof Stream)) return undefined
  state.workUnits += object.groups.size
  return streamDeletionRejection(state, object)
}

/**
 * Deletes a list or a stream whose TTL has ended, and returns the work units used. A stream that is in use only loses
 * its TTL, unless the user who set the TTL was allowed to delete a stream in use.
 */
export function expireKey(context: ApplyContext, object: Queue | Stream): number {
  const { state } = context
  const { workUnits } = state
  clearKeyTtl(state, object)
  const isDeletable =
    object instanceof Stream ? keyStateOf(object).expiresInUse || !hasDependents(state, object) : listLength(object) > 0
  const { name } = object
  if (isDeletable) removeKey(context, state.detached, name, 'expired')
  const remains = object instanceof Stream ? state.streams.has(name) : listLength(object) > 0
  if (isDeletable && !remains) {
    context.effects.push({ type: 'keyExpired', kind: object instanceof Stream ? 'stream' : 'list', name })
  }
  return 1 + state.workUnits - workUnits
}

/**
 * Expires the key before an operation uses it. Timers can run late when many keys expire together, and a late timer
 * would delete what the operation adds.
 */
export function expireIfDue(context: ApplyContext, name: string): void {
  const object = objectAt(context.state, name)
  if (keyExpiresMs(object) <= context.state.timeMs) expireKey(context, object!)
}
