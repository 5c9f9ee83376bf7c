/** XADD, XTRIM, XDEL and XRANGE. */

import { Protocol, STREAM_DEFAULTS } from '../../../../wire/model/protocol-defaults.ts'
import { ID_MAX, readId, SHARED_ID_MAX } from '../../../../wire/redis/entry-id.ts'
import { type Operation, REDIS_CLIENT_ACTIVE_MS } from '../../../../wire/redis/operations.ts'
import type { Failure, Result } from '../../../../wire/redis/results.ts'
import { liftDefaultRetention } from '../../commands/defaults.ts'
import { trimRejection } from '../../commands/deletion/protected-messages.ts'
import { precondition } from '../../commands/result.ts'
import { declareStream } from '../../commands/streams/streams.ts'
import { enqueueLogged } from '../../delivery/groups.ts'
import { countsBytes } from '../../delivery/overflow.ts'
import { appendRange, applyRetention, partitionFor, rangesOf } from '../../delivery/streams.ts'
import { messagePosition } from '../../entry/entry.ts'
import { deleteQueue } from '../../lifecycle/queues.ts'
import { route } from '../../routing/route.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { protectionRejection, streamProtectionRejection } from '../../state/protection.ts'
import type { Route, State, Stream } from '../../state/state.ts'
import type { Partition } from '../../stream/partition.ts'
import { recountAsRouted } from '../counters.ts'
import { hasForgottenGapsFrom, offsetKeepingAtLeast, recordForgottenGaps } from '../rules/forgotten-gaps.ts'
import { keyStateOf, unusedStreamRejection } from '../rules/key-names.ts'
import { Entries } from './entries.ts'
import { lengthFrom, noKey, type ReadScope, rejected, streamAt, streamVersion, type WriteScope } from './keys.ts'

/** A stream that Redis creates keeps its entries until they are trimmed. */
export function streamFor(scope: WriteScope, name: string, creates: boolean): Stream | Failure {
  const { state, context, session } = scope
  const stream = streamAt(state, name)
  if (creates && !('failure' in stream)) liftDefaultRetention(state, session, stream, Protocol.redis)
  if (stream !== noKey || !creates) return stream
  const idle = state.queues.get(name)
  if (idle !== undefined) deleteQueue(state, idle)
  const defaults = { protocol: Protocol.redis, names: STREAM_DEFAULTS }
  const result = declareStream(context, session, { stream: name, retention: {}, defaults })
  if (result !== undefined && 'code' in result) return rejected(result)
  context.nextId()
  return state.streams.get(name)!
}

/**
 * Returns the queues and the other streams that also get an XADD, because they are bound to the stream's name as a
 * topic.
 */
export function othersOf(state: State, name: string): Route {
  const routed = route(state, name)
  if ('code' in routed) return { queues: [], cost: 0 }
  return { ...routed, streams: routed.streams?.filter((each) => each.name !== name) }
}

export function xadd(scope: WriteScope, operation: Operation<'append'>): Result<'append'> {
  const { state, context, frame, message } = scope
  const { name, count } = operation
  const stream = streamFor(scope, name, operation.creates)
  if ('failure' in stream) return stream
  const first = firstIdOf(stream.partitions[0]!, operation, state.wallMs)
  if (typeof first !== 'bigint') return first
  if (!operation.creates) liftDefaultRetention(state, scope.session, stream, Protocol.redis)
  if (state.rules.refusesLockOuts) keyStateOf(stream).activeUntilMs = state.timeMs + REDIS_CLIENT_ACTIVE_MS
  const { queues, streams = [] } = othersOf(state, name)
  const isOneByOne = streams.length > 0 || queues.some((queue) => countsBytes(state, queue))
  state.recorder?.published(frame, message, count, messagePosition(context.frame, message), {
    queues,
    streams: [stream, ...streams],
  })
  let done = 0
  for (const range of rangesOf(context, frame, message, count, isOneByOne)) {
    appendRange(context, stream, 0, range, { id: first + BigInt(done) })
    for (const other of streams) appendRange(context, other, partitionFor(other, frame, message + done), range)
    for (const queue of queues) enqueueLogged(context, queue, range, undefined, context.state.usage.sender)
    done += range.count
  }
  if (state.rules.refusesLockOuts) stream.partitions[0]!.checkIdsLeft()
  state.totals.published += count
  recountAsRouted(state, count * queues.length)
  return { id: first }
}

