/** Checks a net change against the memory alarm, limits and quotas, and against the reserves that workers may use. */
import { VALUE_STORE } from '../../../../wire/redis/operations.ts'
import { REGISTRATION_KEY } from '../../../keyspace/values/framework-keys.ts'
import { typeOf } from '../../../keyspace/values/value.ts'
import { atLimit, clusterLimit } from '../../base/cluster-limits.ts'
import type { Rejection } from '../../state/outcomes.ts'
import { quotaRejection } from '../../state/quotas.ts'
import { keyDirectoryOf, type State } from '../../state/state.ts'
import { residentBytes } from '../directory.ts'
import { storeOf } from '../rules/key-names.ts'
import { heapOf } from './drafts.ts'
import type { NetChange } from './net-change.ts'
import { totalOverrun, VALUE_QUOTAS } from './overruns.ts'
import { residentOf } from './state.ts'

/** A transaction that removes elements may exceed the cluster's limits by this share, so that workers can drain. */
const DRAIN_RESERVE = 0.1
/** At the memory alarm's critical level, how much memory the transactions of workers may add in all. */
const CRITICAL_RESERVE_BYTES = 8 * 1024 * 1024

/** The most memory, and the longest TTL of a new key, of a write that counts as a worker's bookkeeping. */
const BOOKKEEPING_BYTES_MAX = 8 * 1024
const BOOKKEEPING_TTL_MS_MAX = 15 * 60_000
/** The share of the workers' headroom that such writes may use. */
const BOOKKEEPING_RESERVE = 0.75

/** The reserve for the registration keys of one user and of all users, in bytes of memory. */
const USER_REGISTRATION_BYTES_MAX = 2 * 1024 * 1024
const TOTAL_REGISTRATION_BYTES_MAX = 8 * 1024 * 1024

/** Checks the memory alarm, limits and quotas. `reserve` (0 to 1) is the usable share of the workers' headroom. */
export function roomRejection(change: NetChange, reserve: number): Rejection | undefined {
  return (
    alarmRejection(change, reserve) ??
    limitRejection(change, 1 + reserve * DRAIN_RESERVE) ??
    change.planUsage() ??
    (change.isScript ? scriptQuotaRejection(change, (1 - reserve) * DRAIN_RESERVE) : undefined)
  )
}

/**
 * The keys with which workers register have a reserve that does not depend on the other keys. So a worker can start even
 * if a cache has filled the reserve for bookkeeping, or if a limit was lowered.
 */
export function fitsRegistrationReserve(change: NetChange): boolean {
  const { state, user, drafts, heapBytes } = change
  if (change.writes('list') || !drafts.every(({ name }) => REGISTRATION_KEY.test(name))) return false
  const { registrationBytes, registrationBytesByUser } = keyDirectoryOf(state)!
  return (
    registrationBytesByUser.of(user) + heapBytes <= USER_REGISTRATION_BYTES_MAX &&
    registrationBytes + heapBytes <= TOTAL_REGISTRATION_BYTES_MAX
  )
}

/** Outside scripts, bookkeeping may exceed quotas as it does limits, so that a worker can drain a full backlog. */
export function fitsBookkeepingReserve(change: NetChange): boolean {
  if (change.heapBytes > BOOKKEEPING_BYTES_MAX || !isBookkeeping(change)) return false
  if (change.isScript) return roomRejection(change, BOOKKEEPING_RESERVE) === undefined
  const { state, user } = change
  const excess = BOOKKEEPING_RESERVE * DRAIN_RESERVE
  // The records of popped tasks must not use up this reserve, since only a running worker removes them.
  const overrun = totalOverrun(state)
  const rejection =
    alarmRejection(change, BOOKKEEPING_RESERVE + overrun / CRITICAL_RESERVE_BYTES) ??
    limitRejection(change, 1 + excess, overrun) ??
    adjustedQuotaRejection(change, excess, residentOf(state).overruns.get(user))
  return rejection === undefined
}

/**
 * Whether the change is one that a worker makes before its first pop, or during a long job: it takes a lock, registers
 * in a set, or reports progress in a hash and a stream. A new job would grow a list or a sorted set.
 */
function isBookkeeping(change: NetChange): boolean {
  const writesHash = change.writes('hash')
  return change.drafts.every(({ row, value, expiresMs }) => {
    if (value === undefined || value === row?.value) return true
    const type = typeOf(value)
    if (type === 'set') return true
    if (type === 'stream') return writesHash
    if (type === 'list' || type === 'zset')
      return typeof row?.value === 'object' && row.value.size >= (value as typeof row.value).size
    return (type === 'hash' && row?.value !== undefined) || expiresMs <= change.state.timeMs + BOOKKEEPING_TTL_MS_MAX
  })
}

function alarmRejection(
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
function limitRejection(change: NetChange, factor: number, bytes = 0): Rejection | undefined {
  const { state, heapBytes } = change
  const { maxKeys, maxBytes, compacted } = storeOf(state)!
  if (change.keys > 0 && compacted!.values + change.keys > factor * maxKeys + keysIn(bytes)) {
    return atLimit(state, 'redisKeys', `'${VALUE_STORE}' has ${maxKeys} keys, which is its maxKeys`)
  }
  if (change.bytes > 0 && compacted!.valueBytes + change.bytes > factor * maxBytes + bytes) {
    const message = `the values of '${VALUE_STORE}' would have more than ${maxBytes} bytes, which is its maxBytes`
    return atLimit(state, 'redisBytes', message)
  }
  return memoryLimitRejection(state, heapBytes, factor + bytes / clusterLimit(state, 'redisMemory'))
}

/** The scripts of workers may not exceed a quota. So a script that only adds must leave this share of it free. */
function scriptQuotaRejection(change: NetChange, share: number): Rejection | undefined {
  const rejection = adjustedQuotaRejection(change, -share)
  if (rejection === undefined) return undefined
  return { ...rejection, message: `${rejection.message} (its last tenth is kept for scripts that remove elements)` }
}

/** Checks the user's quotas as if each were larger by this share, which may be negative, and by these bytes of memory. */
function adjustedQuotaRejection(change: NetChange, share: number, bytes = 0): Rejection | undefined {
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
