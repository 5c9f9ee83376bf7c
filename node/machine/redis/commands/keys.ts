/**
 * Determines the kind, length and version of a Redis key (wire/redis/operations.ts), and defines the scopes in which
 * operations run.
 */

import type { PublishFrame } from '../../../../wire/frames/publish.ts'
import { type KeyKind, type Operation, type SealedIds, VALUE_STORE } from '../../../../wire/redis/operations.ts'
import type { Failure, KeyDescription } from '../../../../wire/redis/results.ts'
import type { MessageRange } from '../../backlog/order-key.ts'
import { IDLE_LIST_KEPT_MS } from '../../base/constants.ts'
import { clearKeyTtl } from '../../delivery/transient.ts'
import { isIdleList } from '../../lifecycle/queues.ts'
import type { ApplyContext } from '../../state/apply-context.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { protectionRejection, streamProtectionRejection } from '../../state/protection.ts'
import { recordCreation } from '../../state/record-creation.ts'
import { type Queue, type Session, type State, type Stream, settingOf } from '../../state/state.ts'
import type { Partition } from '../../stream/partition.ts'
import { keyExpiresMs, objectAt, storeOf, valueAt } from '../rules/key-names.ts'
import { existingKeyState } from '../state/key-state.ts'

export interface ReadScope {
  readonly state: State
  readonly session: Session
  readonly nowMs: number
  readonly sealed: readonly SealedIds[]
}

export interface WriteScope extends ReadScope {
  readonly context: ApplyContext
  readonly frame: PublishFrame
  /** The number, within the pipeline's frame, of the first message that the current operation writes. */
  message: number
  /** The messages that the transaction has pushed so far, in the order of their positions. */
  readonly pushed: MessageRange[]
  /** By how many queues the transaction may exceed its user's quota. */
  queueReserve: number
}

export const wrongKind: Failure = { failure: 'wrongKind' }
export const noKey: Failure = { failure: 'noKey' }

export function rejected({ code, message }: Rejection): Failure {
  return { failure: 'rejected', code, message }
}

/** Whether a Redis value with the same name hides the queue or stream. It stays hidden after the value is deleted. */
export function isSharedName(state: State, name: string): boolean {
  return existingKeyState(objectAt(state, name))?.sharesName === true
}

/** Call it after a Redis write to a queue or stream, so that a former value of the same name no longer hides it. */
export function endSharedName(state: State, name: string): void {
  const key = existingKeyState(objectAt(state, name))
  if (!key?.sharesName) return
  key.sharesName = false
  recordCreation(state, name)
}

export function kindOf(state: State, name: string): KeyKind {
  const kind = objectKindOf(state, name)
  return (kind === 'none' || isSharedName(state, name)) && valueAt(state, name) !== undefined ? 'value' : kind
}

/** The Redis type of the queue or stream with this name, or 'other' if Redis clients cannot use it. */
export function objectKindOf(state: State, name: string): KeyKind {
  if (name === VALUE_STORE) return 'other'
  const stream = state.streams.get(name)
  if (stream?.kind === 'compacted' || stream?.kind === 'store') return 'other'
  if (stream !== undefined) return stream.partitions.length === 1 ? 'stream' : 'other'
  const queue = state.queues.get(name)
  if (queue === undefined || isIdleList(state, queue)) return 'none'
  return queue.group === undefined && queue.owner === undefined ? 'list' : 'other'
}

/** The key's type as GET or DEL see it. Empty lists, and queues or streams hidden by a value, count as missing. */
export function visibleKindOf(state: State, name: string): KeyKind {
  const kind = kindOf(state, name)
  if (kind === 'value' || !state.rules.sharesKeyNames) return kind
  return isSharedName(state, name) || (kind === 'list' && listLength(state.queues.get(name)!) === 0) ? 'none' : kind
}

/** Refuses to delete a protected list or stream on disk. Other keys are not protected, since frameworks delete them all day. */
export function keyProtectionRejection(state: State, name: string): Rejection | undefined {
  const kind = state.protectedPatterns.length === 0 ? 'none' : visibleKindOf(state, name)
  if (kind === 'stream') return streamProtectionRejection(state, state.streams.get(name)!)
  return kind === 'list' ? protectionRejection(state, state.queues.get(name)!) : undefined
}

export function streamAt(state: State, name: string): Stream | Failure {
  const kind = kindOf(state, name)
  return kind === 'stream' ? state.streams.get(name)! : kind === 'none' ? noKey : wrongKind
}