/**
 * Rejects an XADD whose id is so high that it would leave no ids for messages that the cluster has already accepted.
 * Delayed messages and the records and markers of open Kafka transactions still need ids.
 */
export function lastIdsRejection(state: State, { name, id, count }: Operation<'append'>): Rejection | undefined {
  const stream = state.rules.refusesLockOuts ? state.streams.get(name) : undefined
  if (stream === undefined) return undefined
  const partition = stream.partitions[0]!
  const isBound = state.streamTotals.openSpans > 0 && stream.bindings.size > 0
  if (stream.delayed === 0 && partition.openSpans === 0 && !isBound) return undefined
  if ((id === undefined ? partition.highestId : readId(id)) + BigInt(count) <= SHARED_ID_MAX) return undefined
  return precondition(`the id would leave '${name}' no ids for its delayed messages or for open Kafka transactions`)
}

/**
 * Rejects an XADD whose own trim would empty a protected stream. The trim would be refused only after the entries are
 * added, and XADD has no answer for that. `next` is the operation that follows.
 */
export function ownTrimRejection(
  state: State,
  append: Operation<'append'>,
  next: Operation | undefined,
): Rejection | undefined {
  if (
    next?.type !== 'trim' ||
    !next.isChained ||
    !state.rules.protectsStoredMessages ||
    state.protectedPatterns.length === 0
  )
    return undefined
  const stream = state.streams.get(append.name)
  if (stream === undefined && !append.creates) return undefined
  const given = append.id === undefined ? BigInt(Math.floor(state.wallMs)) << 64n : readId(append.id)
  const first = stream === undefined ? given : firstIdOf(stream.partitions[0]!, append, state.wallMs)
  if (typeof first !== 'bigint') return undefined
  if (next.id === undefined ? next.length !== 0 : readId(next.id) < first + BigInt(append.count)) return undefined
  return stream === undefined ? protectionRejection(state, append) : streamProtectionRejection(state, stream)
}

function firstIdOf(
  partition: Partition,
  { id, isLowest, count }: Operation<'append'>,
  wallMs: number,
): bigint | Failure {
  const { highestId } = partition
  const given = id === undefined ? undefined : readId(id)
  const isSameTime = isLowest === true && given !== undefined && given >> 64n === (highestId + 1n) >> 64n
  const first =
    given === undefined ? partition.nextId(wallMs) : isSameTime && given <= highestId ? highestId + 1n : given
  if (highestId === ID_MAX || first + BigInt(count - 1) > ID_MAX) return { failure: 'noIdsLeft' }
  return first > highestId ? first : { failure: 'idTooLow' }
}

/** Returns the stream if Redis may remove its entries. */
function ownStreamAt(state: State, name: string): Stream | Failure {
  const stream = streamAt(state, name)
  const rejection = 'failure' in stream ? undefined : unusedStreamRejection(state, stream)
  return rejection === undefined ? stream : rejected(rejection)
}

export function xtrim(scope: WriteScope, operation: Operation<'trim'>): Result<'trim'> {
  const stream = ownStreamAt(scope.state, operation.name)
  if ('failure' in stream) return stream
  const entries = new Entries(stream, scope.sealed)
  const { partition } = entries
  const { count, end } = trimmedPart(scope.state, entries, operation, partition.first)
  const protection = trimRejection(scope.state, stream, partition, end)
  if (protection !== undefined) return rejected(protection)
  if (count > 0 || end > partition.first) change(scope, stream, () => partition.trim(end))
  if (scope.state.rules.countsConfirmedMessages) recordForgottenGaps(stream)
  return { count }
}

