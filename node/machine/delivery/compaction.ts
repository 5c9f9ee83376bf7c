/**
 * Writes to compacted streams and stores (both have the retention 'latest'), and drops their obsolete messages. Each
 * store has its own limits. Compacted streams share cluster-wide limits, and may also have a retention by age and size.
 *
 * This code keeps one row in the state for each message. Since machine version 6, only stores are kept that way (ADR
 * 50).
 */

import { limits } from '../../../wire/limits.ts'
import { userNameOf } from '../../../wire/model/permissions/principal.ts'
import type { Values } from '../../redis-keyspace/values/value.ts'
import { raisedLimit } from '../base/cluster-limits.ts'
import {
  AGE_CHECK_MS_MIN,
  ALL_REPLACED_MAX,
  REDIS_HISTORY_MAX,
  REPLACED_KEPT_MIN,
  REPLACED_KEPT_MS,
  TOMBSTONE_KEPT_MS,
  TOMBSTONES_EXTRA,
} from '../base/constants.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import { recordCreation } from '../state/record-creation.ts'
import type { State, Stream } from '../state/state.ts'
import { countsByUse, ensureValueUsage, recountStore } from '../state/usage/streams.ts'
import type { CompactedMessage, CompactedMessages, CompactedRow } from '../stream/compacted.ts'
import type { Envelope } from '../stream/envelope.ts'
import { fieldExpiryOf, isHidden, isKey } from '../stream/key-directory.ts'
import type { Partition } from '../stream/partition.ts'

const NEVER = Number.POSITIVE_INFINITY
/**
 * The most compaction steps that one write to a compacted partition may run. The stream's timer runs the rest. A step
 * drops one obsolete message, or makes one newly committed message the current value of its key.
 */
const WRITE_WORK_MAX = 16
/** One write removes at most this many expired fields of a Redis hash. Each field costs `FIELD_WORK` work units. */
const FIELDS_PER_STEP = 64
const FIELD_WORK = 8

/** Unlike in a row, `expiresMs` is in machine time. */
export type Value = Omit<CompactedMessage, 'offset' | 'key' | 'timeMs' | 'wallMs'>

export function compactionKeyOf({ key, topic }: Envelope): string {
  return key ?? topic
}

function hasResidentKeys({ rules }: State, { compacted }: Stream): boolean {
  return rules.hasResidentKeys && compacted?.directory !== undefined
}

export function charactersMaxOf(state: State, stream: Stream): number {
  const perKey = hasResidentKeys(state, stream) ? limits.nameBytesMax : limits.charactersPerKey
  return perKey * stream.maxKeys + limits.keyCharactersExtra
}

function writerIn(state: State, stream: Stream): string | undefined {
  const { session } = state.usage
  if (session === undefined || !hasResidentKeys(state, stream)) return undefined
  return userNameOf(state.sessions.get(session)?.user ?? '') || undefined
}

/** Sets the key's value, or deletes the key if `value` is undefined. key-writes.ts has already checked the limits. */
export function putCompacted(
  context: ApplyContext,
  stream: Stream,
  partition: Partition,
  key: string,
  value?: Value,
): void {
  const { keyWatcher, timeMs, downtime } = context.state
  const compacted = partition.compacted!
  const previous = compacted.directory && compacted.get(key)
  const existed = previous !== undefined && isKey(previous)
  const isMissing = compacted.directory !== undefined && (!existed || downtime.expiryOf(previous) <= timeMs)
  if (isMissing && value !== undefined && isKey(value)) recordCreation(context.state, key)
  if (keyWatcher !== undefined && existed) {
    // An expired key may be written again before its timer has run.
    if (downtime.expiryOf(previous) <= timeMs) keyWatcher.removed(key, 'expired')
    else if (value === undefined || !isKey(value)) keyWatcher.removed(key, 'del')
  }
  // A *hidden* value is one that only Redis clients can read. If it replaces an ordinary value, other readers must see
  // the key as deleted, so write a tombstone first.
  if (isHidden(value?.value) && compacted.getVisible(key) !== undefined) writeRow(context, stream, partition, key)
  writeRow(context, stream, partition, key, value)
}

function writeRow(context: ApplyContext, stream: Stream, partition: Partition, key: string, value?: Value): void {
  const { streamTotals, timeMs, wallMs } = context.state
  const compacted = partition.compacted!
  const offset = partition.takeOffset()
  const deleted = value === undefined ? compacted.get(key) : undefined
  streamTotals.countCompacted(stream, compacted, -1)
  if (value !== undefined) {
    const { index, position, bytes, isTombstone, timestampMs, expiresMs, quotaOwner } = value
    if (quotaOwner !== undefined) ensureValueUsage(context.state, stream, compacted)
    compacted.add({
      offset,
      key,
      index,
      position,
      bytes,
      isTombstone,
      timeMs,
      wallMs,
      timestampMs,
      expiresMs: expiresMs + context.state.downtime.keysMs,
      quotaOwner,
      writer: value.writer ?? writerIn(context.state, stream),
      value: value.value,
      version: value.version,
    })
  } else if (isHidden(deleted?.value)) {
    compacted.drop(deleted!)
  } else if (deleted !== undefined) {
    // Add a tombstone only if the key has a value. A needless tombstone could displace one that a reader needs.
    compacted.add({
      offset,
      key,
      index: 0,
      position: 0,
      bytes: 0,
      isTombstone: true,
      timeMs,
      wallMs,
      timestampMs: wallMs,
      expiresMs: NEVER,
    })
  }
  streamTotals.countCompacted(stream, compacted, 1)
  // Charge the compaction to the entry's routing budget. Its first step is included in the cost of the write.
  context.routing -= Math.max(0, compact(context, stream, partition) - 1)
}

