/** Checks a net change against the memory alarm, limits and quotas, and against the reserves that workers may use. */
import { VALUE_STORE } from '../../../../wire/redis/operations.ts'
import { groupsIn } from '../../../redis-keyspace/values/value.ts'
import { atLimit, clusterLimit } from '../../base/cluster-limits.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { quotaRejection } from '../../state/quotas.ts'
import type { State } from '../../state/state.ts'
import { residentBytes } from '../directory.ts'
import { storeOf } from '../rules/key-names.ts'
import { heapOf } from './drafts.ts'
import type { NetChange } from './net-change.ts'
import { residentOf } from './state.ts'

/** A transaction that removes elements may exceed the cluster's limits by this share, so that workers can drain. */
export const DRAIN_RESERVE = 0.1
/** At the memory alarm's critical level, how much memory the transactions of workers may add in all. */
export const CRITICAL_RESERVE_BYTES = 8 * 1024 * 1024

const VALUE_QUOTAS = ['redisKeys', 'redisBytes', 'diskBytes'] as const

/** Checks the memory alarm, limits and quotas. `reserve` (0 to 1) is the usable share of the workers' headroom. */
export function roomRejection(change: NetChange, reserve: number): Rejection | undefined {
  return (
    alarmRejection(change, reserve) ??
    limitRejection(change, 1 + reserve * DRAIN_RESERVE) ??
    change.planUsage() ??
    (change.isScript ? scriptQuotaRejection(change, (1 - reserve) * DRAIN_RESERVE) : undefined)
  )
}

/** Whether the Redis keys exceed a limit or one of the user's quotas, or would with this many more keys and bytes. */
export function isShortOfRoom(state: State, user: string, keys = 0, bytes = 0): boolean {
  const store = storeOf(state)
  const isFull =
    store !== undefined &&
    (store.compacted!.values + keys > store.maxKeys || store.compacted!.valueBytes + bytes > store.maxBytes)
  return (
    isFull ||
    state.memory.level === 'critical' ||
    residentBytes(state) + bytes > clusterLimit(state, 'redisMemory') ||
    VALUE_QUOTAS.some((quota) => quotaRejection(state, user, quota, quota === 'redisKeys' ? keys : bytes) !== undefined)
  )
}

export function alarmRejection(
  { state: { memory }, heapBytes, addsOnlyResults }: NetChange,
  reserve: number,
): Rejection | undefined {
  if (!memory.isRaised || heapBytes <= 0) return undefined
  const passes =
    memory.level === 'critical'
      ? reserve > 0 && memory.residentGrowth + heapBytes <= reserve * CRITICAL_RESERVE_BYTES
      : reserve > 0 || addsOnlyResults
  return passes ? undefined : memory.rejection
}

/** Checks the cluster's limits as if each were larger by this factor, and by these bytes of memory. */
export function limitRejection(change: NetChange, factor: number, bytes = 0): Rejection | undefined {
  const { state } = change
  const { maxKeys, maxBytes, compacted } = storeOf(state)!
  if (change.keys > 0 && compacted!.values + change.keys > factor * maxKeys + keysIn(bytes)) {
    return atLimit(state, 'redisKeys', `'${VALUE_STORE}' has ${maxKeys} keys, which is its maxKeys`)
  }
  if (change.bytes > 0 && compacted!.valueBytes + change.bytes > factor * maxBytes + bytes) {
    const message = `the values of '${VALUE_STORE}' would have more than ${maxBytes} bytes, which is its maxBytes`
    return atLimit(state, 'redisBytes', message)
  }
  const heapBytes = change.heapBytes - deliveryBytesOf(change)
  return memoryLimitRejection(state, heapBytes, factor + bytes / clusterLimit(state, 'redisMemory'))
}

/**
 * The memory that new consumers and pending entries add to existing groups. `redisMemory` never refuses it, since a
 * worker must read an entry before it can remove it. Their own limits and the memory alarm bound it, as on disk.
 */
function deliveryBytesOf({ drafts, groupGrowth }: NetChange): number {
  if (groupGrowth === undefined) return 0
  let bytes = 0
  for (const { row, value } of drafts) {
    const [before, after] = [groupsIn(row?.value), groupsIn(value)]
    if (after.size === before.size) bytes += after.heapBytes - before.heapBytes
  }
  return Math.max(0, bytes)
}

/** The scripts of workers may not exceed a quota. So a script that only adds must leave this share of it free. */
function scriptQuotaRejection(change: NetChange, share: number): Rejection | undefined {
  const rejection = adjustedQuotaRejection(change, -share)
  if (rejection === undefined) return undefined
  return { ...rejection, message: `${rejection.message} (its last tenth is kept for scripts that remove elements)` }
}

/** Checks the user's quotas as if each were larger by this share, which may be negative, and by these bytes of memory. */
export function adjustedQuotaRejection(change: NetChange, share: number, bytes = 0): Rejection | undefined {
  const { state, user, ownKeys, ownBytes } = change
  if (state.usage.quotaOwner === undefined) return undefined
  const { quotas } = state.users.get(user)!
  for (const quota of VALUE_QUOTAS) {
    const more = quota === 'redisKeys' ? ownKeys : ownBytes
    if (more <= 0) continue
    const extra = share * (quotas[quota] ?? 0) + (quota === 'redisKeys' ? keysIn(bytes) : bytes)
    const rejection = quotaRejection(state, user, quota, more - Math.trunc(extra))
    if (rejection !== undefined) return rejection
  }
  return undefined
}

export function memoryLimitRejection(state: State, moreBytes: number, factor = 1): Rejection | undefined {
  if (moreBytes <= 0) return undefined
  const most = clusterLimit(state, 'redisMemory')
  if (residentBytes(state) + residentOf(state).reservedBytes + moreBytes <= factor * most) return undefined
  return atLimit(state, 'redisMemory', `the Redis keys would need more than ${most} bytes of memory`)
}

/** The most keys that fit into this much memory. */
function keysIn(bytes: number): number {
  return bytes / heapOf('', '')
}