/** The length of the queue as a Redis list, which excludes delayed messages and those in flight. */
export function listLength({ backlog }: Queue): number {
  return backlog.ready + backlog.possiblePoison
}

/**
 * Resets a Redis list that has become empty. Call it after removing elements. Redis deletes an empty list with its TTL,
 * but here the queue stays, so its TTL is cleared.
 *
 * A declared queue also forgets whether LPUSH or RPUSH fills it. If another protocol publishes to the queue next, both
 * LPOP and RPOP then get the oldest message.
 */
export function resetIfEmpty(state: State, queue: Queue): void {
  if (listLength(queue) > 0) return
  if (!queue.isTransient) queue.pushedAt = undefined
  clearKeyTtl(state, queue)
}

/**
 * Returns the lists that a blocking pop must create, because suspended SNS subscriptions wait for queues with these
 * names. Creating a list resumes its subscriptions. Otherwise no message could ever arrive for the pop.
 */
export function subscribedNames({ exchanges }: State, { name, others = [], waitMs }: Operation<'pop'>): string[] {
  return waitMs === undefined
    ? []
    : [name, ...others].filter((each) => exchanges.countTo(exchanges.absentQueue(each)) > 0)
}

/** Counts the stream entries from `offset` on, for a trim. Entries after an open Kafka transaction are included. */
export function lengthFrom({ rules }: State, partition: Partition, offset: number): number {
  return rules.countsConfirmedMessages ? partition.lengthFrom(offset) : undeletedFrom(partition, offset)
}

function undeletedFrom({ first, next, deleted }: Partition, offset: number): number {
  return next - Math.max(first, offset) - (deleted?.countFrom(offset) ?? 0)
}

/** The result of XLEN: the number of entries that an XRANGE over the whole stream would return. */
export function streamLength(state: State, partition: Partition): number {
  return state.rules.countsConfirmedMessages ? partition.readableLength : undeletedFrom(partition, partition.first)
}

export function streamVersion(stream: Stream): string {
  const partition = stream.partitions[0]!
  return `stream ${stream.id} ${partition.next} ${partition.stable} ${undeletedFrom(partition, 0)}${ttlVersion(stream)}`
}

function ttlVersion(object: Queue | Stream): string {
  return Number.isFinite(keyExpiresMs(object)) ? ` ${keyExpiresMs(object)}` : ''
}

export function describe(scope: Pick<ReadScope, 'state' | 'nowMs'>, name: string): KeyDescription {
  const { state } = scope
  const key = describeKind(scope, name, kindOf(state, name))
  if (key.kind !== 'none' && key.kind === visibleKindOf(state, name)) return key
  if (!state.rules.sharesKeyNames) return key
  const queue = state.queues.get(name)
  const shadowed = isSharedName(state, name) ? key : undefined
  return { kind: 'none', version: '', length: 0, shadowed, expiresMs: queue && unusedMsMax(state, queue) }
}

function unusedMsMax(state: State, queue: Queue): number | undefined {
  if (state.blockedPops.countOn(queue.name) > 0) return undefined
  return settingOf(state, queue, 'expiresMs') ?? (isIdleList(state, queue) ? IDLE_LIST_KEPT_MS : undefined)
}

function describeKind(
  { state, nowMs }: Pick<ReadScope, 'state' | 'nowMs'>,
  name: string,
  kind: KeyKind,
): KeyDescription {
  if (kind === 'value') {
    const row = valueAt(state, name)!
    const { offset, version = offset, index, position, value } = row
    return {
      kind,
      version: `value ${storeOf(state)!.id} ${version}`,
      length: 0,
      ttlMs: Math.max(0, state.downtime.expiryOf(row) - nowMs),
      ...(value === undefined ? { logRange: { index, position, count: 1 } } : { value }),
    }
  }
  const ttl = state.rules.expiresAllKeys && { ttlMs: Math.max(0, keyExpiresMs(objectAt(state, name)) - nowMs) }
  if (kind === 'stream') {
    const stream = state.streams.get(name)!
    return { kind, version: streamVersion(stream), length: streamLength(state, stream.partitions[0]!), ...ttl }
  }
  const queue = kind === 'list' ? state.queues.get(name)! : undefined
  const length = queue === undefined ? 0 : listLength(queue)
  const version = length === 0 ? '' : `list ${queue!.id} ${queue!.published} ${length}${ttlVersion(queue!)}`
  if (queue === undefined) return { kind, version, length }
  const isDeclared = !queue.isTransient && !state.rules.sharesKeyNames
  return { kind, version, length, ...ttl, expiresMs: unusedMsMax(state, queue), isDeclared }
}