/**
 * Runs up to `WRITE_WORK_MAX` steps of compaction in the partition, and sets the stream's timer for the rest. Returns
 * the number of steps.
 */
export function compact(context: ApplyContext, stream: Stream, partition: Partition): number {
  const { state } = context
  const most = WRITE_WORK_MAX
  let done = 0
  while (done < most && step(state, stream, partition)) done++
  state.timers.setNoLater(stream.ageCheck, done === most ? state.timeMs : dueMsOf(state, stream, partition.compacted!))
  context.markChanged(stream)
  return done
}

/**
 * Handles the timer of a compacted stream or store. It deletes expired keys and hash fields, and runs due compaction
 * steps. `most` limits the work for all partitions together. Returns the work units used.
 */
export function expireCompacted(context: ApplyContext, stream: Stream, most: number): number {
  const { state } = context
  const { timers, timeMs } = state
  let [done, dueMs] = [0, NEVER]
  for (const partition of stream.partitions) {
    const compacted = partition.compacted!
    for (; done < most; done++) {
      const { first: expiring } = compacted.expiring
      const hash = compacted.directory?.expiringFields.first
      if (expiring !== undefined && state.downtime.expiryOf(expiring) <= timeMs)
        putCompacted(context, stream, partition, expiring.key)
      else if (fieldExpiryOf(hash) <= state.wallMs)
        done = Math.min(most - 1, done + expireFields(context, stream, hash!))
      else if (!step(state, stream, partition, timeMs)) break
    }
    dueMs = Math.min(dueMs, done === most ? timeMs : dueMsOf(state, stream, compacted))
  }
  if (dueMs === NEVER) timers.stop(stream.ageCheck)
  else timers.set(stream.ageCheck, dueMs)
  return done + (stream.partitions.length >> 4)
}

/** Removes some expired fields of a resident hash, and deletes the key with its last field. Returns the work done. */
function expireFields(context: ApplyContext, store: Stream, row: CompactedRow): number {
  const { wallMs } = context.state
  const value = (row.value as Values['hash']).clone()
  const removed = value.removeExpired(wallMs, FIELDS_PER_STEP)
  const expiresMs = context.state.downtime.expiryOf(row)
  const rest = { ...row, value, expiresMs, bytes: row.key.length + value.bytes, timestampMs: wallMs }
  putCompacted(context, store, store.partitions[0]!, row.key, value.size > 0 ? rest : undefined)
  return FIELD_WORK * removed
}

/**
 * Returns the machine time at which a compacted partition next needs its stream's timer. Values with a TTL expire on
 * time. Dropping obsolete messages is delayed and batched, because in an idle cluster each timer run costs a log entry.
 */
export function dueMsOf(
  { timeMs, clockMs, downtime }: State,
  { retention }: Stream,
  compacted: CompactedMessages,
): number {
  const { expiring, oldestReplaced, oldestTombstone, oldestPending, rows } = compacted
  const replacedMs = (oldestReplaced?.replacedMs ?? NEVER) + REPLACED_KEPT_MS
  const tombstoneMs = (oldestTombstone?.timeMs ?? NEVER) + TOMBSTONE_KEPT_MS
  const oldMs = rows.first === oldestPending ? NEVER : rows.first!.timeMs + retention.ageMs
  const dropMs = Math.max(Math.min(replacedMs, tombstoneMs, oldMs), timeMs + AGE_CHECK_MS_MIN)
  const fieldMs = timeMs + Math.max(0, fieldExpiryOf(compacted.directory?.expiringFields.first) - clockMs)
  return Math.min(downtime.expiryOf(expiring.first) ?? NEVER, fieldMs, dropMs)
}

/**
 * Does one step of compaction, and returns false if there is nothing to do. A step either handles one message of a
 * finished Kafka transaction, or drops one obsolete message. A committed message becomes its key's current value, and
 * an aborted message is discarded. Messages are dropped for their age only if `nowMs` is given.
 */