/**
 * Returns the number of entries that a trim removes, and the offset at which the stream then begins. For predictions
 * within a transaction, `first` is the assumed first offset, and `deletedEntries` is the number of entries that XDEL
 * deletes before the trim.
 */
export function trimmedPart(
  state: State,
  entries: Entries,
  { length, id, max = Number.POSITIVE_INFINITY }: Operation<'trim'>,
  first: number,
  deletedEntries = 0,
): { readonly count: number; readonly end: number } {
  const { partition } = entries
  const countFrom = (offset: number) => lengthFrom(state, partition, offset)
  const present = countFrom(first)
  if (state.rules.countsConfirmedMessages && hasForgottenGapsFrom(partition, first)) {
    const byId = id === undefined ? first : entries.offsetOf(readId(id))
    const byLength = length === undefined ? first : offsetKeepingAtLeast(entries.stream, length + deletedEntries)
    const byMax = partition.offsetLeaving(Math.max(0, partition.countFrom(first) - max))
    const end = Math.max(first, Math.min(Math.max(byId, byLength), byMax))
    return { count: Math.max(0, present - countFrom(end)), end }
  }
  const byId = id === undefined ? 0 : present - countFrom(entries.offsetOf(readId(id)))
  const byLength = length === undefined ? 0 : present - deletedEntries - length
  const count = Math.min(Math.max(0, byId, byLength), max)
  return { count, end: count === 0 ? first : partition.offsetLeaving(present - count, countFrom) }
}

export function xdel(scope: WriteScope, { name, ids }: Operation<'erase'>): Result<'erase'> {
  const stream = ownStreamAt(scope.state, name)
  if ('failure' in stream) return stream
  const entries = new Entries(stream, scope.sealed)
  const { partition } = entries
  const cursors = [...stream.groups].map(({ cursor }) => cursor).filter(({ removed }) => removed.size > 0)
  scope.state.workUnits += (cursors.length * ids.length) >> 4
  let count = 0
  change(scope, stream, () => {
    for (const id of ids.map(readId)) {
      const offset = entries.offsetOfEntry(id)
      if (offset === undefined) continue
      if (scope.state.rules.reportsAllProtocols) partition.recordErased(offset, offset + 1)
      partition.delete(offset, offset + 1)
      // A stream group may have marked this message as removed. Drop that mark, or the message would be subtracted
      // twice from the group's backlog count.
      for (const { removed } of cursors) removed.take(0, offset, offset + 1)
      if (id > partition.maxDeletedId) partition.maxDeletedId = id
      count++
    }
  })
  return { count }
}

function change({ state, context }: WriteScope, stream: Stream, removeMessages: () => void): void {
  const partition = stream.partitions[0]!
  // Save the highest id, since new ids must stay above it even if its entry is removed.
  partition.lastId = partition.highestId
  state.streamTotals.count(partition, -1)
  removeMessages()
  state.streamTotals.count(partition, 1)
  applyRetention(state, stream)
  context.markChanged(stream)
}

export function xrange({ state, sealed }: ReadScope, operation: Operation<'range'>): Result<'range'> {
  const { name, from, to, max, isReversed, rest } = operation
  const stream = streamAt(state, name)
  if ('failure' in stream) return stream
  if (rest !== undefined && rest[0] !== stream.id) return noKey
  const entries = new Entries(stream, sealed)
  const { partition } = entries
  const first = Math.max(partition.first, rest?.[1] ?? entries.offsetOf(readId(from)))
  const end = Math.min(partition.stable, rest?.[2] ?? entries.offsetOf(readId(to) + 1n))
  const { ranges, next } = entries.walk(first, end, max, { isReversed })
  const left = isReversed ? ([stream.id, first, next] as const) : ([stream.id, next, end] as const)
  return {
    ranges,
    rest: left[1] < left[2] ? left : undefined,
    lastId: partition.highestId,
    ...(partition.stable < partition.next && state.rules.countsConfirmedMessages && { hasOpenTransaction: true }),
    version: streamVersion(stream),
  }
}