function step(state: State, stream: Stream, partition: Partition, nowMs = Number.NEGATIVE_INFINITY): boolean {
  const compacted = partition.compacted!
  const { oldestPending: pending } = compacted
  const isStable = pending !== undefined && pending.offset < partition.stable
  const row = isStable
    ? undefined
    : (removedRow(stream, compacted, nowMs) ?? needlessRow(state, stream, compacted, nowMs))
  if (!isStable && row === undefined) return false
  state.streamTotals.countCompacted(stream, compacted, -1)
  state.streamTotals.count(partition, -1)
  if (row !== undefined) compacted.drop(row)
  else {
    compacted.settle(partition.isAborted(pending!.offset))
    partition.forgetAborted(pending!.offset + 1)
  }
  state.streamTotals.count(partition, 1)
  state.streamTotals.countCompacted(stream, compacted, 1)
  if (row === undefined && countsByUse(stream)) recountStore(state, stream)
  return true
}

/**
 * Returns the oldest message of a compacted partition if it must be removed. It either exceeds the retention, or lies
 * before the partition's start offset after a trim. If it exceeds the retention, the start offset is moved past it.
 */
function removedRow({ retention }: Stream, compacted: CompactedMessages, nowMs: number): CompactedRow | undefined {
  const { first: row } = compacted.rows
  if (row === undefined || row === compacted.oldestPending) return undefined
  const isRemoved = row.timeMs + retention.ageMs <= nowMs || compacted.bytes - row.bytes >= retention.bytes
  if (isRemoved) compacted.first = Math.max(compacted.first, row.offset + 1)
  return row.offset < compacted.first ? row : undefined
}

/** Returns a replaced message or a tombstone that can be dropped, because it is old or the limits need the space. */
function needlessRow(
  state: State,
  stream: Stream,
  compacted: CompactedMessages,
  nowMs: number,
): CompactedRow | undefined {
  const { oldestReplaced: replaced, oldestTombstone: tombstone } = compacted
  const { compactedRows, compactedBytes, compactedReplaced } = state.streamTotals
  const hasTooManyKeys =
    stream.kind === 'compacted'
      ? compactedRows - compactedReplaced > limits.compactedKeysMax
      : exceedsKeys(state, stream, compacted, 0)
  const isTooLarge =
    stream.kind === 'compacted' ? compactedBytes > limits.compactedBytesMax : compacted.bytes > stream.maxBytes
  if (hasTooMuchHistory(state, stream, compacted) || exceedsHistoryUnderAlarm(state, stream))
    return replaced ?? tombstone
  if (replaced !== undefined) {
    const hasTooMany =
      stream.kind === 'compacted' && compactedReplaced > ALL_REPLACED_MAX && compacted.replaced > REPLACED_KEPT_MIN
    if (hasTooManyKeys || isTooLarge || hasTooMany || replaced.replacedMs + REPLACED_KEPT_MS <= nowMs) return replaced
  }
  // Replaced messages are dropped before tombstones, so that no old value outlasts the tombstone of its key.
  if (tombstone === undefined) return undefined
  const isOld = tombstone.timeMs + TOMBSTONE_KEPT_MS <= nowMs
  const hasNoRoom =
    stream.kind === 'compacted' ? hasTooManyKeys : exceedsKeys(state, stream, compacted, TOMBSTONES_EXTRA)
  return hasNoRoom || isOld || (isTooLarge && tombstone.bytes > 0) ? tombstone : undefined
}

/**
 * Whether the memory alarm requires a store to drop old history (replaced values and tombstones). Otherwise the history
 * would be kept for a day, and deleting keys would free no memory.
 */
export function exceedsHistoryUnderAlarm({ memory }: State, stream: Stream): boolean {
  const compacted = memory.isRaised && stream.kind === 'store' ? stream.compacted : undefined
  return compacted !== undefined && compacted.rows.size - compacted.values > TOMBSTONES_EXTRA
}

/**
 * Whether a store must drop old history (replaced values and tombstones). History does not count toward the store's
 * usage, so it needs limits of its own. The store of Redis's keys has a fixed limit. All stores without reserved
 * capacity share one limit, which is derived from the cluster's limits.
 */
function hasTooMuchHistory(state: State, stream: Stream, compacted: CompactedMessages): boolean {
  if (hasResidentKeys(state, stream)) return compacted.rows.size - compacted.values > REDIS_HISTORY_MAX
  if (stream.kind !== 'store' || !countsByUse(stream)) return false
  const { storeHistoryRows, storeHistoryBytes } = state.streamTotals
  if (compacted.replaced > 0 && storeHistoryBytes > raisedLimit(state, 'storeBytes')) return true
  return compacted.rows.size - compacted.values > TOMBSTONES_EXTRA && storeHistoryRows > raisedLimit(state, 'storeKeys')
}

/**
 * Whether a store exceeds its limit on the number of keys or on their total length. Replaced values and tombstones
 * count too. Both limits get a margin of `extra` keys of the maximum length.
 */
function exceedsKeys(state: State, stream: Stream, { rows, characters }: CompactedMessages, extra: number): boolean {
  return rows.size > stream.maxKeys + extra || characters > charactersMaxOf(state, stream) + extra * limits.nameBytesMax
}
